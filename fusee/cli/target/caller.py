"""Route a `fusee runs` request to a group, to the directory's owner, or to the files.

The owner is the process that has the directory open. A process may open or close the directory
while a command runs. A request that fails for that reason has changed nothing, so the command
retries it for a few seconds.

The modules that reach a group are imported only for a group, because they bring asyncio and TLS.
"""

from __future__ import annotations

import functools
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar, cast

import msgspec

from fusee.admin.encryption import ask_encrypted, needs_key
from fusee.admin.messages import Answer, AskInfo, OwnerInfo, Refusal, RefusalKind, Request
from fusee.admin.socket.client import NoOwner, OwnerClient, OwnerLost
from fusee.api.encryption import KEY_NEEDED
from fusee.base.errors import DirectoryLocked
from fusee.cli.exit_codes import CommandFailed, ExitCode, failure_of, failure_of_refusal
from fusee.cli.key_option import command_cipher, key_option
from fusee.cli.options import optional_dir_option, require_directory, timeout_option
from fusee.cli.seed_options import seeds_instead_of, with_seed_flags
from fusee.io.disk.directory import LockHolder, find_holder
from fusee.offline.directory import DirectoryChanged, check_directory, read_superblock
from fusee.record.encryption.cipher import Cipher

if TYPE_CHECKING:
    from fusee.cli.target.group import GroupTarget

A = TypeVar("A", bound=Answer)
T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])

SETTLE_S = 5.0
"""How long a command waits for a directory that is being opened or closed."""
_RETRY_S = 0.05
_CLEAR_S = 1.0
"""How long a command that sends many requests relies on the answer that encryption is off."""


class _ClearPeriod(msgspec.Struct):
    """The time until which the engine is assumed to accept unencrypted data."""

    until_s: float = 0.0


class Target(msgspec.Struct, frozen=True):
    """The directory or group that receives a request, and the request's timeout."""

    directory: Path
    timeout_s: float
    group: GroupTarget | None = None
    """If set, requests go to this group's replicas instead of the directory."""
    cipher: Cipher | None = None
    """If set, requests and answers are encrypted, and may have the data of encrypted runs."""
    _clear: _ClearPeriod = msgspec.field(default_factory=_ClearPeriod)

    def ask(
        self,
        request: Request,
        expected: type[A],
        otherwise: Callable[[], T],
        *,
        changes: bool = False,
    ) -> A | T:
        """Return the owner's answer, or what `otherwise` returns when there is no owner."""
        if self.cipher is None and needs_key(request):
            self._check_unencrypted()
        if self.group is not None:
            return _checked(self._ask_group(self.group, request, changes), expected)
        check_directory(self.directory)
        deadline = time.monotonic() + min(SETTLE_S, self.timeout_s)
        while True:
            try:
                answer = ask_encrypted(self.cipher, request, self._ask_owner)
                if not isinstance(answer, Refusal):
                    return _checked(answer, expected)
                if answer.kind != RefusalKind.CLOSING or time.monotonic() >= deadline:
                    raise failure_of_refusal(answer, changes=changes)
            except NoOwner:
                holder = find_holder(self.directory)
                if holder is not None and time.monotonic() >= deadline:
                    raise _not_listening_failure(self.directory, holder) from None
                if holder is None:
                    try:
                        return self._without_owner(otherwise)
                    except (DirectoryChanged, DirectoryLocked):
                        if time.monotonic() >= deadline:
                            raise
            time.sleep(_RETRY_S)

    def change(
        self, request: Request, expected: type[A], otherwise: Callable[[], A], advice: str
    ) -> A:
        """Send a request that writes. If its outcome is unknown, add `advice` to the error."""
        try:
            return self.ask(request, expected, otherwise, changes=True)
        except Exception as error:
            failure = error if isinstance(error, CommandFailed) else failure_of(error, changes=True)
            if failure is None:
                raise
            if failure.exit_code == ExitCode.UNKNOWN:
                failure = CommandFailed(ExitCode.UNKNOWN, f"{failure.message}; {advice}")
            raise failure from error

    def _check_unencrypted(self) -> None:
        """Fail if the engine uses encryption, before any data is sent to it in clear (EN-6)."""
        if time.monotonic() < self._clear.until_s:
            return
        try:
            info = self.ask(AskInfo(), OwnerInfo, lambda: None)
        except OwnerLost as error:  # The request itself has not been sent.
            raise OwnerLost(str(error), was_sent=False) from None
        if info is None:
            return
        if info.is_confidential:
            raise failure_of_refusal(Refusal(RefusalKind.KEY_MISSING, KEY_NEEDED), changes=False)
        self._clear.until_s = time.monotonic() + _CLEAR_S

    def _without_owner(self, otherwise: Callable[[], T]) -> T:
        """Call `otherwise`. If it needs an engine and the directory is a replica's, name --seed."""
        try:
            return otherwise()
        except CommandFailed as error:
            members = read_superblock(self.directory).members
            if not members:
                raise
            seeds = ",".join(member.address for member in members)
            raise CommandFailed(
                ExitCode(error.exit_code),
                f"{self.directory} belongs to a replica that is not running, and this command needs"
                f" its group: use --seed {seeds} instead of --dir",
            ) from error

    def _ask_group(self, group: GroupTarget, request: Request, changes: bool) -> Answer:
        from fusee.cli.target.replicas import ask_replicas

        answer = ask_encrypted(
            self.cipher, request, lambda sent: ask_replicas(group, sent, self.timeout_s, changes)
        )
        if isinstance(answer, Refusal):
            raise failure_of_refusal(answer, changes=changes)
        return answer

    def _ask_owner(self, request: Request) -> Answer:
        with OwnerClient.connect(self.directory, self.timeout_s) as owner:
            return owner.ask(request)


def target_options(command: F) -> F:
    """Add the options that select a directory or group, and pass the result as `target`."""

    @functools.wraps(command)
    def run(
        *args: Any,
        directory: Path | None,
        timeout_s: float,
        seeds: tuple[str, ...],
        tls_cert: Path | None,
        tls_key: Path | None,
        tls_ca: Path | None,
        **kwargs: Any,
    ) -> Any:
        group = None
        if seeds := seeds_instead_of(directory, seeds):
            from fusee.cli.target.group import GroupTarget, tls_of

            group = GroupTarget(seeds, tls_of(tls_cert, tls_key, tls_ca))
        # With a group, the directory is never read.
        place = require_directory(directory) if group is None else directory or Path()
        target = Target(place, timeout_s, group, command_cipher())
        return command(*args, target=target, **kwargs)

    return cast("F", optional_dir_option(timeout_option(key_option(with_seed_flags(run)))))


def _checked(answer: Answer, expected: type[A]) -> A:
    if not isinstance(answer, expected):
        text = (
            f"the engine answered with {type(answer).__name__}; use the Fusee release that the"
            " engine runs"
        )
        raise OwnerLost(text, was_sent=True)
    return answer


def _not_listening_failure(directory: Path, holder: LockHolder) -> CommandFailed:
    since = f" since {holder.started}" if holder.started else ""
    return CommandFailed(
        ExitCode.UNAVAILABLE,
        f"{directory} is open in process {holder.pid} on {holder.host}{since}, which does not"
        " listen at owner.sock. It may be starting or stopping; otherwise see its log",
    )
