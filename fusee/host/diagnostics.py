"""Take the program's diagnostics, and send the host's warnings to the program's logger.

Standard error keeps the lines of the command `log`, what the host says just before its end, and all
lines while the program is blocked or far behind with its reading.
"""

import logging
import threading
from contextlib import suppress

from fusee.base.logging import CODE_FIELD, PROCESS, diagnose_definition, logger
from fusee.host.messages import outgoing
from fusee.runtime.config import EngineConfig, policy_of
lazy from fusee.base.diagnostics.policy import Policy
lazy from fusee.host.messages import incoming
lazy from fusee.host.pipe import Pipe

LOGGER = logger("fusee")


def begin_diagnostics(pipe: Pipe, opening: incoming.Open, config: EngineConfig) -> None:
    """Apply what `open` says about diagnostics. An engine later has a policy of its own."""
    PROCESS.policy = policy_of(config)
    if "diagnostics" in opening.features:
        forwarder = LogForwarder(pipe, keeps_copies="log_copies" in opening.features)
        logging.getLogger("fusee").addHandler(forwarder)
        logging.getLogger("fusee").propagate = False
    for one in opening.diagnostics:
        diagnose_definition(one.code, one.text)


def actions_for_program(policy: Policy) -> dict[str, str]:
    """Return the user's actions, and that of the one code for which an SDK refuses a value."""
    return {**policy.actions, "lossy-value": policy.action("lossy-value")}


def report(message: incoming.Diagnostic) -> None:
    """Log a diagnostic that concerns no run of this host."""
    LOGGER.diagnose(message.code, message.text, subject=message.subject or message.text)


class LogForwarder(logging.Handler):
    """Sends warnings and errors to the program, and leaves other records to the root's handlers."""

    def __init__(self, pipe: Pipe, *, keeps_copies: bool) -> None:
        super().__init__()
        self._pipe = pipe
        self._keeps_copies = keeps_copies
        self._thread_id = threading.get_ident()

    def emit(self, record: logging.LogRecord) -> None:
        """Any thread may call this."""
        code = getattr(record, CODE_FIELD, "")
        is_sent = _is_for_program(record, code) and not self._pipe.is_congested
        if self._keeps_copies or not is_sent:
            logging.getLogger().handle(record)
        if not is_sent:
            return
        is_error = record.levelno >= logging.ERROR
        text = self.format(record).encode(errors="backslashreplace").decode()
        message = outgoing.Log("error" if is_error else "warning", text, code)
        if threading.get_ident() == self._thread_id:
            self._pipe.send_log(message)
        else:
            with suppress(RuntimeError):  # The loop has closed.
                self._pipe.loop.call_soon_threadsafe(self._pipe.send_log, message)


def _is_for_program(record: logging.LogRecord, code: str) -> bool:
    """A blocked program logs nothing, and a critical record comes just before the host's end."""
    is_of_workflow_code = record.name == "fusee.workflow" and not code
    is_wanted = logging.WARNING <= record.levelno < logging.CRITICAL
    return is_wanted and not is_of_workflow_code and code != "blocked-program"
