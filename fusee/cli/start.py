"""The command's entry point. It handles a Ctrl-C that arrives while the rest is imported."""

from __future__ import annotations

import atexit
import gc
import sys

INTERRUPTED = 130
CLIENT_COMMANDS = ("cluster", "limit", "runs", "schedule")
"""Commands that run no application code, and mostly end within a moment."""
_ALLOCATIONS_PER_COLLECTION = 200_000


def main() -> None:
    """Run the command line."""
    if sys.argv[1:] and sys.argv[1] in CLIENT_COMMANDS:
        _collect_rarely()
    try:
        from fusee.cli.main import main as run
    except KeyboardInterrupt:
        raise SystemExit(INTERRUPTED) from None
    run()


def _collect_rarely() -> None:
    """Keep the garbage collector from scanning the modules while they load, and again at exit."""
    gc.set_threshold(_ALLOCATIONS_PER_COLLECTION)
    atexit.register(gc.freeze)
