"""Run 26 typical mistakes and deploys across a kill, on Fusee, Temporal and DBOS.

The first run installs the other engines. The exit code is 1 if a scenario ends wrong on Fusee, or
if a harmless one does not end right.
"""

from __future__ import annotations

import argparse
import asyncio
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from tempfile import TemporaryDirectory

import fusee
from bench.engines.catalog import DBOS_SDK, TEMPORAL, TEMPORAL_SDK
from bench.engines.install import Missing, require
from bench.engines.servers import ServerError, Servers, start_temporal
from bench.harness.deployment import ROOT, BenchmarkError
from bench.mistakes.results import TITLES, Column, missed_bounds, publish, table
from bench.mistakes.scenarios import SCENARIOS
from bench.mistakes.trial import Outcome, Setup, outcome_of

TRIALS_AT_ONCE = 2
_NEEDS = {"temporal": (TEMPORAL_SDK, TEMPORAL), "dbos": (DBOS_SDK,)}


def measure(column: str, names: Sequence[str], place: Path, cache: Path) -> Column:
    """Run some scenarios on one engine, and install it first if it is not Fusee."""
    if column not in _NEEDS:
        setup = Setup("fusee")
        return Column(f"Fusee {fusee.__version__}", _outcomes(setup, names, place))
    components = _NEEDS[column]
    for component in components:
        require(component, cache, may_install=True)
    version = ", ".join(one.pins[0].replace("==", " ").replace("=", " ") for one in components)
    with closing(Servers(place, cache)) as servers:
        address = ""
        if column == "temporal":
            address, _ = asyncio.run(start_temporal(servers, is_tuned=True))
        setup = Setup(column, address, str(cache / components[0].name / "bin" / "python"))
        return Column(version, _outcomes(setup, names, place))


def _outcomes(setup: Setup, names: Sequence[str], place: Path) -> dict[str, Outcome]:
    def trial(name: str) -> Outcome:
        outcome, detail = outcome_of(SCENARIOS[name], setup, place / name)
        print(f"{place.name} {name}: {outcome}: {' '.join(detail.split()):.200}", file=sys.stderr)
        return outcome

    with ThreadPoolExecutor(TRIALS_AT_ONCE) as pool:
        return dict(zip(names, pool.map(trial, names), strict=True))


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.mistakes", description=__doc__)
    add = parser.add_argument
    add("--only", action="append", choices=TITLES, help="only this engine; may be repeated")
    add("--scenario", action="append", choices=SCENARIOS, metavar="NAME", help="only this scenario")
    add("--cache", type=Path, default=ROOT / ".fusee-engines", help="install the engines here")
    add("--publish", action="store_true", help="save the outcomes, and write the manual's table")
    options = parser.parse_args()
    if options.publish and options.scenario:
        parser.error("--publish needs all scenarios")
    columns, names = {}, list(dict.fromkeys(options.scenario or SCENARIOS))
    try:
        for column in options.only or TITLES:
            with TemporaryDirectory(prefix=f"{column}-") as place:
                columns[column] = measure(column, names, Path(place), options.cache.resolve())
    except (BenchmarkError, Missing, ServerError) as error:
        print(error, file=sys.stderr)
        return 1
    if options.publish:
        publish(columns)
    missed = missed_bounds(columns)
    print(table(columns), *missed, sep="\n")
    return int(bool(missed))


if __name__ == "__main__":
    sys.exit(main())
