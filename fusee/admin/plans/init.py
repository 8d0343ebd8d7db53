"""Plan and carry out `fusee cluster init`, which turns blank replicas into a group.

First every replica is reserved for a slot, and only then does each get the member table. A replica
accepts the table only if it is reserved (F-1, F-2). A repeated command finishes an interrupted one:
it reads the group's ID and the assigned slots from the replicas' replies.

The caller supplies the function that sends requests, so this module does no I/O.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence

import msgspec

from fusee.admin.status.replies import PollResult, Reply
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.base.replica_settings import mode_of
from fusee.log.superblock import Member
from fusee.vr.quorum import GROUP_SIZES
from fusee.vr.reconfig.members import FIRST_EPOCH
from fusee.wire.admin_messages import (
    Answer,
    CreateGroup,
    GroupCreated,
    Question,
    ReplicaCondition,
    RequestRefusal,
    Reserve,
    Reserved,
    StatusReply,
)

type Ask = Callable[[str, Question], Awaitable[Answer]]
"""Sends a request to the replica at an address."""


class InitRefused(Exception):
    """These replicas cannot form a group in their current state. The message says what to do."""


class SlotAssignment(msgspec.Struct, frozen=True):
    """One replica of the new group, and its slot."""

    slot: int
    name: str
    address: str
    """The address that the replica advertises to its peers."""
    asked_at: str
    """The address at which this command reached it."""


class InitPlan(msgspec.Struct, frozen=True):
    """The group to create, or to finish creating."""

    cluster: str
    group_id: bytes
    places: tuple[SlotAssignment, ...]
    """Ordered by slot."""
    table: tuple[Member, ...] = ()
    """The member table that an interrupted init has already given to some replica, if any."""
    format_level: int = OLDEST_LEVEL

    @property
    def in_order(self) -> list[SlotAssignment]:
        """Return the slot assignments in the order of reservation, which is by address.

        Every command uses the same order, so one of two concurrent inits is refused at the first
        replica that both want.
        """
        return sorted(self.places, key=lambda place: place.address)

    def table_of(self, incarnations: Mapping[int, bytes]) -> tuple[Member, ...]:
        """Return the initial member table, once every replica is reserved."""
        return self.table or tuple(
            Member(one.slot, one.name, one.address, incarnations[one.slot]) for one in self.places
        )


def plan_init(
    seeds: Sequence[str],
    asked: Sequence[PollResult],
    fresh_id: bytes,
    log_of: str | None = None,
    level_max: int | None = None,
) -> InitPlan:
    """Plan the creation of a group. Raises `InitRefused`, before anything is changed.

    `seeds` are the replicas' addresses in slot order. `fresh_id` becomes the group's ID unless a
    replica is already reserved. `log_of` names the replica whose log the group starts with.
    `level_max` limits the group's format level.
    """
    heard = _require_replies(seeds, asked)
    reports = [one.report for one in heard]
    _check_alike(reports)
    _check_log(reports, log_of)
    founded = [one for one in reports if one.members]
    ids = {one.group_id for one in reports if one.group_id}
    if len(ids) > 1:
        told = ", ".join(f"{one.name}: {one.group_id.hex() or 'none'}" for one in reports)
        raise InitRefused(
            f"the replicas belong to, or are reserved for, more than one group ({told}). To"
            " release those that are only reserved: fusee cluster init --abort"
        )
    for one in reports:
        if founded and not one.group_id:
            has_slot = any(member.name == one.name for member in founded[0].members)
            advice = (
                "a replica that lost its directory rejoins with fusee cluster replace, not with"
                " init"
                if has_slot
                else "to add replicas to it: fusee cluster grow"
            )
            raise InitRefused(
                f"{one.name} is blank, but {founded[0].name} already belongs to group"
                f" {founded[0].group_id.hex()}: {advice}"
            )
    table = founded[0].members if founded else ()
    if table and {member.incarnation for member in table} != {one.incarnation for one in reports}:
        raise InitRefused(
            "the group already exists with different members; see: fusee cluster members"
        )
    _check_unfinished(reports)
    places = _assign_slots(heard)
    group_id = ids.pop() if ids else fresh_id
    return InitPlan(reports[0].cluster, group_id, places, table, _format_level(reports, level_max))


def _format_level(reports: Sequence[StatusReply], level_max: int | None) -> int:
    """Return the newest level that all replicas read, or the level of an interrupted init."""
    oldest = min(reports, key=lambda one: one.readable_level)
    ahead = max(reports, key=lambda one: one.format_level)
    if oldest.readable_level < OLDEST_LEVEL:
        raise InitRefused(f"{oldest.name} runs release {oldest.version}: upgrade Fusee on it")
    if ahead.format_level > oldest.readable_level:
        raise InitRefused(
            f"the directory of {ahead.name} is at format level {ahead.format_level}, and"
            f" {oldest.name} reads only level {oldest.readable_level}: upgrade Fusee on it"
        )
    if level_max is not None and ahead.format_level > level_max:
        raise InitRefused(
            f"the directory of {ahead.name} is already at format level {ahead.format_level}, and a"
            " level cannot be lowered: leave out --format-level"
        )
    if any(one.members for one in reports):
        return ahead.format_level
    return min(oldest.readable_level, level_max or oldest.readable_level)


def may_finish(slot: int, epoch: int) -> bool:
    """Return whether init may still finish a reserved replica of an existing group (F-2).

    Slot 0 always joins first, so it cannot be the unfinished one. After the first epoch, the table
    may list a replica that joined as a learner.
    """
    return slot > 0 and epoch == FIRST_EPOCH


async def carry_out(plan: InitPlan, ask: Ask) -> tuple[Member, ...]:
    """Create the group, and return its initial member table.

    This may be interrupted anywhere, and the next plan resumes from there. Raises `InitRefused` if
    a replica refuses, and whatever `ask` raises.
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
        if place.slot == 0:  # The other replicas must know how far this log reaches (F-3).
            question = CreateGroup(
                plan.group_id, table, answer.head, answer.shard_count, plan.format_level
            )
    return table


