"""The command's entry point. It handles the signals that arrive while the rest is imported."""

import atexit
import gc
import os
import sys

INTERRUPTED = 130
TERMINATED = 143
"""What a shell reports for a process that SIGTERM has ended."""
CLIENT_COMMANDS = ("calls", "cluster", "completion", "fleet", "limit", "queue", "runs", "schedule")
"""Commands that run no application code, and mostly end within a moment."""
_ALLOCATIONS_PER_COLLECTION = 200_000


def main() -> None:
    """Run the command line."""
    _obey_sigterm()
    if sys.argv[1:] and sys.argv[1] in CLIENT_COMMANDS:
        _collect_rarely()
    try:
        from fusee.cli.main import main as run
    except KeyboardInterrupt:
        raise SystemExit(INTERRUPTED) from None
    try:
        run()
    finally:
        _obey_sigterm()  # The command's handler is void now, and the exit may still take long.


def _obey_sigterm() -> None:
    """Have SIGTERM end the first process of a container, as it ends any other.

    Linux drops a signal to that process unless it has a handler. A command that stops in order
    replaces this handler once it has something to stop.
    """
    if os.getpid() == 1:
        import signal

        signal.signal(signal.SIGTERM, lambda number, frame: os._exit(TERMINATED))


def _collect_rarely() -> None:
    """Keep the garbage collector from scanning the modules while they load, and again at exit."""
    gc.set_threshold(_ALLOCATIONS_PER_COLLECTION)
    atexit.register(gc.freeze)
