"""Judge a replica's encryption keys by those of its peers and of the stored data (EN-20, EN-21).

The key files of a group differ in every rotation, so a difference alone is no problem. It is one
if a replica could not read what the group writes or has written, or the reverse.
"""

from collections.abc import Collection
from typing import Final

import msgspec

from fusee.base.replica_settings import ReplicaSettings

WITHHELD: Final = "would encrypt with key {}, which no quorum of replicas is known to have"


class GroupKeys(msgspec.Struct, frozen=True):
    """The keys of a group's members, as one of them knows them."""

    own: ReplicaSettings
    peers: tuple[ReplicaSettings, ...]
    older: int
    """How many peers run a release that does not name its keys. They are trusted to have any."""
    unknown: int
    """How many peers have not connected to this process yet."""
    quorum: int

    def is_shared(self, key_id: str) -> bool:
        """Whether a quorum has a key, so that it survives the loss of any minority."""
        return self._holders(key_id) >= self.quorum

    def _holders(self, key_id: str) -> int:
        return self.older + sum(key_id in one.key_ids for one in (self.own, *self.peers))

    @property
    def is_first_key_unshared(self) -> bool:
        """Whether a quorum has announced its keys, and too few have this replica's first one.

        A peer that has not connected does not count as a holder, as it would not for a primary
        (EN-20). A replica that knows no quorum yet cannot be elected, so it is not judged.
        """
        knows_quorum = 1 + len(self.peers) + self.older >= self.quorum
        return knows_quorum and bool(self.own.key_ids) and not self.is_shared(self.own.key_ids[0])

    @property
    def lacked(self) -> frozenset[str]:
        """The keys that a peer has and this replica does not."""
        theirs = frozenset(key_id for one in self.peers for key_id in one.key_ids)
        return theirs.difference(self.own.key_ids)

    def problem(self, *, is_encrypted: bool, stored: Collection[str]) -> str:
        """Return why this replica must not lead, as words that follow its name, or "".

        `stored` has keys with which stored data is known to be encrypted.
        """
        own = self.own
        active = {
            one.key_ids[0]
            for one in self.peers
            if one.key_ids and (is_encrypted or one.wants_encryption)
        }
        needed = {*filter(self.is_shared, active), *stored}
        if missing := sorted(needed.difference(own.key_ids)):
            return f"lacks the encryption key {missing[0]}"
        if not (own.key_ids and (is_encrypted or own.wants_encryption)):
            return ""
        first = own.key_ids[0]
        if first in stored or not self.is_first_key_unshared:
            return ""
        if self._holders(first) + self.unknown < self.quorum:
            return f"would encrypt with key {first}, which most replicas lack"
        return WITHHELD.format(first)
