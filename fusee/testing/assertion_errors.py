"""Make sure that a failed assertion in test code fails the test.

A stub runs in place of a step, so the workflow could catch its exception. A task that is never
awaited does not report its exception. Neither case may let a test pass.
"""

import asyncio
from collections.abc import Callable, Iterable
from typing import Any, Final, cast

from fusee.base.exceptions import add_note
from fusee.testing.world.device import PowerLost
from fusee.testing.world.outcome import Stuck
from fusee.values.codec.signature import signature_of
lazy from fusee.testing.cold_process import Call

_STEP_ERRORS: Final = (Exception, asyncio.CancelledError, GeneratorExit, SystemExit, PowerLost)
"""The exceptions that a step can end with.

The exception of `pytest.fail` is not among them, so it is recognized without importing pytest.
"""


def is_test_failure(error: BaseException) -> bool:
    """Whether a stub's exception is a test failure rather than a simulated service error."""
    if isinstance(error, BaseExceptionGroup):
        group = cast("BaseExceptionGroup[BaseException]", cast("object", error))
        return any(map(is_test_failure, group.exceptions))
    return isinstance(error, AssertionError) or not isinstance(error, _STEP_ERRORS)


def accepts(function: Callable[..., Any], given: Call) -> bool:
    """Whether the function's signature accepts these arguments; True if it has no signature."""
    try:
        signature_of(function).bind(*given[0], **given[1])
    except TypeError:
        return False
    except ValueError:
        pass  # Some builtins have no signature.
    return True


def with_unawaited_errors(
    error: BaseException | None, tasks: Iterable[asyncio.Future[Any]]
) -> BaseException | None:
    """Return the scenario's error, taking into account its failed tasks that were not awaited."""
    failed = [task for task in tasks if getattr(task, "_log_traceback", False)]  # Set by asyncio.
    errors = [task.exception() for task in failed]  # A cancelled gather has an exception too.
    unheard = next((one for one in errors if not isinstance(one, asyncio.CancelledError)), None)
    if unheard is None:
        return error
    if error is None or isinstance(error, Stuck):  # The scenario may be waiting for that task.
        add_note(unheard, "raised in a task that the scenario started and never awaited")
        return unheard
    add_note(error, f"a task that the scenario started and never awaited had raised {unheard!r}")
    return error
