"""The report of a failed simulation: what each run waits for, the last events and the seed."""

from datetime import timedelta

from fusee.engine.reports import describe
from fusee.engine.runs.run_state import RunState
from fusee.testing.world.outcome import Endless, Stuck
from fusee.testing.world.scheduler import START_US
lazy from fusee.engine.reports.describe import PendingOperation
lazy from fusee.testing.world.process import Process
lazy from fusee.testing.world.world import World

TRACE_LINES = 20
LOG_LINES = 10
RUNS_MAX = 20
DISK_EVENTS = frozenset({"create", "durable", "rename"})
"""Events left out of the report: each step causes several, and they say nothing about workflows."""
CODE_AT_FAULT = ("nondeterminism", "moved-input", "decode", "damaged-journal", "diagnostic")
"""The kinds of hold which mean that the code does not match its journal, or has made an error."""

ENDLESS_HINT = (
    "  hint: a run that never ends has no result to wait for: let time pass with `await "
    'sim.advance("1h")`, then inspect the run\n  hint: a step function that returns at '
    "once takes no virtual time; if the real one waits, give it a stub that waits too: "
    "`await asyncio.sleep(20)`\n  hint: if the scenario really needs more events, raise "
    "Simulator(..., events_max=...)"
)


def how_to_repeat(world: World) -> str:
    """Return the seed, the last events and the last log lines."""
    lines = [f"simulated with seed={world.seed}; the same seed reproduces this"]
    trace, log = world.trace.told(TRACE_LINES, DISK_EVENTS), list(world.log)[-LOG_LINES:]
    if trace:
        lines += ["", f"the last {len(trace)} events (virtual time, UTC):", *trace]
    if log:
        lines += ["", f"the last {len(log)} lines of the log:", *log]
    return "\n".join(lines)


def explain_stuck(world: World, stuck: Stuck, waits: str) -> str:
    """Explain why the simulator stopped waiting for a scenario, and what to do."""
    if not isinstance(stuck, Endless):
        return f"the simulation is stuck: {stuck}; {waits}"
    passed = timedelta(seconds=(world.now_us - START_US) // 1_000_000)
    return (
        f"the scenario does not end: it still waits after {world.scheduler.events_run:,} events in "
        f"{passed} of virtual time; {waits}\n{ENDLESS_HINT}"
    )


def describe_open_runs(world: World) -> str:
    """Return which runs are open and what each of them waits for."""
    process = world.process
    if process is None:
        return "no process is running"
    if process.refusal is not None:
        return f"process {process.number} could not open its directory: {process.refusal}"
    if not process.is_open:
        return f"process {process.number} is not open"
    runs = _open_runs(process)
    if not runs:
        return "no run is open"
    lines = [f"{len(runs)} open:" if len(runs) > 1 else "1 run is open:"]
    lines += [f"  {_waits_for(run)}" for run in runs[:RUNS_MAX]]
    if len(runs) > RUNS_MAX:
        lines.append(f"  and {len(runs) - RUNS_MAX} more")
    return "\n".join(lines)


def held_runs(process: Process | None) -> list[str]:
    """Return one line for each run whose code does not match its journal."""
    if process is None or not process.has_opened:
        return []
    return [
        f"run {run.key} is held: {run.held.text}"
        for run in process.engine.runtime.core.table.open_runs()
        if run.held is not None and run.held.reason.partition(":")[0] in CODE_AT_FAULT
    ]


def _open_runs(process: Process) -> list[RunState]:
    table = process.engine.runtime.core.table
    runs = table.all() if process.is_open else table.in_memory()  # A closed store is unreadable.
    return [run for run in runs if isinstance(run, RunState) and run.is_open]


def _waits_for(run: RunState) -> str:
    info = describe.describe(run)
    head = f"run {run.key} of {info.workflow}"
    if info.held is not None:
        return f"{head} is held ({info.held}): {info.held_text}"
    if not info.pending:
        return f"{head} has no pending operation"
    return f"{head} waits for {', '.join(map(_operation, info.pending))}"


def _operation(operation: PendingOperation) -> str:
    text = f"{operation.kind} {operation.name!r}" if operation.name else operation.kind
    if operation.kind == "step":
        text += f", attempt {operation.attempt}"
    if operation.next_at is not None:
        text += f" until {operation.next_at:%Y-%m-%d %H:%M:%S}"
    if operation.last_error is not None:
        text += f" (last: {operation.last_error})"
    return text
