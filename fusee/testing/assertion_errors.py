"""Verdicts: errors by which the test's own code says that the test has failed.

A stub runs where a step would, and what a step raises is its workflow's to catch. A task that
nobody awaits keeps its error to itself. Neither may let a test pass.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final, cast

from fusee.base.exceptions import add_note
from fusee.record.codec.signature import signature_of
from fusee.testing.world.device import PowerLost
from fusee.testing.world.outcome import Stuck

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from fusee.testing.cold_process import Call

_OF_STEPS: Final = (Exception, asyncio.CancelledError, GeneratorExit, SystemExit, PowerLost)
"""How steps end. What `pytest.fail` raises is none of them, and pytest need not be installed."""


def is_verdict(error: BaseException) -> bool:
    """Whether what a stub raised is about the test, and no failure of a service that it plays."""
    if isinstance(error, BaseExceptionGroup):
        group = cast("BaseExceptionGroup[BaseException]", cast("object", error))
        return any(map(is_verdict, group.exceptions))
    return isinstance(error, AssertionError) or not isinstance(error, _OF_STEPS)


def takes(function: Callable[..., Any], given: Call) -> bool:
    """Whether a function can be called with these arguments, as far as it says."""
    try:
        signature_of(function).bind(*given[0], **given[1])
    except TypeError:
        return False
    except ValueError:
        pass  # Some builtins have no signature.
    return True


def with_unheard(
    error: BaseException | None, tasks: Iterable[asyncio.Future[Any]]
) -> BaseException | None:
    """Return what a scenario fails with, given the errors of its tasks that nobody asked for."""
    failed = [task for task in tasks if getattr(task, "_log_traceback", False)]  # asyncio's own
    errors = [task.exception() for task in failed]  # A cancelled gather has one, too.
    unheard = next((one for one in errors if not isinstance(one, asyncio.CancelledError)), None)
    if unheard is None:
        return error
    if error is None or isinstance(error, Stuck):  # It may wait for what that task was to do.
        add_note(unheard, "raised in a task of the scenario that nobody awaited")
        return unheard
    add_note(error, f"a task of the scenario that nobody awaited had raised {unheard!r}")
    return error
