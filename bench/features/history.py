"""Measure the journal and the memory of an agent loop, for three ways in which its history changes.

The loop is that of `tests.support.apps.long_agent`. Its first process exits in the last step, so
that the second has to replay the whole run.
"""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

from bench.harness.deployment import ROOT
from bench.harness.rows import Row
from fusee.base.limits import MIB

SHAPES = {
    "growing": "grows",
    "window": "keeps the last 200",
    "edited": "grows, and has one rewritten in each turn",
}


def last_report(*arguments: object) -> dict[str, int]:
    """Run the loop in a new process, and return what it printed last."""
    command = [sys.executable, "-m", "tests.support.apps.long_agent", *map(str, arguments)]
    return json.loads(subprocess.check_output(command, cwd=ROOT).splitlines()[-1])


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return a row for each shape. A smoke test has only the first."""
    rows: list[Row] = []
    for shape in list(SHAPES)[: 1 if quick else None]:
        live, replay = last_report(place / shape, shape, "die"), last_report(place / shape, shape)
        figures = {
            "journal": replay["journal_bytes"] / MIB,
            "live": live["peak_bytes"] / MIB,
            "replay": replay["peak_bytes"] / MIB,
        }
        what = f"Agent: a history of 1,000 strings of 1 KiB that {SHAPES[shape]}"
        text = "journal {journal:.1f} MiB; peak memory {live:.0f} MiB, {replay:.0f} MiB in a replay"
        rows.append(Row(f"history_{shape}", what, text.format_map(figures), figures))
    return rows
