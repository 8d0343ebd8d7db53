"""Pass a run's unread signals on to the run that continues it.

Unread signals may be many and large, so the new run's first group holds only their count. Until it
has copied them all, the missing ones are read from the runs before it.

- A small backlog is copied before the code runs, and numbered from 1 (CN-2).
- A large one is *shared*: it stays in the journals that have it, with its numbers, and the run
  copies each signal when its code gets it. Otherwise a chain that reads a few signals in each run
  would write the backlog again and again (CN-10).
"""

from collections.abc import Collection, Sequence
from itertools import pairwise

from msgspec.structs import replace

from fusee.base.limits import BATCH_CLOSE_BYTES, KIB
from fusee.engine.runs.known_signals import known_signals
from fusee.engine.runs.run_state import FinishedRun, RunState, records_of
from fusee.engine.runs.signals import Sharing, Signals
from fusee.engine.turns.passed_over import inherited_from_older_runs
from fusee.record.encryption.turns import Unreadable, UnreadableTurn, unreadable_in
from fusee.record.group import INHERITED
from fusee.record.kinds import (
    AnyRecord,
    Completed,
    Finishing,
    Outcome,
    SharedSignals,
    SignalReceived,
    SignalsKnown,
    Stage,
)
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_table import RunTable

SHARED_BYTES_MIN = 64 * KIB
SHARING_RUNS_MAX = 256
"""How many earlier runs a run may need for its signals."""
SHARED_NAMES_MAX = 100
RECORD_BYTES = 64
"""About what the record of a signal takes without its payload."""


# ---------------------------------------------------------------- the old run


def can_share(run: RunState, signals: Signals) -> bool:
    """Return whether the run that continues this one may share its unread signals."""
    return (
        _backlog_bytes(signals) >= SHARED_BYTES_MIN
        and len(signals.unread) + len(signals.refused_by) <= SHARED_NAMES_MAX
        and run.facts().rules.shares_signals
        and not inherited_from_older_runs(run)
    )


def share(
    core: Core, run: RunState, signals: Signals, unseen: Collection[int]
) -> tuple[SharedSignals, Signals]:
    """Take the unread signals from a run that is about to continue, for the next run.

    Once the sharing runs have written as much as the backlog takes, this run copies it. That at
    most doubles their size, and bounds what a later load must read.
    """
    runs, written_bytes = 0, 0
    if signals.sharing is not None:
        runs = signals.sharing.record.runs
        written_bytes = signals.sharing.written_bytes + sum(map(len, run.groups))
    if runs >= SHARING_RUNS_MAX or written_bytes >= _backlog_bytes(signals):
        copy_shared(core, run)
        runs, written_bytes = 0, 0
    heir = signals.pass_on(unseen)
    names = tuple((name, len(queue)) for name, queue in heir.unread.items())
    record = SharedSignals(runs + 1, heir.count, names)
    heir.sharing = Sharing(record, heir.unread_count(), written_bytes)
    return record, heir


def _backlog_bytes(signals: Signals) -> int:
    return signals.unread_bytes + RECORD_BYTES * signals.unread_count()


# ---------------------------------------------------------------- the new run


def inherit(core: Core, run: RunState, received: Collection[int]) -> bool:
    """Record some of the signals that are still missing; return whether there were any.

    Raises `UnreadableTurn` if they cannot be decrypted.
    """
    missing = missing_signals(core.table, run, received)
    if missing:
        if unreadable := _unreadable(core, run, missing):
            raise UnreadableTurn(unreadable)
        copy_some(core, run, missing)
    return bool(missing)


def copy_read(
    core: Core, run: RunState, signals: Signals, sharing: Sharing, *, is_end: bool = False
) -> None:
    """Copy the shared signals that the code has got, so that a replay needs no other journal.

    At the end of a chain, copy all: a retry or a reset gets them from this journal.
    """
    if is_end:
        copy_shared(core, run)
        return
    read, sharing.read_count = signals.read[sharing.read_count :], len(signals.read)
    if copies := [signal for signal in read if signal.number <= sharing.record.last]:
        sharing.uncopied_count -= len(copies)
        _copy_all(core, run, copies, completes=not sharing.uncopied_count)
        if not sharing.uncopied_count:
            signals.sharing = None


