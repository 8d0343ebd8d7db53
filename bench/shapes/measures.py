"""The shapes' gains in CPU time over another commit. Both trees run at once on one core."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from itertools import groupby
from pathlib import Path
from statistics import fmean
from typing import Any

from bench.deployment import ROOT, BenchmarkError, ChildProcess, run_fusee
from bench.gains import Gain
from bench.paired import on_last_core
from bench.rows import Row, failed_row, progress
from bench.shapes.catalog import ENCRYPTED, PYTHON, ROUNDS, WAKES

WITH_KEY = "encrypted-"
NAMES = (*PYTHON, *(WITH_KEY + name for name in ENCRYPTED))
FLOOR, BUSY_FLOOR = 0.9, 0.8
"""A loss of 3 % plus the noise, which is larger beside a busy load."""


def gain_of(name: str) -> Gain:
    """Return what a row compares, and what it must reach."""
    bound = BUSY_FLOOR if name.startswith("cold-busy") else FLOOR
    title = PYTHON[name.removeprefix(WITH_KEY)].title + ", encrypted" * name.startswith(WITH_KEY)
    return Gain(name, f"CPU of {title}", bound, "{:,.0f} µs")


def _family(name: str) -> str:
    """Each family gets new processes. All parked runs share one wait for their parking."""
    return "parked" if name in WAKES else name.partition("-")[0]


def _start(tree: Path, directory: Path, *, has_key: bool) -> ChildProcess:
    options = {"key": str(directory.with_suffix(".keys"))} if has_key else {}
    if has_key:
        run_fusee(tree, "keys", "add", options["key"])
    settings = json.dumps({"dir": str(directory), "tree": str(tree), "options": options})
    arguments = ["-m", "bench.shapes.program", "fusee", settings]
    with on_last_core():
        return ChildProcess(tree, arguments, directory.with_suffix(".log"))


def _ask(sides: Sequence[ChildProcess], method: str, *arguments: object) -> list[Any]:
    for side in sides:
        side.send(method, *arguments)
    return [side.receive() for side in sides]


def _costs_us(names: list[str], baseline: Path, place: Path, rounds: int) -> Iterator[list[float]]:
    """Yield the CPU time of an operation in both trees, for each shape of a family."""
    shapes = [name.removeprefix(WITH_KEY) for name in names]
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=place)))
        sides = [
            stack.enter_context(closing(_start(tree, directory / side, has_key=shapes != names)))
            for side, tree in (("current", ROOT), ("baseline", baseline))
        ]
        _ask(sides, "prepare", shapes, rounds)
        for shape in shapes:
            answers = [_ask(sides, "round", shape) for _ in range(rounds)][-ROUNDS:]
            yield [
                fmean(1e6 * one["cpu_s"] / one["operations"] for one in side)
                for side in zip(*answers, strict=True)
            ]


def measure(names: Sequence[str], baseline: Path, place: Path, *, quick: bool) -> list[Row]:
    """Measure the named shapes. If a process fails, only the rest of its family fails."""
    rows: dict[str, Row] = {}
    for family, members in groupby(filter(names.__contains__, NAMES), _family):
        chosen = list(members)
        with progress(family):
            try:
                costs = _costs_us(chosen, baseline, place, 1 if quick else ROUNDS + 1)
                for name, pair in zip(chosen, costs, strict=True):
                    rows[name] = gain_of(name).row(*pair)
            except BenchmarkError as error:
                rows |= {name: failed_row(name, str(error)) for name in chosen if name not in rows}
    return list(rows.values())
