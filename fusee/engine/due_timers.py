"""Timers that are due: retries, sleeps and waits of runs in memory, and runs that are parked."""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.engine.program import OpResult
from fusee.engine.run_state import RunState
from fusee.engine.timers import LOOK_POSITION, PARKED_POSITION
from fusee.engine.turns import GRACE_POSITION, close
from fusee.record.kinds import OpKind, Outcome

if TYPE_CHECKING:
    from fusee.engine.core import Core


def fire_timers(core: Core, timers_max: int) -> None:
    """Fire what is due, in order, at most `timers_max`."""
    now_us = core.log.now_us()
    for _ in range(timers_max):
        key = core.timers.pop_due(now_us)
        if key is None:
            break
        if core.waking is not None and core.waking.withholds(key):
            continue
        if key.position == LOOK_POSITION:
            core.parking.look_ahead()
            continue
        if key.position == PARKED_POSITION:
            core.parking.is_due(key)
            continue
        run = core.table.waiting_for(key)
        if run is not None:
            del run.timers[key.position]
            if core.meter is not None:
                core.meter.timer_fired(run, key.position, now_us - key.due_us)
            _fired(core, run, key.position)
    core.parking.go_on()
    if core.waking is not None:
        core.waking.go_on()


def _fired(core: Core, run: RunState, position: int) -> None:
    program = run.program
    assert program is not None, "only code in memory has timers of its own"
    op = program.pending.get(position)
    if position == GRACE_POSITION:
        if program.ending is not None:
            close(core, run, program)
    elif op is None:
        return
    elif op.kind is OpKind.STEP:
        # A retry: the record of the failed attempt must survive before the next one runs.
        core.gate.when(run.last_ticket, core.start, (run, op))
    else:
        outcome = Outcome.TIMED_OUT if op.kind is OpKind.WAIT else Outcome.VALUE
        run.inbox.append(OpResult(position, outcome))
        core.queue(run)
