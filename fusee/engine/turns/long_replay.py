"""Decode and replay a long journal as background jobs (BG-3).

    ready queue ─> decode in slices ─> first turn ─> replay in slices ─> last turn, and live

While a job has it, a run is in `Core.replaying` in place of the ready queue. It still counts as
queued, so it stays in memory, and whatever reaches it finds a run that waits for a turn. Each job
ends by putting its run back into the ready queue, where the scheduler handles what has happened.
"""

from collections.abc import Callable
from functools import partial

lazy from fusee.engine.core import Core
lazy from fusee.engine.program import Program
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.engine.turns.journal_decoder import JournalDecoder


def decoder_if_long(core: Core, run: RunState, *, is_report: bool = False) -> JournalDecoder | None:
    """Return a new decoder if a run's journal is too long to load at once."""
    groups, turns_max = run.groups, core.background.short_turns_max
    is_long = len(groups) > turns_max or sum(map(len, groups)) > core.background.short_bytes_max
    if not is_long or core.background.wake is None:
        return None
    return JournalDecoder(run.codec, run.head, groups, turns_max, is_report=is_report)


def decode_in_slices(core: Core, run: RunState, decoder: JournalDecoder) -> None:
    """Decode the journal of the run whose turn it is."""

    def job() -> bool:
        return (run.decoder is decoder and decoder.advance()) or _give_back(core, run)

    run.decoder = decoder
    if not run.queued:  # Otherwise this turn has queued it again, and the next one comes here.
        _begin(core, run, job)


def replay_in_slices(
    core: Core,
    run: RunState,
    program: Program,
    replay_one: Callable[[Core, RunState, Program], None],
) -> None:
    """Replay the run whose turn it is, up to its last recorded outcome."""
    log, watch, machine = core.log, core.watch, program.machine

    def job() -> bool:
        history, links = machine.history, run.links
        if history is None or len(history.deliveries) <= 1 or run.program is not program:
            return _give_back(core, run)
        if program.woken or watch.blocked or (links is not None and links.is_due) or log.is_full:
            return _give_back(core, run)
        watch.number += 1  # Before `watch.run` is set: see `TurnMonitor`.
        watch.run = run
        try:
            replay_one(core, run, program)
        finally:
            watch.run = None
        return machine.history is not None or _give_back(core, run)

    _begin(core, run, job)


def _begin(core: Core, run: RunState, job: Callable[[], bool]) -> None:
    run.queued = True
    core.replaying[run] = job
    # A job that made this check itself would be a reference cycle, and keep the decoded journal.
    core.background.add(
        lambda: core.replaying.get(run) is job and job(), partial(_is_awaited, core, run)
    )


def _is_awaited(core: Core, run: RunState) -> bool:
    """Return whether a query, an update or a wait for the result depends on a run's replay."""
    has_update = run.updates is not None and run.updates.is_busy
    return has_update or bool(run.queries) or (run.workflow_id, run.ordinal) in core.table.awaited


def _give_back(core: Core, run: RunState) -> bool:
    """Put a run back into the ready queue, and return False: its job has ended."""
    if core.replaying.pop(run, None) is not None:
        run.queued = True
        core.ready.append(run)
        core.wake()
    return False
