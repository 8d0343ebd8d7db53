"""Loggers that never raise, and whose lines cannot be forged by the text in them.

An application's handler or filter may raise, for example because its log server is down. The code
after a log call may open a gate or record a result, and a run would wait forever if it were
skipped. Such an error is therefore printed on stderr, as `logging` does with errors in `emit`.

Every warning is a diagnostic. Code that has no `Core` reports one with its logger's `diagnose`. The
finding goes to the engine whose turn or step is calling, or else to the one that was opened last.
"""

import logging
import time
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from traceback import format_exception, print_exc
from typing import Any, Final
from weakref import ref

from fusee.base.diagnostics.entry import Finding
from fusee.base.diagnostics.policy import DEFAULT_POLICY, Policy, stop_text
from fusee.base.diagnostics.tracker import Tracker
from fusee.base.errors import ConfigError
from fusee.base.escapes import escape_message
from fusee.base.exits import pass_on_exit

CODE_FIELD: Final = "fusee_code"
"""The attribute of a log record that has the code of its diagnostic."""
DEFINITIONS_MAX: Final = 100


def _wall_us() -> int:
    return time.time_ns() // 1000


PROCESS: Final = Tracker(DEFAULT_POLICY, _wall_us)
"""Takes the findings while no engine is open. The next engine counts those about its settings."""
_open: list[ref[Tracker]] = []
"""The trackers of the open engines, oldest first. An engine that is never closed may be freed."""
_definitions: dict[Finding, None] = {}
"""The findings about what this process has imported and defined. Each opening reports them."""


class _SafeLogger(logging.LoggerAdapter[logging.Logger]):
    def log(self, level: int, msg: object, *args: Any, **kwargs: Any) -> None:
        """Write a line; all other methods call this one."""
        try:
            kwargs.setdefault("stacklevel", 2)  # Report the caller's location, not this frame.
            self.logger.log(level, msg, *args, **kwargs)
        except BaseException as raised:
            pass_on_exit(raised)
            if logging.raiseExceptions:
                with suppress(Exception):  # There may be no stderr either.
                    print_exc()

    def diagnose(
        self,
        code: str,
        text: str,
        *args: object,
        subject: object = "",
        run_key: str = "",
        quota: str = "",
        error: type[Exception] | None = None,
    ) -> None:
        """Report a diagnostic. If it is an error in a turn or a step, the engine holds that run.

        If it is an error elsewhere, this raises `error`, if that is given.
        """
        finding = Finding(
            code, text, subject, run_key, args=args, quota=quota, logger=self.logger.name
        )
        if not any(tracker.claim(finding) for tracker in _trackers()):
            emit(_newest().note(finding))
            if error is not None and _newest().policy.stops(code):
                raise error(stop_text(finding))

    def diagnose_or_refuse(
        self,
        code: str,
        text: str,
        *args: object,
        subject: object = "",
        error: type[Exception] = ConfigError,
        policy: Policy | None = None,
        is_strict: bool = False,
    ) -> None:
        """Report a diagnostic about an opening or a call, and raise `error` if it is an error.

        `policy` is that of an engine that is not open yet. `is_strict` is that of the finding.
        """
        finding = Finding(
            code, text, subject, args=args, logger=self.logger.name, is_strict=is_strict
        )
        tracker = _newest() if policy is None else PROCESS
        emit(tracker.note(finding, policy))
        if (policy or tracker.policy).stops(code, is_strict=is_strict):
            raise error(stop_text(finding))


def emit(line: Finding | None) -> None:
    """Log what `Tracker.note` has returned. The record has the location of the caller's caller."""
    if line is not None:
        text, extra = f"{line.text} [{line.code}]", {CODE_FIELD: line.code}
        logger(line.logger).log(line.level, text, *line.args, extra=extra, stacklevel=4)


def _trackers() -> list[Tracker]:
    return [tracker for one in _open.copy() if (tracker := one()) is not None]


def _newest() -> Tracker:
    return (_trackers() or [PROCESS])[-1]


def diagnose_definition(code: str, text: str, *, is_strict: bool = False) -> None:
    """Report a diagnostic that may come before any setting is known, as at an import."""
    finding = Finding(code, text, subject=text, logger="fusee", is_strict=is_strict)
    if len(_definitions) < DEFINITIONS_MAX:
        _definitions[finding] = None
    if _trackers():
        emit(_newest().note(finding))


def attach(tracker: Tracker) -> None:
    """Give findings to an engine that begins to open. Raises `ConfigError` for a definition."""
    tracker.take_opening(PROCESS)
    for finding in _definitions.copy():
        emit(tracker.note(finding))
        if tracker.policy.stops(finding.code, is_strict=finding.is_strict):
            raise ConfigError(stop_text(finding))
    _open.append(ref(tracker, _forget))


def detach(tracker: Tracker) -> None:
    """Give no further findings to an engine. Idempotent."""
    _forget(ref(tracker))


@contextmanager
def claiming(claim: Callable[[Finding], bool]) -> Generator[None]:
    """Let a replay without an engine take the findings of its turns."""
    tracker = Tracker(_newest().policy, _wall_us)
    tracker.claim = claim
    _open.insert(0, ref(tracker))  # Other findings still go to the newest engine.
    try:
        yield
    finally:
        detach(tracker)


def _forget(tracker: ref[Tracker]) -> None:
    with suppress(ValueError):
        _open.remove(tracker)


def _escape_record(record: logging.LogRecord) -> bool:
    """Escape the control characters in a record. A record without any keeps its arguments."""
    message = record.getMessage()
    if (escaped := escape_message(message)) != message:
        record.msg, record.args = escaped, ()
    if record.exc_info and record.exc_info[1] is not None:
        parts = [part.strip("\n") for part in format_exception(record.exc_info[1])]
        if (escaped_parts := [escape_message(part) for part in parts]) != parts:
            record.exc_text = "\n".join(escaped_parts)  # Formatters print this if it is set.
    return True


def logger(name: str) -> _SafeLogger:
    """Return the safe logger with this name."""
    named = logging.getLogger(name)
    named.addFilter(_escape_record)
    return _SafeLogger(named, None)
