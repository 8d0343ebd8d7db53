"""`asyncio.shield` for runs: note the work that a shield has kept a cancellation away from.

Nothing awaits that work any more, so it looks like a background task. But the code wants it to end,
and a run that is cancelled waits for it (CT-11).
"""

import asyncio
from functools import partial
from typing import Any, cast

from fusee.loop.backports import copy_function, replace_function
lazy from fusee.loop.workflow_loop import WorkflowLoop

_plain_shield = copy_function(asyncio.shield)
"""asyncio's own function. This module is imported before that is replaced."""


def install_shield() -> None:
    """Make `asyncio.shield` fill `WorkflowLoop.shielded` within runs. Later calls do nothing."""
    replace_function("shield", _entry, _shield)


def _entry(arg: Any) -> Any:
    # Runs with the globals of asyncio.tasks.
    return _fusee_shield()(arg)  # type: ignore[name-defined]  # noqa: F821


def _shield(awaitable: Any) -> Any:
    inner: asyncio.Future[Any] = asyncio.ensure_future(awaitable)
    outer = _plain_shield(inner)
    if outer is not inner and outer.get_loop() is asyncio.get_running_loop():
        # This callback wakes nothing, so the order of all others is that of plain asyncio.
        outer.add_done_callback(partial(_note_if_cancelled, inner))
    return outer


def _note_if_cancelled(inner: asyncio.Future[Any], outer: asyncio.Future[Any]) -> None:
    shielded = cast("WorkflowLoop", outer.get_loop()).shielded
    if shielded is None or not outer.cancelled():
        return
    futures = [inner]
    while futures:
        future = futures.pop()
        futures += getattr(future, "_children", ())  # The future of a `gather` has these.
        if not future.done() and future not in shielded:
            shielded[future] = None
            future.add_done_callback(shielded.pop)


def shielded_by(outer: object) -> list[object]:
    """Return the future behind a pending `shield`, or an empty list for any other object."""
    callbacks: list[Any] = [entry[0] for entry in getattr(outer, "_callbacks", None) or ()]
    return [one.args[0] for one in callbacks if getattr(one, "func", None) is _note_if_cancelled]
