"""A second Ctrl-C raises `KeyboardInterrupt` anywhere, also inside the constructor of a task."""

import asyncio
from contextlib import closing

import pytest

from fusee.executor.eager_task import EagerTask


class InterruptedLoop(asyncio.SelectorEventLoop):
    """Raises just after it has scheduled the first step of the first task."""

    task = None

    def call_soon(self, callback, *args, context=None):
        handle = super().call_soon(callback, *args, context=context)
        if self.task is None:
            self.task = callback.__self__
            raise KeyboardInterrupt
        return handle


def test_a_spare_task_whose_creation_is_interrupted_ends_by_itself():
    with closing(InterruptedLoop()) as loop:
        with pytest.raises(KeyboardInterrupt):
            EagerTask(loop)

        loop.run_until_complete(asyncio.sleep(0))

        assert loop.task.done()
