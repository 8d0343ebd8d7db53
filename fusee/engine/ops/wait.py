"""Waits for signals: keep a run's unread signals, and match them to its waits."""

from itertools import chain
from typing import Any, cast

from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import stop_text
from fusee.base.errors import Backlogged, DecodeError, PayloadMismatch
from fusee.base.limits import MIB, UNREAD_SIGNALS_BYTES_MAX, UNREAD_SIGNALS_MAX
from fusee.engine.ops.continue_as_new import withheld_text
from fusee.engine.ops.handler import OpHandler
from fusee.engine.program import OpResult, PendingOp, Program, SignalReader, Wait
from fusee.engine.runs.inherited_signals import missing_signals, read_signals
from fusee.engine.runs.lifecycle import hold_for
from fusee.engine.runs.lookup import CommandRefusal
from fusee.engine.runs.run_state import RunState
from fusee.engine.runs.signals import Signals
from fusee.engine.runs.update_index import UPDATE_TURN
from fusee.engine.turns.inbox import drop_from_inbox
from fusee.record.kinds import SCHEDULED_HANDLED, OpKind, Outcome, SignalReceived
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core

UNFIT_REASON_CHARS_MAX = 500
RESERVED_SIGNALS, RESERVED_SIGNALS_BYTES = 1_000, 16 * MIB
"""How far the signals that a run may be waiting for can exceed the limits of its mailbox."""


class WaitHandler(OpHandler):
    """A wait ends with a signal of its name, or with its timeout."""

    def arm(self, core: Core, run: RunState, op: PendingOp, ticket: Ticket) -> None:
        """Arm the timeout, register the wait, and ask for a turn if a signal is unread."""
        if op.due_us:
            core.arm_timer(run, op.position, op.due_us)
        assert run.signals is not None, "a loaded run has its signals"
        run.signals.add_waiter(cast("Wait", op))
        if run.signals.unread.get(op.name):
            run.inbox.append(op.name)
            core.queue(run)

    def on_timer(self, core: Core, run: RunState, op: PendingOp) -> None:
        """End the wait with a timeout."""
        run.inbox.append(OpResult(op.position, Outcome.TIMED_OUT))
        core.queue(run)

    def cancel(self, core: Core, run: RunState, op: PendingOp) -> None:
        """Disarm the timer, and drop an outcome that the code has not received yet."""
        core.disarm_timer(run, op.position)
        drop_from_inbox(core, run, op.position)

    def blocks_close(self, op: PendingOp) -> bool:
        """Return False: a wait has no effects."""
        return False

    def may_park(self, run: RunState, op: PendingOp) -> bool:
        """Return True: a signal or the timeout loads the run again."""
        return True


def handler_of(program: Program, name: str) -> SignalReader | None:
    """Return the handler that gets the signals of a name now, if there is one."""
    handlers = program.signal_handlers
    if handlers is None or program.ending is not None or program.continued_at is not None:
        return None
    return handlers.by_name.get(name)


def has_reader(signals: Signals, program: Program, name: str) -> bool:
    """Return whether a wait or a handler would take a signal of a name."""
    has_waiter = signals.oldest_waiter(name, program.pending) is not None
    return has_waiter or handler_of(program, name) is not None


def _readable(signals: Signals, program: Program) -> list[str]:
    """Return the names that have an unread signal, and a wait or a handler."""
    names = [name for name, unread in signals.unread.items() if unread]
    return [name for name in names if has_reader(signals, program, name)]


def _handled(signals: Signals, program: Program) -> list[str]:
    """Return the names that have an unread signal and a handler."""
    if program.signal_handlers is None:
        return []
    return [name for name, unread in signals.unread.items() if unread and handler_of(program, name)]


def signal_before(
    core: Core, run: RunState, program: Program, arrival: OpResult
) -> OpResult | None:
    """Return what the code gets now: an outcome that has just left the inbox, or a signal first.

    An accepted signal must not stay unread because a timer or a last step ends the run (SG-4,
    SG-10, SG-14). If this does not return `arrival`, that is back in the inbox, or its wait has a
    signal.
    """
    signals = run.signals
    assert signals is not None
    op = program.pending.get(arrival.position)
    if op is not None and op.kind is OpKind.SLEEP and op.yields_to:
        oldest = (signals.unread[name][0].number for name in _readable(signals, program))
        yields = any(number <= op.yields_to for number in oldest)
    elif op is None or arrival.recorded:
        yields = False
    elif op.kind is OpKind.WAIT:
        yields = bool(signals.unread.get(op.name))
    else:  # Only in the first turn after it was due, so that steady signals cannot hold it up.
        yields = op.kind is OpKind.SLEEP and program.machine.now_us < op.due_us
    if yields or (signals.overtakes < UNREAD_SIGNALS_MAX and _handled(signals, program)):
        run.inbox.insert(0, arrival)
        found = signal_arrival(core, run, program)
        if found is not None or run.inbox[0] is not arrival or program.machine.mismatch is not None:
            return found
        del run.inbox[0]
    signals.overtakes = 0
    return arrival


