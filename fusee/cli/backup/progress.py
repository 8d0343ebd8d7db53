"""Progress bars on stderr. Where that is not a terminal, each stage prints one line instead."""

import sys
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from typing import Any

import click

lazy from fusee.archive.progress import Progress


@contextmanager
def progress_bars(verb: str) -> Generator[Progress]:
    """Yield a function that shows a bar for each stage, labelled with `verb` and its name."""
    with ExitStack() as current:
        shown = ""
        bar: Any = None

        def report(stage: str, done: int, total: int) -> None:
            nonlocal shown, bar
            if stage != shown:
                current.close()
                label = f"{verb} {stage}"
                bar = click.progressbar(length=total, label=label, file=sys.stderr)
                shown, bar = stage, current.enter_context(bar)
            bar.update(done - bar.pos)

        yield report
