"""Loggers that never fail whoever logs.

A handler or a filter of the application may raise: its log server is away, or it expects other
arguments. What follows a line here is a gate that opens or a result that is recorded, and a run
would wait for that for ever. So such an error is told on stderr, as logging does with the errors
that handlers notice themselves.
"""

from __future__ import annotations

import logging
from contextlib import suppress
from traceback import print_exc
from typing import TYPE_CHECKING, Any

from fusee.base.exits import pass_on_exit

if TYPE_CHECKING:
    _Adapter = logging.LoggerAdapter[logging.Logger]
else:
    _Adapter = logging.LoggerAdapter


class _Unfailing(_Adapter):
    def log(self, level: int, msg: object, *args: Any, **kwargs: Any) -> None:
        """Write a line; all other methods call this one."""
        try:
            kwargs.setdefault("stacklevel", 2)  # Behind this frame is who logs.
            self.logger.log(level, msg, *args, **kwargs)
        except BaseException as raised:
            pass_on_exit(raised)
            if logging.raiseExceptions:
                with suppress(Exception):  # There may be no stderr either.
                    print_exc()


def logger(name: str) -> _Unfailing:
    """Return the logger of a name."""
    return _Unfailing(logging.getLogger(name), None)
