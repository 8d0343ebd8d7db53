"""Send the web UI's requests where a command would send them: to a group, an owner or files."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, NoReturn, TypeVar

from msgspec.structs import replace

from fusee.admin.messages import AskInfo, CallResult, OwnerInfo, RefusalKind, SendCall
from fusee.base import errors
from fusee.base.format_levels import INITIAL_LEVEL, NEWEST_LEVEL
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of
from fusee.cli.ui.files import ClosedDirectory
from fusee.offline.directory import read_superblock
from fusee.web.target import GroupAddress

if TYPE_CHECKING:
    from fusee.api.requests import Request
    from fusee.cli.target.caller import Target

R = TypeVar("R")

CALLS_MAX = 8
"""How many requests are in progress at a time. Each blocks a thread."""
_ERRORS: dict[str, type[errors.FuseeError]] = {
    RefusalKind.NOT_FOUND: errors.RunNotFound,
    RefusalKind.BAD_QUERY: errors.BadQuery,
    RefusalKind.KEY_MISSING: errors.KeyMissing,
}


class CommandTarget:
    """Implements `WebTarget` with the blocking calls of a command's `Target`."""

    def __init__(self, target: Target, *, decrypts: bool) -> None:
        self._target = target
        # An engine leaves the encrypted data out of its answers to a caller that has no key.
        self._reading_target = target if decrypts else replace(target, cipher=None)
        self._files = ClosedDirectory(target.directory, self._reading_target.cipher)
        self._threads = ThreadPoolExecutor(CALLS_MAX, "fusee-ui")
        self._file_thread = ThreadPoolExecutor(1, "fusee-ui-files")
        self.format_level = INITIAL_LEVEL
        """The level that the engine has last reported."""

    def close(self) -> None:
        """Start no further requests."""
        for threads in (self._threads, self._file_thread):
            threads.shutdown(wait=False, cancel_futures=True)

    def group(self) -> GroupAddress | None:
        """See `WebTarget.group`."""
        group = self._target.group
        if group is not None:
            return GroupAddress(group.seeds, group.tls, group.group_id)
        superblock = read_superblock(self._target.directory)
        seeds = tuple(member.address for member in superblock.members)
        return GroupAddress(seeds, None, superblock.group_id) if seeds else None

    def server_url(self) -> None:
        """Return None: a command is no worker or client."""

    async def info(self) -> OwnerInfo | None:
        """See `WebTarget.info`."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, self._info)

    def _info(self) -> OwnerInfo | None:
        try:
            return self._reading_target.ask(AskInfo(), OwnerInfo, lambda: None)
        except Exception as error:
            _raise_as_engine(error, "")

    async def call(self, request: Request[R]) -> R:
        """Execute a request. Raises the errors that an engine in this process would raise."""
        return await asyncio.get_running_loop().run_in_executor(self._threads, self._call, request)

    def _call(self, request: Request[R]) -> R:
        changes = bool(request.identity)
        target = self._target if request.is_write_only else self._reading_target

        def from_files() -> CallResult:
            result = self._file_thread.submit(self._files.answer, request).result()
            return CallResult(request.answer_of(result))

        try:
            if self.format_level < NEWEST_LEVEL:
                info = target.ask(AskInfo(), OwnerInfo, lambda: None)
                self.format_level = max(self.format_level, info.format_level if info else 0)
            message = SendCall(request)
            answer = target.ask(message, CallResult, from_files, changes=changes)
        except Exception as error:
            _raise_as_engine(error, request.identity)
        return request.result_of(answer.answer)


def _raise_as_engine(error: Exception, request_id: str) -> NoReturn:
    """Raise a command's error as an engine would. Only a request that writes has an ID."""
    is_converted = isinstance(error, CommandFailed)
    failure = error if is_converted else failure_of(error, changes=bool(request_id))
    if not isinstance(failure, CommandFailed):
        raise error
    raise _error_of(failure, request_id) from error


def _error_of(failure: CommandFailed, request_id: str) -> errors.FuseeError:
    if failure.kind in _ERRORS:
        return _ERRORS[failure.kind](failure.message)
    if failure.exit_code == ExitCode.UNKNOWN:
        return errors.OutcomeUnknown(failure.message, request_id)
    if failure.exit_code == ExitCode.REFUSED:
        return errors.FuseeError(failure.message)
    return errors.EngineError(failure.message)
