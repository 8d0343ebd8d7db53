"""Answer queries from the state of a run's code.

A query writes nothing. Its answer leaves the process, so it waits at the gate until the state that
it read is committed. A closed run is replayed in a temporary copy.
"""

from collections.abc import Callable
from typing import Any

from fusee.base.errors import QueryFailed, RunHeld
from fusee.base.ids import ShardId
from fusee.engine.runs.control import stay_suspended
from fusee.engine.runs.lifecycle import hold_woken, reload, unload
from fusee.engine.runs.lookup import not_found
from fusee.engine.runs.run_state import FinishedRun, RunState, is_partial
from fusee.record.group import split_journal
lazy from fusee.engine.core import Core
lazy from fusee.engine.program import Program

NAN_QUERY = "\0nan "
"""Begins the query that looks for the text "NaN" in a value (CA-12). No user's query has NUL."""


def query(
    core: Core,
    workflow_id: str,
    ordinal: int | None,
    name: str,
    payload: bytes,
    reply: Callable[[Any], None],
) -> None:
    """Pass the answer or an exception to `reply`, once the state that it read is committed."""
    found = core.table.follow(workflow_id, ordinal)
    if found is None:
        error = not_found(core.table, workflow_id, ordinal)
        core.gate.when(core.log.appended, reply, error)
        return
    if isinstance(found, RunState) and found.is_open:
        run = found
    else:
        run = view_of(core, found)
        if is_partial(run):
            text = f"run {run.key} has no state, because the copy of its journal was interrupted"
            core.gate.when(run.last_ticket, reply, QueryFailed(text))
            return
    if run.held is not None:
        core.gate.when(run.last_ticket, reply, RunHeld(run.held.text, run.held.reason))
        return
    run.queries = run.queries or []
    run.queries.append((name, payload, reply))
    if run.program is not None and run.program.machine.history is None:
        answer_queries(core, run)
    else:
        core.queue(run)


def view_of(core: Core, closed: RunState | FinishedRun) -> RunState:
    """Return a copy of a closed run that can be replayed to answer a query."""
    view = RunState(closed.workflow_id, closed.ordinal, ShardId(0), None, closed.codec)
    view.closed_status = closed.closed_status
    if isinstance(closed, FinishedRun):
        view.groups = list(split_journal(closed.journal))
        view.last_ticket = core.gate.committed
    else:
        view.groups = list(closed.groups)
        view.last_ticket = closed.last_ticket
    view.viewing = True
    return view


def answer_suspended(core: Core, run: RunState, program: Program) -> None:
    """Answer the queries for which a paused or delayed run was replayed, and unload it again."""
    control = run.control
    assert control is not None
    is_delayed = core.log.recent_us < control.state.start_us or control.state.needs_slot
    ends_at_once = program.ending is not None and not program.machine.position
    if program.machine.out or ends_at_once or is_turn_discarded(program) or is_delayed:
        # The code has run further than its journal goes, and that state must not be revealed.
        text = f"run {run.key} has not begun: it is delayed or queued, or was paused before that"
        fail_queries(core, run, text)
    else:
        answer_queries(core, run)
    if run.program is not None:  # Otherwise a handler has misbehaved, and the run is unloaded.
        unload(core, run)
        run.control = control
        stay_suspended(core, run)


def is_turn_discarded(program: Program) -> bool:
    """Return whether the last turn raised an error that holds the run, and so was not recorded."""
    return program.ending is not None and bool(program.ending.hold)


def fail_queries(core: Core, run: RunState, text: str) -> None:
    """Answer the waiting queries with `QueryFailed`."""
    waiting, run.queries = run.queries, ()
    for _, _, reply in waiting:
        core.gate.when(run.last_ticket, reply, QueryFailed(text))


def answer_queries(core: Core, run: RunState) -> None:
    """Answer the waiting queries from the code's current state."""
    program = run.program
    assert program is not None, "only loaded code answers"
    if program.woken:
        hold_woken(core, run, program)
        return
    waiting, run.queries = list(run.queries), ()
    for index, (name, payload, reply) in enumerate(waiting):
        if program.spoiled:
            run.queries = waiting[index:]
            break
        try:
            answer: Any = program.query(name, payload)
        except Exception as error:  # A handler may raise anything; it is the caller's answer.
            answer = error
        core.gate.when(run.last_ticket, reply, answer)
    if program.spoiled:
        reload(core, run)
