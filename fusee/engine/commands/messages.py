"""Signals in, queries out.

A signal is recorded when it is accepted and handed to the oldest waiter of its name, one
signal to one waiter. It is deduplicated by `signal_id` for the life of the run and never
lost: what nobody waits for stays unread. A query writes nothing, but its answer leaves the
process, so the answer waits until the state it read is committed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from fusee.base.errors import Backlogged, FuseeError, RunHeld, RunNotFound, WorkflowFinished
from fusee.base.ids import ShardId
from fusee.base.limits import MIB, UNREAD_SIGNALS_BYTES_MAX, UNREAD_SIGNALS_MAX
from fusee.engine.ops.continue_as_new import missing_signals, signals_in, was_read_before
from fusee.engine.run_state import Finished, RunState, Signals
from fusee.record.codec.exact import is_same_payload
from fusee.record.group import decode_journal, encode_records
from fusee.record.kinds import SignalReceived, Status

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from fusee.base.ids import Ticket
    from fusee.engine.core import Core
    from fusee.engine.run_table import RunTable


RUNS_SINCE_MAX = 100
"""So many runs are asked for a signal that comes again: its sender may have known of none."""


class SignalRefusal(Exception):
    """A call was refused: `error` for the caller, once everything up to `ticket` is committed."""

    def __init__(self, error: FuseeError, ticket: Ticket) -> None:
        super().__init__(error)
        self.error = error
        self.ticket = ticket


def not_found(table: RunTable, workflow_id: str, ordinal: int | None) -> RunNotFound:
    """Return the error for an ID that was never used, or has no such run any more."""
    if ordinal is not None and table.find(workflow_id, ordinal) is not None:
        kept = table.newest_of_chain(workflow_id, ordinal)
        if kept is not None and kept.closed_status is Status.CONTINUED:
            ordinal = kept.ordinal + 1  # The run of the handle is there, but not where it leads.
    last = table.last_ordinal(workflow_id)
    if 0 < (ordinal or last) <= last:
        gone = ordinal or last
        text = f"run {workflow_id}/{gone} is gone: it was deleted, or its retention was over"
        return RunNotFound(text, gone)
    if ordinal is None:
        return RunNotFound(f"no run has the ID {workflow_id!r}")
    return RunNotFound(f"there is no run {ordinal} of the ID {workflow_id!r}")


def find_open(core: Core, workflow_id: str, ordinal: int | None) -> RunState:
    """Return the open run of an ID. Raises `SignalRefusal` when there is none."""
    run = core.table.follow(workflow_id, ordinal)
    if run is None:
        raise SignalRefusal(not_found(core.table, workflow_id, ordinal), core.log.appended)
    if isinstance(run, Finished) or not run.is_open:
        raise SignalRefusal(
            WorkflowFinished(f"run {workflow_id}/{run.ordinal} has finished; it takes no messages"),
            ticket_of(core, run),
        )
    return run


def ticket_of(core: Core, run: RunState | Finished) -> Ticket:
    """Return what an answer that tells of the run depends on."""
    return core.gate.committed if isinstance(run, Finished) else run.last_ticket


def committed_ordinal(core: Core, workflow_id: str) -> int:
    """Return a late run of an ID that nothing takes back, without reading it; 0 for none."""
    run = core.table.remembered(workflow_id)
    if run is not None and ticket_of(core, run) <= core.gate.committed:
        return run.ordinal
    return core.table.index.last_ordinal(workflow_id)


def signals_of(core: Core, run: RunState) -> Signals:
    """Return the signals of a run, reading them from its journal when it is not loaded."""
    if run.signals is None:
        signals = Signals()
        received, consumed = signals_in(run)
        for signal in missing_signals(core.table, run, received):
            received[signal.number] = signal
        for number in sorted(received):
            signals.add(received[number], unread=number not in consumed)
        run.signals = signals  # Whole or not at all: what is missing may be damaged.
    return run.signals


class SignalAccepted:
    """How a signal was taken: its ticket, and whether its ID was known with another payload."""

    __slots__ = ("input_differs", "ticket")

    def __init__(self, ticket: Ticket, input_differs: bool = False) -> None:
        self.ticket = ticket
        self.input_differs = input_differs


def signal(
    core: Core,
    workflow_id: str,
    ordinal: int | None,
    name: str,
    signal_id: str,
    payload: bytes,
    since: int = 0,
) -> SignalAccepted:
    """Record a signal. Raises `SignalRefusal`; nothing is appended then.

    A signal that comes again is acknowledged again, also by a run that has finished meanwhile:
    its sender lost our first answer, and a refusal would say that the signal was lost. `since` is
    the newest run when it was sent first: whichever has taken it, no later one does (CA-7).
    """
    if since and ordinal is None:
        for earlier in _runs_since(core.table, workflow_id, since):
            past = _was_received(earlier, signal_id, payload)
            if past is not None:
                return SignalAccepted(ticket_of(core, earlier), input_differs=not past)
    try:
        run = find_open(core, workflow_id, ordinal)
    except SignalRefusal:
        ended = core.table.follow(workflow_id, ordinal)
        past = None if ended is None else _was_received(ended, signal_id, payload)
        if ended is None or past is None:
            raise
        return SignalAccepted(ticket_of(core, ended), input_differs=not past)
    signals = signals_of(core, run)
    known = signals.ids.get(signal_id)
    if known is None:
        past = was_read_before(run, signal_id, payload)
    else:
        past = is_same_payload(known, payload, run.facts().format_level)
    if past is not None:
        return SignalAccepted(run.last_ticket, input_differs=not past)
    record = _next_signal(core, run, signals, name, signal_id, payload, sender="")
    signals.add(record)
    ticket = core.append(run, [record])
    core.wake()
    offer(core, run, name)
    return SignalAccepted(ticket)


def _runs_since(table: RunTable, workflow_id: str, since: int) -> Iterator[RunState | Finished]:
    """Yield the runs of an ID before the newest, from that one back to `since`."""
    last = table.last_ordinal(workflow_id)
    for ordinal in range(last - 1, max(since, last - RUNS_SINCE_MAX) - 1, -1):
        run = table.find(workflow_id, ordinal)
        if run is not None:
            yield run


def _was_received(run: RunState | Finished, signal_id: str, payload: bytes) -> bool | None:
    """Say whether an ended run has received a signal: None is no, else whether it was equal."""
    for signal in signals_in(run)[0].values():
        if signal.signal_id == signal_id:
            return is_same_payload(signal.payload, payload, run.facts().format_level)
    return was_read_before(run, signal_id, payload)


def _next_signal(
    core: Core,
    run: RunState,
    signals: Signals,
    name: str,
    signal_id: str,
    payload: bytes,
    sender: str,
) -> SignalReceived:
    if signals.unread_count() >= UNREAD_SIGNALS_MAX:
        error = Backlogged(
            f"run {run.key} has {UNREAD_SIGNALS_MAX} unread signals; it must read some first"
        )
        raise SignalRefusal(error, run.last_ticket)
    if signals.unread_bytes + len(payload) > UNREAD_SIGNALS_BYTES_MAX:
        size = f"{UNREAD_SIGNALS_BYTES_MAX // MIB} MiB"
        text = f"run {run.key} has {size} of unread signals; it must read some first"
        raise SignalRefusal(Backlogged(text), run.last_ticket)
    return SignalReceived(signals.count + 1, name, signal_id, payload, core.log.now_us(), sender)


def offer(core: Core, run: RunState, name: str) -> None:
    """A signal of this name is unread: hand it to a waiter, bringing the run back if need be."""
    program = run.program
    if run.held is not None:
        return
    if program is None:
        core.queue(run)
    elif (
        program.machine.history is None
        and signals_of(core, run).oldest_waiter(name, program.pending) is not None
    ):
        run.inbox.append(name)
        core.queue(run)


def stage(
    core: Core, sender: RunState, position: int, target_id: str, name: str, payload: bytes
) -> None:
    """A run signals another one: the record joins the sender's atomic group.

    Raises the error that the sending code shall see; nothing is staged then.
    """
    try:
        receiver = find_open(core, target_id, None)
        signals = signals_of(core, receiver)
        signal_id = f"{sender.key}/{position}"
        record = _next_signal(core, receiver, signals, name, signal_id, payload, sender.key)
    except SignalRefusal as refused:
        raise refused.error from None
    signals.add(record)
    sender.outbox.append((position, receiver, record))


def take_back(sender: RunState) -> None:
    """Undo what a turn that is not recorded has staged for other runs."""
    while sender.outbox:
        _, receiver, record = sender.outbox.pop()
        if receiver.signals is not None:
            receiver.signals.take_back(record)


# ---------------------------------------------------------------- queries


def query(
    core: Core,
    workflow_id: str,
    ordinal: int | None,
    name: str,
    payload: bytes,
    reply: Callable[[Any], None],
) -> None:
    """Answer with bytes or an exception through `reply`, once the state read is committed."""
    found = core.table.follow(workflow_id, ordinal)
    if found is None:
        error = not_found(core.table, workflow_id, ordinal)
        core.gate.when(core.log.appended, reply, error)
        return
    if isinstance(found, RunState) and found.is_open:
        run = found
    else:
        run = view_of(core, found)
    if run.held is not None:
        core.gate.when(run.last_ticket, reply, RunHeld(run.held.text, run.held.reason))
        return
    run.queries.append((name, payload, reply))
    if run.program is not None and run.program.machine.history is None:
        answer_queries(core, run)
    else:
        core.queue(run)


def view_of(core: Core, closed: RunState | Finished) -> RunState:
    """Return a copy of a closed run that can be replayed to be asked something."""
    view = RunState(closed.workflow_id, closed.ordinal, ShardId(0), None)
    view.closed_status = closed.closed_status
    if isinstance(closed, Finished):
        view.groups = [encode_records(turn) for turn in decode_journal(closed.journal)]
        view.last_ticket = core.gate.committed
    else:
        view.groups = list(closed.groups)
        view.last_ticket = closed.last_ticket
    view.viewing = True
    return view


def answer_queries(core: Core, run: RunState) -> None:
    """Answer what waits, from the state the code is in now."""
    program = run.program
    assert program is not None, "only loaded code answers"
    if program.woken:
        core.hold_woken(run, program)
        return
    waiting, run.queries = run.queries, []
    for index, (name, payload, reply) in enumerate(waiting):
        if program.spoiled:
            run.queries = waiting[index:]
            break
        try:
            answer: Any = program.query(name, payload)
        except Exception as error:  # A handler may raise anything; it is the caller's answer.
            answer = error
        core.gate.when(run.last_ticket, reply, answer)
    if program.spoiled:
        core.reload(run)
