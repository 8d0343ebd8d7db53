"""Distinguish `sys.exit()` in user code from an exit in a signal handler.

Both raise `SystemExit` in the user's code. The first must end only the run or the attempt: if it
ended the process, it would do so again after each restart. The second must end the process. A
signal handler is recognised by its arguments, because Python passes it the frame that it
interrupted, and ordinary functions do not receive their caller's frame.
"""

from collections.abc import Callable
from functools import wraps
from typing import Any, cast

NO_TEXT = "<this message could not be built>"


def came_by_signal(error: BaseException) -> bool:
    """Return whether a signal handler raised this error."""
    trace = error.__traceback__
    interrupted: Any = None
    while trace is not None:
        frame = trace.tb_frame
        if interrupted is not None:
            for value in frame.f_locals.values():
                # A `def handler(*args)` has the frame inside a tuple.
                is_many = type(value) is tuple
                if any(one is interrupted for one in cast("Any", value if is_many else (value,))):
                    return True
        interrupted, trace = frame, trace.tb_next
    return False


def ends_process(error: BaseException | None) -> bool:
    """Return whether an exception from user code is Ctrl-C, or the exit of a signal handler."""
    return isinstance(error, KeyboardInterrupt) or (
        isinstance(error, SystemExit) and came_by_signal(error)
    )


def pass_on_exit(error: BaseException) -> None:
    """Re-raise an exception from user code if it should end the process (UC-1).

    Any other exception is a failure of the operation that called the code, even if it is not an
    `Exception`. For example, calling `result()` on a cancelled future raises `CancelledError`.
    """
    if ends_process(error):
        raise error


def on_error[**P, T](default: T) -> Callable[[Callable[P, T]], Callable[P, T]]:
    """Make a function that only describes a run return `default` instead of raising (UC-3)."""

    def decorate(describe: Callable[P, T]) -> Callable[P, T]:
        @wraps(describe)
        def guarded(*args: P.args, **kwargs: P.kwargs) -> T:
            try:
                return describe(*args, **kwargs)
            except BaseException as error:
                pass_on_exit(error)
                return default

        return guarded

    return decorate
