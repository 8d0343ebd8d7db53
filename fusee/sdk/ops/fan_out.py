"""`ctx.map`: call one operation for each item, a bounded number at a time."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from fusee.sdk.op import Op

T = TypeVar("T")
R = TypeVar("R")


async def map_items(call: Callable[[T], Op[R]], items: Iterable[T], max_parallel: int) -> list[R]:
    """Return the result of `call` for each item, in the order of the items.

    The first error cancels the operations in progress and is raised. Each outcome costs constant
    time, whereas `asyncio.wait` in a loop would visit every pending operation for each of them.
    """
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
    results: list[Any] = []
    running: dict[int, Op[R]] = {}
    finished: asyncio.Queue[int] = asyncio.Queue()

    async def take_one() -> None:
        index = await finished.get()
        results[index] = running.pop(index).result()

    try:
        for index, item in enumerate(items):
            if len(running) == max_parallel:
                await take_one()
            results.append(None)
            op = running[index] = call(item)
            op.add_done_callback(lambda _, index=index: finished.put_nowait(index))  # type: ignore[misc]
        while running:
            await take_one()
    except (Exception, asyncio.CancelledError):
        for op in running.values():
            op.cancel()
        raise
    return results
