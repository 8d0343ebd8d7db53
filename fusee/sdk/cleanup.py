"""The cleanup of a run whose main task has ended after a cancellation, or with an error.

`gather` ends with its first branch, and `shield` at once, so the main task can end while other
tasks still compensate. *Cleanup* is every task that has been cancelled and has not ended, and every
task or step that a shield has kept a cancellation away from. The run stays open for it (CT-11).

The other tasks are *background tasks*. The cleanup may depend on them, so they keep running until
it has ended. A cancelled run then cancels them, and waits for their cleanup too (CT-12).
So does a run that has returned, once those tasks only wait (CT-17).

Nothing is recorded: all of this follows from the state of the tasks, which a replay restores.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Any
lazy from asyncio import Future

from fusee.base.exits import NO_TEXT, on_error
from fusee.base.run_rules import RunRules
from fusee.loop.tasks import WorkflowTask
from fusee.sdk.op import StepOp
from fusee.sdk.source import wait_or_raise_site
lazy from fusee.loop.workflow_loop import WorkflowLoop

_NAMED_MAX = 10
"""How many tasks one line of the log names."""


class Cleanup:
    """The work that one run waits for after its main task has ended."""

    def __init__(self, loop: WorkflowLoop, rules: RunRules, warn: Callable[[str], None]) -> None:
        self._loop = loop
        self._warn = warn
        self._only_waits = not rules.cancels_other_tasks
        self._has_closed_generators = False
        self._awaited: list[Future[Any]] = []
        """The cleanup that the last search found. This saves a visit of all tasks in each turn."""
        self._background: list[WorkflowTask[Any]] | None = None
        """The background tasks that are still to be cancelled, newest first."""

    def close(self) -> None:
        """Drop the tasks, because the run's code has left memory."""
        self._awaited.clear()
        self._background = []

    @property
    def awaited_task(self) -> WorkflowTask[Any] | None:
        """A task that keeps the run open."""
        tasks = (each for each in self._awaited if isinstance(each, WorkflowTask))
        return next((task for task in tasks if not task.done()), None)

    def advance(self, *, has_returned: bool = False) -> bool:
        """Take the cleanup as far as it can go in this turn. Return whether it has ended."""
        loop = self._loop
        if self._only_waits:
            # Such a run only waits, which its code cannot see. Its journal may come from a release
            # that closes generators at this point, and cancels no task.
            if not self._has_closed_generators and self._closes_generators():
                return False
            self._has_closed_generators = True
            return not self._is_running()
        if self._is_running():
            return False
        if loop.is_run_cancelled or has_returned:
            self._cancel_background(has_returned=has_returned)
        return not (self._is_running() or self._closes_generators())

    def _closes_generators(self) -> bool:
        return self._loop.has_asyncgens and self._loop.close_abandoned_asyncgens()

    def _is_running(self) -> bool:
        awaited = self._awaited
        while awaited and not self._is_cleanup(awaited[-1]):
            awaited.pop()
        if not awaited:
            awaited += filter(self._is_cleanup, (*self._loop.tasks, *(self._loop.shielded or ())))
        return bool(awaited)

    def _is_cleanup(self, work: Future[Any]) -> bool:
        loop = self._loop
        is_shielded = work in (loop.shielded or ())
        if isinstance(work, WorkflowTask):
            return not work.done() and (is_shielded or work.cancelling() > 0 or loop.closes(work))
        return is_shielded and isinstance(work, StepOp) and not (work.read_only or work.done())

    def _cancel_background(self, *, has_returned: bool) -> None:
        """Cancel the background tasks, oldest first, until one of them has shielded some work.

        Each reacts before the next is cancelled. A task is older than those that it has started, so
        a `TaskGroup` cancels its own children, and no second request interrupts their cleanup. The
        list is made once, because code that restarts its tasks would otherwise never end.
        """
        loop = self._loop
        if self._background is None:
            tasks = [task for task in loop.tasks if not task.done()]
            if named := [task for task in tasks if not (has_returned and is_bare_timer(task))]:
                self._warn(f"cancels the tasks that its code has left running: {describe(named)}")
            self._background = tasks[::-1]
        while self._background and not any(map(self._is_cleanup, loop.shielded or ())):
            task = self._background.pop()
            if not (task.done() or self._is_cleanup(task)):
                task.cancel(
                    "the workflow has returned" if has_returned else "the run was cancelled"
                )
                loop.turn()


def is_bare_timer(task: WorkflowTask[Any]) -> bool:
    """Return whether a task only sleeps, as the loser of a race does. Its end loses no work."""
    return getattr(task.get_coro(), "cr_code", None) is asyncio.sleep.__code__


@on_error(NO_TEXT)
def describe(tasks: Iterable[WorkflowTask[Any]]) -> str:
    """Return the names of some tasks, and where each of them waits."""
    listed = list(tasks)
    texts = [
        f"{task.get_name()} at {site}" if (site := wait_or_raise_site(task)) else task.get_name()
        for task in listed[:_NAMED_MAX]
    ]
    if len(listed) > _NAMED_MAX:
        texts.append(f"and {len(listed) - _NAMED_MAX:,} more")
    return ", ".join(texts)
