"""Compare Fusee with DBOS, Absurd, Restate, Obelisk and Temporal at matched durability (Linux).

The first run installs pinned versions with pip, npm and micromamba (or mamba or conda), and
compiles Obelisk. An engine that cannot be installed is reported as missing. The exit code is 1 if a
trial failed, or if Fusee's p99 under load is not the lowest. The comparison ends with that of
`bench.engines.shapes`, whose results go into rival_shapes.json beside the file of `--json`.
"""

from __future__ import annotations

import argparse
import math
import signal
import sys
import tempfile
from collections.abc import Sequence
from pathlib import Path
from time import monotonic

import msgspec

from bench.__main__ import run
from bench.engines import shapes
from bench.engines.catalog import CONTENDERS, Contender
from bench.engines.install import install_all
from bench.engines.results import Results, Trial, engine_result
from bench.engines.schedule import TrialRunner, run_rounds
from bench.engines.verdicts import p99_rows
from bench.harness.deployment import ROOT
from bench.harness.machine import NotADisk, check_disk, describe, header, warning
from bench.harness.rows import exit_code, table
from bench.harness.stats import p50
from bench.reporting.tables import duration, engine_tables

WINDOW_S, WINDOW_S_QUICK = 0.8, 0.1


def progress(outcome: Trial | str) -> str:
    """Describe a trial that has just ended."""
    if isinstance(outcome, str):
        return outcome
    samples = outcome.samples
    steps = "".join(
        f"{workload} {duration(p50(chain.gaps_us))} and "
        f"{samples.throughputs[workload].steps_per_s:,.0f} steps/s, "
        for workload, chain in samples.chains.items()
    )
    return (
        f"{steps}sustains {max(samples.latencies_us, default=0):,} runs/s, "
        f"floor {duration(outcome.floor_us)}, others used {outcome.foreign_cpu:.0%} of the CPUs"
    )


def compare(
    options: argparse.Namespace, contenders: Sequence[Contender], missing: dict[Contender, str]
) -> int:
    """Run the trials and print the tables. The JSON file is rewritten after each trial."""
    with tempfile.TemporaryDirectory(dir=options.dir, prefix=".fusee-bench-") as place:
        machine = describe(Path(place))
    print(header(machine), flush=True)
    trials: dict[Contender, list[Trial]] = {each: [] for each in contenders}
    problems = {each: [missing[each]] if each in missing else [] for each in contenders}
    present = [each for each in contenders if each not in missing]
    rounds = 1 if options.quick else options.trials
    began = monotonic()

    def save() -> Results:
        shares = [trial.foreign_cpu for each in present for trial in trials[each]]
        facts = machine | {
            "foreign_cpu_during": p50(shares) if shares else 0.0,
            "seconds": round(monotonic() - began),
            "quick": options.quick,
        }
        engines = [
            engine_result(each, trials[each], problems[each], is_missing=each in missing)
            for each in contenders
        ]
        results = Results(facts, engines)
        if options.json is not None:
            options.json.parent.mkdir(parents=True, exist_ok=True)
            options.json.write_bytes(msgspec.json.format(msgspec.json.encode(results)) + b"\n")
        return results

    results = save()
    outcomes = run_rounds(
        present,
        TrialRunner(options.dir.resolve(), options.cache.resolve()),
        rounds=rounds,
        window_s=WINDOW_S_QUICK if options.quick else WINDOW_S,
        limit_s=options.minutes * 60,
    )
    for done, (contender, outcome) in enumerate(outcomes, start=1):
        if isinstance(outcome, str):
            problems[contender].append(outcome)
        else:
            trials[contender].append(outcome)
        results = save()
        place = f"[{done}/{rounds * len(present)}, {monotonic() - began:.0f} s]"
        print(f"{place} {contender.name}: {progress(outcome)}", file=sys.stderr, flush=True)
    print(f"\n{engine_tables(results)}")
    verdicts = [] if options.quick else p99_rows(results)
    if verdicts:
        print(f"\n{table(verdicts)}")
    if text := warning(results.machine["foreign_cpu_during"]):
        print(f"\n{text}")
    return int(any(problems[each] for each in present)) or exit_code(verdicts)


def parse(arguments: Sequence[str] | None) -> argparse.Namespace:
    """Read the command line."""
    parser = argparse.ArgumentParser(prog="python -m bench.engines", description=__doc__)
    add, names = parser.add_argument, [*(contender.name for contender in CONTENDERS), "shapes"]
    only = f"measure only this; may be repeated. One of: {', '.join(names)}"
    add("--only", action="append", choices=names, metavar="NAME", help=only)
    add("--dir", type=Path, default=Path(), help="measure on the disk of this directory")
    cache = "install the engines here (default: .fusee-engines in the repository)"
    add("--cache", type=Path, default=ROOT / ".fusee-engines", metavar="DIR", help=cache)
    add("--json", type=Path, metavar="FILE", help="also write the results here")
    add("--trials", type=int, default=5, help="trials of each engine (default: 5)")
    add("--minutes", type=float, default=40, help="time limit after installation (default: 40)")
    add("--quick", action="store_true", help="a smoke test: one very short trial")
    installation = parser.add_mutually_exclusive_group().add_argument
    installation("--install-only", action="store_true", help="install, and measure nothing")
    installation("--no-install", action="store_true", help="use only what the cache holds")
    options = parser.parse_args(arguments)
    if options.trials < 1 or not 0 < options.minutes < math.inf:
        parser.error("--trials and --minutes must be positive")
    if sys.platform != "linux":
        parser.error("this benchmark reads /proc and runs only on Linux")
    try:
        check_disk(options.dir)
    except NotADisk as error:
        parser.error(str(error))
    return options


def main(arguments: Sequence[str] | None = None) -> int:
    """Install, measure and return the exit code."""
    options = parse(arguments)
    contenders = [each for each in CONTENDERS if not options.only or each.name in options.only]
    missing = install_all(contenders, options.cache.resolve(), may_install=not options.no_install)
    if options.install_only:
        return int(bool(missing))
    code = compare(options, contenders, missing) if contenders else 0
    has_restate = not any(each.driver == "restate" for each in missing)
    if has_restate and (not options.only or "shapes" in options.only):
        options.only, options.json = None, options.json and options.json.with_stem("rival_shapes")
        code = max(code, run(options, shapes.measure))
    return code


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # Clean up as for Ctrl-C.
    sys.exit(main())
