"""Check that a run's unread signals in memory are those that its records show as unread.

If memory wrongly treats a signal as read, the run loses it. The log shows no error, and a wait
blocks forever or times out.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.runs.inherited_signals import missing_signals
from fusee.engine.runs.run_state import records_of
from fusee.record.kinds import Completed, Outcome, SignalReceived
from sim.checkers.comparison import Comparison

if TYPE_CHECKING:
    from fusee.engine.core import Core


def misread_signals(core: Core) -> Comparison:
    """Compare the unread signals of each open run, if it ever had any, with its records."""
    compared = Comparison()
    for run in core.table.open_runs():
        program = run.program
        if program is None or run.signals is None or program.machine.history is not None:
            continue
        received: set[int] = set()
        consumed: set[int] = set()
        for records in records_of(run):
            for record in records:
                if isinstance(record, SignalReceived):
                    received.add(record.number)
                elif isinstance(record, Completed) and record.outcome == Outcome.SIGNAL:
                    consumed.add(record.number)
        received |= {signal.number for signal in missing_signals(core.table, run, received)}
        unread = {signal.number for queue in run.signals.unread.values() for signal in queue}
        compared.count += bool(received)
        if unread != received - consumed:
            compared.wrong.append(
                f"run {run.key} has the unread signals {sorted(unread)} in memory, and"
                f" {sorted(received - consumed)} by its records"
            )
    return compared
