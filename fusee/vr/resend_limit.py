"""Avoid resending a reply while the first copy may still be in transit (H-6).

A replica that lacks batches or chunks repeats its request within milliseconds, because it cannot
know how large the reply is. The sender knows, so the sender limits the rate. Otherwise a slow link
would fill up with copies of one reply, and not even a heartbeat would get through.

A range of the log is limited at any size. A replica of release 0.4.0 answers every copy of one with
a further request, so the copies would multiply (PG-3).
"""

from fusee.base.checksum import hash128
from fusee.base.limits import KIB
from fusee.vr.messages import AnyMessage, Batches, Chunk, LogRange
lazy from fusee.vr.state import ReplicaState

LARGE_BYTES = 64 * KIB
BYTE_NS = 1_000
"""The time to send one byte at 1 MB/s. Each repetition doubles it, to adapt to slower links."""
SLOWER_MAX = 8
REMEMBERED_MAX = 16
"""How many replies are tracked per peer. This is more than a peer requests at once."""


def may_send(state: ReplicaState, slot: int, message: AnyMessage, now_ns: int) -> bool:
    """Return whether to send a message. If it is such a reply, record it as in transit."""
    if not isinstance(message, (LogRange, Batches, Chunk)):
        return True
    parts = (message.data,) if isinstance(message, Chunk) else message.batches
    size_bytes = sum(map(len, parts))
    if size_bytes < LARGE_BYTES and not isinstance(message, LogRange):
        return True
    sent = state.answered.setdefault(slot, {})
    answer = type(message), message.view, hash128(parts[0])
    until_ns, slower = sent.get(answer, (now_ns, 0))
    if now_ns < until_ns:
        return False
    slower = min(2 * slower or 1, SLOWER_MAX)
    sent[answer] = now_ns + slower * max(size_bytes * BYTE_NS, state.timing.retry_ns), slower
    if len(sent) > REMEMBERED_MAX:
        del sent[next(iter(sent))]
    return True


def on_connected(state: ReplicaState, slot: int) -> None:
    """Forget the replies sent to `slot`. They were lost with the previous connection."""
    state.answered.pop(slot, None)
