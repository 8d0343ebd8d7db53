"""Notice that asyncio has refused a task's wait, because the object belongs to another loop.

A done callback on every task would slow all runs down, so only a suspect task gets one.
"""

import asyncio
from asyncio import mixins
from dis import opmap
from functools import wraps
from typing import Any, cast

from fusee.loop.tasks import WorkflowTask
from fusee.loop.workflow_loop import in_workflow_code

REFUSAL = "refusal"
"""The key of an entry in a loop's `errors` that has the refusal which has ended a task."""
_WRONG_LOOP_TEXTS = (
    "is bound to a different event loop",
    "attached to a different loop",
    "belongs to a different loop than the one specified as the loop argument",
)
"""How asyncio's errors end. They have no class of their own."""


def install_refusals() -> None:
    """Have each run report the waits that asyncio refuses. Call this once."""
    mixin: Any = vars(mixins)["_LoopBoundMixin"]
    task_class: Any = WorkflowTask
    get_loop, describe = mixin._get_loop, task_class.__repr__

    @wraps(get_loop)
    def get_loop_or_report(primitive: object) -> Any:
        try:
            return get_loop(primitive)
        except RuntimeError as error:
            if in_workflow_code():
                _watch_current_task()
                message = "asyncio refused a wait for an object of another run or event loop"
                loop = asyncio.get_running_loop()
                loop.call_exception_handler({"message": message, "exception": error})
            raise

    # A task refuses a future in C. The only sign is that it describes itself for the error's text.
    def describe_and_watch(task: object) -> Any:
        text = describe(task)
        _watch_current_task()
        return text

    mixin._get_loop, task_class.__repr__ = get_loop_or_report, describe_and_watch


def _watch_current_task() -> None:
    """In workflow code, have the current task report a refusal if that ends it."""
    if in_workflow_code() and (task := asyncio.current_task()) is not None:
        task.remove_done_callback(_report_refusal)
        task.add_done_callback(_report_refusal)


def _report_refusal(task: Any) -> None:
    error = task._exception  # `exception()` would mark the error as retrieved.
    if error is not None and wrong_loop_error(error):
        task.get_loop().add_error({REFUSAL: error})


def _is_raised_by_application(error: BaseException) -> bool:
    """Return whether an error began at a `raise` outside asyncio. It may quote a step's error."""
    entry = error.__traceback__
    while entry is not None and entry.tb_next is not None:
        entry = entry.tb_next
    if entry is None or entry.tb_frame.f_code.co_code[entry.tb_lasti] != opmap["RAISE_VARARGS"]:
        return False
    return not str(entry.tb_frame.f_globals.get("__name__")).startswith(("asyncio.", "fusee.loop."))


def wrong_loop_error(error: BaseException) -> BaseException | None:
    """Return the error, or one in its group, with which asyncio has refused a wait of the run."""
    left = [error]
    while left:
        error = left.pop()
        if isinstance(error, BaseExceptionGroup):
            left += reversed(cast("Any", error).exceptions)
        elif (
            type(error) in (RuntimeError, ValueError)
            and not hasattr(error, "__notes__")  # The failure of a step has its traceback there.
            and any(type(text) is str and text.endswith(_WRONG_LOOP_TEXTS) for text in error.args)
            and not _is_raised_by_application(error)
        ):
            return error
    return None
