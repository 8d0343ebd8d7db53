"""Loggers that never raise, and whose lines cannot be forged by the text in them.

An application's handler or filter may raise, for example because its log server is down. The code
after a log call may open a gate or record a result, and a run would wait forever if it were
skipped. Such an error is therefore printed on stderr, as `logging` does with errors in `emit`.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from traceback import format_exception, print_exc
from typing import TYPE_CHECKING, Any

from fusee.base.escapes import escape_message
from fusee.base.exits import pass_on_exit

if TYPE_CHECKING:
    _Adapter = logging.LoggerAdapter[logging.Logger]
else:
    _Adapter = logging.LoggerAdapter


class _SafeLogger(_Adapter):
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
