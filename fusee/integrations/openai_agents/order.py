"""Keeps the steps of parallel agent runs in an order that a deploy does not change.

A replay matches steps by position and name. How often the SDK awaits before a request depends on an
agent's tools and settings, so a deploy could let one agent run overtake another and get its answer.
Each step therefore waits until the workflow's code is idle. The waiting steps then go one at a
time, in the order in which their agent runs started and the model listed its tool calls.
"""

import asyncio
import hashlib
import heapq
import json
from collections import Counter
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from itertools import count
from typing import Any
from weakref import WeakKeyDictionary

import fusee

_PATCH = "fusee.openai-agents"
_SEQUENTIAL_PATCH = "fusee.sequential-tools"


class Batch:
    """The agent runs that workflow code has started together, as with `asyncio.gather`.

    If the code itself starts them in another order on replay, the checksum stays the same, but an
    answer carries the digest of another member's prompt. A changed prompt changes the checksum.
    """

    def __init__(self) -> None:
        self._prompts: set[int] = set()
        self._checksum = 0

    def add(self, agent: str, prompt: Any) -> int:
        """Add an agent run, and return the digest of its prompt."""
        text = json.dumps([agent, prompt], default=lambda _: None, skipkeys=True)
        digest = int.from_bytes(hashlib.sha256(text.encode()).digest()[:6])
        self._prompts.add(digest)
        self._checksum = (self._checksum + digest) % 2**48
        return digest

    def stamp(self, prompt: int | None) -> list[int] | None:
        """Return what to record with the answer to a prompt, if it could be mistaken."""
        if prompt is None or prompt not in self._prompts or len(self._prompts) < 2:
            return None
        return [prompt, self._checksum]

    def is_for_another(self, stamp: list[int] | None, prompt: int | None) -> bool:
        """Return whether an answer with this stamp belongs to another member."""
        return stamp is not None and stamp[1] == self._checksum and stamp[0] != prompt


class Order:
    """The order of the agent runs of one workflow run.

    Attributes:
        predates_patch: Whether a release without this order recorded the first agent run. The
            workflow run then keeps the behaviour that its replay depends on.
        batch: The agent runs that have started since the code was last idle.
    """

    def __init__(self) -> None:
        self.predates_patch = not workflow_context().patched(_PATCH)
        self.batch = Batch()
        self.numbers = count()
        self._waiting: list[tuple[tuple[Any, ...], int, asyncio.Future[None]]] = []
        self._dispatcher: asyncio.Task[None] | None = None
        self._locks: dict[int, asyncio.Lock] = {}
        self._users: Counter[int] = Counter()

    async def wait(self, rank: tuple[Any, ...]) -> None:
        """Return once the workflow's code is idle, and nothing of a lower rank waits."""
        if self.predates_patch:
            return
        loop = asyncio.get_running_loop()
        if self._dispatcher is None:
            self._dispatcher = loop.create_task(self._dispatch())
            self._dispatcher.add_done_callback(self._on_dispatched)
        future = loop.create_future()
        heapq.heappush(self._waiting, (rank, next(self.numbers), future))
        await future

    async def _dispatch(self) -> None:
        while self._waiting:
            await _idle()
            self.batch = Batch()
            *_, future = heapq.heappop(self._waiting)
            if not future.done():
                future.set_result(None)
        self._dispatcher = None

    def _on_dispatched(self, task: asyncio.Task[None]) -> None:
        if task is self._dispatcher:  # It was cancelled, with all tasks of the workflow run.
            self._dispatcher = None
            while self._waiting:
                self._waiting.pop()[-1].cancel()

    @asynccontextmanager
    async def exclusive(self, context: object) -> AsyncGenerator[None]:
        """Wait until the tools that asked earlier have finished with a context."""
        key = id(context)
        # A replay of calls from before the application set `sequential_tools` must not wait.
        if self._users[key] and not workflow_context().patched(_SEQUENTIAL_PATCH):
            yield
            return
        self._users[key] += 1
        try:
            async with self._locks.setdefault(key, asyncio.Lock()):
                yield
        finally:
            self._users[key] -= 1
            if not self._users[key]:
                del self._users[key], self._locks[key]


_ORDERS: WeakKeyDictionary[object, Order] = WeakKeyDictionary()
"""By the event loop of each workflow run in memory. An idle order does not refer to its loop."""


def current_order() -> Order:
    """Return the order of the workflow run whose code is calling."""
    loop = asyncio.get_running_loop()
    if loop not in _ORDERS:
        _ORDERS[loop] = Order()
    return _ORDERS[loop]


def workflow_context() -> fusee.Context:
    """Return the context of the workflow code that is calling."""
    ctx = fusee.current_context()
    assert ctx is not None
    return ctx


async def _idle() -> None:
    # A condition that is false at first is checked again only when no task can run.
    passed: list[bool] = []
    asyncio.get_running_loop().call_soon(passed.append, True)
    await workflow_context().condition(lambda: passed)
