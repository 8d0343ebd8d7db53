"""`ctx.map`: call an operation for each item, some at a time.

The limit decides in which turn each call is made. A run therefore records its limit, and a replay
follows the record until the journal ends. Only then does a changed limit take effect (J-23).
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Any

from fusee.record.kinds import MapLimited
from fusee.sdk.ops.patches import is_past_journal
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.op import Op

_SIZE_MAX = 1 << 32
"""A larger limit is never reached, and might not fit into a record."""


def record_limit(activation: Activation, key: str, size: int) -> None:
    """Record the limit of a map from the decision `key` on."""
    if activation.rules.records_map_limits and activation.check_may_record("map"):
        activation.machine.out.append(MapLimited(key, size, activation.machine.now_us))


class _Limit:
    """The limit of one map. Each call of `next_size` is one decision to begin an item or wait."""

    __slots__ = ("_activation", "_decisions", "_first", "_recorded", "_wanted")

    def __init__(self, activation: Activation, first: int, wanted: int) -> None:
        self._activation, self._first, self._wanted = activation, first, wanted
        self._decisions = self._recorded = 0

    def next_size(self) -> int:
        """Return how many operations may be in progress."""
        self._decisions += 1
        history = self._activation.machine.history
        if history is None and self._recorded == self._wanted:
            return self._wanted
        key = f"{self._first}.{self._decisions}"
        if history is not None and key in history.map_limits:
            self._recorded = history.map_limits[key]
        elif self._recorded != self._wanted and is_past_journal(self._activation):
            self._recorded = self._wanted
            record_limit(self._activation, key, self._wanted)
        return self._recorded or self._wanted


async def map_items[T, R](
    activation: Activation, call: Callable[[T], Op[R]], items: Iterable[T], max_parallel: int
) -> list[R]:
    """Return the result of `call` for each item, in the order of the items.

    The first error cancels the operations in progress and is raised. Each outcome costs constant
    time, whereas `asyncio.wait` in a loop would visit every pending operation for each of them.
    """
    _check_arguments(items, max_parallel)
    results: list[Any] = []
    running: dict[int, Op[R]] = {}
    finished: asyncio.Queue[int] = asyncio.Queue()
    limit: _Limit | None = None

    async def take_one() -> None:
        index = await finished.get()
        results[index] = running.pop(index).result()

    try:
        for index, item in enumerate(items):
            while limit is not None and len(running) >= limit.next_size():
                await take_one()
            results.append(None)
            op = running[index] = call(item)
            op.add_done_callback(lambda _, index=index: finished.put_nowait(index))  # type: ignore[misc]
            limit = limit or _Limit(activation, op.position, min(max_parallel, _SIZE_MAX))
        while running:
            await take_one()
    except Exception, asyncio.CancelledError:
        for op in running.values():
            op.cancel()
        raise
    return results


def _check_arguments(items: object, max_parallel: int) -> None:
    if type(max_parallel) is not int or max_parallel < 1:
        raise ValueError(f"max_parallel={max_parallel!r}: pass a whole number of at least 1")
    if isinstance(items, set | frozenset):
        raise TypeError(
            "ctx.map needs items in a fixed order, and the order of a set changes between"
            " processes; pass sorted(items)"
        )
    if isinstance(items, str | bytes):
        raise TypeError(
            "ctx.map would call the function for each character of this string; pass a list"
        )
