"""Which wait is given which signal."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.errors import DecodeError
from fusee.engine import continuing, steps
from fusee.engine.core import WARNING
from fusee.engine.program import Arrival
from fusee.record.kinds import Outcome

if TYPE_CHECKING:
    from fusee.engine.core import Core
    from fusee.engine.program import Program
    from fusee.engine.run import Run

UNFIT_TOLD_MAX = 10
"""So many signals that do not fit are told of each time their run comes back into memory."""


def signal_arrival(core: Core, run: Run, program: Program) -> Arrival | None:
    """Pair the oldest unread signal that somebody waits for with its oldest waiter."""
    signals = run.signals
    assert signals is not None
    while True:
        found = [
            (unread[0].number, name, waiter)
            for name, unread in signals.unread.items()
            if unread and (waiter := signals.oldest_waiter(name, program.pending)) is not None
        ]
        if not found:
            return None
        number, name, waiter = min(found, key=lambda item: item[0])
        if program.continued_at is not None:
            if not signals.withheld:
                signals.withheld = True
                text = continuing.withheld_text(run, name, program.continued_at)
                core.gate.when(run.last_ticket, core.say, [(WARNING, text)])
            return None  # The arguments of the next run are fixed: it is that one's (CN-6).
        try:
            value = waiter.read_signal(signals.unread[name][0].payload)
            break
        except DecodeError as error:
            signals.set_aside(name)  # Whoever sent it must not stop the run (SG-7).
            if len(signals.unfit) <= UNFIT_TOLD_MAX:
                text = f"{run.key} leaves signal {number} unread, for it does not fit: {error}"
                core.gate.when(run.last_ticket, core.say, [(WARNING, text)])
    signals.waiting[name].popleft()
    steps.forget_arrived(core, run, waiter.position)
    record = signals.take(name)
    return Arrival(waiter.position, Outcome.SIGNAL, record.payload, value, number=record.number)
