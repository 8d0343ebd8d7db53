"""The first words of a connection to a replica: who calls, whom it wants, who is let in.

    caller --Hello--> listener --Welcome or Refused--> caller
    operator --AdminHello--> listener --AdminWelcome or Refused--> operator

Nothing else is read before. Both sides check every claim against their own table of members
and, where the connection is TLS, against the other's certificate; a message that follows needs
no sender's name, because the connection has one. A refusal is an answer that says what to do:
with TLS 1.3 a caller whose certificate was refused sees a finished handshake and then an end.
"""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Annotated

import msgspec
from msgspec import Meta

from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL
from fusee.base.limits import MEMBERS_MAX
from fusee.vr.table import GUESTS_FROM, guests_of

if TYPE_CHECKING:
    from collections.abc import Set as AbstractSet

    from fusee.log.superblock import Member, Origin, Superblock

STRANGERS_FROM = 2 * GUESTS_FROM
PEER_FORMAT = 1
"""Of the messages behind the hello. Replicas of two formats do not talk."""
ADMIN_FORMAT = 1
"""Of what operators ask behind the hello. It changes only if old questions lose their meaning."""

TEXT_MAX = 500
Identity = Annotated[bytes, Meta(min_length=16, max_length=16)]
Slot = Annotated[int, Meta(ge=0, lt=MEMBERS_MAX)]
Number = Annotated[int, Meta(ge=0, le=2**63 - 1)]
Text = Annotated[str, Meta(max_length=TEXT_MAX)]


class Purpose(StrEnum):
    """What a connection is for."""

    PROTOCOL = "protocol"
    """Between replicas: messages of the group, none larger than a batch."""
    CALLS = "calls"
    """Between replicas: what applications ask of the primary."""


class Refusal(StrEnum):
    """Why a replica is not let in, or not believed."""

    OTHER_FORMAT = "other_format"
    UNKNOWN_CLUSTER = "unknown_cluster"
    NOT_INITIALISED = "not_initialised"
    OTHER_REPLICA = "other_replica"
    """The address leads to another member than the caller wants."""
    INDEX_MISMATCH = "index_mismatch"
    """The certificate is of another replica, or of none."""
    NOT_A_MEMBER = "not_a_member"
    OTHER_INCARNATION = "other_incarnation"
    """The slot belongs to another directory: this one was wiped, restored, or replaced."""


class Hello(msgspec.Struct, frozen=True, array_like=True, tag="hello"):
    """What a caller says of itself. `format` comes first and stays first for ever."""

    format: int
    group_id: Identity
    slot: Slot
    incarnation: Identity
    epoch: Number
    wants: Slot
    purpose: Purpose
    version: Text
    """The caller's release, for people."""
    wants_incarnation: Identity | None = None
    """Whose directory it takes that to be: a new one may have the address of the old one."""
    readable_level: Number = INITIAL_LEVEL
    """The newest format level that the caller reads (K-4)."""


class Welcome(msgspec.Struct, frozen=True, array_like=True, tag="welcome"):
    """What a listener says of itself to a caller that it lets in."""

    format: int
    group_id: Identity
    slot: Slot
    incarnation: Identity
    epoch: Number
    version: Text
    readable_level: Number = INITIAL_LEVEL


class AdminHello(msgspec.Struct, frozen=True, array_like=True, tag="admin"):
    """What an operator's command says first. It wants whoever listens, blank or not."""

    format: int


class AdminWelcome(msgspec.Struct, frozen=True, array_like=True, tag="admin_welcome"):
    """The listener answers questions (`fusee.wire.operators`)."""

    format: int
    version: Text


class Refused(msgspec.Struct, frozen=True, array_like=True, tag="refused"):
    """No, and what to do about it."""

    reason: Refusal
    text: Text


class Peer(msgspec.Struct, frozen=True):
    """Who is at the other end of a connection that was let in."""

    slot: int
    """Its number here; see `number_of`."""
    incarnation: bytes
    epoch: int
    purpose: Purpose
    readable_level: int = NEWEST_LEVEL


