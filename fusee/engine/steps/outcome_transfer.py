"""Step outcomes that outlive the primary whose functions produced them.

A deposed primary can no longer record anything. Without a transfer its successor would run every
finished function again, and a function that itself causes the deposition would never count.

The deposed primary collects the outcomes that it could not commit (LD-6). The successor checks
each against its own journal and records those that are still wanted (LD-7). This module holds both
decisions; `fusee.client.outcome_forwarder` moves the outcomes between the replicas.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial

import msgspec

from fusee.base.checksum import hash128
from fusee.base.durations import LATEST_US
from fusee.base.errors import RunStoreDamaged, StepCancelled, StreamLimitExceeded
from fusee.base.run_rules import call_at_level
from fusee.engine.ops.completion import finish_start
from fusee.engine.ops.step import cancel_attempt, schedule_retry
from fusee.engine.program import OpResult
from fusee.engine.residency.stall_reports import record_stall
from fusee.engine.runs.lifecycle import reload
from fusee.engine.runs.run_state import AttemptState, Awaited, Forwarded, RunState
from fusee.engine.steps.heartbeats import record_heartbeat
from fusee.engine.streams.writes import Item, count_of, read_writers, take_items
from fusee.engine.turns.inbox import has_arrived, record_undelivered
from fusee.record.group import decode_group
from fusee.record.kinds import (
    AttemptFailed,
    Completed,
    CompletionStarted,
    OpKind,
    Outcome,
    Scheduled,
)
from fusee.values.failure.brief import describe_failure
from fusee.values.failure.encode import encode_failure
from fusee.values.failure.recorded import name_of_class
from fusee.wire.calls import NextAttempt, Stall, StepAttempt, StepOutcome
lazy from fusee.engine.commit_log import AtomicGroup
lazy from fusee.engine.core import Core
lazy from fusee.engine.steps.step_task import StepTask

AttemptResult = OpResult | Completed | AttemptFailed
"""How an attempt ended, after the retry policy: the outcome of its step, or a retry."""
Uncommitted = dict[RunState, list[AttemptResult]]

_STEP_CANCELLED = name_of_class(StepCancelled)


def pending_attempts(
    run: RunState, positions: Collection[int], *, with_completions: bool = False
) -> dict[int, StepAttempt]:
    """Return the current attempt of each of these positions that is a step without an outcome.

    The answer comes from the journal alone, so the run's code need not be in memory.
    `with_completions` adds the completions whose start function has not returned.
    """
    pending: dict[int, StepAttempt] = {}
    wanted, first = set(positions), min(positions)
    failures: dict[int, int] = {}
    kinds = (OpKind.STEP, OpKind.COMPLETION) if with_completions else (OpKind.STEP,)
    for group in reversed(run.groups):
        for record in reversed(run.codec.decode(run.head, group)):
            if isinstance(record, Completed) or (
                isinstance(record, CompletionStarted) and record.ordinal == run.ordinal
            ):
                wanted.discard(record.position)
            elif isinstance(record, AttemptFailed):
                failures.setdefault(record.position, record.attempt)
            elif isinstance(record, Scheduled):
                position = record.position
                if position in wanted and record.op in kinds:
                    attempt = failures.get(position, 0) + 1
                    digest = hash128(record.name.encode(), b"\0", record.input)
                    pending[position] = StepAttempt(
                        run.workflow_id, run.ordinal, position, attempt, digest
                    )
                if position <= first:
                    return pending
    return pending


def outcome_of(step: StepAttempt, result: AttemptResult) -> StepOutcome:
    """Return the result of an attempt as it is sent. Times become durations: clocks differ."""
    if not isinstance(result, AttemptFailed):
        return StepOutcome(step, result.outcome == Outcome.FAILURE, result.payload)
    delay_us = max(0, result.due_us - result.at_us)
    elapsed_us = max(0, result.at_us - result.first_started_us)
    return StepOutcome(step, True, result.failure, NextAttempt(delay_us, elapsed_us))


# ---------------------------------------------------------------- the deposed primary


def collect_uncommitted(core: Core, undecided: Sequence[AtomicGroup]) -> Uncommitted:
    """Return the results that the ended reign did not commit. Call it before runs leave memory.

    They are in undecided records, or still wait for a turn. Results of attempts that were asked
    to stop are left out, because such a function may have done only a part of its work.
    """
    return _uninterrupted((*_in_records(core, undecided), *_in_inboxes(core)))


def ended_positions(core: Core, undecided: Sequence[AtomicGroup]) -> dict[RunState, list[int]]:
    """Like `collect_uncommitted`, but return positions, also of results that are not forwarded."""
    found: dict[RunState, list[int]] = defaultdict(list)
    for run, result in (*_in_records(core, undecided), *_in_inboxes(core)):
        found[run].append(result.position)
    return found


def withdraw_uncommitted(
    runs: Sequence[RunState], undecided: Sequence[AtomicGroup]
) -> list[StepOutcome]:
    """Take the undecided groups out of the runs of a worker that discards its table (SV-5).

    Return the outcomes to send, which include the start functions that have returned.
    """
    by_key: dict[tuple[str, int], RunState] = {(r.workflow_id, r.ordinal): r for r in runs}
    results: list[tuple[RunState, AttemptResult]] = []
    started: dict[RunState, list[int]] = defaultdict(list)
    for atomic in reversed(undecided):
        for _, encoded in reversed(atomic):
            group = decode_group(encoded)
            if not group.is_turn:
                continue
            run = by_key[group.workflow_id, group.ordinal]
            for record in run.turn(-1):
                if isinstance(record, Completed | AttemptFailed):
                    results.append((run, record))
                elif isinstance(record, CompletionStarted) and record.ordinal == run.ordinal:
                    started[run].append(record.position)
            run.groups.pop()
            run.decoder = None
    for run in by_key.values():
        results += ((run, r) for r in run.inbox if isinstance(r, OpResult) and not r.recorded)
    outcomes = transferable(_uninterrupted(results))
    for run, positions in started.items():
        for position, step in pending_attempts(run, positions, with_completions=True).items():
            # An attempt that has written to a stream runs again: it may have lost items (SW-4).
            if not (run.writers and position in run.writers):
                outcomes.append(StepOutcome(step, False, b""))
    return outcomes


def _uninterrupted(results: Iterable[tuple[RunState, AttemptResult]]) -> Uncommitted:
    found: Uncommitted = defaultdict(list)
    for run, result in results:
        if not _was_interrupted(run, result):
            found[run].append(result)
    return found


def _in_records(
    core: Core, undecided: Sequence[AtomicGroup]
) -> Iterator[tuple[RunState, AttemptResult]]:
    for atomic in undecided:
        for _, encoded in atomic:
            group = decode_group(encoded)
            if not group.is_turn:
                continue
            run = core.table.find(group.workflow_id, group.ordinal)
            assert isinstance(run, RunState), "a run stays whole until its end is committed"
            for record in run.codec.decode(run.head, bytes(group.records)):
                if isinstance(record, Completed | AttemptFailed):
                    yield run, record


def _in_inboxes(core: Core) -> Iterator[tuple[RunState, AttemptResult]]:
    for run in dict.fromkeys(core.ready):  # A run with something in its inbox is ready.
        for item in run.inbox:
            if isinstance(item, OpResult) and not item.recorded:
                yield run, item


def _was_interrupted(run: RunState, result: AttemptResult) -> bool:
    if run.interrupted is not None and (result.position, result.attempt) in run.interrupted:
        return True
    if isinstance(result, AttemptFailed) or result.outcome != Outcome.FAILURE:
        return False
    # The engine itself writes this failure for a step that was cancelled while no function ran.
    return describe_failure(result.payload)[0] == _STEP_CANCELLED


def transferable(uncommitted: Uncommitted) -> list[StepOutcome]:
    """Return the outcomes to send. Call it once the undecided groups are taken back.

    The journals then hold committed records only. That leaves out a read-only step whose own
    *scheduled* record was undecided: the successor may reach its position by another way.
    """
    outcomes: list[StepOutcome] = []
    for run, results in uncommitted.items():
        pending = pending_attempts(run, [result.position for result in results])
        for result in results:
            step = pending.get(result.position)
            if step is not None and step.attempt == result.attempt:
                outcomes.append(outcome_of(step, result))
    return outcomes


def forward_late_results(
    tasks: Iterable[StepTask],
    send: Callable[[StepOutcome], None],
    *,
    with_completions: bool = False,
) -> None:
    """Pass the results of functions that still run to `send`. Call it after `transferable`."""

    def forward(step: StepAttempt, result: AttemptResult) -> None:
        send(outcome_of(step, result))

    for attempt, step in with_pending_steps(tasks, with_completions=with_completions):
        # The last items of an attempt that has written may be lost (SW-4).
        if step.attempt == attempt.attempt and not attempt.writer:
            attempt.transfer = Forwarded(partial(forward, step))


def with_pending_steps(
    tasks: Iterable[StepTask], *, with_completions: bool = False
) -> Iterator[tuple[AttemptState, StepAttempt]]:
    """Yield the tasks whose step has no outcome, each with that step's current attempt."""
    by_run: dict[RunState, list[AttemptState]] = defaultdict(list)
    for task in tasks:
        assert type(task) is AttemptState
        by_run[task.run].append(task)
    for run, attempts in by_run.items():
        positions = [attempt.position for attempt in attempts]
        pending = pending_attempts(run, positions, with_completions=with_completions)
        yield from ((one, pending[one.position]) for one in attempts if one.position in pending)


