"""How blank replicas become a group: who gets which slot, or why it cannot be. Pure.

    every replica reserved ──> every replica gets the table of members

Only who is reserved takes a table, and nobody gets one before all are reserved (F-1, F-2).

The same command finishes a founding that was cut off: it finds the group's id and the slots
that are taken in what the replicas say, and goes on from there.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import msgspec

from fusee.admin.status.replies import Reply
from fusee.base.format_levels import INITIAL_LEVEL
from fusee.log.superblock import Member
from fusee.vr.quorum import GROUP_SIZES
from fusee.vr.reconfig.members import FIRST_EPOCH
from fusee.wire.admin_messages import (
    CreateGroup,
    GroupCreated,
    ReplicaCondition,
    RequestRefusal,
    Reserve,
    Reserved,
)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping, Sequence

    from fusee.admin.status.replies import Asked
    from fusee.wire.admin_messages import Answer, Question, StatusReply

    Ask = Callable[[str, Question], Awaitable[Answer]]
    """Asks the replica at an address."""


class InitRefused(Exception):
    """These replicas cannot be made a group as they are; the text says what to do."""


class SlotAssignment(msgspec.Struct, frozen=True):
    """One replica of the group to be."""

    slot: int
    name: str
    address: str
    """Where the others will find it, by its own word."""
    asked_at: str
    """Where this command has found it."""


class InitPlan(msgspec.Struct, frozen=True):
    """A group to be founded, or one that is."""

    cluster: str
    group_id: bytes
    places: tuple[SlotAssignment, ...]
    """By slot."""
    table: tuple[Member, ...] = ()
    """Of a founding that was cut off after some replica had got it: the others get the same."""
    format_level: int = INITIAL_LEVEL

    @property
    def in_order(self) -> list[SlotAssignment]:
        """Return the places in the order in which they are reserved.

        It is the same for whoever founds a group of these replicas, so that of two who try at
        once one is stopped at the first replica where they meet.
        """
        return sorted(self.places, key=lambda place: place.address)

    def table_of(self, incarnations: Mapping[int, bytes]) -> tuple[Member, ...]:
        """Return the first table of members, once every replica is reserved."""
        return self.table or tuple(
            Member(one.slot, one.name, one.address, incarnations[one.slot]) for one in self.places
        )


def plan_founding(
    seeds: Sequence[str], asked: Sequence[Asked], fresh_id: bytes, log_of: str | None = None
) -> InitPlan:
    """Return what is to be done. Raises `InitRefused`; nothing has been changed then.

    `seeds` are the addresses of the group to be, by slot; `fresh_id` is taken if none of them
    is reserved yet. `log_of` is the replica whose log the group is to begin with.
    """
    heard = _all_heard(seeds, asked)
    standings = [one.standing for one in heard]
    _check_alike(standings)
    _check_log(standings, log_of)
    founded = [one for one in standings if one.members]
    ids = {one.group_id for one in standings if one.group_id}
    if len(ids) > 1:
        told = ", ".join(f"{one.name}: {one.group_id.hex() or 'none'}" for one in standings)
        raise InitRefused(
            f"they belong to, or are reserved for, more than one group ({told}). For replicas that"
            " were only reserved: fusee cluster init --abort"
        )
    for one in standings:
        if founded and not one.group_id:
            has_slot = any(member.name == one.name for member in founded[0].members)
            advice = (
                "a replica that lost its directory does not come back by init, but by fusee cluster"
                " replace"
                if has_slot
                else "to let others join it: fusee cluster grow"
            )
            raise InitRefused(
                f"{one.name} is blank, and {founded[0].name} has belonged to group"
                f" {founded[0].group_id.hex()} before: {advice}"
            )
    table = founded[0].members if founded else ()
    if table and {member.incarnation for member in table} != {one.incarnation for one in standings}:
        raise InitRefused("the group is founded, and its members are others: fusee cluster members")
    _check_unfinished(standings)
    places = _places(heard)
    group_id = ids.pop() if ids else fresh_id
    return InitPlan(standings[0].cluster, group_id, places, table, _format_level(standings))


def _format_level(standings: Sequence[StatusReply]) -> int:
    """Return the newest level that all replicas read, or that of a founding which was cut off."""
    oldest = min(standings, key=lambda one: one.readable_level)
    ahead = max(standings, key=lambda one: one.format_level)
    if ahead.format_level > oldest.readable_level:
        raise InitRefused(
            f"the directory of {ahead.name} is at format level {ahead.format_level}, and"
            f" {oldest.name} reads only level {oldest.readable_level}: upgrade Fusee on it"
        )
    return ahead.format_level if any(one.members for one in standings) else oldest.readable_level


def may_finish(slot: int, epoch: int) -> bool:
    """Whether who is only reserved for a slot of a founded group may still be founded (F-2).

    Slot 0 is founded first, and a later table may name who has come as a learner.
    """
    return slot > 0 and epoch == FIRST_EPOCH


async def carry_out(plan: InitPlan, ask: Ask) -> tuple[Member, ...]:
    """Found the group; return its first table of members.

    It may end anywhere; what was done stays, and the next plan goes on from there. Raises
    `InitRefused` when a replica refuses, and what `ask` raises.
    """
    incarnations: dict[int, bytes] = {}
    for place in plan.in_order:
        answer = await ask(place.asked_at, Reserve(plan.group_id, place.slot))
        if not isinstance(answer, Reserved):
            raise refused(answer)
        incarnations[place.slot] = answer.incarnation
    table = plan.table_of(incarnations)
    question = CreateGroup(plan.group_id, table, format_level=plan.format_level)
    for place in plan.places:
        answer = await ask(place.asked_at, question)
        if not isinstance(answer, GroupCreated):
            raise refused(answer)
        if place.slot == 0:  # The others begin in doubt about what is in its log.
            question = CreateGroup(
                plan.group_id, table, answer.head, answer.shard_count, plan.format_level
            )
    return table


def refused(answer: Answer) -> InitRefused:
    """Return the error that a replica's refusal is."""
    text = (
        answer.text
        if isinstance(answer, RequestRefusal)
        else f"it answered with {type(answer).__name__}"
    )
    return InitRefused(f"{text}. What was done stays: see to that, and run it again")


