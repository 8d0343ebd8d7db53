"""Fetch the engine's namespace before its first transactional step is called (DB-1).

The executor waits for it, rather than the step's function, which may be in a thread.
"""

from __future__ import annotations

import asyncio
from contextvars import Context
from typing import TYPE_CHECKING

from fusee.api.requests import NamespaceRequest
from fusee.base.errors import EngineStopped, NoQuorum, NotPrimary, OutcomeUnknown, Overloaded

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.api.requests import Caller

RETRY_S = 0.1


def fetch_namespace(
    loop: asyncio.AbstractEventLoop, caller: Caller, take: Callable[[str | Exception], None]
) -> asyncio.Task[None]:
    """Pass the namespace to `take`, or the reason why this engine cannot have one."""

    async def fetch() -> None:
        answer: str | Exception | None = None
        while answer is None:
            try:
                answer = await caller.call(NamespaceRequest())
            except EngineStopped:
                return  # The steps run again after the next open.
            except (NoQuorum, NotPrimary, OutcomeUnknown, Overloaded):
                await asyncio.sleep(RETRY_S)
            except Exception as error:
                answer = error
        take(answer)

    return loop.create_task(fetch(), name="fusee-namespace", context=Context())