def signal_for_turn(core: Core, run: RunState, program: Program, name: str) -> OpResult | None:
    """Return the signal for a turn that a signal has asked for, and that has left the inbox.

    If a handler gets the turn, a wait keeps its place, or a later timer could overtake its signal.
    """
    arrival = signal_arrival(core, run, program)
    if arrival is not None and arrival.position not in program.pending:
        assert run.signals is not None
        if set(_readable(run.signals, program)).difference(_handled(run.signals, program)):
            run.inbox.insert(0, name)
    return arrival


def signal_arrival(core: Core, run: RunState, program: Program) -> OpResult | None:
    """Match the oldest unread signal that has a handler, or else a wait, to what can decode it."""
    signals = run.signals
    assert signals is not None
    while True:
        names = _handled(signals, program)
        if not names or signals.overtakes >= UNREAD_SIGNALS_MAX:
            names = _readable(signals, program)
        if not names:
            return None
        _, name = min((signals.unread[name][0].number, name) for name in names)
        if run.updates is not None and _is_update_first(run, signals, program):
            # Messages that have piled up keep their order of arrival. The update moves forward,
            # because a signal that moved back could end up behind its wait's timeout (SG-4).
            run.inbox.remove(UPDATE_TURN)
            run.inbox.insert(0, name)
            run.inbox.insert(0, UPDATE_TURN)
            return None
        if program.continued_at is not None:
            core.diagnose("withheld-signal", withheld_text(run, name, program.continued_at), run)
            # The next run's arguments are fixed, so the signal goes to that run (CN-6).
            return None
        fitting = _oldest_that_fits(core, run, program, name)
        if fitting is not None:
            break
        if program.machine.mismatch is not None:
            return None
    reader, value = fitting
    if reader is handler_of(program, name):
        machine = program.machine
        machine.now_us = max(machine.now_us, core.log.recent_us)
        position = machine.schedule(OpKind.WAIT, name, b"", 0, SCHEDULED_HANDLED)
        if position is None:
            return None  # The journal is full.
        signals.overtakes += 1
    else:
        waiter = cast("Wait", reader)
        signals.waiting[name].remove(waiter)
        position, signals.overtakes = waiter.position, 0
        drop_from_inbox(core, run, position)
    record = signals.take(name)
    return OpResult(position, Outcome.SIGNAL, record.payload, value, number=record.number)


def _is_update_first(run: RunState, signals: Signals, program: Program) -> bool:
    """Return whether an update in the inbox came before every signal that has a reader.

    Otherwise it waits for one of them, so a handler's later signal must not wait for the update.
    """
    assert run.updates is not None
    oldest = min(signals.unread[name][0].number for name in _readable(signals, program))
    return run.updates.precedes(oldest) and UPDATE_TURN in run.inbox


def _oldest_that_fits(
    core: Core, run: RunState, program: Program, name: str
) -> tuple[SignalReader, Any] | None:
    """Return the oldest wait that can decode the oldest signal of a name, or else its handler.

    If there is none, set the signal aside: a sender's mistake must not stop the run (SG-7).
    """
    signals = run.signals
    assert signals is not None
    signal = signals.unread[name][0]
    decoded, signals.decoded = signals.decoded, None
    if decoded is not None and decoded[0] is signal:
        waiter = signals.oldest_waiter(name, program.pending)
        if decoded[1] is (handler_of(program, name) if waiter is None else waiter):
            return decoded[1:]
    refusals: dict[object, str] = {}
    if (fitting := _decode(signals, program, signal, refusals)) is not None:
        return fitting
    signals.set_aside(name, set(refusals))
    reason = next(iter(refusals.values()))
    signals.reasons[signal.number] = reason[:UNFIT_REASON_CHARS_MAX]
    why = _shown(core, reason)
    text = f"{run.key} leaves signal {signal.number} unread because no wait can decode it: {why}"
    core.diagnose("unreadable-signal", text, run, subject=signal.number)
    return None


def _shown(core: Core, reason: str) -> str:
    """Return why a value does not fit, unless that may quote data which is encrypted."""
    return "its value is encrypted" if core.encryption.encrypts else reason


