"""Measure server mode, and exit with 1 if a row misses its bound or fails. It needs Linux."""

from __future__ import annotations

import argparse
import asyncio
import sys
import time
import traceback
from pathlib import Path
from tempfile import TemporaryDirectory

from bench.__main__ import save
from bench.harness.machine import CpuShare, NotADisk, check_disk, describe, header, warning
from bench.harness.rows import Row, checked, exit_code, failed_row, table
from bench.server.measures import MEASURES, Plan
from fusee.cli.server import raise_file_limit
from fusee.loop.host_support import new_loop

MEASURE_S_MAX = 300.0


def rows_of(name: str, plan: Plan) -> list[Row]:
    """Run one measurement. If it breaks, return a failed row, so that the others still run."""
    try:
        with asyncio.Runner(loop_factory=new_loop) as runner:
            rows = runner.run(asyncio.wait_for(MEASURES[name](plan), MEASURE_S_MAX))
    except Exception:
        return [failed_row(name, traceback.format_exc())]
    return [checked(row) for row in rows]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.server", description=__doc__)
    parser.add_argument("--only", action="append", choices=MEASURES, help="measure only this")
    parser.add_argument("--dir", type=Path, default=Path(), help="measure on this disk")
    parser.add_argument("--json", type=Path, help="also save the results in this file")
    parser.add_argument("--quick", action="store_true", help="a smoke test; do not quote it")
    given = parser.parse_args()
    if sys.platform != "linux":
        parser.error("this benchmark needs Linux")
    try:
        check_disk(given.dir)
    except NotADisk as error:
        parser.error(str(error))
    raise_file_limit()
    rows: list[Row] = []
    with TemporaryDirectory(prefix=".fusee-bench-", dir=given.dir.absolute()) as scratch:
        machine, share = describe(Path(scratch)), CpuShare()
        print(header(machine), flush=True)
        for name in given.only or MEASURES:
            began_s = time.monotonic()
            rows += rows_of(name, Plan(Path(scratch), given.quick))
            print(f"{name} took {time.monotonic() - began_s:.0f} s", file=sys.stderr)
    foreign = share.foreign()
    print(f"\n{table(rows)}\n{warning(foreign)}")
    if given.json is not None:
        save(given.json, machine | {"foreign_cpu_during": foreign, "quick": given.quick}, rows)
    return exit_code(rows)


if __name__ == "__main__":
    sys.exit(main())
