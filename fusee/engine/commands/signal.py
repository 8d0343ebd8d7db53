"""Accept signals from clients.

A signal is recorded when it is accepted, and goes to the oldest wait of its name (`ops.wait`). It
stays unread until a wait takes it. Its `signal_id` deduplicates it for the life of the run.
"""

from collections.abc import Iterator

from msgspec.structs import replace

from fusee.engine.commands.repeats import difference_in
from fusee.engine.encryption.policy import unreadable_error
from fusee.engine.ops.wait import check_readable, next_signal, offer, signals_of
from fusee.engine.runs.inherited_signals import signals_in
from fusee.engine.runs.known_signals import known_signals, was_read_before
from fusee.engine.runs.lookup import CommandRefusal, check_not_replaced, find_open, ticket_of
from fusee.engine.runs.reserved_ids import check_not_schedule
from fusee.engine.runs.run_state import FinishedRun, RunState
from fusee.engine.turns.finishing import check_call
from fusee.record.encryption.turns import Unreadable
from fusee.values.codec.difference import Difference
lazy from fusee.base.ids import Ticket
lazy from fusee.engine.core import Core
lazy from fusee.engine.runs.run_table import RunTable
lazy from fusee.record.kinds import Actor

CLOCK_MARGIN_US = 60_000_000
"""The search for a first delivery allows for this difference between the clocks of two workers."""
RUNS_SINCE_MAX = 100
"""How many earlier runs of an ID are searched for a repeated signal."""


class SignalAccepted:
    """An accepted signal's ticket, and how it differs from the first signal with its ID."""

    __slots__ = ("difference", "ticket")

    def __init__(self, ticket: Ticket, difference: Difference = Difference.NONE) -> None:
        self.ticket = ticket
        self.difference = difference


def signal(
    core: Core,
    workflow_id: str,
    ordinal: int | None,
    name: str,
    signal_id: str,
    payload: bytes,
    since: int = 0,
    actor: Actor | None = None,
    call_id: str = "",
    stops_at_reset: bool = False,
) -> SignalAccepted:
    """Record a signal. Raises `CommandRefusal`, and then appends nothing.

    A repeated signal is acknowledged again, even if its run has finished since: the sender lost the
    first answer, and a refusal would suggest that the signal was lost. `since` is the ID's newest
    ordinal at the first send. If any run from there on has the signal, no later run gets it (CA-7).
    With a `call_id`, only the signal of that very call counts there (SQ-5).
    """
    if since and ordinal is None:
        for earlier in runs_since(core.table, workflow_id, since):
            if call_id and all(one.call_id != call_id for one in signals_in(earlier)[0].values()):
                continue
            past = compare_with_received(core, earlier, signal_id, name, payload)
            if past is not None:
                return SignalAccepted(ticket_of(core, earlier), past)
    try:
        run = find_open(core, workflow_id, ordinal)
    except CommandRefusal:
        ended = core.table.follow(workflow_id, ordinal)
        past = (
            None if ended is None else compare_with_received(core, ended, signal_id, name, payload)
        )
        if ended is None or past is None:
            raise
        return SignalAccepted(ticket_of(core, ended), past)
    check_not_schedule(core, run, "signal")
    if core.encryption.encrypts and type(known := known_signals(core.table, run)) is Unreadable:
        # The signal might repeat one that an earlier run of the chain has read.
        raise CommandRefusal(unreadable_error(run, known), run.last_ticket)
    past = compare_with_received(core, run, signal_id, name, payload)
    if past is not None:
        return SignalAccepted(run.last_ticket, past)
    if stops_at_reset:
        check_not_replaced(core, workflow_id, ordinal)
    signals = signals_of(core, run)
    if signals.stage:
        check_call(core, run, signals, name)
    record = next_signal(core, run, signals, name, signal_id, payload, sender="")
    if actor is not None:
        record = replace(record, by=actor.by, reason=actor.reason)
    if call_id:
        record = replace(record, call_id=call_id)
    check_readable(core, run, signals, record)
    signals_of(core, run).add(record)  # The check may have unloaded the run.
    ticket = core.append(run, [record])
    core.wake()
    offer(core, run, name)
    return SignalAccepted(ticket)


def runs_since(table: RunTable, workflow_id: str, since: int) -> Iterator[RunState | FinishedRun]:
    """Yield the runs of an ID before the newest, from that one back to `since`."""
    last = table.last_ordinal(workflow_id)
    for ordinal in range(last - 1, max(since, last - RUNS_SINCE_MAX) - 1, -1):
        run = table.find(workflow_id, ordinal)
        if run is not None:
            yield run


def compare_with_received(
    core: Core, run: RunState | FinishedRun, signal_id: str, name: str, payload: bytes
) -> Difference | None:
    """Return how a signal differs from the one that a run got with its ID, or None without one."""
    if isinstance(run, RunState) and run.is_open:  # Its journal need not be read at each call.
        first = signals_of(core, run).ids.get(signal_id)
    else:
        received = signals_in(run)[0].values()
        first = next((signal for signal in received if signal.signal_id == signal_id), None)
    if first is None:
        known = known_signals(core.table, run) if run.ordinal > 1 else b""
        if (is_same := was_read_before(known, signal_id, name, payload)) is None:
            return None
        return Difference.NONE if is_same else Difference.OTHER
    if first.name != name:
        return Difference.OTHER
    return difference_in(core, run, first.payload, payload)


def runs_open_since(core: Core, workflow_id: str, at_us: int) -> Iterator[RunState | FinishedRun]:
    """Yield the kept runs of an ID that may have been open at or after a time, newest first."""
    last = core.table.last_ordinal(workflow_id)
    for ordinal in range(last, max(0, last - RUNS_SINCE_MAX), -1):
        run = core.table.find(workflow_id, ordinal)
        if run is not None:
            yield run
            if run.facts().at_us < at_us - CLOCK_MARGIN_US:
                return
