"""Measure Fusee and check each figure against its bound.

By default this measures the timed ratios, in about three minutes. `--only scale` measures the
engine with a long log and very many runs. The exit code is 1 if a bound is missed.
"""

from __future__ import annotations

import argparse
import importlib
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from time import perf_counter

import msgspec

from bench import ratios
from bench.machine import CpuShare, NotADisk, check_disk, describe, header, warning
from bench.rows import Row, checked, exit_code, failed_row, table

SCALE = ("reopen", "parked", "stored", "beside")
"""Modules with `measure(place, quick=...) -> list[Row]`. Each runs in a process of its own."""
SETS = {"ratios": ratios.NAMES, "scale": SCALE}
TIMEOUT_S = 900.0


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


def measure_all(selection: list[str], place: Path, *, quick: bool) -> list[Row]:
    """Measure the selected ratios, modules and sets, one after the other."""
    names = [name for chosen in selection for name in SETS.get(chosen, [chosen])]
    rows = ratios.measure(names, place, quick=quick)
    for name in filter(names.__contains__, SCALE):
        begun = perf_counter()
        print(f"{name} ...", end=" ", file=sys.stderr, flush=True)
        rows += run_child(name, place, quick=quick)
        print(f"{perf_counter() - begun:.1f} s", file=sys.stderr, flush=True)
    return rows


def save(path: Path, facts: dict[str, object], rows: list[Row]) -> None:
    """Write the result as JSON."""
    listed = [msgspec.to_builtins(row) | {"verdict": row.verdict} for row in rows]
    data = msgspec.json.format(msgspec.json.encode({"machine": facts, "rows": listed}), indent=2)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data + b"\n")


def run(options: argparse.Namespace, place: Path) -> int:
    """Measure in a directory, print the table, return the exit code."""
    facts = describe(place)
    print(header(facts))
    if said := warning(facts["foreign_cpu_before"]):
        print(said)
    if options.quick:
        print("--quick: a smoke test with short rounds; do not quote these figures")
    print(flush=True)
    share, begun = CpuShare(), perf_counter()
    rows = measure_all(options.only or ["ratios"], place, quick=options.quick)
    facts |= {
        "foreign_cpu_during": share.foreign(),
        "seconds": round(perf_counter() - begun, 1),
        "quick": options.quick,
    }
    print(table(rows))
    print(
        f"\n{facts['seconds']:.0f} s; meanwhile others used "
        f"{facts['foreign_cpu_during']:.0%} of the CPUs"
    )
    if said := warning(facts["foreign_cpu_during"]):
        print(said)
    if options.json is not None:
        save(options.json, facts, rows)
    return exit_code(rows)


def parse() -> argparse.Namespace:
    """Read the command line."""
    parser = argparse.ArgumentParser(prog="python -m bench", description=__doc__)
    parser.add_argument("--dir", type=Path, help="measure on the disk of this directory")
    parser.add_argument("--quick", action="store_true", help="a smoke test with short rounds")
    choices = [*SETS, *ratios.NAMES, *SCALE]
    parser.add_argument(
        "--only",
        action="append",
        choices=choices,
        metavar="NAME",
        help=f"measure only this; may be repeated. One of: {', '.join(choices)}",
    )
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the result here")
    parser.add_argument("--child", choices=SCALE, help=argparse.SUPPRESS)
    return parser.parse_args()


def main() -> int:
    options = parse()
    if options.child is not None:
        child(options.child, options.dir, quick=options.quick)
        return 0
    above = options.dir if options.dir is not None else Path.cwd()
    try:
        check_disk(above)
    except NotADisk as error:
        print(error, file=sys.stderr)
        return 2
    with tempfile.TemporaryDirectory(dir=above, prefix=".fusee-bench-") as place:
        return run(options, Path(place).resolve())


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Clean up as for Ctrl-C.
    sys.exit(main())
