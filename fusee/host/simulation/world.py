"""The simulated machine with a host's settings, and the way from the program's calls to it."""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Awaitable, Callable
from contextvars import Context
from typing import Any, cast

from msgspec.structs import replace

from fusee.api.requests import Request, ResultRequest
from fusee.base.diagnostics.catalogue import SUBJECTS
from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import entry_of
from fusee.base.logging import CODE_FIELD, PROCESS
from fusee.client.actor import ACTOR, attributed
from fusee.host.messages import outgoing
from fusee.runtime.admin_target import OwnerTarget
from fusee.testing.client import SimClient
from fusee.testing.world.outside_loop import OutsideLoop
from fusee.testing.world.process import Process
from fusee.testing.world.world import World
lazy from fusee.admin.messages import OwnerInfo
lazy from fusee.embed.engine import Engine
lazy from fusee.loop.handles import TimerHandle
lazy from fusee.runtime.config import EngineConfig
lazy from fusee.sdk.registry import Registry

LONG_WAIT_S = 10.0
"""A call that would wait longer has no limit. Its caller would only ask again, for months."""


class HostWorld(World):
    """A machine whose engine has the settings of the program."""

    config: EngineConfig
    forward: Callable[[outgoing.Log], None] | None = None
    """Gets the diagnostics about the program's code, if the program wants them."""

    def _keep(self, record: logging.LogRecord) -> None:
        """Also forward each text about the program's code once."""
        super()._keep(record)
        code = getattr(record, CODE_FIELD, "")
        if self.forward is not None and code and _is_about_code(code):
            text = record.getMessage()
            if PROCESS.note(Finding(code, text, text)) is not None:
                is_error = record.levelno >= logging.ERROR
                self.forward(outgoing.Log("error" if is_error else "warning", text, code))

    def _make_outside(self) -> OutsideLoop:
        return _CallLoop(self.scheduler, self._on_outside_error, self._run_until_done)

    def _make_process(self, registry: Registry) -> Process:
        return _HostProcess(self, self.lives, registry)


def _is_about_code(code: str) -> bool:
    """Return whether a diagnostic cannot come from the simulation's own faults."""
    entry = entry_of(code)
    return (
        entry.stops in ("run", "call")
        or entry in SUBJECTS["Other languages"]
        or code in ("cancelled-tasks", "unread-signals")
    )


class _HostProcess(Process):
    def _config(self) -> EngineConfig:
        return dataclasses.replace(
            cast("HostWorld", self.world).config,
            dir=super()._config().dir,
            drain=0,
            on_stop="raise",
            systemd_notify=False,
            telemetry=False,
            step_processes=0,
        )


class _CallLoop(OutsideLoop):
    """The loop on which the routes of the HTTP API answer the program."""

    def _start_timer(
        self,
        due_us: int,
        callback: Callable[..., object],
        args: tuple[Any, ...],
        context: Context | None,
    ) -> TimerHandle:
        timer = super()._start_timer(due_us, callback, args, context)
        if due_us - self._scheduler.now_us > LONG_WAIT_S * 1e6:
            timer.cancel()
        return timer

    def call_soon_threadsafe(  # type: ignore[override]
        self, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> None:
        """Run a finalizer at once. As an event, it would let the garbage collector move time."""
        callback(*args)


class WorldTarget(SimClient):
    """Sends each request to the current process until one answers. Implements `WebTarget`."""

    def group(self) -> None:
        """See `WebTarget.group`."""

    def server_url(self) -> None:
        """See `WebTarget.server_url`."""

    def server_trouble(self) -> str:
        """See `WebTarget.server_trouble`."""
        return ""

    async def info(self) -> OwnerInfo:
        """See `WebTarget.info`."""

        async def info(engine: Engine) -> OwnerInfo:
            return OwnerTarget(engine.runtime).info()

        return await self._world.call(info)

    async def call[T](self, request: Request[T]) -> T:
        """See `SimClient.call`."""
        asked: object = request
        if isinstance(asked, ResultRequest) and (asked.timeout_s or 0) > LONG_WAIT_S:
            request = replace(request, timeout_s=None)
        return await super().call(request if ACTOR.get() is None else attributed(request))

    def _send[T](self, engine: Engine, request: Request[T]) -> Awaitable[T]:
        return OwnerTarget(engine.runtime).call(request)
