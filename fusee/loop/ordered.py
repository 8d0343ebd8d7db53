"""Give a fixed order to `asyncio.wait` and `TaskGroup`, which keep their tasks in sets.

Hashing tasks by number makes the order of a set repeatable, but it is not the order of insertion.
So the asyncio modules that build these sets get a global `set` that shadows the builtin. It returns
an `OrderedSet` within a run, and a builtin set everywhere else.

    asyncio.tasks       wait, _wait     set(fs), set()
                        gather          no set, but its future needs a number to hash by
    asyncio.taskgroups  TaskGroup       set(), whose order decides how siblings are cancelled

In Python 3.15, nothing else in asyncio's tasks, taskgroups, timeouts, queues and locks
iterates over a set. The exception is `all_tasks`, whose order Fusee does not guarantee.
"""

import asyncio
import asyncio.taskgroups
import asyncio.tasks
import builtins
import functools
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from collections.abc import Callable, Iterable
from typing import Any

from fusee.loop.ordered_set import OrderedSet
from fusee.loop.tasks import SuspendedFuture
from fusee.loop.workflow_loop import WorkflowLoop

_PlainGatheringFuture: Any = getattr(asyncio.tasks, "_GatheringFuture")  # noqa: B009


class _GatheringFuture(_PlainGatheringFuture):  # type: ignore[misc]
    """The future that `gather` returns within a run. It hashes by number like all the others."""

    def __init__(self, children: Any, *, loop: WorkflowLoop) -> None:
        self.run_loop = loop
        self.number = loop.created = loop.created + 1
        _PlainGatheringFuture.__init__(self, children, loop=loop)

    def __hash__(self) -> int:
        return self.number

    def cancel(self, msg: Any | None = None) -> bool:
        if self.run_loop.evicting:
            return False
        return bool(_PlainGatheringFuture.cancel(self, msg))


def _gathering_future(children: Any, *, loop: asyncio.AbstractEventLoop) -> object:
    if isinstance(loop, WorkflowLoop):
        if loop.evicting and not loop.count_evicted_call():
            return SuspendedFuture(loop)  # `gather` would never suspend on tasks that have unwound.
        return _GatheringFuture(children, loop=loop)
    return _PlainGatheringFuture(children, loop=loop)


def _set(members: Iterable[Any] = ()) -> builtins.set[Any]:
    if isinstance(_get_running_loop(), WorkflowLoop):
        return OrderedSet(members)
    return builtins.set(members)


def install_ordered_set() -> None:
    """Make asyncio use ordered sets within runs. It is safe to call this repeatedly."""
    asyncio.tasks.set = _set  # type: ignore[attr-defined]
    asyncio.taskgroups.set = _set  # type: ignore[attr-defined]
    asyncio.tasks._GatheringFuture = _gathering_future  # type: ignore[attr-defined]


class _NoTimers:
    def now_us(self) -> int:
        return 0

    def start_timer(self, due_us: int, fire: Callable[[], None], name: str) -> int:
        return 0

    def note_wakeup(self) -> None:
        pass

    def cancel_timer(self, position: int) -> None:
        pass


@functools.cache
def check_ordered_set() -> None:
    """Raise RuntimeError if this Python's asyncio does not use the ordered set any more.

    The check runs once per process: it takes milliseconds and depends only on the interpreter.
    """
    for probe in (_probe_wait, _probe_task_group):
        seen: list[int] = []
        loop = WorkflowLoop(_NoTimers())
        main = loop.create_task(probe(seen))
        loop.run_until_idle()
        if not main.done() or seen != sorted(seen) or len(seen) != _PROBES:
            raise RuntimeError(
                f"asyncio on this Python does not keep tasks in a fixed order ({probe.__name__}),"
                " so runs could not be replayed; use CPython 3.15"
            )
        main.result()
        loop.close()


_PROBES = 32
"""The number of tasks per probe. The chance that they are in order by accident is 1 in 10**35."""


async def _probe_wait(seen: list[int]) -> None:
    async def same(number: int) -> int:
        return number

    tasks = [asyncio.ensure_future(same(number)) for number in range(_PROBES)]
    # Newest first, so that the order by hash is not the order of insertion.
    done, _ = await asyncio.wait(tasks[::-1])
    seen.extend(_PROBES - task.result() for task in done)


async def _probe_task_group(seen: list[int]) -> None:
    async def park(number: int) -> None:
        try:
            await asyncio.get_running_loop().create_future()
        finally:
            seen.append(number)

    loop = asyncio.get_running_loop()
    try:
        async with asyncio.TaskGroup() as group:
            for number in range(_PROBES):
                group.create_task(park(number))
                # Spread the hashes over more than the set's table.
                for _ in range(number % 7):
                    loop.create_future()
            await asyncio.sleep(0)
            raise ValueError
    except* ValueError:
        pass
