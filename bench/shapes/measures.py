"""The shapes' gains in CPU time over another commit. Both trees run at once on one core."""

from __future__ import annotations

import json
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack, closing
from functools import partial
from itertools import groupby
from pathlib import Path
from typing import Any

from bench.harness.deployment import ROOT, ChildProcess, run_fusee
from bench.harness.gains import Gain, Pair
from bench.harness.paired import on_last_core
from bench.harness.rounds import Plan, Series, take_rounds
from bench.harness.rows import Row
from bench.shapes.catalog import ENCRYPTED, PYTHON, WAKES

WITH_KEY = "encrypted-"
NAMES = (*PYTHON, *(WITH_KEY + name for name in ENCRYPTED))
MINUTES = 7.0
PASSES = 2
"""A round executes each shape once to warm up, and once to measure."""


def gain_of(name: str) -> Gain:
    """Return what a row compares, and what it must reach."""
    title = PYTHON[name.removeprefix(WITH_KEY)].title + ", encrypted" * name.startswith(WITH_KEY)
    return Gain(name, f"CPU of {title}", template="{:,.0f} µs")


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


def _round(plan: Plan, _number: int, gains: list[Gain]) -> dict[Gain, Pair]:
    """Return the CPU time of an operation in new processes of both trees, for a family's shapes."""
    shapes = [gain.name.removeprefix(WITH_KEY) for gain in gains]
    has_key = gains[0].name.startswith(WITH_KEY)
    pairs: dict[Gain, Pair] = {}
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=plan.place)))
        sides = [
            stack.enter_context(closing(_start(tree, directory / side, has_key=has_key)))
            for side, tree in (("current", ROOT), ("baseline", plan.baseline))
        ]
        _ask(sides, "prepare", shapes, PASSES)
        for gain, shape in zip(gains, shapes, strict=True):
            *_, answers = (_ask(sides, "round", shape) for _ in range(PASSES))
            current, baseline = (1e6 * one["cpu_s"] / one["operations"] for one in answers)
            pairs[gain] = current, baseline
    return pairs


def measure(names: Sequence[str], plan: Plan) -> list[Row]:
    """Measure the named shapes. If a process fails, only its family fails."""
    series = [
        Series(family, [plan.gain(gain_of(name)) for name in members], partial(_round, plan))
        for family, members in groupby(filter(names.__contains__, NAMES), _family)
    ]
    return take_rounds(series, plan, MINUTES)
