"""The command line of the comparisons that report rows, such as `queues` and those of the SDKs."""

from __future__ import annotations

import argparse
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from bench.__main__ import new_parser, run
from bench.engines.catalog import Contender
from bench.engines.install import install_all
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.rows import Row

Compare = Callable[[argparse.Namespace, list[Contender], Path, dict[str, Any]], list[Row]]
"""Like `bench.__main__.Measure`. It also gets the selected engines, which are installed."""


def main(module: str, description: str | None, known: Sequence[Contender], compare: Compare) -> int:
    """Install the engines that `--only` selects, compare them, and return the exit code."""
    parser = new_parser(module, description, [one.name for one in known])
    parser.add_argument(
        "--cache", type=Path, default=ROOT / ".fusee-engines", help="install the engines here"
    )

    def measure(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
        options.cache = options.cache.resolve()
        engines = [one for one in known if not options.only or one.name in options.only]
        if install_all(engines, options.cache, may_install=True):
            raise BenchmarkError("an engine could not be installed")
        place.chmod(0o711)  # Under root, PostgreSQL runs as another user.
        return compare(options, engines, place, facts)

    return run(parser.parse_args(), measure)
