"""Where the web applications send their requests."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple, Protocol, cast

from msgspec.structs import replace

from fusee.api.encryption import needs_key, without_key
from fusee.api.requests import (
    Caller,
    PollStepsRequest,
    Request,
    StartRequest,
    with_source,
)
from fusee.api.step_documents import GIVEN_BACK, Kind, decrypted, encrypted, is_encrypted
from fusee.base.addresses import join_address, split_address
from fusee.base.errors import EngineStopped, KeyMissing
from fusee.client.actor import ACTOR, attributed
from fusee.client.stored_calls import STORES, store_call
from fusee.runtime.admin_target import OwnerTarget
from fusee.telemetry import Tracing
lazy from fusee.admin.messages import OwnerInfo
lazy from fusee.io.net.tls import Tls
lazy from fusee.runtime.backends.standalone import OpenProgress
lazy from fusee.runtime.lifecycle import Runtime
lazy from fusee.wire.calls import StepPollReply

_STEP_KEY_NEEDED = (
    "the data of steps is encrypted here; give the step worker the key (fusee work --key-file), or"
    " let it poll a process that has the key and the setting web.decrypt, which a server never has"
)


def without_decryption[R](request: Request[R]) -> Request[R]:
    """Return a request in a form whose result has no user data, or raise `KeyMissing`."""
    if request.is_write_only:
        return request
    if needs_key(request):
        raise KeyMissing(
            "the answer would hold values that are stored encrypted; set web.decrypt to allow that"
        )
    return without_key(request)


class GroupAddress(NamedTuple):
    """How to poll the replicas of a group. `group_id` is empty if only the seeds identify it."""

    seeds: tuple[str, ...]
    tls: Tls | None
    group_id: bytes


class WebTarget(Caller, Protocol):
    """An engine, a directory or a group. It may be called from any event loop."""

    def group(self) -> GroupAddress | None:
        """Return where the replicas are, or None for a standalone engine."""
        ...

    def server_url(self) -> str | None:
        """Return the URL of the server if the target is a worker or a client."""
        ...

    def server_trouble(self) -> str:
        """Return why a worker or a client has no session with its server; otherwise ""."""
        ...

    async def info(self) -> OwnerInfo | None:
        """Return the state of the engine, or None if no process has the directory open."""
        ...


class EngineTarget:
    """An engine in this process. Requests run on the engine's loop, whichever loop sends them."""

    def __init__(
        self, runtime_of: Callable[[], Runtime | None], opening: OpenProgress, *, decrypts: bool
    ) -> None:
        self._opening = opening
        self._runtime_of = runtime_of
        self._decrypts = decrypts

    @property
    def format_level(self) -> int:
        """See `Caller.format_level`."""
        return self._runtime().client.format_level

    def group(self) -> GroupAddress | None:
        """See `WebTarget.group`."""
        opening = self._opening
        if opening.cluster is None:
            return None
        seeds = (join_address(*split_address(one)) for one in opening.cluster.replicas.values())
        return GroupAddress(tuple(seeds), opening.tls, opening.group_id)

    def server_url(self) -> str | None:
        """See `WebTarget.server_url`."""
        runtime = self._runtime()
        return os.fspath(runtime.config.dir) if runtime.backend.kind.uses_server else None

    def server_trouble(self) -> str:
        """See `WebTarget.server_trouble`."""
        trouble = self._opening.server_trouble
        return "" if trouble is None else trouble()

    async def info(self) -> OwnerInfo:
        """See `WebTarget.info`."""

        async def info(runtime: Runtime) -> OwnerInfo:
            return OwnerTarget(runtime).info()

        return await self.run_on_engine(info)

    async def call[R](self, request: Request[R]) -> R:
        """Execute a request, on the primary if this engine is a backup."""
        if ACTOR.get() is not None:
            request = attributed(request)
        request = with_source(request)

        def call(runtime: Runtime) -> Awaitable[R]:
            owner, sent = OwnerTarget(runtime), cast("object", request)
            if isinstance(sent, PollStepsRequest):
                return cast("Awaitable[R]", self._poll_steps(owner, sent))
            if owner.is_server and owner.is_confidential and needs_key(request):
                raise KeyMissing(
                    "this call needs the encryption key, which a server never has; use the HTTP API"
                    " or the web UI of a worker or a client"
                )
            allowed = request
            if isinstance(sent, StartRequest) and not runtime.config.telemetry:
                allowed = cast("Request[R]", replace(sent, trace_context={}))
            if owner.is_server and STORES.get():  # On a client, the router does this.
                return _store_on_server(runtime, allowed)
            hides_data = not self._decrypts and owner.is_confidential
            return owner.call(without_decryption(allowed) if hides_data else allowed)

        return await self.run_on_engine(call)

    async def _poll_steps(self, owner: OwnerTarget, request: PollStepsRequest) -> StepPollReply:
        """Encrypt and decrypt for a step worker that has no key (RP-7)."""
        poll, report, is_confidential = request.poll, request.poll.report, owner.is_confidential
        has_data = report is not None and report.data not in (b"", GIVEN_BACK)
        if report and has_data and is_confidential and not is_encrypted(report.data):
            if owner.cipher is None:
                raise KeyMissing(_STEP_KEY_NEEDED)
            kind: Kind = (
                "outcome" if report.is_outcome else "items" if report.is_write else "details"
            )
            data = encrypted(owner.cipher, kind, report.token, report.data)
            poll = replace(poll, report=replace(report, data=data))
        if request.has_key or not poll.slots:
            return await owner.call(replace(request, poll=poll))
        cipher = owner.cipher if self._decrypts else None
        if cipher is None and is_confidential:
            raise KeyMissing(_STEP_KEY_NEEDED)
        reply = await owner.call(replace(request, poll=poll))
        calls = [(token, decrypted(cipher, "call", token, call)) for token, call in reply.calls]
        return replace(reply, calls=calls)

    async def run_on_engine[R](self, function: Callable[[Runtime], Awaitable[R]]) -> R:
        """Await a function on the engine's loop. Raises `EngineStopped` if it takes no calls."""
        runtime = self._runtime()

        async def run() -> R:
            runtime.check_usable()
            return await function(runtime)

        if asyncio.get_running_loop() is runtime.loop:
            return await run()
        if runtime.loop.is_closed():
            raise EngineStopped("the engine is closed")
        return await _run_on(runtime.loop, run)

    def _runtime(self) -> Runtime:
        runtime = self._runtime_of()
        if runtime is None or not runtime.was_opened:
            raise EngineStopped(
                "the engine is not open yet; it may be recovering, or waiting for"
                " `fusee cluster init`"
            )
        return runtime