class Self(msgspec.Struct, frozen=True):
    """What a replica knows of itself and its group. Without `members` it is blank."""

    cluster: str
    slot: int
    incarnation: bytes
    version: str
    group_id: bytes = bytes(16)
    epoch: int = 0
    members: tuple[Member, ...] = ()
    guests: tuple[Member, ...] = ()
    """Who else is let in, each with its number as a guest (`fusee.vr.table`)."""
    own: Member | None = None
    """The replica's own row, also while no table has it."""
    origin: Origin | None = None
    format_level: int = INITIAL_LEVEL
    """The level that the group has committed. A replica that cannot read it is refused."""


def self_of(superblock: Superblock, cluster: str, version: str) -> Self:
    """Return what a member, or who is to be one, says of itself."""
    return Self(
        cluster,
        superblock.slot,
        superblock.incarnation,
        version,
        superblock.group_id,
        superblock.epoch,
        superblock.members,
        guests_of(superblock),
        own=superblock.own,
        origin=superblock.origin,
        format_level=superblock.format_level,
    )


def number_of(me: Self, slot: int, incarnation: bytes, purpose: Purpose) -> int:
    """Return the number under which another replica is known here.

    A member's is its slot. Who only knows a later table is a stranger: what it says of the log is
    not the word of the member whose slot it has there.
    """
    for row in (*me.members, *me.guests):
        if row.incarnation == incarnation:
            return row.slot
    return slot if purpose is Purpose.CALLS else STRANGERS_FROM + slot


def certificate_name(cluster: str, replica: str) -> str:
    """Return the DNS name that a replica's certificate carries as subjectAltName."""
    return f"{replica}.{cluster}.fusee.internal"


def hello_of(me: Self, wants: int, purpose: Purpose) -> Hello:
    """Return what a replica says first when it calls another one."""
    wanted = _member(me, wants)
    return Hello(
        PEER_FORMAT,
        me.group_id,
        me.slot,
        me.incarnation,
        me.epoch,
        wants % GUESTS_FROM,
        purpose,
        me.version,
        wanted.incarnation if wanted is not None else None,
        NEWEST_LEVEL,
    )


def answer(me: Self, hello: Hello, names: AbstractSet[str] | None) -> Welcome | Refused:
    """Let a caller in, or say why not.

    `names` are the subjectAltNames of its certificate; None on a connection without TLS.
    """
    refused = _refused_group(me, hello)
    if refused is not None:
        return refused
    if hello.incarnation == me.incarnation:
        return Refused(Refusal.OTHER_REPLICA, "a replica's address leads to the replica itself")
    if hello.wants != me.slot:
        return Refused(
            Refusal.OTHER_REPLICA,
            f"this is {_label(me, me.slot)}, and {_label(me, hello.wants)} is wanted: check the"
            " addresses in the table of members",
        )
    guest = next((one for one in me.guests if one.incarnation == hello.incarnation), None)
    number = guest.slot if guest is not None else hello.slot
    refused = _refused_member(me, number, hello, hello.purpose, names)
    if refused is not None:
        return refused
    if hello.wants_incarnation not in (None, me.incarnation) and me.epoch <= hello.epoch:
        # The caller would hang up, but only after this had taken the place of a good connection.
        return Refused(
            Refusal.OTHER_INCARNATION,
            f"{_label(me, me.slot)} is another directory than the one that is called. That is as it"
            " should be while `fusee cluster replace` is under way; else run that",
        )
    return Welcome(
        PEER_FORMAT, me.group_id, me.slot, me.incarnation, me.epoch, me.version, NEWEST_LEVEL
    )


def answer_admin(
    me: Self, hello: AdminHello, names: AbstractSet[str] | None
) -> AdminWelcome | Refused:
    """Let an operator in, or say why not. Any certificate of the cluster will do."""
    if hello.format != ADMIN_FORMAT:
        return _refused_format(me, "this command", hello.format, ADMIN_FORMAT)
    refused = _refused_certificate(me.cluster, "", names) if names is not None else None
    return refused or AdminWelcome(ADMIN_FORMAT, me.version)


def check_welcome(
    me: Self,
    wanted: int,
    welcome: Welcome,
    names: AbstractSet[str] | None,
    purpose: Purpose = Purpose.PROTOCOL,
) -> Refused | None:
    """Return why a listener is not believed, None if it is the member that was wanted."""
    if welcome.format != PEER_FORMAT or welcome.group_id != me.group_id:
        return Refused(Refusal.UNKNOWN_CLUSTER, "the address leads into another cluster")
    if welcome.slot != wanted % GUESTS_FROM:
        return Refused(
            Refusal.OTHER_REPLICA,
            f"the address of {_label(me, wanted)} leads to {_label(me, welcome.slot)}",
        )
    return _refused_member(me, wanted, welcome, purpose, names)


