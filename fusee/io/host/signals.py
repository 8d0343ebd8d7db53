"""Keep Fusee's handlers for SIGINT and SIGTERM out of forked children.

A forked child inherits its parent's signal handlers and the event loop's wakeup descriptor. It
would then survive SIGTERM, and report the signal to the parent's loop instead. But
`multiprocessing` ends its workers with SIGTERM, so a step that leaves a `Pool` would hang, and the
parent would stop as if an operator had asked for it.
"""

import os
import signal
import threading
from functools import cache

STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM)

_forking = threading.local()
_is_child = False
"""Whether the handlers were reset. A child's own children keep the handlers that it has set."""


@cache
def reset_stop_signals_in_children() -> None:
    """Give every child that this process forks from now on Python's default handlers.

    Call it only in a process whose handlers are Fusee's own.
    """
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset)


def _block() -> None:
    """Hold the signals back: one may reach the child before the child has reset its handlers."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)


def _unblock() -> None:
    # Another thread may have registered the hooks in the middle of this thread's fork.
    if (mask := vars(_forking).pop("mask", None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _reset() -> None:
    global _is_child  # noqa: PLW0603
    if not _is_child:
        _is_child = True
        signal.set_wakeup_fd(-1)
        signal.signal(signal.SIGINT, signal.default_int_handler)
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    _unblock()