def _store_on_server[R](runtime: Runtime, request: Request[R]) -> Awaitable[R]:
    """Store a start or a signal, inside its span if the server has a provider."""
    client = runtime.client
    store = partial(store_call, client.call, runtime.core, os.urandom)
    return client.call_through(store, request) if isinstance(client, Tracing) else store(request)


async def _run_on[R](loop: asyncio.AbstractEventLoop, function: Callable[[], Awaitable[R]]) -> R:
    """Await a function on the loop of another thread, and cancel it if the caller is cancelled.

    `run_coroutine_threadsafe` does the same with a third future and a further iteration of each
    loop, which every remote step would pay for.
    """
    here = asyncio.get_running_loop()
    answer: asyncio.Future[R] = here.create_future()
    tasks: list[asyncio.Task[None]] = []

    def settle(setter: Callable[[Any], object], value: object) -> None:
        if not answer.done():
            setter(value)

    def reply(setter: Callable[[Any], object], value: object) -> None:
        with suppress(RuntimeError):  # The caller's loop has closed.
            here.call_soon_threadsafe(settle, setter, value)

    async def run() -> None:
        try:
            reply(answer.set_result, await function())
        except Exception as error:
            reply(answer.set_exception, error)
        except BaseException:
            reply(answer.cancel, None)
            raise

    def cancel() -> None:
        tasks[0].cancel()

    loop.call_soon_threadsafe(lambda: tasks.append(loop.create_task(run())))
    try:
        return await answer
    except asyncio.CancelledError:
        with suppress(RuntimeError):  # The other loop has closed.
            loop.call_soon_threadsafe(cancel)
        raise