# ---------------------------------------------------------------- the successor


def accept(core: Core, outcomes: Iterable[StepOutcome]) -> None:
    """Record the outcomes that are still wanted, and ignore the others. The engine must lead."""
    if core.encryption.lacks_key:
        return
    by_run: dict[tuple[str, int], list[StepOutcome]] = defaultdict(list)
    for outcome in outcomes:
        by_run[outcome.step.workflow_id, outcome.step.ordinal].append(outcome)
    for (workflow_id, ordinal), offered in by_run.items():
        try:
            run = core.table.find(workflow_id, ordinal)
        except RunStoreDamaged:
            continue  # The damage is reported when the run is woken or requested.
        if not isinstance(run, RunState) or not run.is_open:
            continue
        pending = pending_attempts(run, [outcome.step.position for outcome in offered])
        read_writers(core, run)
        stalled: dict[Stall, list[int]] = defaultdict(list)
        for outcome in offered:
            position = outcome.step.position
            if outcome.stall is not None:
                stalled[outcome.stall].append(position)
                continue
            task = run.in_flight.get(position)
            if task and type(task.transfer) is Awaited and task.attempt == outcome.step.attempt:
                pending.pop(position, None)
                _accept_straggler(core, task, outcome)
                continue
            if outcome.is_heartbeat or outcome.has_items or not _is_complete(core, run, outcome):
                continue
            if outcome.is_failure and outcome.retry is None and position in run.in_flight:
                # This engine's own attempt started later and may have had its effect by now.
                # Recording the failure would tell the workflow, permanently, that a charge was not
                # made.
                continue
            if pending.get(position) == outcome.step and _is_awaited(run, position):
                del pending[position]
                _record(core, run, outcome)
            elif position not in pending:
                _accept_start(core, run, outcome)
        for stall, positions in stalled.items():
            if still_pending := sorted(pending_attempts(run, positions, with_completions=True)):
                record_stall(core, run, stall, still_pending)


