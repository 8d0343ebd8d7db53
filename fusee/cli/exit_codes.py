"""The exit codes, and the mapping from errors to them. See docs/reference/cli.md."""

import errno
from enum import IntEnum

import click

from fusee.admin.error_mapping import refusal_of
from fusee.admin.messages import Refusal, RefusalKind
from fusee.admin.socket.client import NoOwner, OwnerLost
from fusee.base.errors import (
    AcknowledgedDataLost,
    ConfigError,
    DirectoryLocked,
    EngineError,
    FuseeError,
)
from fusee.base.escapes import escape_message
from fusee.offline.directory import DirectoryChanged, NoFuseeDirectory


class ExitCode(IntEnum):
    """The exit codes of the `fusee` command."""

    OK = 0
    FAILED = 1
    """The command ran and the answer is negative."""
    USAGE = 2
    DEGRADED = 3
    """The group is working, but needs an operator's attention."""
    UNAVAILABLE = 4
    """The request cannot be served now; nothing was changed."""
    REFUSED = 5
    """Refused; nothing was changed."""
    UNKNOWN = 6
    """The change may or may not have been applied; the message says how to retry safely."""
    UNREACHABLE = 7
    """No replica answered at all."""
    NOT_AUTHORISED = 8
    NOT_FOUND = 9
    INTERNAL = 70
    INTERRUPTED = 130
    PIPE_CLOSED = 141


class CommandFailed(click.ClickException):
    """Ends a command with a message on stderr and an exit code.

    `kind` is the `RefusalKind` if the engine refused the request.
    """

    def __init__(self, code: ExitCode, message: str, kind: str = "") -> None:
        super().__init__(message)
        self.kind = kind
        # click declares it for classes and reads it from instances.
        self.exit_code = int(code)  # type: ignore[misc]

    def format_message(self) -> str:
        """Return the message with control characters escaped, except newlines and tabs."""
        return "".join(c if c.isprintable() or c in "\n\t" else repr(c)[1:-1] for c in self.message)

    def show(self, file: object = None) -> None:
        """Print the message on stderr, so that stdout carries only results."""
        click.echo(f"fusee: {self.format_message()}", err=True)


_OF_KIND = {
    RefusalKind.NOT_FOUND: ExitCode.NOT_FOUND,
    RefusalKind.FINISHED: ExitCode.REFUSED,
    RefusalKind.STILL_RUNNING: ExitCode.REFUSED,
    RefusalKind.BACKLOGGED: ExitCode.REFUSED,
    RefusalKind.OVERLOADED: ExitCode.REFUSED,
    RefusalKind.STORAGE_FULL: ExitCode.REFUSED,
    RefusalKind.INVALID: ExitCode.REFUSED,
    RefusalKind.BAD_QUERY: ExitCode.USAGE,
    RefusalKind.TOO_LARGE: ExitCode.REFUSED,
    RefusalKind.BAD_FRAME: ExitCode.REFUSED,
    RefusalKind.HELD: ExitCode.UNAVAILABLE,
    RefusalKind.KEY_MISSING: ExitCode.NOT_AUTHORISED,
    RefusalKind.CLOSING: ExitCode.UNAVAILABLE,
    RefusalKind.UNKNOWN_HANDLER: ExitCode.NOT_FOUND,
    RefusalKind.FAILED: ExitCode.FAILED,
    RefusalKind.STOPPED: ExitCode.UNKNOWN,
    RefusalKind.NO_QUORUM: ExitCode.UNAVAILABLE,
    RefusalKind.OUTCOME_UNKNOWN: ExitCode.UNKNOWN,
    RefusalKind.INTERNAL: ExitCode.INTERNAL,
}
assert set(_OF_KIND) == set(RefusalKind)


def failure_of_refusal(refused: Refusal, *, changes: bool) -> CommandFailed:
    """Convert a refusal to a command failure. `changes` is true if the request writes."""
    try:
        code = _OF_KIND[RefusalKind(refused.kind)]
    except ValueError:
        # A newer engine may use a kind that this release does not know. Its text explains it.
        code = ExitCode.REFUSED
    if code is ExitCode.UNKNOWN and not changes:
        code = ExitCode.UNAVAILABLE
    return CommandFailed(code, escape_message(refused.text), refused.kind)


def failure_of(error: Exception, *, changes: bool = False) -> CommandFailed | None:
    """Convert an error to a command failure. Return None if the error is a bug in Fusee."""
    match error:
        case OwnerLost():
            code = ExitCode.UNKNOWN if changes and error.was_sent else ExitCode.UNAVAILABLE
        case NoOwner() | DirectoryChanged():
            code = ExitCode.UNAVAILABLE
        case NoFuseeDirectory():
            code = ExitCode.NOT_FOUND
        case AcknowledgedDataLost():
            places = "".join(f"\n  {place}" for place in error.positions)
            return CommandFailed(ExitCode.REFUSED, f"{error}{places}")
        case ConfigError():
            code = ExitCode.USAGE
        case DirectoryLocked():
            code = ExitCode.REFUSED
        case FuseeError():
            refused = refusal_of(error)
            if refused.kind != RefusalKind.INTERNAL:
                return failure_of_refusal(refused, changes=changes)
            if not isinstance(error, EngineError):
                return None
            code = ExitCode.REFUSED
        case PermissionError():
            code = ExitCode.REFUSED
            text = f"{error.filename or 'owner.sock'}: no permission; run this as the engine's user"
            return CommandFailed(code, text)
        case OSError() if error.errno in (errno.ENOTDIR, errno.ENAMETOOLONG, errno.ELOOP):
            return CommandFailed(ExitCode.REFUSED, f"{error.filename}: {error.strerror}")
        case OSError() if error.errno in (errno.EADDRINUSE, errno.EADDRNOTAVAIL):
            return CommandFailed(ExitCode.REFUSED, error.strerror or str(error))
        case _:
            return None
    return CommandFailed(code, escape_message(str(error)))