def copy_shared(core: Core, run: RunState) -> None:
    """Copy all that a run in memory still shares, so that it needs no earlier run."""
    signals = run.signals
    if signals is not None and (sharing := signals.sharing) is not None:
        signals.sharing = None
        left = (*signals.read[sharing.read_count :], *signals.all_unread())
        _copy_all(core, run, [one for one in left if one.number <= sharing.record.last])
        core.wake()


def end_sharing(core: Core, run: RunState) -> None:
    """Like `copy_shared`, for any open run, unless a key is missing. May raise `IndexMiss`."""
    if run.continues is None or run.continues.shared is None:
        return
    if run.program is not None or (run.signals is not None and run.signals.sharing is not None):
        copy_shared(core, run)
        return
    missing = missing_signals(core.table, run, signals_in(run)[0])
    if missing and not _unreadable(core, run, missing):
        _copy_all(core, run, missing)
        core.wake()


def copy_some(
    core: Core, run: RunState, missing: Sequence[SignalReceived], *, completes: bool = True
) -> int:
    """Record as many of the missing signals as fit into one batch, and return their number."""
    records: list[AnyRecord] = []
    size_bytes = 0
    for signal in missing:
        size_bytes += len(signal.payload) + len(signal.name) + len(signal.signal_id)
        if records and size_bytes > BATCH_CLOSE_BYTES:
            break
        records.append(signal)
    completes &= len(records) == len(missing)
    if completes and run.continues is not None and run.continues.has_part_of_known:
        core.append(run, [SignalsKnown(known_signals(core.table, run), core.log.recent_us)])
    core.append(run, records, INHERITED if completes else 0)
    return len(records)


def _copy_all(
    core: Core, run: RunState, missing: Sequence[SignalReceived], *, completes: bool = True
) -> None:
    while missing:
        missing = missing[copy_some(core, run, missing, completes=completes) :]


def _unreadable(core: Core, run: RunState, missing: Sequence[SignalReceived]) -> Unreadable | None:
    return unreadable_in([*missing, SignalsKnown(known_signals(core.table, run), 0)])


# ---------------------------------------------------------------- reading journals


def lacks_signals(run: RunState | FinishedRun) -> bool:
    """Return whether a run's journal lacks a signal that the run has inherited."""
    continues = run.continues
    if continues is None or not continues.unread:
        return False
    return bool(continues.uncopied_count(signals_in(run)[0]))


def missing_signals(
    table: RunTable, run: RunState, received: Collection[int]
) -> Sequence[SignalReceived]:
    """Return the inherited signals that an open run has not copied yet, oldest first."""
    continues = run.continues
    if continues is None or not run.is_open or not continues.uncopied_count(received):
        return ()
    # A worker asks for each of them in turn, so decode none until all are there.
    found = [table.find(run.workflow_id, one) for one in continues.needed_runs(run.ordinal)]
    earlier = [one for one in found if one is not None]
    assert len(earlier) == len(found), "a run is kept while a later one needs its signals (CN-3)"
    unread: dict[int, SignalReceived] = {}
    for before, after in pairwise((*earlier, run)):
        assert after.continues is not None
        signals, consumed = signals_in(before)
        unread |= signals
        for number in consumed.difference(after.continues.unseen):
            del unread[number]
    left = [unread[number] for number in sorted(unread)]
    assert len(left) == continues.unread, f"{run.key} was left {len(left)} signals"
    inherited = renumbered(left) if continues.shared is None else left
    return [signal for signal in inherited if signal.number not in received]


def signals_in(run: RunState | FinishedRun) -> tuple[dict[int, SignalReceived], set[int]]:
    """Return the signals that a journal holds by number, and which of them were consumed."""
    return read_signals(run)[:2]


def read_signals(run: RunState | FinishedRun) -> tuple[dict[int, SignalReceived], set[int], int]:
    """Like `signals_in`, and also return the run's recorded `Stage`."""
    received: dict[int, SignalReceived] = {}
    consumed: set[int] = set()
    stage: int = Stage.RUNNING
    for records in records_of(run):
        for record in records:
            if isinstance(record, SignalReceived):
                received[record.number] = record
            elif isinstance(record, Completed) and record.outcome == Outcome.SIGNAL:
                consumed.add(record.number)
            elif isinstance(record, Finishing):
                stage = record.stage
    return received, consumed, stage


def renumbered(signals: Sequence[SignalReceived]) -> list[SignalReceived]:
    """Return the signals with the numbers from 1."""
    return [replace(signal, number=number) for number, signal in enumerate(signals, start=1)]