def _accept_start(core: Core, run: RunState, outcome: StepOutcome) -> None:
    """Record how the start function of a completion has ended, unless it runs here again."""
    position = outcome.step.position
    if position in run.in_flight or not _is_awaited(run, position):
        return
    if pending_attempts(run, [position], with_completions=True).get(position) != outcome.step:
        return
    if run.program is not None and not run.program.machine.replaying:
        # This engine's own attempt waits at the gate, and only unloading the code withdraws it.
        reload(core, run)
    finish_start(core, run, _result_of(core, outcome))
    if run.held is None:
        core.queue(run)


def _accept_straggler(core: Core, task: AttemptState, outcome: StepOutcome) -> None:
    """Record what a straggler has reported, as if it ran here (SV-20)."""
    run, position = task.run, task.position
    if outcome.is_heartbeat:
        last = run.heartbeats.get(position) if run.heartbeats else None
        if last is None or last.details != outcome.payload:
            record_heartbeat(core, run, position, outcome.payload)
    elif outcome.has_items:
        _accept_items(core, task, outcome)
    elif _is_complete(core, run, outcome):  # Otherwise the step runs again when its call has ended.
        _finish_straggler(core, task, outcome)


def _accept_items(core: Core, task: AttemptState, outcome: StepOutcome) -> None:
    """Append the items of a straggler, or stop it."""
    try:
        items = msgspec.msgpack.decode(outcome.payload, type=list[Item])
        if take_items(core, task, outcome.writer, outcome.written, items):
            return
    except StreamLimitExceeded as error:
        failure = call_at_level(task.started.format_level, encode_failure, error)
        _finish_straggler(
            core, task, StepOutcome(outcome.step, True, failure, writer=outcome.writer)
        )
    core.steps.cancel(task)


