"""Start runs. The policy for an ID that is or was in use applies before anything is appended.

    state of the ID   on_conflict (running)              reuse (finished)
    never used        start                              start
    running           fail | use_existing | terminate_existing
    completed                                            allow_failed_only: refuse | allow | reject
    failed and so on                                     allow_failed_only: start  | allow | reject

Every start has a request ID, which is checked before the policy. A repeated request finds the run
that it started, so it neither starts a second run nor conflicts with itself (ID-2). This holds
after a failover (K-1) and after the log has been truncated (K-3).
"""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

import msgspec

from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import stop_text
from fusee.base.errors import AlreadyFinished, AlreadyRunning, NotPrimary, StorageFull, UnknownQueue
from fusee.base.language import open_option, worded
from fusee.base.limits import MIB, STORAGE_RESERVE_BYTES
from fusee.engine.command_types import OnConflict, Reuse
from fusee.engine.commands.terminate import begin_termination, finish_termination
from fusee.engine.runs.control import state_of
from fusee.engine.runs.lookup import CommandRefusal, ticket_of
from fusee.engine.runs.reserved_ids import check_start
from fusee.engine.runs.run_state import FinishedRun, newest_records
from fusee.journal.texts import operation_text
from fusee.record.codec.difference import Difference, difference_of
from fusee.record.group import STARTS
from fusee.record.kinds import (
    OP_TRAITS,
    SCHEDULED_READ_ONLY,
    Configured,
    Queued,
    Scheduled,
    Started,
    Status,
)
from fusee.record.schedules import SCHEDULE_ID_PREFIX, SCHEDULE_WORKFLOW

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from fusee.base.fleets import FleetView
    from fusee.base.ids import Ticket
    from fusee.engine.core import Core
    from fusee.engine.runs.run_state import RunState
    from fusee.engine.turns.turn_split import Part
    from fusee.record.kinds import AnyRecord

_NAMES_MAX = 5
"""How many operations a warning names."""
_SEARCHED_RECORDS_MAX = 1_000
"""It searches only this many of the last records, since a long journal would block the loop."""


class StartPolicy(msgspec.Struct, frozen=True):
    """What happens when the ID is in use, or was."""

    on_conflict: OnConflict = "fail"
    reuse: Reuse = "allow_failed_only"
    warns_of_repeats: bool = True
    """Whether a new run after one that did not complete is a diagnostic."""


class StartAdmission(msgspec.Struct):
    """The run that a start created or found, and the ticket that its acknowledgement waits for."""

    run: RunState | FinishedRun
    ticket: Ticket
    started_by_me: bool
    difference: Difference = Difference.NONE
    warning: str = ""
    """A warning to log if the new run may repeat the effects of an earlier one."""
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
            first, ticket_of(core, first), True, _difference(first.facts(), started)
        )
    before = core.table.latest(workflow_id)
    if before is None:
        return _begin(core, workflow_id, started, following, along)
    if not isinstance(before, FinishedRun) and before.is_open:
        return _conflict(core, before, started, policy, following, along)
    status = before.closed_status
    assert status is not None, "a closed run has a final status"
    if policy.reuse == "allow" or (
        policy.reuse == "allow_failed_only" and status is not Status.COMPLETED
    ):
        may_repeat = status is not Status.COMPLETED and policy.warns_of_repeats
        ordinal = core.table.last_ordinal(workflow_id) + 1 if may_repeat else 0
        warning = _repeat_warning(before, status, ordinal) if may_repeat else ""
        # The refusal of a child would reach workflow code, so there the error is only logged.
        if warning and started.parent is None and core.policy.stops("start-repeats-work"):
            finding = Finding("start-repeats-work", warning, logger="fusee")
            core.say([finding])
            raise CommandRefusal(
                AlreadyFinished(stop_text(finding), before), ticket_of(core, before)
            )
        admitted = _begin(core, workflow_id, started, following, along)
        admitted.warning = warning
        return admitted
    how = f"run {workflow_id}/{before.ordinal} of this ID has {status.name.lower()}"
    option = worded("engine.options(reuse='allow')", "the option reuse set to 'allow'")
    raise CommandRefusal(
        AlreadyFinished(
            f"{how} and reuse={policy.reuse!r} forbids another; choose another ID, or start "
            f"with {option}",
            before,
        ),
        ticket_of(core, before),
    )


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


def _difference(recorded: Started, repeated: Started) -> Difference:
    if recorded.workflow != repeated.workflow:
        return Difference.OTHER
    return difference_of(recorded.input, repeated.input, recorded.format_level, has_arguments=True)


def _with_last_input(run: RunState) -> Started:
    """Return the first record of an open run, with the input of its last debounced start."""
    first = run.codec.decode(run.head, run.groups[0]) if run.program is None else None
    if first is not None and {Configured, Queued}.isdisjoint(map(type, first)):
        return run.facts()  # It has begun at once, so its journal need not be read.
    return state_of(run).replaced(run.facts())


def _repeat_warning(before: RunState | FinishedRun, status: Status, ordinal: int) -> str:
    """Return a warning if a run that did not complete may have had effects, else ""."""
    try:
        records = list(islice(newest_records(before), _SEARCHED_RECORDS_MAX))
    except msgspec.MsgspecError, UnicodeDecodeError:  # A damaged journal must not stop a start.
        records = []
    is_whole = 0 < len(records) < _SEARCHED_RECORDS_MAX
    names = dict.fromkeys(
        operation_text(record.op, record.name)
        for record in reversed(records)
        if isinstance(record, Scheduled) and _has_effects(record)
    )
    if names:
        shown = ", ".join(islice(names, _NAMES_MAX))
        more = len(names) - _NAMES_MAX
        effects = f"after calling {shown}" + (f" and {more} more" if more > 0 else "")
        effects += "" if is_whole else ", and possibly others"
    elif not is_whole or before.continues is not None:
        effects = "and may have had effects"
    else:
        return ""
    advice = worded("use engine.options(reuse='reject')", "set its option reuse to 'reject'")
    return (
        f"run {before.workflow_id}/{ordinal} starts from the beginning. The previous run,"
        f" {before.workflow_id}/{before.ordinal}, ended as {status.name.lower()} {effects}. The new"
        " run has new idempotency keys, so those effects may happen twice; to refuse such a start,"
        f" {advice}"
    )


def _has_effects(record: Scheduled) -> bool:
    return OP_TRAITS[record.op].has_effects and not record.flags & SCHEDULED_READ_ONLY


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
                admitted.difference = _difference(_with_last_input(run), started)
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