def plan_abort(seeds: Sequence[str], asked: Sequence[Asked]) -> list[Reply]:
    """Return the replicas whose reservation is to be released. Raises `InitRefused`."""
    heard = _all_heard(seeds, asked)
    ids = {one.standing.group_id for one in heard}
    for one in asked:
        if isinstance(one, Reply) and one.standing.members and one.standing.group_id in ids:
            raise InitRefused(
                f"{one.standing.name} has been founded: finish it with fusee cluster init"
            )
    # Who is silent may be founded, and would wait for the released ones for ever.
    _all_heard([address for one in heard for address in one.standing.named], asked)
    return [one for one in heard if one.standing.group_id and not one.standing.has_log]


def _all_heard(seeds: Sequence[str], asked: Sequence[Asked]) -> list[Reply]:
    """Return the answers by the order of the seeds, all of which are needed."""
    by_address = {one.address: one for one in asked}
    heard: list[Reply] = []
    for seed in seeds:
        one = by_address[seed]
        if not isinstance(one, Reply):
            raise InitRefused(f"every replica is needed for this: {one.text}")
        heard.append(one)
    return heard


def _check_alike(standings: Sequence[StatusReply]) -> None:
    """Check that these may be one group: of one name, and no two of them the same."""
    if len(standings) not in GROUP_SIZES:
        raise InitRefused(
            f"a group has one, three or five replicas, not {len(standings)}: give --seed for each"
        )
    for one in standings:
        if one.named and len(one.named) != len(standings):
            raise InitRefused(
                f"the code of {one.name} names {len(one.named)} replicas"
                f" ({', '.join(one.named)}), and not {len(standings)}: give --seed for each"
            )
    clusters = {one.cluster for one in standings}
    if len(clusters) > 1:
        raise InitRefused(f"they are of different clusters: {', '.join(sorted(clusters))}")
    for what in ("name", "address"):
        values = [getattr(one, what) for one in standings]
        twice = next((value for value in values if values.count(value) > 1), None)
        if twice is not None:
            raise InitRefused(f"two of them have the {what} {twice}")
    for one in standings:
        if not one.members and one.status != ReplicaCondition.BLANK:
            raise InitRefused(f"{one.name} is in status {one.status}: look again")


def _check_unfinished(standings: Sequence[StatusReply]) -> None:
    """Check that nobody is founded who may have lost all but its reservation (L-1)."""
    epoch = max((one.epoch for one in standings if one.members), default=0)
    for one in standings:
        if epoch and not one.members and not may_finish(one.slot, epoch):
            raise InitRefused(
                f"{one.name} may have been a member, and has nothing of it: start it on a directory"
                " that is quite empty, then fusee cluster replace"
            )


def _check_log(standings: Sequence[StatusReply], log_of: str | None) -> None:
    """Check that the group begins with the log that the operator means, or with none."""
    for one in standings:
        if one.has_log and one.name != log_of:
            raise InitRefused(
                f"{one.name} has the log of an engine that ran alone. To let the group begin with"
                f" it: fusee cluster init --from {one.name}. Else give it an empty directory"
            )
    if log_of is not None and not any(
        one.name == log_of and (one.has_log or one.members) for one in standings
    ):
        raise InitRefused(f"{log_of} has no log that the group could begin with")


def _places(heard: Sequence[Reply]) -> tuple[SlotAssignment, ...]:
    """Give each its slot: the one that it has, or the next free one by order of the seeds."""
    taken = {one.standing.slot for one in heard if one.standing.group_id}
    free = iter([slot for slot in range(len(heard)) if slot not in taken])
    places: list[SlotAssignment] = []
    for one in heard:
        said = one.standing
        slot = said.slot if said.group_id else next(free, -1)
        places.append(SlotAssignment(slot, said.name, said.address, one.address))
    places.sort(key=lambda place: place.slot)
    if [place.slot for place in places] != list(range(len(places))):
        raise InitRefused(
            "two founders have met here, and their slots do not fit: fusee cluster init --abort,"
            " then init once"
        )
    return tuple(places)
