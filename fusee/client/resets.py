"""The caller's side of a reset and of a retry."""

from __future__ import annotations

from typing import TYPE_CHECKING, get_args

from fusee.api.requests import EVERY_POSITION, NewestRequest, ResetRequest, RetryRequest
from fusee.base.names import check_name
from fusee.engine.reset_types import Reapply

if TYPE_CHECKING:
    from fusee.api.requests import Caller


async def send_reset(
    client: Caller,
    workflow_id: str,
    ordinal: int | None,
    *,
    to: int | str,
    reapply: Reapply,
    version: str | None,
    repeat_effects: bool,
) -> int:
    """Check the arguments and reset a run. Return the ordinal of the new run."""
    if isinstance(to, str):
        check_name(to, what="name of an operation")
    elif type(to) is not int:
        raise TypeError(f"to={to!r}: give a position from `run.journal()`, or an operation's name")
    elif not 1 <= to <= EVERY_POSITION:
        raise ValueError(f"to={to!r}: positions count from 1; see `run.journal()`")
    if reapply not in get_args(Reapply):
        raise ValueError(f"reapply={reapply!r}: choose 'all', 'signals' or 'none'")
    if version is not None:
        check_name(version, what="workflow version")
    # Fix the ordinal now, so that a repeated request cannot reset the run that it has started.
    if ordinal is None:
        newest: int = await client.call(NewestRequest(workflow_id))
        ordinal = newest
    confirmed_to = EVERY_POSITION if repeat_effects else 0
    request = ResetRequest(workflow_id, ordinal, None, to, reapply, version, confirmed_to)
    return (await client.call(request)).ordinal


async def send_retry(client: Caller, workflow_id: str, ordinal: int | None) -> int:
    """Retry the newest run of a chain. Return the ordinal of the run that continues."""
    newest = await client.call(NewestRequest(workflow_id))
    return (await client.call(RetryRequest(workflow_id, newest, None, ordinal or newest))).ordinal
