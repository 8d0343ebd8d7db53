"""Whether an engine encrypts what it appends, and whether it must refuse user data (EN-4).

The flags follow from the engine's key and from the directory's marker, so only this class sets
them. `engine.encryption` writes the marker, and handles data that cannot be decrypted.
"""

from collections.abc import Callable

lazy from fusee.engine.runs.run_table import RunTable


class EncryptionState:
    """The encryption flags of one engine. They are attributes, because each step reads them."""

    __slots__ = (
        "_is_deferred",
        "_table",
        "encrypts",
        "is_shared",
        "is_withheld",
        "lacks_key",
        "refuses_data",
    )

    def __init__(self, table: RunTable, *, is_deferred: bool) -> None:
        """With `is_deferred`, the engine uses its key only in an encrypted directory."""
        self._table = table
        self._is_deferred = is_deferred
        self.encrypts = False
        """The user data in appended records is encrypted."""
        self.refuses_data = False
        """The engine should encrypt and cannot: it has no usable key, or the level is too low."""
        self.lacks_key = False
        """The engine must encrypt and has no key that it may use, so it may record no user data."""
        self.is_withheld = False
        """The engine should encrypt, but too few replicas have its key (EN-20)."""
        self.is_shared: Callable[[str], bool] = lambda key_id: True
        """Returns whether a quorum has a key. A replica replaces this."""

    @property
    def has_key(self) -> bool:
        """Whether the engine was given a key."""
        return self._table.codec.cipher is not None

    @property
    def is_wanted(self) -> bool:
        """Whether the engine has a key, and turns encryption on as soon as it can."""
        return self.has_key and not self._is_deferred

    def decide(self, *, encrypts: bool, is_withheld: bool = False) -> None:
        """Turn encryption on or off, and refuse user data if the engine cannot protect it."""
        self.encrypts = encrypts
        self.is_withheld = is_withheld
        self.lacks_key = encrypts and (is_withheld or not self.has_key)
        self.refuses_data = self.lacks_key if encrypts else self.is_wanted

    def follow_server(self, *, has_marker: bool, key_id: str) -> None:
        """On a worker or client, take over the server's marker and its active key.

        The server writes the marker for a worker that wants encryption, so such a worker
        encrypts at once.
        """
        table = self._table
        table.is_encrypted |= has_marker
        self.decide(encrypts=table.is_encrypted or self.is_wanted)
        if (cipher := table.codec.cipher) is not None and key_id in cipher.key_ids:
            cipher.activate(key_id)
