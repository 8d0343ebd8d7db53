"""Plan the recovery of a group that has permanently lost its quorum.

The inputs are the surviving directories and the replies of the replicas that still run. The old
group is not repaired: its newest log becomes the log of a new group (L-4). Recovery is therefore
refused if the old group could still form a quorum, or if a running replica has a newer log (L-6).
"""

from collections.abc import Collection, Iterator, Mapping, Sequence

import msgspec

from fusee.admin.status.group_view import NON_VOTING
from fusee.admin.status.replies import NoReply, PollFailure, PollResult, Reply
from fusee.log.superblock import Member, Role, Superblock
from fusee.vr.quorum import quorum_size
lazy from fusee.io.wal.read_only import ReadOnlyLog
lazy from fusee.wire.admin_messages import StatusReply

_SILENT = (PollFailure.CONNECTION_REFUSED, PollFailure.NO_ANSWER, PollFailure.NO_ROUTE)
"""The poll failures that suggest that no replica is running at an address."""


class CannotRecover(Exception):
    """Recovery is unnecessary, or unsafe with these directories. The message says what to do."""


class RecoveryPlan(msgspec.Struct, frozen=True):
    """What a recovery keeps and may lose. Times are group time in microseconds, or None."""

    group_id: bytes
    epoch: int
    members: tuple[Member, ...]
    best: str
    """The directory whose log is recovered."""
    last_op: int
    """The last op that can be read."""
    last_us: int | None
    commit_op: int
    """The last op that is known to be committed."""
    commit_us: int | None
    damaged_op: int | None = None
    """The first batch that is damaged in every copy. It and all later batches are lost."""
    is_end_unclear: bool = False
    """The end of the log is unreadable, so it may have held more batches."""
    missing: tuple[str, ...] = ()
    """For each member whose directory was not given, what was found at its address."""


def plan_recovery(remains: Mapping[str, ReadOnlyLog], asked: Sequence[PollResult]) -> RecoveryPlan:
    """Plan a recovery from `remains`, the group's surviving directories by path.

    Raises `CannotRecover`.
    """
    best = _newest(remains)
    log = remains[best]
    superblock = log.superblock
    if not superblock.is_of_group:
        raise CannotRecover(
            f"{best} belongs to a standalone engine, which needs no quorum: just open it"
        )
    strange = [p for p, one in remains.items() if one.superblock.group_id != superblock.group_id]
    if strange:
        raise CannotRecover(
            f"{strange[0]} belongs to a different group than {best}: give the directories of one"
            " group only"
        )
    for address in asked:
        if isinstance(address, NoReply) and address.trouble not in _SILENT:
            raise CannotRecover(
                f"a member may be running, but its status cannot be read: {address.text}\nIf a"
                " proxy answers there for a replica that is gone, stop the proxy, or run this"
                " command on a machine that cannot reach it"
            )
    heard = [one.report for one in asked if isinstance(one, Reply)]
    ours = [one for one in heard if one.members and one.group_id == superblock.group_id]
    others = [one for path, one in remains.items() if path != best]
    last_op = log.last_op(others)
    if superblock.role is Role.LEARNER and not last_op:
        raise CannotRecover(
            f"{best} belongs to a replica that had not joined the group yet, and has none of its"
            " data. Give another replica's directory, or restore a backup"
        )
    # The newest member table may be in a different directory than the newest log.
    latest = max((one.superblock for one in (log, *others)), key=lambda one: one.epoch)
    # A committed batch that no replica can read blocks a group forever, even with a quorum.
    if last_op >= log.commit_op or any(one.status not in NON_VOTING for one in ours):
        _check_lost(latest, remains.values(), ours)
    for one in ours:
        if (one.epoch, one.log_view, one.durable_op) > log.rank:
            raise CannotRecover(
                f"{one.name} is running, and its log is newer (view {one.log_view}, op"
                f" {one.durable_op:,}) than that of {best} (view {log.log_view}, op"
                f" {log.log.head.op:,}). Stop it, and name its directory as well"
            )
    commit_op = min(log.commit_op, last_op)
    return RecoveryPlan(
        superblock.group_id,
        latest.epoch,
        latest.members,
        best,
        last_op,
        _time_of(log, last_op),
        commit_op,
        _time_of(log, commit_op),
        damaged_op=last_op + 1 if last_op < log.log.head.op else None,
        is_end_unclear=not log.end.is_certain or superblock.unknown is not None,
        missing=tuple(_missing(latest.members, remains.values(), asked)),
    )


def _newest(remains: Mapping[str, ReadOnlyLog]) -> str:
    """Return the directory with the newest log that reaches every op known to be committed."""
    decided = max(one.commit_op for one in remains.values())
    return max(remains, key=lambda at: (min(remains[at].log.head.op, decided), remains[at].rank))


def _check_lost(
    latest: Superblock, remains: Collection[ReadOnlyLog], ours: Sequence[StatusReply]
) -> None:
    """Refuse if a quorum of the members survives, because then no data needs to be lost."""
    newest = max(ours, key=lambda one: one.epoch, default=None)
    table = latest.members
    if newest is not None and newest.epoch > latest.epoch:
        table = newest.members
    superblocks = [one.superblock for one in remains]
    there = {one.incarnation for one in superblocks if one.role is not Role.BARRED}
    there |= {one.incarnation for one in ours if one.status not in NON_VOTING}
    names = [one.name for one in table if one.incarnation in there]
    if len(names) >= quorum_size(len(table)):
        raise CannotRecover(
            f"the group is not lost: {' and '.join(names)} are {len(names)} of {len(table)}, which"
            " is enough. Start them on their directories, and the group resumes without losing"
            " data. Then restore the missing replicas with fusee cluster replace"
        )


def _missing(
    table: Sequence[Member], remains: Collection[ReadOnlyLog], asked: Sequence[PollResult]
) -> Iterator[str]:
    """For each member whose directory is not given, say what was found at its address."""
    there = {one.superblock.incarnation for one in remains}
    found = {one.address: one for one in asked}
    for member in table:
        one = found.get(member.address)
        if member.incarnation in there or one is None:
            continue
        if isinstance(one, NoReply):
            yield f"{member.name}: {one.text}"
        elif one.report.incarnation == member.incarnation:
            yield f"{member.name}: it is still running in the old group: stop it"
        else:
            yield f"{member.name}: a replica with a different directory answers at {one.address}"


def _time_of(log: ReadOnlyLog, op: int) -> int | None:
    checkpoint = log.superblock.checkpoint
    batch = log.batch(op) if op else None
    if batch is not None:
        return batch.ts_us
    return checkpoint.ts_us if op and op == checkpoint.op else None
