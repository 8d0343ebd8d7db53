"""Copy the inherited part of a journal into the run that a reset or a retry has started.

    old run    ... Closed(terminated)           ┐ one ticket; a closed run gets no record
    new run    Started, Continues, Reset        ┘
               the copy, in bounded groups        the last one has the mark INHERITED
               Scheduled ...                      the code runs only after those

A journal can be far larger than a group, so a crash or a failover may keep only a part of the copy.
The next reign appends the rest before anything else can reach the run (RE-3).
"""

from collections.abc import Sequence
from itertools import islice

from fusee.engine.commands.terminate import terminate
from fusee.engine.encryption.policy import unreadable_hold
from fusee.engine.runs.lifecycle import hold
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.record.encryption.turns import UnreadableTurn
from fusee.record.group import DESCRIBES, INHERITED
from fusee.record.kinds import AnyRecord, Described
lazy from fusee.engine.core import Core
lazy from fusee.journal.prefix import prefix_of

NOT_COPIED = "the copy of the previous run's journal was interrupted and cannot be completed"


def all_records(run: RunState | FinishedRun) -> list[AnyRecord]:
    """Return the records of a run in one list. Raises `UnreadableTurn`."""
    return [record for turn in records_of(run, strict=True) for record in turn]


def append_copy(core: Core, run: RunState, records: Sequence[AnyRecord]) -> None:
    """Append the groups of the copy that the run does not have yet."""
    assert run.reset is not None
    sizes, left = run.reset.groups, iter(records)
    assert sum(sizes) == len(records), f"{run.key} inherits {len(records)} records"
    for number, size in enumerate(sizes, start=1):
        group = list(islice(left, size))
        if number >= len(run.groups):
            marks = INHERITED if number == len(sizes) else 0
            marks |= DESCRIBES if Described in map(type, group) else 0
            core.append_together([(run, group, marks)], is_copy=True)
    core.wake()


def finish_copies(core: Core, *, also_when_recalled: bool) -> None:
    """Complete the copies of the runs in memory, and of those that are read later if asked."""
    for run in core.table.open_runs():
        finish_copy(core, run)
    previous_hook = core.table.on_recalled

    def on_recalled(run: RunState) -> None:
        finish_copy(core, run)
        previous_hook(run)

    if also_when_recalled:
        core.table.on_recalled = on_recalled


def finish_copy(core: Core, run: RunState) -> None:
    """Complete the copy of an open run, if an earlier reign left it incomplete."""
    if not run.is_copy_pending:
        return
    assert run.reset is not None
    # Terminate a half-copied fork. Its caller got no answer, and its retry makes a new one (RE-8).
    source = None if run.reset.source_id else core.table.find(run.workflow_id, run.ordinal - 1)
    if source is None:  # Its deletion may have been on the way when the request came.
        terminate(core, run, NOT_COPIED)
        return
    try:
        records = all_records(source)
    except UnreadableTurn as error:
        hold(core, run, unreadable_hold(run, error.unreadable))
        return
    copy, done = prefix_of(records, run.reset).records, run.groups[1:]
    copied = [record for index in range(len(done)) for record in run.turn(index + 1)]
    if copied == copy[: sum(run.reset.groups[: len(done)])]:
        append_copy(core, run, copy)
    else:  # Something has reached the run while it was held for a missing key.
        terminate(core, run, NOT_COPIED)