def check_certificate(me: Self, number: int, names: AbstractSet[str] | None) -> Refused | None:
    """Return why a certificate does not serve for who is heard under a number, None if it does."""
    if names is None:
        return None
    member = _member(me, number)
    return _refused_certificate(me.cluster, member.name if member is not None else "", names)


def _refused_group(me: Self, hello: Hello) -> Refused | None:
    if hello.format != PEER_FORMAT:
        return _refused_format(me, hello.version, hello.format, PEER_FORMAT)
    if not me.members:
        return Refused(
            Refusal.NOT_INITIALISED,
            "this replica belongs to no group yet. `fusee cluster status` prints the command that"
            " lets it join, which is `fusee cluster replace` if it has lost its disk",
        )
    if hello.group_id != me.group_id:
        return Refused(
            Refusal.UNKNOWN_CLUSTER,
            f"this is a replica of group {me.group_id.hex()}, and {hello.group_id.hex()} calls:"
            " an address is wrong, or a directory is of another cluster",
        )
    return None


def _refused_format(me: Self, who: str, theirs: int, ours: int) -> Refused:
    return Refused(
        Refusal.OTHER_FORMAT,
        f"release {me.version} speaks format {ours} and {who} speaks {theirs}: use a release"
        " that speaks both",
    )


def _refused_member(
    me: Self, slot: int, said: Hello | Welcome, purpose: Purpose, names: AbstractSet[str] | None
) -> Refused | None:
    """The other is to be the member that the own table has in its slot (L-1, L-2)."""
    # Who knows a later table may be anybody of this cluster (M-5): this replica is to learn of
    # that table, and until then messages of another epoch do not count. But anybody can say so:
    # who is to be heard as a member shows that member's certificate all the same.
    is_later, incarnation = said.epoch > me.epoch, said.incarnation
    member = _member(me, slot)
    if member is None and not is_later:
        return Refused(
            Refusal.NOT_A_MEMBER,
            f"slot {slot} is not in the table of epoch {me.epoch}: this replica was removed, or"
            " belongs elsewhere",
        )
    if member is not None and not is_later and member.incarnation != incarnation:
        return Refused(
            Refusal.OTHER_INCARNATION,
            f"{_label(me, slot)} is another directory in epoch {me.epoch}. A replica that lost"
            " its directory does not come back under its old identity: run"
            " `fusee cluster replace`, unless that is under way",
        )
    number = number_of(me, said.slot, incarnation, purpose)
    return check_certificate(me, number, names) or _refused_level(me, slot, said)


def _refused_level(me: Self, slot: int, said: Hello | Welcome) -> Refused | None:
    """Refuse a replica that cannot read the group's format level (K-4).

    The reason is one that the first release knows, so that it can log the text.
    """
    if said.readable_level >= me.format_level:
        return None
    return Refused(
        Refusal.OTHER_FORMAT,
        f"the group has committed format level {me.format_level}, and {_label(me, slot)} runs a"
        f" release that reads only level {said.readable_level}. Upgrade Fusee on that replica: a"
        " level cannot be lowered",
    )


def _refused_certificate(cluster: str, replica: str, names: AbstractSet[str]) -> Refused | None:
    """The certificate is to be of that replica, or of any of the cluster where none is named."""
    wanted = certificate_name(cluster, replica)
    if any(name == wanted if replica else name.endswith(wanted) for name in names):
        return None
    found = ", ".join(sorted(names)[:4]) or "no name at all"
    return Refused(
        Refusal.INDEX_MISMATCH,
        f"the certificate is for {found[:200]}, and {wanted if replica else '*' + wanted} is"
        " expected as its subjectAltName",
    )


def _member(me: Self, slot: int) -> Member | None:
    return next((row for row in (*me.members, *me.guests) if row.slot == slot), None)


def _label(me: Self, slot: int) -> str:
    member = _member(me, slot)
    return f"replica {member.name} (slot {slot})" if member is not None else f"slot {slot}"
