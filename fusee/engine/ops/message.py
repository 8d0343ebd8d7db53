"""Messages: signals that one run sends to another.

A message is atomic. The receiver's record shares a ticket with the sender's record of the outcome,
so a crash keeps both or neither.
"""

from fusee.engine.ops.wait import next_signal, offer, signals_of
from fusee.engine.runs.lookup import CommandRefusal, find_open
from fusee.engine.runs.reserved_ids import check_not_schedule
from fusee.engine.turns.finishing import check_message
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_state import RunState
lazy from fusee.record.kinds import AnyRecord


def stage(
    core: Core, sender: RunState, position: int, target_id: str, name: str, payload: bytes
) -> None:
    """Stage a signal to another run. It is appended together with the sender's turn.

    Raises the error that the sending code receives, and then stages nothing.
    """
    try:
        receiver = find_open(core, target_id, None)
        check_not_schedule(core, receiver, "signal")
        signals = signals_of(core, receiver)
        check_message(receiver, signals, name)
        signal_id = f"{sender.key}/{position}"
        record = next_signal(core, receiver, signals, name, signal_id, payload, sender.key)
    except CommandRefusal as refused:
        raise refused.error from None
    signals.add(record)
    sender.outbox = sender.outbox or []
    sender.outbox.append((position, receiver, record))


def append_with_messages(core: Core, run: RunState, records: list[AnyRecord], marks: int) -> Ticket:
    """Append a turn together with the messages that it staged, then notify their receivers."""
    sent = {position: (receiver, record) for position, receiver, record in run.outbox}
    run.outbox = ()
    ticket = core.append_split(run, records, marks, sent)
    for receiver, message in sent.values():
        offer(core, receiver, message.name)
    return ticket
