"""Send the backup commands' requests to a running engine."""

from __future__ import annotations

from typing import TYPE_CHECKING, NoReturn

from fusee.admin.messages import CallResult, SendCall
from fusee.api.requests import BackupRequest
from fusee.cli.exit_codes import CommandFailed, ExitCode

if TYPE_CHECKING:
    from fusee.api.archive_report import ArchiveReport
    from fusee.api.requests import EndRestorePauseRequest
    from fusee.cli.target.caller import Target
    from fusee.wire.calls import CallReply


def call(target: Target, request: BackupRequest | EndRestorePauseRequest) -> CallReply:
    """Return the primary's reply. Both requests are safe to repeat. Raises `CommandFailed`."""

    def no_engine() -> NoReturn:
        text = f"no engine has {target.directory} open; start it, and run this command again"
        raise CommandFailed(ExitCode.UNAVAILABLE, text)

    return target.ask(SendCall(request), CallResult, no_engine).answer


def ask_report(target: Target, base_since_us: int = 0) -> ArchiveReport:
    """Return the primary's report. See `BackupRequest` for the argument."""
    request = BackupRequest(base_since_us)
    return request.result_of(call(target, request))