def refused(answer: Answer) -> InitRefused:
    """Convert a replica's refusal to an `InitRefused`."""
    text = (
        answer.text
        if isinstance(answer, RequestRefusal)
        else f"it answered with {type(answer).__name__}"
    )
    return InitRefused(f"{text}. Fix that and repeat the command; it resumes where it stopped")


def plan_abort(seeds: Sequence[str], asked: Sequence[PollResult]) -> list[Reply]:
    """Return the replicas whose reservation is to be released. Raises `InitRefused`."""
    heard = _require_replies(seeds, asked)
    ids = {one.report.group_id for one in heard}
    for one in asked:
        if isinstance(one, Reply) and one.report.members and one.report.group_id in ids:
            raise InitRefused(
                f"{one.report.name} has already joined the group, so the init cannot be undone:"
                " finish it with fusee cluster init"
            )
    # A replica that does not answer may have joined, and would wait forever for the released ones.
    _require_replies([address for one in heard for address in one.report.named], asked)
    return [one for one in heard if one.report.group_id and not one.report.has_log]


def _require_replies(seeds: Sequence[str], asked: Sequence[PollResult]) -> list[Reply]:
    """Return the seeds' replies in order. Raises `InitRefused` if one is missing."""
    by_address = {one.address: one for one in asked}
    heard: list[Reply] = []
    for seed in seeds:
        one = by_address[seed]
        if not isinstance(one, Reply):
            raise InitRefused(f"every replica must answer: {one.text}")
        heard.append(one)
    return heard


def _check_alike(reports: Sequence[StatusReply]) -> None:
    """Check the group's size, its cluster name and mode, and that no two replicas are the same."""
    if len(reports) not in GROUP_SIZES:
        raise InitRefused(
            f"a group has one, three or five replicas, not {len(reports)}: give --seed for each"
        )
    for one in reports:
        if one.named and len(one.named) != len(reports):
            raise InitRefused(
                f"the configuration of {one.name} names {len(one.named)} replicas"
                f" ({', '.join(one.named)}), not {len(reports)}: give --seed for each"
            )
    clusters = {one.cluster for one in reports}
    if len(clusters) > 1:
        raise InitRefused(
            f"the replicas belong to different clusters: {', '.join(sorted(clusters))}"
        )
    modes = {mode: one.name for one in reports if (mode := mode_of(one.settings))}
    if len(modes) > 1:
        told = ", but ".join(f"{name} is {mode}" for mode, name in modes.items())
        raise InitRefused(f"{told}: start all replicas as engines, or all with fusee server")
    for what in ("name", "address"):
        values = [getattr(one, what) for one in reports]
        twice = next((value for value in values if values.count(value) > 1), None)
        if twice is not None:
            raise InitRefused(f"two replicas have the {what} {twice}")
    for one in reports:
        if not one.members and one.status != ReplicaCondition.BLANK:
            raise InitRefused(f"{one.name} is in status {one.status}: try again in a moment")


def _check_unfinished(reports: Sequence[StatusReply]) -> None:
    """Refuse a replica that may be a former member with only its reservation left (L-1)."""
    epoch = max((one.epoch for one in reports if one.members), default=0)
    for one in reports:
        if epoch and not one.members and not may_finish(one.slot, epoch):
            raise InitRefused(
                f"{one.name} may be a former member that lost its data: start it on a completely"
                " empty directory, then run fusee cluster replace"
            )


def _check_log(reports: Sequence[StatusReply], log_of: str | None) -> None:
    """Check that only the replica that `--from` names has a log."""
    for one in reports:
        if one.has_log and one.name != log_of:
            raise InitRefused(
                f"{one.name} has the log of a standalone engine. To start the group with that log:"
                f" fusee cluster init --from {one.name}. Otherwise give it an empty directory"
            )
    if log_of is not None and not any(
        one.name == log_of and (one.has_log or one.members) for one in reports
    ):
        raise InitRefused(f"{log_of} has no log that the group could start with")


def _assign_slots(heard: Sequence[Reply]) -> tuple[SlotAssignment, ...]:
    """Give each replica its reserved slot, or else the next free one in seed order."""
    taken = {one.report.slot for one in heard if one.report.group_id}
    free = iter([slot for slot in range(len(heard)) if slot not in taken])
    places: list[SlotAssignment] = []
    for one in heard:
        said = one.report
        slot = said.slot if said.group_id else next(free, -1)
        places.append(SlotAssignment(slot, said.name, said.address, one.address))
    places.sort(key=lambda place: place.slot)
    if [place.slot for place in places] != list(range(len(places))):
        raise InitRefused(
            "two init commands have reserved conflicting slots: run fusee cluster init --abort,"
            " then run init once"
        )
    return tuple(places)
