"""Read the links of a run from its journal, and decide what they mean when the run ends."""

from collections.abc import Iterable

import msgspec

from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.journal.links import Links
from fusee.record.group import OUTBOX
from fusee.record.kinds import (
    AnyRecord,
    ChildScheduled,
    MessageScheduled,
)
lazy from fusee.engine.turns.journal_decoder import JournalDecoder


def read_links(run: RunState | FinishedRun, decoder: JournalDecoder | None = None) -> Links:
    """Build the links of a run from its journal. A damaged journal gives those before the damage.

    The run is held for the damage, and an operator must still be able to terminate it.
    """
    links = Links(run.ordinal)
    try:
        for records in records_of(run, decoder):
            links.add(records)
    except msgspec.MsgspecError, UnicodeDecodeError, KeyError:
        links.unsent.clear()
    links.loaded_to = next(reversed(links.unsent), 0)
    return links


def links_of(run: RunState, decoder: JournalDecoder | None = None) -> Links:
    """Return the links of a run, and keep them for as long as the run is in memory."""
    if run.links is None:
        run.links = read_links(run, decoder)
    return run.links


def leaves_messages(run: RunState) -> bool:
    """Return whether the end of a closed run sends a message to another run."""
    assert run.closed_status is not None, "the table knows of the end first"
    return next(links_of(run).receivers(run.facts().parent, run.closed_status), None) is not None


def closing_marks(run: RunState) -> int:
    """Return the marks that a run's last group needs besides `CLOSES` (OB-4)."""
    return OUTBOX if leaves_messages(run) else 0


def has_unsent(run: RunState, records: Iterable[AnyRecord]) -> bool:
    """Return whether the outbox of a run, or the records of its current turn, hold a message."""
    links = links_of(run)
    return bool(links.unsent or links.posted_count) or any(
        type(record) is ChildScheduled or type(record) is MessageScheduled for record in records
    )
