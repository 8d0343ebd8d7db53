"""Change the runs of a directory that no process has open, with an engine that has no code."""

import asyncio
import functools
from collections.abc import Awaitable, Callable
lazy from pathlib import Path

from fusee.admin.error_mapping import refusal_of
from fusee.base.format_levels import OLDEST_LEVEL
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of_refusal
from fusee.cli.output import print_note
from fusee.embed.engine import Engine
from fusee.offline.directory import read_superblock
from fusee.runtime.backends.standalone import open_directory_backend
from fusee.runtime.config import EngineConfig
from fusee.sdk.registry import Registry
lazy from fusee.api.requests import Caller
lazy from fusee.record.encryption.cipher import Cipher


def temporary_engine(directory: Path, cipher: Cipher | None) -> Engine:
    """Return an engine without any code for a standalone directory. It is not open yet."""
    superblock = read_superblock(directory)
    if superblock.is_of_group:
        raise CommandFailed(
            ExitCode.REFUSED,
            "this directory belongs to a replica; only its group can change its runs",
        )
    if superblock.format_level < OLDEST_LEVEL:
        print_note(
            f"this command migrates the directory from format level {superblock.format_level} to"
            f" {OLDEST_LEVEL}, so the release that has written it can no longer open it"
        )
    # No admin socket: this short-lived engine has no workflows, so its answers would mislead other
    # commands.
    return Engine(
        functools.partial(open_directory_backend, directory, keeps_level=True),
        Registry(()),
        # A command never turns encryption on, and the application has chosen the directory's place.
        EngineConfig(defer_encryption=True, diagnostics={"volatile-directory": "warn"}),
        has_admin=False,
        cipher=cipher,
    )


def with_engine[R](
    directory: Path, cipher: Cipher | None, use: Callable[[Caller], Awaitable[R]]
) -> R:
    """Open the directory without any code, let `use` send requests that need none, and close it."""
    engine = temporary_engine(directory, cipher)

    async def carry() -> R:
        async with engine:
            try:
                return await use(engine.runtime.client)
            except ValueError as error:  # An owner answers it with the same refusal.
                raise failure_of_refusal(refusal_of(error), changes=True) from None

    return asyncio.run(carry())
