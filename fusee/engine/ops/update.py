"""Updates: give a waiting update its turn, in which the run refuses or accepts it.

    waiting ──validator──┬── refused      no record, unless the request itself was recorded
                         └── accepted     Scheduled ... the handler's operations ... Completed

An update takes its place in the run's inbox like an outcome, and stays in `UpdateIndex.waiting`
until its turn is recorded. If that turn is discarded, the update is validated again after the
replay.
"""

from fusee.base.errors import UnknownHandler, UpdateRejected
from fusee.engine.commands.update import answer_callers, ask_for_turn, index_of
from fusee.engine.ops.wait import has_reader
from fusee.engine.runs.lifecycle import reload
from fusee.engine.runs.update_index import UpdateEntry, UpdateIndex, UpdateStage
from fusee.record.kinds import OpKind, UpdateRefused
from fusee.values.failure.encode import encode_failure
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import Program
lazy from fusee.engine.runs.run_state import RunState

FINISHING = "Finishing"
"""`UpdateRejected.type` if the workflow has ended and the run only waits for its last work."""


def after_turn(core: Core, run: RunState) -> None:
    """Answer the callers that a recorded turn concerns, and ask for the next update's turn."""
    index = index_of(core, run)
    index.deferred.clear()
    ask_for_turn(run, index)


def deliver_update(core: Core, run: RunState, program: Program) -> bool:
    """Validate the oldest waiting update. Return whether it was accepted and the code has run."""
    index = index_of(core, run)
    entry = next((e for e in index.waiting.values() if e.update_id not in index.deferred), None)
    if entry is None or program.continued_at is not None:
        return False  # The next run's arguments are fixed, so that run gets the update (UP-4).
    if _is_behind_signal(run, program, entry):
        ask_for_turn(run, index)
        return False
    handlers = program.updates
    names = [] if handlers is None else handlers.names()
    error: Exception | None
    if program.ending is not None or (handlers is not None and handlers.is_finishing):
        error = UpdateRejected(f"run {run.key} is finishing; it accepts no more updates", FINISHING)
    elif handlers is not None and handlers.is_deferring:
        index.deferred.update(index.waiting)  # Later signals must not wait behind them (UP-10).
        return False
    elif handlers is not None and entry.name in names:
        error = handlers.validate(entry.name, entry.input)
        if error is None:
            machine = program.machine
            machine.now_us = max(machine.now_us, core.log.recent_us)
            handlers.accept(entry.name, entry.update_id, entry.input)
            return True
    elif _may_register_soon(run, program):
        index.deferred.add(entry.update_id)
        ask_for_turn(run, index)
        return False
    else:
        listed = ", ".join(names) or "none"
        text = f"{program.machine.facts.workflow} has no update {entry.name!r} (known: {listed})"
        error = UnknownHandler(text, names)
    _refuse(core, run, index, entry, error)
    if program.spoiled:
        reload(core, run)
    else:
        ask_for_turn(run, index)
    return False


def _is_behind_signal(run: RunState, program: Program, entry: UpdateEntry) -> bool:
    """Return whether a signal that came before the update is about to be delivered."""
    signals = run.signals
    assert signals is not None, "a loaded run has its signals"
    return any(
        unread and unread[0].number <= entry.signals_before and has_reader(signals, program, name)
        for name, unread in signals.unread.items()
    ) and any(isinstance(item, str) for item in run.inbox)


def _may_register_soon(run: RunState, program: Program) -> bool:
    """Return whether a run that has never been parked waits for a step (UP-2)."""
    if run.parked_turns:
        return False
    return any(op.kind is OpKind.STEP for op in program.pending.values())


def _refuse(
    core: Core, run: RunState, index: UpdateIndex, entry: UpdateEntry, error: Exception
) -> None:
    failure = encode_failure(error)
    if entry.is_recorded:
        # Without this record, the next replay would validate the request again (UP-6).
        core.append(run, [UpdateRefused(entry.update_id, failure, core.log.recent_us)])
        index_of(core, run)
        return
    del index.waiting[entry.update_id], index.entries[entry.update_id]
    entry.stage, entry.outcome = UpdateStage.REFUSED, failure
    answer_callers(core, run, entry)
