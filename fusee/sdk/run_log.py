"""`ctx.log`, the logger of workflow code.

People act on logs, so a line is an output like any other. It is emitted once, when the turn that
wrote it is committed, and not again on replay. Levels and handlers are those of the logger
`fusee.workflow`.
"""

import logging
from collections.abc import Callable, Iterable
from traceback import format_exception, format_tb
from typing import Any

from fusee.base.diagnostics.entry import WARNING, Finding, Line
from fusee.base.diagnostics.tracker import Tracker
from fusee.base.exits import NO_TEXT, on_error, pass_on_exit
from fusee.base.language import is_host
from fusee.base.logging import emit, logger
from fusee.values.failure.credentials import mask_text
from fusee.values.failure.recorded import STACK_MARK, clean, repr_of
lazy from fusee.sdk.unawaited import TrackedOp

LOGGER = logger("fusee.workflow")


class RunLog:
    """The logger of one run. It formats a message at once, and emits it when the turn is
    durable."""

    __slots__ = ("_add_line", "_mute", "_run_key", "_take_finding")

    def __init__(
        self,
        run_key: str,
        mute: Callable[[], bool],
        add_line: Callable[[int, str], None],
        take_finding: Callable[[Finding], None] = lambda finding: None,
    ) -> None:
        """Create a logger that passes the level and text of each line to `add_line`."""
        self._run_key = run_key
        self._mute = mute
        self._add_line = add_line
        self._take_finding = take_finding

    def close(self) -> None:
        """Discard all further messages, because the run has left memory."""
        self._mute, self._add_line, self._take_finding = _always, _discard, _discard

    def log_unawaited(
        self,
        contexts: Iterable[dict[str, Any]],
        *,
        hides_data: bool = False,
        has_failed: bool = False,
    ) -> None:
        """Log the errors that no code awaited, given as contexts of a loop's exception handler.

        This also warns about sleeps and waits that no code awaits; see `fusee.sdk.unawaited`.
        With `hides_data`, the errors' messages are left out, because payloads are encrypted. With
        `has_failed`, the run ends with an error or a cancellation anyway, and is not held for them.
        """
        for context in contexts:
            begun: list[TrackedOp] | None = context.get("begun")
            if begun is not None:
                for text in filter(None, (each.warning() for each in begun)):
                    self.diagnose("unawaited-operation", text)
                continue
            error = context.get("exception")
            describe = _frames_of if hides_data else _trace_of
            trace = "" if error is None else describe(error) or repr_of(error)
            text = f"{_formatted(context.get('message'), ())}\n{trace}".rstrip()
            text = text.replace("\n", "\n  ")  # The log escapes unindented lines.
            if has_failed or context.get("is_expected"):
                self.error(text)
                continue
            code, is_strict = (
                context.get("code", "unawaited-failure"),
                context.get("is_strict", False),
            )
            self.diagnose(code, text, level=logging.ERROR, is_strict=is_strict)

    def diagnose(
        self,
        code: str,
        message: str,
        *args: Any,
        subject: object = None,
        level: int = WARNING,
        is_strict: bool = False,
    ) -> None:
        """For Fusee itself: report a diagnostic. Its subject is its text, unless one is given."""
        text = _formatted(message, args)
        subject = text if subject is None else subject
        self._take_finding(
            Finding(code, f"{self._run_key} {text}", subject, level=level, is_strict=is_strict)
        )

    def log(self, level: int, message: str, *args: Any) -> None:
        """Log `message % args` at a level of the `logging` module."""
        if LOGGER.isEnabledFor(level) and not self._mute():
            self._add_line(level, f"{self._run_key} {_formatted(message, args)}")

    def debug(self, message: str, *args: Any) -> None:
        """Log `message % args` at level DEBUG."""
        self.log(logging.DEBUG, message, *args)

    def info(self, message: str, *args: Any) -> None:
        """Log `message % args` at level INFO."""
        self.log(logging.INFO, message, *args)

    def warning(self, message: str, *args: Any) -> None:
        """Log `message % args` at level WARNING."""
        self.log(logging.WARNING, message, *args)

    def error(self, message: str, *args: Any) -> None:
        """Log `message % args` at level ERROR."""
        self.log(logging.ERROR, message, *args)


def _formatted(message: Any, args: Any) -> str:
    """Return the text of a line. Never raises, because a replay skips the formatting (J-7)."""
    try:
        if len(args) == 1 and isinstance(args[0], dict):
            args = args[0]  # Allows "%(name)s", as `logging` does.
        return clean(str(message % args if args else message))
    except BaseException as error:
        pass_on_exit(error)
        return f"{repr_of(message)} % {repr_of(args)}: {repr_of(error)}"


@on_error("")
def _trace_of(error: BaseException) -> str:
    """Return an error's traceback, or "" if the class raises while it is printed (UC-1)."""
    return _stack_of(error) if is_host() else "".join(format_exception(error))


def _stack_of(error: BaseException) -> str:
    """Return an error of a host's program with its own stack. The host's frames would mislead."""
    notes: list[str] = getattr(error, "__notes__", [])
    stack = next((n.removeprefix(STACK_MARK) for n in notes if n.startswith(STACK_MARK)), "")
    text = mask_text(stack if str(error) in stack else f"{repr_of(error)}\n{stack}".rstrip())
    return text if error.__cause__ is None else f"{text}\ncaused by {_stack_of(error.__cause__)}"


@on_error(NO_TEXT)
def _frames_of(error: BaseException) -> str:
    """Return an error's traceback and class, without its message."""
    if is_host():
        return str(vars(error).get("type") or type(error).__qualname__)
    return "".join([*format_tb(error.__traceback__), type(error).__qualname__])


def _always() -> bool:
    return True


def _discard(*line: object) -> None:
    pass


def log_lines(diagnostics: Tracker, lines: Iterable[Line]) -> None:
    """Pass lines whose turn is durable to the `logging` module."""
    for line in lines:
        if isinstance(line, Finding):
            emit(diagnostics.note(line))
        else:
            LOGGER.log(line[0], "%s", line[1])
