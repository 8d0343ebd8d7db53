"""Let a signal win a race against a timer or a child that has ended after its arrival (SG-14).

A new wait gets an unread signal only in the next turn, so a race with a finished future would be
over too early. Such a race first calls a *catch-up*: a sleep that ends once the older signals have
gone to their waits. Its input is how many signals count as older.
"""

import weakref
from collections.abc import Collection
from typing import Any
lazy from asyncio import Future

from fusee.loop.evict import Evicted
from fusee.record.kinds import OpKind, Outcome, Scheduled
from fusee.sdk.op import Op
from fusee.sdk.ops.patches import is_past_journal
lazy from fusee.engine.program import OpResult
lazy from fusee.sdk.activation import Activation

CATCH_UP_NAME = "earlier signals"
RANKED_KINDS = frozenset((OpKind.SLEEP, OpKind.WAIT, OpKind.CHILD))


class Races:
    """Ranks the outcomes of one run among its signals. Implements `loop.races.Referee`."""

    def __init__(self, activation: Activation) -> None:
        self._activation: Activation = weakref.proxy(activation)  # It refers to this object.
        self._signals_before = 0
        """How many signals had arrived before the code got its newest timer or child."""

    def note(self, op: object, arrival: OpResult, signal_count: int) -> None:
        """Rank an outcome that the code is about to get."""
        if arrival.outcome is Outcome.SIGNAL:
            rank = arrival.number - 1
        else:
            history = self._activation.machine.history
            if history is not None:
                signal_count = history.signals_before.get(arrival.position, 0)
            rank = self._signals_before = signal_count
        if isinstance(op, Op):
            op.signals_before = rank

    def catch_up_before(
        self, done: Collection[Future[Any]], pending: Collection[Future[Any]]
    ) -> Op[None] | None:
        """See `Referee.catch_up_before`. A task has no rank, so it gets the newest one."""
        if all(isinstance(one, Op) and one.kind is not OpKind.WAIT for one in pending):
            return None
        ranks = (
            one.signals_before if isinstance(one, Op) else self._signals_before for one in done
        )
        return catch_up(self._activation, min(ranks))


def catch_up(activation: Activation, signal_count: int) -> Op[None] | None:
    """Call a catch-up, if a pending wait can get one of the run's first `signal_count` signals."""
    if not activation.check_may_record("a race"):
        raise Evicted
    if not _is_needed(activation, signal_count):
        return None
    due_us = activation.machine.now_us
    kind: type[Op[None]] = Op
    op = activation.schedule(
        kind, OpKind.SLEEP, CATCH_UP_NAME, data=b"%d" % signal_count, due_us=due_us
    )
    op.yields_to = signal_count
    return op


def _is_needed(activation: Activation, signal_count: int) -> bool:
    machine, signals = activation.machine, activation.run_state.signals
    if machine.history is None or is_past_journal(activation):
        assert signals is not None, "a loaded run has its signals"
        unread = signals.unread.items()
        names = {name for name, queue in unread if queue and queue[0].number <= signal_count}
        waits = (op for op in activation.pending.values() if op.kind is OpKind.WAIT)
        return bool(names) and any(op.name in names for op in waits)
    call = machine.history.scheduled.get(machine.next_call)
    if not (isinstance(call, Scheduled) and call.op == OpKind.SLEEP and call.input):
        return False
    # A later race may have this position, but has older signals of its own. A reset may have
    # dropped some signals, so the two counts need not be equal.
    between = range(signal_count + 1, int(call.input) + 1)
    return not any(number in machine.history.signals for number in between)
