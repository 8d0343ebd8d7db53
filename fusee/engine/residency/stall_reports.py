"""Tell the next primary which steps were running when this one stalled and was deposed (CL-5).

A step that keeps the interpreter lock silences its primary. Usually its outcome is forwarded, and
it does not run again (LD-6). But a step that has written to a stream, or that the deposition has
cancelled, runs again on each new primary. The reports let `crash_loop` find such a step.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from fusee.base.durations import LATEST_US
from fusee.engine.residency.crash_loop import TrialStart
from fusee.engine.runs.lifecycle import reload
from fusee.engine.runs.run_state import RunState, records_of
from fusee.journal.history import add_stall
from fusee.journal.stalls import BLAME_MAX, STALLS_OF_A_SUSPECT, is_proven
from fusee.record.kinds import Stalled
from fusee.wire.calls import Stall, StepAttempt, StepOutcome
lazy from fusee.engine.core import Core


class StalledReign(NamedTuple):
    """A reign that has ended because its process stood still."""

    reign: int
    began_us: int
    ended_us: int
    trials: Mapping[tuple[str, int], TrialStart]
    """By workflow ID and ordinal."""
    ended: list[StepAttempt]
    """The steps whose function ended too late for a commit."""


def stall_reports(stalled: StalledReign, running: Iterable[StepAttempt]) -> Iterator[StepOutcome]:
    """Yield a report for each step that was running in the process during the stall."""
    by_run: dict[tuple[str, int], list[StepAttempt]] = defaultdict(list)
    for step in dict.fromkeys((*stalled.ended, *running)):
        by_run[step.workflow_id, step.ordinal].append(step)
    for key, of_run in by_run.items():
        trial = stalled.trials.get(key, TrialStart(stalled.began_us))
        is_tried = any(step.position in trial.steps for step in of_run)
        is_alone = is_tried and stalled.ended_us <= trial.alone_until_us
        blame = (BLAME_MAX if len(by_run) == 1 else 1) if is_alone else 0
        stall = Stall(stalled.reign, min(max(0, stalled.ended_us - trial.at_us), LATEST_US), blame)
        yield from (StepOutcome(step, False, b"", stall=stall) for step in of_run)


def record_stall(core: Core, run: RunState, stall: Stall, positions: list[int]) -> None:
    """Record a report about pending steps, once for each reign. Have a proven cause held."""
    stalls: tuple[Stalled, ...] = ()
    for turn in records_of(run):
        for record in turn:
            if isinstance(record, Stalled) and record.reign == stall.reign:
                return  # The report was sent again.
            stalls = add_stall(stalls, record)
    new = Stalled(core.log.now_us(), stall.reign, positions, stall.after_us, stall.blame)
    was_parked = run.is_parked
    ticket = core.append(run, [new])
    core.wake()
    same = [one for one in (*stalls, new) if not set(positions).isdisjoint(one.positions)]
    if len(same) == STALLS_OF_A_SUSPECT:
        text = f"a step of run {run.key} was running when {len(same)} primaries stalled"
        core.diagnose(
            "crash-suspect", f"{text}. If it is the cause, it will be held", run, ticket=ticket
        )
    if run.held is not None:
        return
    if is_proven(same):
        if core.crash_guard is not None:
            core.crash_guard.forget([run])
        reload(core, run)  # Loading holds it.
    elif run.program is None or was_parked:
        core.queue(run)  # The record has unparked it, so the store would no longer wake it.
