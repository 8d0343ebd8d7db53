"""Make a loop the thread's running loop, inside a callback or a task of another loop.

asyncio keeps one current task per thread, and refuses to step a task while another one is current.
So the outer task must be set aside while the inner loop runs. asyncio starts its eager tasks the
same way.
"""

import asyncio.tasks
from asyncio import AbstractEventLoop, _get_running_loop, _set_running_loop  # pyright: ignore[reportPrivateUsage]
from typing import Any

swap_current_task: Any = vars(asyncio.tasks)["_swap_current_task"]
"""Given the running loop and a task or None, make that task current and return the previous one."""


class RunningLoop:
    """A block in which `loop` is the running loop and no task is current.

    With None, no loop runs in the block, as on a new thread. This is a class because
    `contextlib.contextmanager` assigns to the exceptions that pass it, which may be frozen (UC-2).
    """

    __slots__ = ("_loop", "_outer_loop", "_outer_task")

    def __init__(self, loop: AbstractEventLoop | None = None) -> None:
        self._loop = loop
        self._outer_loop: AbstractEventLoop | None = None
        self._outer_task: object = None

    def __enter__(self) -> None:
        self._outer_loop = _get_running_loop()
        if (loop := self._loop or self._outer_loop) is not None:
            _set_running_loop(loop)
            self._outer_task = swap_current_task(loop, None)
        _set_running_loop(self._loop)

    def __exit__(self, *_: object) -> None:
        if self._outer_task is not None:
            loop = self._loop or self._outer_loop
            _set_running_loop(loop)
            swap_current_task(loop, self._outer_task)
        _set_running_loop(self._outer_loop)
