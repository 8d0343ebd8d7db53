"""Measure what a step costs by the type and size of its payload, and what three settings gain.

Each row runs two processes at once on one core. A cost is paired with an empty step, and a setting
with the same load without it. It takes under two minutes.
"""

from __future__ import annotations

import argparse
import dataclasses
import subprocess
import sys
import sysconfig
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pydantic_core
from msgspec.structs import replace

from bench.__main__ import new_parser, run
from bench.harness.deployment import BenchmarkError
from bench.harness.gains import Gain
from bench.harness.loads import Load, first_input
from bench.harness.paired import QUICK, Side, Window, mean_cpu_us, measure_pair, shortened
from bench.harness.rows import Row, failed_row, progress

WINDOW = Window(seconds=2.5, samples=2)
EMPTY = Load(runs=500)
ORDERS = {"dict": "dict", "dataclass": "dataclass", "pydantic": "pydantic model"}
SIZES = {1: (10, 60), 10: (115, 10), 100: (1150, 1)}
"""For a size in KB, the lines of the order and the runs at once."""


@dataclass(frozen=True)
class Cost:
    """A load, measured beside empty steps."""

    title: str
    load: Load

    def sides(self, python: str | None) -> tuple[Side, Side]:
        return Side(self.load), Side(EMPTY)

    def row(self, name: str, cpu_us: float, empty_us: float) -> Row:
        figures = {"cpu_us": cpu_us, "empty_steps": cpu_us / empty_us}
        if value := first_input(self.load.step, self.load.lines):
            figures["payload_bytes"] = len(pydantic_core.to_json(value))
        text = f"{cpu_us:,.0f} µs, or {cpu_us / empty_us:,.1f} empty steps"
        return Row(name, self.title, text, figures)


@dataclass(frozen=True)
class Advice:
    """A load with a setting, measured beside the same load without it."""

    title: str
    load: Load
    setting: str | None
    """The field of `Load` to switch on, or None to use the other Python."""

    def sides(self, python: str | None) -> tuple[Side, Side]:
        if self.setting is not None:
            return Side(replace(self.load, **{self.setting: True})), Side(self.load)
        assert python is not None
        return Side(self.load, python=python), Side(self.load)

    def row(self, name: str, with_us: float, without_us: float) -> Row:
        return Gain(name, self.title, None).row(with_us, without_us)


def _measures() -> dict[str, Cost | Advice]:
    measures: dict[str, Cost | Advice] = {
        "step_empty": Cost("an empty step", EMPTY),
        "step_suspends": Cost("an empty step that suspends", replace(EMPTY, step="suspends")),
        "step_thread": Cost("an empty step in a thread", replace(EMPTY, step="thread")),
        "step_one_step_run": Cost("a run of one empty step", Load(runs=1000, steps=1)),
    }
    for step, title in ORDERS.items():
        for size_kb, (lines, runs) in SIZES.items():
            load = Load(step=step, runs=runs, lines=lines)
            measures[f"step_{step}_{size_kb}kb"] = Cost(f"a {title} of {size_kb} KB", load)
    measures["step_shipment"] = Cost(
        "a deeply nested pydantic model of 1 KB", Load(step="shipment", runs=40)
    )
    loads = {
        "empty": ("empty steps", EMPTY),
        "pydantic": ("a pydantic model of 1 KB", Load(step="pydantic", runs=100)),
    }
    chain = {"thread_chain": ("a chain of steps in threads", Load(step="thread", steps=300))}
    for name, title, setting, its_loads in (
        ("uvloop", "uvloop", "has_uvloop", loads | chain),
        ("gc", "fewer garbage collections", "has_tuned_gc", loads),
        ("python", "an optimized build of Python", None, loads),
    ):
        for load_name, (load_title, load) in its_loads.items():
            measures[f"advice_{name}_{load_name}"] = Advice(f"{title}: {load_title}", load, setting)
    return measures


MEASURES = _measures()


def describe_python(python: str) -> str:
    """Return another Python's version and build. It must be able to load this one's packages."""
    program = "import sys, sysconfig; print(sysconfig.get_config_var('SOABI'), sys.version)"
    try:
        done = subprocess.run([python, "-c", program], capture_output=True, text=True, check=True)
    except (OSError, subprocess.CalledProcessError) as error:
        raise BenchmarkError(f"--python {python} is not a working Python: {error}") from error
    abi, _, version = done.stdout.strip().partition(" ")
    if abi != sysconfig.get_config_var("SOABI"):
        raise BenchmarkError(
            f"--python must name a build of Python {sysconfig.get_python_version()} that can load "
            f"this one's packages, but {python} is {abi}"
        )
    return version


def measure_all(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Measure the selected rows. Those of the other Python need `--python`."""
    names = list(options.only or MEASURES)
    if options.python is not None:
        facts["other_python"] = describe_python(options.python)
    else:
        print("Without --python, the rows of an optimized build are left out.\n")
        names = [name for name in names if not name.startswith("advice_python")]
    rows: list[Row] = []
    for name in names:
        sides, window = MEASURES[name].sides(options.python), WINDOW
        if options.quick:
            sides, window = (
                [dataclasses.replace(side, load=shortened(side.load)) for side in sides],
                QUICK,
            )
        with progress(name):
            try:
                samples = measure_pair(sides, place, window)
                rows.append(MEASURES[name].row(name, *map(mean_cpu_us, samples)))
            except BenchmarkError as error:
                rows.append(failed_row(name, str(error)))
    return rows


def main(arguments: Sequence[str] | None = None) -> int:
    parser = new_parser("bench.costs", __doc__, list(MEASURES))
    parser.add_argument(
        "--python", metavar="PATH", help="also measure this build of the same version of Python"
    )
    return run(parser.parse_args(arguments), measure_all)


if __name__ == "__main__":
    sys.exit(main())
