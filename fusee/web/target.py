"""Where the web applications send their requests."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Protocol, TypeVar

from fusee.api.encryption import needs_key, without_key
from fusee.api.requests import (
    Caller,
    CompleteRequest,
    HeartbeatRequest,
    SignalRequest,
    StartRequest,
)
from fusee.base.errors import EngineStopped, KeyMissing
from fusee.runtime.admin_target import OwnerTarget

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.api.requests import Request
    from fusee.runtime.lifecycle import Runtime

R = TypeVar("R")

_WRITE_ONLY_REQUESTS = (StartRequest, SignalRequest, CompleteRequest, HeartbeatRequest)
"""These requests send user data, and get none back."""


def without_decryption(request: Request[R]) -> Request[R]:
    """Return a request in a form whose result has no user data, or raise `KeyMissing`."""
    if type(request) in _WRITE_ONLY_REQUESTS:
        return request
    if needs_key(request):
        raise KeyMissing(
            "the answer would hold values that are stored encrypted; set web.decrypt to allow that"
        )
    return without_key(request)


class WebTarget(Caller, Protocol):
    """An engine, a directory or a group. It may be called from any event loop."""


class EngineTarget:
    """An engine in this process. Requests run on the engine's loop, whichever loop sends them."""

    def __init__(self, runtime_of: Callable[[], Runtime | None], *, decrypts: bool) -> None:
        self._runtime_of = runtime_of
        self._decrypts = decrypts

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._runtime().client.format_level

    async def call(self, request: Request[R]) -> R:
        """Execute a request, on the primary if this engine is a backup."""

        def call(runtime: Runtime) -> Awaitable[R]:
            owner = OwnerTarget(runtime)
            hides_data = not self._decrypts and owner.is_confidential
            return owner.call(without_decryption(request) if hides_data else request)

        return await self.run_on_engine(call)

    async def run_on_engine(self, function: Callable[[Runtime], Awaitable[R]]) -> R:
        """Await a function on the engine's loop. Raises `EngineStopped` if it takes no calls."""
        runtime = self._runtime()

        async def run() -> R:
            runtime.check_usable()
            return await function(runtime)

        if asyncio.get_running_loop() is runtime.loop:
            return await run()
        if runtime.loop.is_closed():
            raise EngineStopped("the engine is closed")
        return await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(run(), runtime.loop))

    def _runtime(self) -> Runtime:
        runtime = self._runtime_of()
        if runtime is None or not runtime.was_opened:
            raise EngineStopped(
                "the engine is not open yet; it may be recovering, or waiting for"
                " `fusee cluster init`"
            )
        return runtime
