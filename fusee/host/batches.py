"""Send the results that a run is about to get together with its present turn.

Those are the next outcomes of a replay, or those of parallel steps and sleeps that have already
ended. The program stops after any turn whose commands could make something else come first, so the
engine almost always confirms what the program has taken. Otherwise the run is replayed without
batches.
"""

from collections.abc import Iterator, Mapping
from itertools import islice

from msgspec import Raw

from fusee.base.limits import JOURNAL_BYTES_ENOUGH, MIB, OPERATIONS_ENOUGH
from fusee.engine.program import OpResult
from fusee.host.messages.events import Result
from fusee.record.kinds import Completed, OpKind, Outcome, Scheduled
lazy from fusee.host.codecs import RawCodec
lazy from fusee.host.messages.incoming import Commands
lazy from fusee.host.messages.outgoing import Turn
lazy from fusee.journal.history import History
lazy from fusee.sdk.activation import Activation

type _Upcoming = Iterator[tuple[int, OpResult | Completed, int]]
"""For each outcome: its operation's ID, the outcome, and the bytes of the calls before it."""

RESULTS_MIN, RESULTS_MAX = 4, 256
"""A batch has twice as many results as the program has taken of the last one, within these."""
_BYTES_MAX = MIB
_SPARE = 4
"""The turns of a batch share `should_continue`, so a batch keeps this many times its own size away
from the thresholds."""
BATCHED_KINDS = (OpKind.STEP, OpKind.SLEEP)
_KINDS_WITHOUT_ID = (OpKind.NOW, OpKind.RANDOM, OpKind.UUID, OpKind.SEARCH)


class Batch:
    """A turn that was sent with further results, and how many of those the engine has delivered."""

    __slots__ = ("place", "taken", "turn")

    def __init__(self, turn: Turn, place: list[Commands]) -> None:
        self.turn, self.place, self.taken = turn, place, 0


def next_results(
    activation: Activation, ids: Mapping[int, int], last_id: int, count: int, codec: RawCodec
) -> list[Result]:
    """Return at most `count` results that follow the present turn.

    `ids` has the IDs of the pending operations by position, and `last_id` is the newest ID.
    """
    machine = activation.machine
    if machine.history is None:
        upcoming = _arrived(activation, ids)
    else:
        upcoming = _recorded(activation, machine.history, ids, last_id)
    results: list[Result] = []
    ranks = None if machine.history is None else machine.history.signals_before
    size_bytes, has_enough = 0, machine.has_enough
    room_bytes = _BYTES_MAX
    if not has_enough:
        room_bytes = min(room_bytes, (JOURNAL_BYTES_ENOUGH - machine.size_bytes) // _SPARE)
        count = min(count, (OPERATIONS_ENOUGH - machine.position) // _SPARE)
    for operation, outcome, called_bytes in islice(upcoming, count):
        payload = outcome.payload
        size_bytes += len(payload) + called_bytes
        if (
            outcome.outcome != Outcome.VALUE
            or size_bytes > room_bytes
            or codec.has_tag_key(payload)
        ):
            break
        result = Result(operation, Raw(payload or b"null"))
        if ranks:
            result.signals = ranks.get(outcome.position, 0)
        results.append(result)
    return results


def _arrived(activation: Activation, ids: Mapping[int, int]) -> _Upcoming:
    # A sleep gets its rank among the run's signals only when it is delivered.
    signals = activation.run_state.signals
    kinds = (OpKind.STEP,) if signals is not None and signals.count else BATCHED_KINDS
    for item in activation.run_state.inbox:
        if type(item) is not OpResult or item.position not in ids:
            return
        op = activation.pending.get(item.position)
        if op is None or op.kind not in kinds or op.cancel_requested:
            return
        yield ids[item.position], item, 0


def _recorded(
    activation: Activation, history: History, ids: Mapping[int, int], last_id: int
) -> _Upcoming:
    """Go through the journal, and give each call that is still to come the program's next ID."""
    calls, first = history.scheduled, activation.machine.position
    position, later_ids = first, dict[int, int]()
    # The turn of the last outcome may go beyond the journal, and so has other patches.
    for outcome in islice(history.deliveries, max(0, len(history.deliveries) - 1)):
        called_bytes = 0
        while position < outcome.position:
            position += 1
            call = calls[position]
            if type(call) is Scheduled and call.op in BATCHED_KINDS:
                later_ids[position] = last_id + len(later_ids) + 1
                called_bytes += len(call.input)
            elif call.op not in _KINDS_WITHOUT_ID or position - first > _SPARE * RESULTS_MAX:
                return
        operation = later_ids.get(outcome.position)
        if operation is None:
            op = activation.pending.get(outcome.position)
            if op is None or op.kind not in BATCHED_KINDS or op.cancel_requested:
                return
            operation = ids[outcome.position]
        yield operation, outcome, called_bytes
