"""Find the run that a request refers to, or build the refusal."""

from fusee.base.errors import FuseeError, RunNotFound, WorkflowFinished
from fusee.engine.runs.run_index import IndexMiss
from fusee.engine.runs.run_state import FinishedRun, RunState
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_table import RunTable

RESETS_SEARCHED_MAX = 100
"""How many runs after a named one are searched for a reset or a retry, besides the newest."""


class CommandRefusal(Exception):
    """A request was refused. The caller gets `error` once `ticket` is committed."""

    def __init__(self, error: FuseeError, ticket: Ticket) -> None:
        super().__init__(error)
        self.error = error
        self.ticket = ticket


def not_found(table: RunTable, workflow_id: str, ordinal: int | None) -> RunNotFound:
    """Return the error for an ID that was never used, or whose run was deleted."""
    if ordinal is not None and table.find(workflow_id, ordinal) is not None:
        kept = table.newest_of_chain(workflow_id, ordinal)
        if kept is not None and table.may_go_on(workflow_id, kept.ordinal, kept.closed_status):
            ordinal = kept.ordinal + 1  # This run exists, but the one that continues it is gone.
    last = table.last_ordinal(workflow_id)
    if 0 < (ordinal or last) <= last:
        gone = ordinal or last
        text = f"run {workflow_id}/{gone} is gone: it was deleted, or its retention was over"
        return RunNotFound(text, gone)
    if ordinal is None:
        return RunNotFound(f"no run has the ID {workflow_id!r}")
    return RunNotFound(f"there is no run {ordinal} of the ID {workflow_id!r}")


def find_open(core: Core, workflow_id: str, ordinal: int | None) -> RunState:
    """Return the open run of an ID. Raises `CommandRefusal` when there is none."""
    run = core.table.follow(workflow_id, ordinal)
    if run is None:
        raise CommandRefusal(not_found(core.table, workflow_id, ordinal), core.log.appended)
    if isinstance(run, FinishedRun) or not run.is_open:
        raise CommandRefusal(
            WorkflowFinished(f"run {workflow_id}/{run.ordinal} has finished; it takes no messages"),
            ticket_of(core, run),
        )
    return run


def check_not_replaced(core: Core, workflow_id: str, ordinal: int | None) -> None:
    """Raise `CommandRefusal` if a reset or a retry follows a run in its chain (CT-18)."""
    if ordinal is None or (newest := core.table.follow(workflow_id, ordinal)) is None:
        return
    later = range(ordinal + 1, newest.ordinal + 1)
    for number in (*later[:RESETS_SEARCHED_MAX], *later[-1:]):
        run = core.table.find(workflow_id, number)
        if run is not None and run.reset is not None:
            how = "retry" if run.reset.is_retry else "reset"
            text = f"a {how} has replaced run {workflow_id}/{ordinal} with run {number}"
            error = WorkflowFinished(f"{text}, which was left alone")
            raise CommandRefusal(error, ticket_of(core, newest))


def ticket_of(core: Core, run: RunState | FinishedRun) -> Ticket:
    """Return the ticket that an answer about this run must wait for."""
    return core.gate.committed if isinstance(run, FinishedRun) else run.last_ticket


def committed_ordinal(core: Core, workflow_id: str) -> int:
    """Return a recent ordinal of an ID whose start is committed, or 0. Loads no run."""
    run = core.table.remembered(workflow_id)
    if run is not None and ticket_of(core, run) <= core.gate.committed:
        return run.ordinal
    try:
        return core.table.index.last_ordinal(workflow_id)
    except IndexMiss:
        return 0
