"""`ctx.log`: log lines of workflow code are outputs too.

People act on logs. So a line appears when the turn that wrote it is committed, once, and
not again on replay. Levels and handlers are those of the logger `fusee.workflow`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from traceback import format_exception
from typing import TYPE_CHECKING, Any

from fusee.base.exits import pass_on_exit
from fusee.base.logging import logger
from fusee.record.failure.recorded import repr_of

if TYPE_CHECKING:
    from fusee.sdk.unawaited import Begun

LOGGER = logger("fusee.workflow")


class RunLog:
    """The logger of one run. Messages are formatted when written, emitted when durable."""

    __slots__ = ("_mute", "_run_key", "lines")

    def __init__(
        self, run_key: str, mute: Callable[[], bool], lines: list[tuple[int, str]]
    ) -> None:
        """Lines are appended to `lines`, where the engine takes them."""
        self._run_key = run_key
        self._mute = mute
        self.lines = lines

    def close(self) -> None:
        """The run has left memory: mute for good."""
        self._mute = _always

    def unheard(self, contexts: Iterable[dict[str, Any]]) -> None:
        """Write down errors that nobody awaited, as event loops tell of them.

        And sleeps and waits that nobody awaits; see `fusee.sdk.unawaited`.
        """
        for context in contexts:
            begun: list[Begun] | None = context.get("begun")
            if begun is not None:
                for complaint in filter(None, (each.complaint() for each in begun)):
                    self.warning("%s", complaint)
                continue
            error = context.get("exception")
            trace = _trace_of(error) if error is not None else ""
            text = f"{context.get('message')}\n{trace}".rstrip()
            self.error("%s", text.replace("\n", "\n  "))  # The log escapes unindented lines.

    def log(self, level: int, message: str, *args: Any) -> None:
        """Write one line at a level of the logging module."""
        if LOGGER.isEnabledFor(level) and not self._mute():
            self.lines.append((level, f"{self._run_key} {_formatted(message, args)}"))

    def debug(self, message: str, *args: Any) -> None:
        """Write one line for people who look closely."""
        self.log(logging.DEBUG, message, *args)

    def info(self, message: str, *args: Any) -> None:
        """Write one line."""
        self.log(logging.INFO, message, *args)

    def warning(self, message: str, *args: Any) -> None:
        """Write one line somebody should see."""
        self.log(logging.WARNING, message, *args)

    def error(self, message: str, *args: Any) -> None:
        """Write one line somebody must see."""
        self.log(logging.ERROR, message, *args)


def _formatted(message: Any, args: Any) -> str:
    """Return the text of a line. Raises nothing, for a replay formats nothing (J-7)."""
    try:
        if len(args) == 1 and isinstance(args[0], dict):
            args = args[0]  # As logging has it: "%(name)s".
        return str(message % args if args else message)
    except BaseException as error:
        pass_on_exit(error)
        return f"{repr_of(message)} % {repr_of(args)}: {repr_of(error)}"


def _trace_of(error: BaseException) -> str:
    """Return an error as Python prints it, which asks its class for attributes (UC-1)."""
    try:
        return "".join(format_exception(error))
    except BaseException as raised:
        pass_on_exit(raised)
        return repr_of(error)


def _always() -> bool:
    return True


def emit(lines: list[tuple[int, str]]) -> None:
    """Hand lines to logging: they are durable now."""
    for level, text in lines:
        LOGGER.log(level, "%s", text)
