"""Measure Fusee and check each figure against its bound.

By default this compares the working tree with another commit, in about 30 minutes. `--only scale`
measures the engine with a long log and very many runs. The exit code is 1 if a bound is missed, and
otherwise 3 if a gain is still undecided at its time limit.
"""

from __future__ import annotations

import argparse
import importlib
import math
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from time import perf_counter
from typing import Any

import msgspec

from bench import code_cache, cpu, ratios, store_bytes, zones
from bench.harness.deployment import (
    ROOT,
    BenchmarkError,
    compile_c_module,
    compile_tree,
    extract_commit,
    resolve_commit,
)
from bench.harness.gains import REFERENCE, WITH_C_MODULE
from bench.harness.machine import CpuShare, NotADisk, check_disk, describe, header, warning
from bench.harness.rounds import Plan
from bench.harness.rows import Row, checked, exit_code, failed_row, progress, table
from bench.shapes import measures as shapes
from bench.tails import measures as tails

SCALE = ("reopen", "parked", "stored", "beside")
"""Modules with `measure(place, quick=...) -> list[Row]`. Each runs in a process of its own."""
RATIOS = (*cpu.NAMES, store_bytes.NAME, *ratios.NAMES)
GAINS = (*RATIOS, *tails.MEASURES, *shapes.NAMES)
SETS = {
    "ratios": RATIOS,
    "cpu": cpu.NAMES,
    "elapsed": ratios.NAMES,
    "shapes": (*shapes.NAMES, code_cache.NAME),
    "zones": zones.LAYOUTS,
    "scale": SCALE,
    **tails.SETS,
}
DEFAULT_SETS = ("ratios", "shapes", "tails")
TIMEOUT_S = 900.0

Measure = Callable[[argparse.Namespace, Path, dict[str, Any]], list[Row]]
"""Measures with the options in a scratch directory. It may add to the facts that are saved."""


def child(name: str, place: Path, *, quick: bool) -> None:
    """Measure one module and print its rows as JSON."""
    rows = importlib.import_module(f"bench.{name}").measure(place, quick=quick)
    sys.stdout.buffer.write(msgspec.json.encode([checked(row) for row in rows]))


def run_child(name: str, place: Path, *, quick: bool) -> list[Row]:
    """Measure one module in a process of its own, in a directory of its own."""
    with tempfile.TemporaryDirectory(dir=place, prefix=f"{name}-") as own:
        command = [sys.executable, "-m", "bench", "--child", name, "--dir", own]
        try:
            done = subprocess.run(
                [*command, "--quick"] if quick else command,
                capture_output=True,
                timeout=TIMEOUT_S,
                check=False,
            )
        except subprocess.TimeoutExpired:
            return [failed_row(name, f"did not end within {TIMEOUT_S:g} s")]
    if done.returncode:
        tail = done.stderr.decode(errors="replace").strip().splitlines()[-30:]
        return [failed_row(name, "\n".join(tail) or f"ended with {done.returncode}")]
    return msgspec.json.decode(done.stdout, type=list[Row])


def measure_all(options: argparse.Namespace, place: Path, facts: dict[str, Any]) -> list[Row]:
    """Measure the selected rows, modules and sets, one after the other."""
    names = [name for chosen in options.only or DEFAULT_SETS for name in SETS.get(chosen, [chosen])]
    rows: list[Row] = []
    if any(name in GAINS for name in names):
        commit = resolve_commit(options.against)
        facts["against"] = commit[: len(REFERENCE)]
        print(f"Gains are over commit {facts['against']}: more than 1 is better.\n")
        baseline = extract_commit(commit, place / "baseline")
        compile_c_module(baseline)
        for tree in (ROOT, baseline):
            compile_tree(tree)
        is_against_c = commit.startswith(WITH_C_MODULE)
        plan = Plan(baseline, place, options.quick, options.time_limit, is_against_c)
        measure_tails = partial(tails.measure, seconds=options.seconds)
        measures = cpu.measure, store_bytes.measure, ratios.measure, measure_tails, shapes.measure
        for measure in measures:
            rows += measure(names, plan)
    if code_cache.NAME in names:
        rows += code_cache.measure(place, quick=options.quick)
    rows += zones.measure(names, place, quick=options.quick)
    for name in filter(names.__contains__, SCALE):
        with progress(name):
            rows += run_child(name, place, quick=options.quick)
    return rows


