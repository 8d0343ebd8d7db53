"""A large answer is not sent again while it may still be on its way (H-6).

Who lacks batches or chunks asks again every few milliseconds: it cannot know how much is coming.
Who answers knows. Without this a link that takes longer for one answer fills with its copies, and
nothing new gets through, not even a heartbeat.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from fusee.base.checksum import hash128
from fusee.base.limits import KIB
from fusee.vr.messages import Batches, Chunk, LogRange

if TYPE_CHECKING:
    from fusee.vr.messages import AnyMessage
    from fusee.vr.state import ReplicaState

LARGE_BYTES = 64 * KIB
BYTE_NS = 1_000
"""What a byte takes on a link of 1 MB/s. A slower one is found out by the answers that repeat."""
SLOWER_MAX = 8
REMEMBERED_MAX = 16
"""Of so many answers to one member: more than it asks for at once."""


def may_send(state: ReplicaState, slot: int, message: AnyMessage, now_ns: int) -> bool:
    """Whether a message is to be sent; then it counts as on its way."""
    if not isinstance(message, (LogRange, Batches, Chunk)):
        return True
    parts = (message.data,) if isinstance(message, Chunk) else message.batches
    size_bytes = sum(map(len, parts))
    if size_bytes < LARGE_BYTES:
        return True
    sent = state.answered.setdefault(slot, {})
    answer = type(message), message.view, hash128(parts[0])
    until_ns, slower = sent.get(answer, (now_ns, 0))
    if now_ns < until_ns:
        return False
    slower = min(2 * slower or 1, SLOWER_MAX)
    sent[answer] = now_ns + slower * size_bytes * BYTE_NS, slower
    if len(sent) > REMEMBERED_MAX:
        del sent[next(iter(sent))]
    return True


def on_connected(state: ReplicaState, slot: int) -> None:
    """What was on its way has ended with the last connection."""
    state.answered.pop(slot, None)
