"""Change the runs of a directory that no process has open, with an engine that has no code."""

from __future__ import annotations

import asyncio
import functools
from typing import TYPE_CHECKING, TypeVar

from fusee.cli.exit_codes import CommandFailed, ExitCode
from fusee.embed.engine import Engine
from fusee.offline.directory import read_superblock
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry

if TYPE_CHECKING:
    from pathlib import Path

    from fusee.api.requests import Request
    from fusee.record.encryption.cipher import Cipher

R = TypeVar("R")


def call_once(directory: Path, cipher: Cipher | None, request: Request[R]) -> R:
    """Open the directory without any code, execute a request that needs none, and close it."""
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
        cipher=cipher,
    )

    async def carry() -> R:
        async with engine:
            return await engine.runtime.client.call(request)

    return asyncio.run(carry())
