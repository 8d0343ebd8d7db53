"""Decide whether a mistake in workflow code may hold a run, which may have recorded it (GD-3)."""

lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.journal.machine import Machine


def executes_new_code(run: RunState, machine: Machine) -> bool:
    """Return whether an open run is beyond its journal, or replays it with code from a deploy.

    The build that recorded a run of level 9 had to pass the same checks, so the mistake is new.
    """
    if not machine.replaying:
        return run.is_open
    is_checked = machine.rules.has_checked_code
    return is_checked and run.has_new_build and run.is_open
