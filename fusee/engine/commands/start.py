"""Start runs. The policy for an ID that is or was in use applies before anything is appended.

    state of the ID                  what a start does
    never used                       starts
    running                          on_conflict: fail | use_existing | terminate_existing
                                     reuse:  none    allow_failed_only  allow   reject
    completed                                refuse  refuse             start   refuse
    failed and so on, after effects          refuse  start              start   refuse
    failed and so on, before any             start   start              start   refuse

Every start has a request ID, which is checked before the policy. A repeated request finds the run
that it started, so it neither starts a second run nor conflicts with itself (ID-2). This holds
after a failover (K-1) and after the log has been truncated (K-3). If that run is deleted, the
request is refused (ID-5).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from fusee.base.errors import AlreadyFinished, AlreadyRunning, NotPrimary, StorageFull, UnknownQueue
from fusee.base.language import open_option, worded
from fusee.base.limits import MIB, STORAGE_RESERVE_BYTES
from fusee.engine.command_types import OnConflict, Reuse
from fusee.engine.commands.repeats import difference_in
from fusee.engine.commands.reuse import check_not_repeated, check_reuse, check_reuse_of_deleted
from fusee.engine.commands.terminate import begin_termination, finish_termination
from fusee.engine.runs.control import state_of
from fusee.engine.runs.lookup import CommandRefusal, ticket_of
from fusee.engine.runs.reserved_ids import check_start
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.record.group import STARTS
from fusee.record.kinds import AnyRecord, Configured, Queued, Started
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW
from fusee.values.codec.difference import Difference
lazy from fusee.base.fleets import FleetView
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.turns.turn_split import Part


class StartPolicy(msgspec.Struct, frozen=True):
    """What happens when the ID is in use, or was."""

    on_conflict: OnConflict = "fail"
    reuse: Reuse | None = None


class StartAdmission(msgspec.Struct):
    """The run that a start created or found, and the ticket that its acknowledgement waits for."""

    run: RunState | FinishedRun
    ticket: Ticket
    started_by_me: bool
    difference: Difference = Difference.NONE
    is_next: bool = False
    """A debounced start has asked for the run that follows `run` and its chain."""


def start(
    core: Core,
    workflow_id: str,
    started: Started,
    policy: StartPolicy,
    following: Sequence[AnyRecord] = (),
    along: Sequence[Part] = (),
) -> StartAdmission:
    """Start a run, or return the existing one that the policy selects. Raises `CommandRefusal`.

    The records in `following` are appended in one group with `started`, if a run is started.
    The groups in `along`, which belong to the run's parent, then share their ticket. A child is a
    part of a run in progress, so it may start when the disk is nearly full.
    """
    # This test has no function call, because every start makes it.
    if SCHEDULE_ID_PREFIX in workflow_id or started.workflow == SCHEDULE_WORKFLOW:
        check_start(core, workflow_id, started.workflow)
    if core.fleets is not None:
        _check_fleet(core, core.fleets, workflow_id, started)
    if not core.table.last_ordinal(workflow_id):
        return _begin(core, workflow_id, started, following, along)
    known = core.table.of_request(workflow_id, started.request_id)
    if known is not None:
        # Return the run that the request started. Its handle follows the chain from there (CN-4).
        first = core.table.find(workflow_id, known.first_ordinal)
        if first is None:
            # That run and its input were deleted, so return the newest run that continues it.
            return StartAdmission(known, ticket_of(core, known), True)
        return StartAdmission(
            first, ticket_of(core, first), True, _difference(core, first, first.facts(), started)
        )
    check_not_repeated(core, workflow_id, started.request_id)
    before = core.table.latest(workflow_id)
    if before is None:
        check_reuse_of_deleted(core, workflow_id, policy.reuse)
        return _begin(core, workflow_id, started, following, along)
    if not isinstance(before, FinishedRun) and before.is_open:
        return _conflict(core, before, started, policy, following, along)
    check_reuse(core, before, policy.reuse)
    return _begin(core, workflow_id, started, following, along)


def _check_fleet(core: Core, fleets: FleetView, workflow_id: str, started: Started) -> None:
    """Refuse to start the workflow of another fleet, unless this request has started it (FL-2)."""
    fleet = fleets.other_fleet_of(started.workflow)
    if not fleet or core.table.of_request(workflow_id, started.request_id) is not None:
        return
    run = core.table.newest_between(workflow_id, 1, core.table.last_ordinal(workflow_id))
    if run is None:  # It was deleted after the server had chosen this fleet.
        raise CommandRefusal(NotPrimary("this ID has left this fleet"), core.log.appended)
    kind = AlreadyRunning if run.closed_status is None else AlreadyFinished
    text = (
        f"the ID {workflow_id!r} belongs to fleet {fleets.own!r}, which has its run {run.ordinal},"
        f" and {started.workflow!r} runs in fleet {fleet!r}; choose another ID, or delete its runs"
    )
    raise CommandRefusal(kind(text, run), ticket_of(core, run))


def _difference(
    core: Core, run: RunState | FinishedRun, recorded: Started, repeated: Started
) -> Difference:
    if recorded.workflow != repeated.workflow:
        return Difference.OTHER
    return difference_in(core, run, recorded.input, repeated.input, has_arguments=True)


def _with_last_input(run: RunState) -> Started:
    """Return the first record of an open run, with the input of its last debounced start."""
    first = run.codec.decode(run.head, run.groups[0]) if run.program is None else None
    if first is not None and {Configured, Queued}.isdisjoint(map(type, first)):
        return run.facts()  # It has begun at once, so its journal need not be read.
    return state_of(run).replaced(run.facts())


def _conflict(
    core: Core,
    run: RunState,
    started: Started,
    policy: StartPolicy,
    following: Sequence[AnyRecord],
    along: Sequence[Part],
) -> StartAdmission:
    """Apply `on_conflict` to an ID that has an open run."""
    facts = run.facts()
    if facts.workflow != started.workflow and policy.on_conflict == "use_existing":
        what = f"run {run.key} of this ID is open and runs {facts.workflow!r}"
        raise CommandRefusal(
            AlreadyRunning(f"{what}, not {started.workflow!r}", run), run.last_ticket
        )
    match policy.on_conflict:
        case "use_existing":
            admitted = StartAdmission(run, run.last_ticket, False)
            # The input of a run that continues another is its own state, which no caller knows.
            if run.continues is None:
                admitted.difference = _difference(core, run, _with_last_input(run), started)
            return admitted
        case "terminate_existing":
            if core.storage_full and started.parent is None:
                raise _storage_full(core)
            return _replace(core, run, started, following, along)
        case "fail":
            error = AlreadyRunning(
                f"run {run.key} of this ID is open; use another ID, or "
                + worded(
                    "engine.options(on_conflict='use_existing')",
                    "the conflict policy 'use_existing'",
                ),
                run,
            )
            raise CommandRefusal(error, run.last_ticket)


def _begin(
    core: Core,
    workflow_id: str,
    started: Started,
    following: Sequence[AnyRecord],
    along: Sequence[Part],
) -> StartAdmission:
    if core.storage_full and started.parent is None:
        raise _storage_full(core)
    if following or core.queues is not None:
        following = _with_queue(core, workflow_id, started, following)
    run = core.table.add(workflow_id, started)
    if along:
        ticket = core.append_together([(run, [started, *following], STARTS), *along])
    else:
        ticket = core.append(run, [started, *following], STARTS)
    if core.queues is None:
        core.queue(run)
    else:
        core.queues.note_start(run, following)
    return StartAdmission(run, ticket, True)


def _replace(
    core: Core,
    run: RunState,
    started: Started,
    following: Sequence[AnyRecord],
    along: Sequence[Part],
) -> StartAdmission:
    """End the open run and begin the next one in one atomic group: no gap, no overlap."""
    following = _with_queue(core, run.workflow_id, started, following, run)
    end = begin_termination(core, run, "replaced by a newer start")
    fresh = core.table.add(run.workflow_id, started)
    ticket = core.append_together([end, (fresh, [started, *following], STARTS), *along])
    finish_termination(core, run)
    if core.queues is None:
        core.queue(fresh)
    else:
        core.queues.note_start(fresh, following)
    return StartAdmission(fresh, ticket, True)


def _with_queue(
    core: Core,
    workflow_id: str,
    started: Started,
    following: Sequence[AnyRecord],
    replaced: RunState | None = None,
) -> Sequence[AnyRecord]:
    """Return the records that follow `started`, once its queue has accepted the run."""
    if core.queues is not None:
        return core.queues.plan(workflow_id, started, following, replaced)
    for record in following:
        if type(record) is Queued:
            raise no_queues(core, record.options.name)
    return following


def no_queues(core: Core, name: str) -> CommandRefusal:
    """Return the refusal of a start with a queue, on an engine that has none."""
    return CommandRefusal(unknown_queue(name, ()), core.log.appended)


def unknown_queue(name: str, known: Iterable[str]) -> UnknownQueue:
    """Return the error for a queue that no code has declared, or for options without a queue."""
    if not name:
        return UnknownQueue(
            "a priority, a key and a queue_timeout need a queue, and this workflow has none; give"
            " one with the option queue"
            + worded(", or with @workflow(queue=...)", " of the start or of the workflow")
        )
    names = ", ".join(sorted(known)[:20]) or "none"
    return UnknownQueue(
        f"there is no queue {name!r} (known: {names}); pass it to {open_option('queues')} where"
        " the workflows run"
    )


def storage_full_error() -> StorageFull:
    """Return the error of a start that finds the disk nearly full (DR-5)."""
    return StorageFull(
        "the disk is nearly full: runs in progress may finish, new ones are refused; keep "
        f"{STORAGE_RESERVE_BYTES // MIB} MiB free on the file system of the engine's directory"
    )


def _storage_full(core: Core) -> CommandRefusal:
    return CommandRefusal(storage_full_error(), core.gate.committed)
