"""Warn the sender of a signal that the run leaves unread.

Such a signal stays buffered, because the run may wait for it later. But when a person or an HTTP
client sends it, the usual cause is a misspelt name or a value of the wrong type.
"""

from fusee.base.durations import instant
from fusee.base.language import is_host
from fusee.engine.reports.describe import PendingOperation, RunInfo, UnreadSignal, status_word
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.engine.runs.signals import Signals
lazy from fusee.base.clock_corrections import ClockCorrections
lazy from fusee.engine.program import Program, SignalReader
lazy from fusee.record.kinds import SignalReceived

NAMED_WAITS_MAX = 20


def signal_warning(info: RunInfo, signal_id: str, name: str = "") -> str | None:
    """Return a warning if a run has left this signal unread, with what it waits for instead.

    `info` is the answer to a `ShowRequest` with the signal's ID. If that is a whole description,
    its newest unread signal may be another sender's, and the warning then goes by `name`.
    """
    signal = info.newest_unread_signal
    if signal is None or signal.signal_id != signal_id:
        signal = UnreadSignal(name, signal_id) if name in info.unread_signals else None
    if signal is None or info.closed_at is not None:
        return None
    waits = [one for one in info.pending if one.kind == "wait"]
    if signal.has_wrong_type:
        reason = signal.reason.removeprefix(f"signal {signal.name!r}: ")
        problem = f"cannot read the value of signal {signal.name!r}{reason and f' ({reason})'}"
    elif all(wait.name != signal.name for wait in waits):
        problem = f"is not waiting for signal {signal.name!r}"
    else:
        return None  # It will be read when the run's code next gets a turn.
    has_types = not is_host()  # Only the program of a host knows them.
    labels = (
        f"{w.name!r} ({w.value_type})" if has_types and w.value_type else repr(w.name)
        for w in waits
    )
    awaited = list(dict.fromkeys(labels))
    more = " and more" if len(awaited) > NAMED_WAITS_MAX else ""
    return (
        f"{info.id}/{info.ordinal} {problem}, which stays buffered; the run waits for"
        f" {', '.join(awaited[:NAMED_WAITS_MAX]) or 'no signal now'}{more}"
    )


def is_undecided(run: RunState | FinishedRun | None, signal_id: str) -> bool:
    """Return whether a run's code has yet to try a signal, and is about to."""
    if not isinstance(run, RunState) or not run.is_open or run.held is not None:
        return False
    program, signals = run.program, run.signals
    if program is None:
        return run.queued
    if program.machine.history is not None:
        return True
    if signals is None or not run.queued:
        return False
    signal = _untried(signals, signal_id)
    return signal is not None and signal.name in _readers(program, signals)


def describe_signal(
    run: RunState | FinishedRun, signal_id: str, corrections: ClockCorrections, *, hides_data: bool
) -> RunInfo | None:
    """Return just what `signal_warning` needs, without reading the journal.

    Return None if the run is open and its code is not loaded. Only its journal then has its waits.
    """
    unread, waits = None, list[PendingOperation]()
    if isinstance(run, RunState) and run.is_open:
        program, signals = run.live_program, run.signals
        if program is None or signals is None:
            return None
        if signal := _untried(signals, signal_id):
            unread = UnreadSignal(signal.name, signal_id)
        for signal in (one for one in signals.unfit if one.signal_id == signal_id):
            reason = "" if hides_data else signals.reasons[signal.number]
            unread = UnreadSignal(signal.name, signal_id, has_wrong_type=True, reason=reason)
        waits = [
            PendingOperation(0, "wait", name, 1, value_type=one.codec.label if one.codec else None)
            for name, one in (_readers(program, signals).items() if unread else ())
        ]
    started = run.facts()
    return RunInfo(
        *(run.workflow_id, run.ordinal, started.workflow, started.version),
        *(status_word(run.closed_status), instant(corrections.real_us(started.at_us))),
        pending=waits,
        newest_unread_signal=unread,
    )


def _untried(signals: Signals, signal_id: str) -> SignalReceived | None:
    """Return a signal if no wait has received it, and none has refused it."""
    signal = signals.ids.get(signal_id)
    queue = None if signal is None else signals.unread.get(signal.name)
    # The signals of a name are read in their order.
    return signal if signal and queue and queue[0].number <= signal.number else None


def _readers(program: Program, signals: Signals) -> dict[str, SignalReader]:
    """Return the oldest wait, or else the handler, of each name that has one."""
    handlers = program.signal_handlers
    readers: dict[str, SignalReader] = {} if handlers is None else dict(handlers.by_name)
    for name in signals.waiting:
        if (wait := signals.oldest_waiter(name, program.pending)) is not None:
            readers[name] = wait
    return readers
