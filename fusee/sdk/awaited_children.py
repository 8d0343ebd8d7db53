"""Find out whether the code of a run waits for nothing but its children (QU-16).

The answer refuses starts and reports deadlocks, so in doubt it is that the code can go on.
"""

from collections.abc import Iterable, Reversible
from typing import Any, cast

from fusee.loop.task_group import exit_group
from fusee.loop.tasks import WorkflowTask
from fusee.sdk.ops.children import Child
from fusee.sdk.ops.map_items import map_items

_JOINS = {
    ("asyncio.tasks", "_wait"),
    ("asyncio.taskgroups", "__aexit__"),
    (exit_group.__module__, exit_group.__name__),
    (map_items.__module__, map_items.__name__),
}
"""These coroutines wait for a plain future, which only the end of another future completes."""


def awaited_children(
    pending: Reversible[object],
    main: Any,
    tasks: Iterable[WorkflowTask[Any]],
    *,
    has_ended: bool,
    has_handlers: bool,
) -> list[int]:
    """Return the positions of the children of which one must end before the code can go on.

    The list is empty if an operation of another kind, a signal or an update may also wake it.
    """
    awaited: list[int] = []
    for op in reversed(pending):  # The newest is most likely to be no child.
        if not isinstance(op, Child):
            return []
        child = cast("Any", op)
        keeps_open = child.cancel_requested and child.on_cancel == "wait"
        if keeps_open if has_ended else child._callbacks or child._waiters:
            awaited.append(child.position)
    is_in_doubt = has_handlers and not (has_ended or isinstance(main._fut_waiter, Child))
    if is_in_doubt and any(not task.done() and _may_be_woken_by_handler(task) for task in tasks):
        return []
    return awaited[::-1]


def _may_be_woken_by_handler(task: Any) -> bool:
    """Return whether a task waits for a condition, an event, a queue or a plain future."""
    waited: object = task._fut_waiter
    if isinstance(waited, Child | WorkflowTask) or hasattr(waited, "_children"):  # Or a `gather`.
        return False
    coroutine = task.get_coro()
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        if (frame.f_globals.get("__name__"), frame.f_code.co_name) in _JOINS:
            return False
        coroutine = coroutine.cr_await
    return True
