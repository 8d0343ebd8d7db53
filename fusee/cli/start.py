"""The command's entry point. It handles a Ctrl-C that arrives while the rest is imported."""

from __future__ import annotations

INTERRUPTED = 130


def main() -> None:
    """Run the command line."""
    try:
        from fusee.cli.main import main as run
    except KeyboardInterrupt:
        raise SystemExit(INTERRUPTED) from None
    run()
