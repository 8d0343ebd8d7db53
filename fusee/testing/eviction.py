"""Implements `sim.evict()`: replay every open run, including the parked ones.

An engine replays a parked run only when it needs the run (RS-8), which may be after the test has
ended.
"""

from typing import Final

from fusee.engine.runs.lifecycle import is_loading
from fusee.engine.runs.run_state import RunState
lazy from fusee.testing.world.process import Process
lazy from fusee.testing.world.world import World

POLL_S: Final = 0.001


async def replay_all(world: World) -> None:
    """Replay every open run. Start over if the process ends before the parked runs are back."""
    while True:
        process = await world.serving()
        if _is_serving(process):
            process.evict()
            parked = _recall_parked(process)
            while _is_serving(process):
                if not any(map(is_loading, parked)):
                    return
                await world.sleep(POLL_S)
        await world.sleep(POLL_S)


def _is_serving(process: Process) -> bool:
    return process.is_open and process.engine.stopped is None


def _recall_parked(process: Process) -> list[RunState]:
    """Load the parked runs into memory, as a query would."""
    runtime = process.engine.runtime
    table = runtime.core.table
    copies = [
        run for run in table.all() if isinstance(run, RunState) and run.is_open and run.is_parked
    ]
    found = [table.find(copy.workflow_id, copy.ordinal) for copy in copies]
    runs = [run for run in found if isinstance(run, RunState)]
    for run in runs:
        runtime.core.queue(run)
    if runs:
        runtime.pump.wake()
    return runs
