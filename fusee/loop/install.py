"""Install everything that makes asyncio and anyio deterministic within runs.

Code outside of runs keeps the behaviour of the libraries themselves.
"""

import asyncio
from functools import cache
from typing import Any

from fusee.loop.anyio_support import install_anyio_support
from fusee.loop.as_completed import AsCompleted
from fusee.loop.backports import replace_function, replace_method
from fusee.loop.locks import acquire_semaphore, wait_for_condition
from fusee.loop.ordered import install_ordered_set
from fusee.loop.races import install_races
from fusee.loop.refusals import install_refusals
from fusee.loop.shared_objects import install_ownership
from fusee.loop.shield import install_shield
from fusee.loop.task_group import enter_group, exit_group
from fusee.loop.value_diagnostics import install_value_diagnostics


@cache
def install_run_semantics() -> None:
    """Call this before the first turn of any run. Later calls do nothing."""
    install_ordered_set()
    install_shield()
    install_races()
    replace_function("as_completed", _as_completed_entry, AsCompleted)
    replace_method(asyncio.TaskGroup, "__aenter__", enter_group)
    replace_method(asyncio.TaskGroup, "__aexit__", exit_group)
    replace_method(asyncio.Semaphore, "acquire", acquire_semaphore)
    replace_method(asyncio.Condition, "wait", wait_for_condition)
    install_ownership()
    install_refusals()
    install_anyio_support()
    install_value_diagnostics()


def _as_completed_entry(fs: Any, *, timeout: float | None = None) -> Any:
    # Runs with the globals of asyncio.tasks.
    return _fusee_as_completed()(fs, timeout=timeout)  # type: ignore[name-defined]  # noqa: F821