def _is_complete(core: Core, run: RunState, outcome: StepOutcome) -> bool:
    """Return whether the step's items since its last restart are those of this call (SW-4)."""
    return count_of(core, run, outcome.step.position, outcome.writer) == outcome.written


def _finish_straggler(core: Core, task: AttemptState, outcome: StepOutcome) -> None:
    run, position = task.run, task.position
    if task.call.finish is not None:
        del run.in_flight[position]
        task.call.finish(core, run, _result_of(core, outcome))
    elif _is_awaited(run, position):
        _record(core, run, outcome)


def _result_of(core: Core, outcome: StepOutcome) -> OpResult | AttemptFailed:
    """Invert `outcome_of`, by this engine's clock."""
    position, attempt = outcome.step.position, outcome.step.attempt
    if outcome.retry is None:
        kind = Outcome.FAILURE if outcome.is_failure else Outcome.VALUE
        return OpResult(position, kind, outcome.payload, attempt=attempt)
    now_us = core.log.now_us()
    due_us = min(now_us + outcome.retry.delay_us, LATEST_US)
    first_us = now_us - outcome.retry.elapsed_us
    return AttemptFailed(position, attempt, now_us, outcome.payload, due_us, first_us)


def _is_awaited(run: RunState, position: int) -> bool:
    """Whether memory agrees with the journal that the step has no outcome (J-10)."""
    if has_arrived(run, position):
        return False
    program = run.program
    # Cancelling a read-only step leaves no record.
    return program is None or program.machine.replaying or position in program.pending


def _record(core: Core, run: RunState, outcome: StepOutcome) -> None:
    """Record an outcome as if this engine's own attempt had produced it, and stop that attempt."""
    position = outcome.step.position
    own_copy = run.in_flight.pop(position, None)
    is_live = run.program is not None and not run.program.machine.replaying
    if is_live and own_copy is None and position not in run.timers:
        # This engine's own attempt waits at the gate, and only unloading the code withdraws it.
        reload(core, run)
    core.disarm_timer(run, position)
    if outcome.writer:
        # Its items may be uncommitted, so it must not outlive this session (SW-4). The straggler
        # then sends both again.
        run.interrupted = run.interrupted or set()
        run.interrupted.add((position, outcome.step.attempt))
    result = _result_of(core, outcome)
    if isinstance(result, AttemptFailed):
        schedule_retry(core, run, result)
    else:
        record_undelivered(core, run, result)
    if own_copy is not None and type(own_copy.transfer) is not Awaited:
        cancel_attempt(core, own_copy)
    if run.held is None:
        core.queue(run)