def save(path: Path, facts: dict[str, object], rows: list[Row]) -> None:
    """Write the result as JSON."""
    listed = [msgspec.to_builtins(row) | {"verdict": row.verdict} for row in rows]
    data = msgspec.json.format(msgspec.json.encode({"machine": facts, "rows": listed}), indent=2)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data + b"\n")


def _run_in(place: Path, options: argparse.Namespace, measure: Measure) -> int:
    """Measure in a directory, print the table, return the exit code."""
    facts = describe(place)
    print(header(facts))
    if said := warning(facts["foreign_cpu_before"]):
        print(said)
    if options.quick:
        print("--quick: a smoke test with short rounds; do not quote these figures")
    print(flush=True)
    share, begun = CpuShare(), perf_counter()
    rows = measure(options, place, facts)
    facts |= {
        "foreign_cpu_during": share.foreign(),
        "seconds": round(perf_counter() - begun, 1),
        "quick": options.quick,
    }
    print(table(rows))
    if any(row.verdict == "undecided" for row in rows):
        print("\nTo decide an undecided row, measure it with --only and a higher --time-limit.")
    print(
        f"\n{facts['seconds']:.0f} s; meanwhile others used "
        f"{facts['foreign_cpu_during']:.0%} of the CPUs"
    )
    if said := warning(facts["foreign_cpu_during"]):
        print(said)
    if options.json is not None:
        save(options.json, facts, rows)
    return exit_code(rows)


def run(options: argparse.Namespace, measure: Measure) -> int:
    """Measure in a scratch directory, and return the exit code: 2 if nothing could be measured."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Clean up as for Ctrl-C.
    try:
        if sys.platform != "linux":
            raise BenchmarkError("this benchmark needs Linux")
        check_disk(options.dir)
        with tempfile.TemporaryDirectory(dir=options.dir, prefix=".fusee-bench-") as place:
            return _run_in(Path(place).resolve(), options, measure)
    except (NotADisk, BenchmarkError) as error:
        print(error, file=sys.stderr)
        return 2


def new_parser(module: str, description: str | None, names: list[str]) -> argparse.ArgumentParser:
    """Return a parser of the options that `run` needs, and of `--only` with the given names."""
    parser = argparse.ArgumentParser(prog=f"python -m {module}", description=description)
    parser.add_argument(
        "--dir", type=Path, default=Path(), help="measure on the disk of this directory"
    )
    parser.add_argument("--quick", action="store_true", help="a smoke test with short rounds")
    parser.add_argument(
        "--only",
        action="append",
        choices=names,
        metavar="NAME",
        help=f"measure only this; may be repeated. One of: {', '.join(names)}",
    )
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the result here")
    return parser


def _positive(text: str) -> float:
    with suppress(ValueError):
        if 0 < float(text) < math.inf:
            return float(text)
    raise argparse.ArgumentTypeError("must be a positive number")


def add_time_limit(parser: argparse.ArgumentParser) -> None:
    """Add the option of a command that takes rounds until its gains are decided."""
    parser.add_argument(
        "--time-limit",
        type=_positive,
        metavar="MINUTES",
        help="how long each set of rows may take rounds (default: 1 to 9, by set)",
    )


def main() -> int:
    parser = new_parser("bench", __doc__, [*SETS, *GAINS, code_cache.NAME, *zones.LAYOUTS, *SCALE])
    parser.add_argument(
        "--against",
        default=REFERENCE,
        metavar="COMMIT",
        help=f"compare with this commit (default: {REFERENCE})",
    )
    parser.add_argument(
        "--seconds", type=_positive, help="the length of a trial under load (default: 12)"
    )
    add_time_limit(parser)
    parser.add_argument("--child", choices=SCALE, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.child is not None:
        child(options.child, options.dir, quick=options.quick)
        return 0
    return run(options, measure_all)


if __name__ == "__main__":
    sys.exit(main())
