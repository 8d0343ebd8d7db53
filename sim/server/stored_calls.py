"""A client that has the server store its calls, and checks the results as a user would.

Each acknowledged signal must reach its run once and in order, also across continue-as-new.
One whose outcome is unknown may reach it once, or not at all.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

from fusee import Context, workflow

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from random import Random

    from fusee import Engine
    from sim.checkers.ledger import Ledger
    from sim.levels.cluster import Callers

FAMILY: Final = "stored-calls"
END: Final = "end"
ITEMS_PER_RUN: Final = 3


@workflow
async def collect(ctx: Context, items: list[str]) -> list[str]:
    """Return the values of all signals up to the last."""
    for _ in range(ITEMS_PER_RUN):
        item: str = await ctx.wait_for("item")
        if item == END:
            return items
        items = [*items, item]
    return ctx.continue_as_new(items)


class StoringClient:
    """Fills one run after another under the same ID."""

    def __init__(self, callers: Callers, ledger: Ledger, random: Random, workflow_id: str) -> None:
        self._callers = callers
        self._ledger = ledger
        self._random = random
        self._id = workflow_id

    async def work(self, calls: int) -> None:
        """Make about that many calls."""
        for number in range(2):
            await self._fill(f"{self._id} {number}", calls // 2)

    async def _fill(self, name: str, count: int) -> None:
        def start(later: Engine) -> Awaitable[Any]:
            return later.options(request_id=name, reuse="allow").start(collect, self._id, [name])

        await self._repeat(start)
        sent, sure = [name], {name}
        for item in (f"{name} {number}" for number in range(count)):
            sent.append(item)
            if await self._attempt(self._signal(item, None)) is not None:
                sure.add(item)
            await self._callers.sleep(self._random.choice([0, 0, 0.01, 0.3]))
        await self._repeat(self._signal(END, END))  # Each run of the ID gets this signal ID.
        got = await self._repeat(lambda later: later.get(collect, self._id).result())
        if got != [item for item in sent if item in sure or item in got]:
            self._ledger.blame(f"the stored calls {sent} have given {got}; acknowledged: {sure}")

    def _signal(self, item: str, signal_id: str | None) -> Callable[[Engine], Awaitable[Any]]:
        return lambda later: later.get(collect, self._id).signal("item", item, signal_id=signal_id)

    async def _attempt(self, make: Callable[[Engine], Awaitable[Any]]) -> tuple[Any] | None:
        answer = await self._callers.attempt(
            lambda engine: make(engine.options(wait_for_worker=False)), lambda *_: None
        )
        if answer is not None and answer[1] is not None:
            raise answer[1]
        return None if answer is None else (answer[0],)

    async def _repeat(self, make: Callable[[Engine], Awaitable[Any]]) -> Any:
        while (answer := await self._attempt(make)) is None:
            pass
        return answer[0]
