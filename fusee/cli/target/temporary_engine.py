"""Change the runs of a directory that no process has open, with an engine that has no code."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path
from typing import TypeVar

from fusee.admin.messages import (
    CallResult,
    DeleteReply,
    DeleteRun,
    SendSignal,
    SignalAck,
)
from fusee.api.requests import Caller, DeleteRequest, Request, ShowRequest, SignalRequest
from fusee.base.errors import RunNotFound
from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.cli.key_option import command_cipher
from fusee.embed.engine import Engine
from fusee.engine.reports.describe import RunInfo
from fusee.offline.directory import read_superblock
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry

A = TypeVar("A")


def signal_files(
    directory: Path, request: SendSignal, on_described: Callable[[RunInfo], object]
) -> SignalAck:
    """Open the directory without any code, append a signal, describe its run, close it."""

    async def send(client: Caller) -> bool:
        value_differs = await client.call(
            SignalRequest(
                request.id, request.ordinal, request.name, request.payload, request.signal_id
            )
        )
        with suppress(RunNotFound):  # A repeated signal is acknowledged by an earlier run, too.
            on_described((await client.call(ShowRequest(request.id, None)))[0])
        return value_differs

    return SignalAck(_with_temporary_engine(directory, send))


def delete_files(directory: Path, request: DeleteRun) -> DeleteReply:
    """Open the directory without any code, delete a run, close it."""
    delete = DeleteRequest(request.id, request.ordinal)
    return DeleteReply(_with_temporary_engine(directory, lambda client: client.call(delete)))


def call_files(directory: Path, request: Request[A]) -> CallResult:
    """Open the directory without any code, execute a request that needs none, and close it."""
    result = _with_temporary_engine(directory, lambda client: client.call(request))
    return CallResult(request.answer_of(result))


def _with_temporary_engine(directory: Path, act: Callable[[Caller], Awaitable[A]]) -> A:
    if read_superblock(directory).is_of_group:
        raise CommandFailed(
            ExitCode.REFUSED,
            "this directory belongs to a replica; only its group can change its runs",
        )
    # No admin socket: this short-lived engine has no workflows, so its answers would mislead other
    # commands.
    engine = Engine(
        functools.partial(open_directory_backend, directory, keeps_level=True),
        Registry(()),
        EngineConfig(defer_encryption=True),  # A command never turns encryption on.
        has_admin=False,
        cipher=command_cipher(),
    )

    async def carry() -> A:
        async with engine:
            return await act(engine.runtime.client)

    return asyncio.run(carry())