def _decode(
    signals: Signals, program: Program, signal: SignalReceived, refusals: dict[object, str]
) -> tuple[SignalReader, Any] | None:
    """Return the first reader that can decode a signal. `refusals` gets the others' reasons."""
    signals.offered = signal.number
    waiting = signals.waiting.get(signal.name, ())
    waiters = (wait for wait in waiting if program.pending.get(wait.position) is wait)
    for reader in chain(waiters, [handler_of(program, signal.name)]):
        if reader is not None and reader.codec not in refusals:
            try:
                return reader, reader.read_signal(signal.payload)
            except DecodeError as error:
                refusals[reader.codec] = str(error)
    return None


def check_readable(core: Core, run: RunState, signals: Signals, signal: SignalReceived) -> None:
    """Raise `CommandRefusal` if a run waits for a new signal, and cannot decode it (SG-12)."""
    program = run.live_program
    if program is None or run.inbox or signals.unread.get(signal.name):
        return  # The code may wait for another type when it comes to this signal.
    refusals: dict[object, str] = {}
    if (fitting := _decode(signals, program, signal, refusals)) is not None:
        signals.decoded = signal, *fitting
    elif (mismatch := program.machine.mismatch) is not None:
        hold_for(core, run, mismatch)  # A host's program has not answered.
    elif refusals and core.policy.stops("unreadable-signal", is_strict=True):
        text = f"{run.key} cannot decode the signal {signal.name!r}, so it was not sent"
        core.write_log([Finding("unreadable-signal", text, signal.name, run.key, is_strict=True)])
        why = _shown(core, next(iter(refusals.values())))
        finding = Finding("unreadable-signal", f"{text}: {why}")
        raise CommandRefusal(PayloadMismatch(stop_text(finding)), run.last_ticket)


def signals_of(core: Core, run: RunState) -> Signals:
    """Return the signals of a run, reading them from its journal when it is not loaded."""
    if run.signals is None:
        signals = Signals()
        if run.decoder is not None and (history := run.decoder.current()) is not None:
            received, consumed = dict(history.signals), history.consumed
            signals.stage = history.stage
        else:
            received, consumed, signals.stage = read_signals(run)
        for signal in missing_signals(core.table, run, received):
            received[signal.number] = signal
        for number in sorted(received):
            signals.add(received[number], unread=number not in consumed)
        run.signals = signals  # Assigned last, because reading the missing signals may fail.
    return run.signals


def next_signal(
    core: Core,
    run: RunState,
    signals: Signals,
    name: str,
    signal_id: str,
    payload: bytes,
    sender: str,
) -> SignalReceived:
    """Return the record of a new signal. Raises `CommandRefusal` if too many are unread."""
    count, size_bytes = signals.unread_count(), signals.unread_bytes + len(payload)
    is_full = count >= UNREAD_SIGNALS_MAX or size_bytes > UNREAD_SIGNALS_BYTES_MAX
    if is_full and not _may_use_reserve(run, signals, name, count, size_bytes):
        is_many = count >= UNREAD_SIGNALS_MAX
        amount = UNREAD_SIGNALS_MAX if is_many else f"{UNREAD_SIGNALS_BYTES_MAX // MIB} MiB of"
        text = f"run {run.key} has {amount} unread signals; it must read some first"
        raise CommandRefusal(Backlogged(text), run.last_ticket)
    return SignalReceived(signals.count + 1, name, signal_id, payload, core.log.now_us(), sender)


def _may_use_reserve(
    run: RunState, signals: Signals, name: str, count: int, size_bytes: int
) -> bool:
    """Return whether a full mailbox takes a signal, because the code may read it at once (SG-6).

    Only code in memory knows what it waits for, and a sender in another run cannot wait for that.
    """
    if count >= UNREAD_SIGNALS_MAX + RESERVED_SIGNALS:
        return False
    if size_bytes > UNREAD_SIGNALS_BYTES_MAX + RESERVED_SIGNALS_BYTES:
        return False
    unread, program = len(signals.unread.get(name, ())), run.live_program
    if program is None:
        return not unread
    waits = (wait for wait in signals.waiting.get(name, ()) if wait.position in program.pending)
    return handler_of(program, name) is not None or unread < sum(1 for _ in waits)


def offer(core: Core, run: RunState, name: str) -> None:
    """Give a run a turn for a new unread signal if it waits for that name, or load the run."""
    program = run.program
    if run.held is not None:
        return
    if program is None:
        core.queue(run)
    elif program.machine.history is None and has_reader(signals_of(core, run), program, name):
        run.inbox.append(name)
        core.queue(run)


def offer_next(core: Core, run: RunState, program: Program) -> None:
    """After a turn of a run with handlers, ask for another if an unread signal has a reader.

    No wait asks for a handler's turns.
    """
    signals = run.signals
    assert signals is not None
    if not _handled(signals, program):
        signals.overtakes = 0
    names = _readable(signals, program)
    if names and names[0] not in run.inbox:
        run.inbox.append(names[0])
        core.queue(run)
