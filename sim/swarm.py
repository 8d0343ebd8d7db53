"""Run a campaign of seeds.

    python -m sim.swarm --seeds 0:10000                 these seeds
    python -m sim.swarm --seeds fresh --minutes 2       new seeds each time; prints the first
    python -m sim.swarm --seeds 17:18 --without torn    one seed, without one family of faults
    python -m sim.swarm --level queues --mode group --seeds 0:10  one level in one mode
    python -m sim.swarm --level all --seeds fresh --minutes 30    every level in each of its modes

Exit codes: 0 clean; 1 a seed failed, or the campaign's coverage is too low; 2 usage error; 130
Ctrl-C, after printing the results so far; 141 the output pipe was closed.
"""

from __future__ import annotations

import argparse
import json
import os
import secrets
import shutil
import sys
import time
import traceback
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import sim.bug_injection
import sim.bugs
import sim.levels
from sim.command_exit import INTERRUPTED, ended
from sim.job import Job, SeedOptions
from sim.unsupported import UnsupportedPython

if TYPE_CHECKING:
    from collections.abc import Sequence

    from fusee.testing.world.outcome import SeedOutcome
    from sim.report import ProgressLine
    from sim.tally import Tally

CLEAN, FAILED, USAGE = 0, 1, 2
SHRINK_S = 120.0
_FRESH_BITS = 40
_SHARE_MINUTES_MIN = 0.001
"""The share of a level when the levels before it have used up the time."""
_ONE_LEVEL_OPTIONS = ("mode", "workload", "bug", "without", "events", "clients", "json")


class BadUsage(Exception):
    """The command line is invalid."""


def parse_seeds(text: str) -> range:
    """Return the seeds of "A:B", "A" or "fresh". Raises `BadUsage`."""
    if text == "fresh":
        start = secrets.randbits(_FRESH_BITS)
        return range(start, 1 << 62)
    first, colon, last = text.partition(":")
    try:
        start = int(first)
        stop = int(last) if colon else start + 1
    except ValueError:
        raise BadUsage(f"--seeds {text}: two numbers as in 0:1000, or fresh") from None
    if not 0 <= start < stop:
        raise BadUsage(f"--seeds {text}: from a number up to a larger one, which is not run")
    return range(start, stop)


def make_parser() -> argparse.ArgumentParser:
    """Return the parser of the command line."""
    parser = argparse.ArgumentParser(
        prog="python -m sim.swarm",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--seeds", required=True, help="A:B, A, or fresh")
    add(
        "--level",
        default="byte",
        help="a level in sim/levels (default: byte), the name of a module, or all",
    )
    add(
        "--mode",
        choices=sim.levels.MODES,
        help="the mode, for levels that offer a choice; default: the first that the level has",
    )
    add("--workload", help="the workload, for levels that have several")
    add("--minutes", type=float, help="stop after this many minutes; all levels share them")
    add("--jobs", type=int, default=os.cpu_count() or 1, help="worker processes; default: cores")
    add("--bug", metavar="NAME", help="inject a deliberate bug; see python -m sim.bugs --list")
    add(
        "--without",
        action="append",
        default=[],
        metavar="FAMILY,...",
        help="turn off these fault families",
    )
    add("--events", type=int, metavar="N", help="cut each seed short after N events")
    add("--clients", type=int, metavar="N", help="at most N clients")
    add("--failures", type=int, default=1, metavar="N", help="stop after N failing seeds")
    add("--recheck", type=int, default=100, metavar="N", help="run every Nth seed twice; 0: none")
    add(
        "--recheck-python",
        action="append",
        default=[],
        metavar="PATH",
        help="a Python that reruns those seeds, instead of this one; may be repeated",
    )
    add(
        "--seed-seconds",
        type=float,
        default=60.0,
        help="report a seed as hung after this many seconds",
    )
    add("--no-shrink", action="store_true", help="do not shrink a failing seed")
    add("--json", type=Path, metavar="FILE", help="write a JSON summary to this file")
    return parser


def check_arguments(given: argparse.Namespace) -> None:
    """Check the arguments that do not depend on the level. Raises `BadUsage`."""
    parse_seeds(given.seeds)
    if given.seeds == "fresh" and given.minutes is None:
        raise BadUsage("--seeds fresh has no end: say for how many --minutes")
    for option in _ONE_LEVEL_OPTIONS:
        if given.level == "all" and getattr(given, option) not in (None, []):
            raise BadUsage(f"--{option} needs one level, not --level all")
    if given.jobs < 1 or given.failures < 1 or given.recheck < 0 or given.seed_seconds <= 0:
        raise BadUsage("--jobs, --failures and --seed-seconds are at least 1, --recheck 0")
    if given.clients is not None and given.clients < 1:
        raise BadUsage(f"--clients {given.clients}: at least 1")
    if given.events is not None and given.events < 0:
        raise BadUsage(f"--events {given.events}: at least 0")
    if given.minutes is not None and not given.minutes > 0:
        raise BadUsage(f"--minutes {given.minutes}: more than 0")
    if given.json is not None and not given.json.absolute().parent.is_dir():
        raise BadUsage(f"--json {given.json}: there is no such directory")
    for python in given.recheck_python:
        if shutil.which(python) is None:
            raise BadUsage(f"--recheck-python {python}: there is no such program")
    if given.bug is not None:
        try:
            for bug in sim.bugs.load_all(given.bug):
                sim.bug_injection.check_fits(bug)
        except (sim.bugs.UnknownBug, sim.bug_injection.BugDoesNotFit) as error:
            raise BadUsage(f"--bug: {error}") from None


def make_job(given: argparse.Namespace, level: Any) -> Job:
    """Check what is asked for against the level. Raises `BadUsage`."""
    without = tuple(family for text in given.without for family in text.split(","))
    ask = SeedOptions(without, given.events, given.clients, given.workload)
    words = {"without": "--without", "events_max": "--events", "clients_max": "--clients"}
    unknown = sorted(set(ask.values()) - sim.levels.option_names(level))
    if unknown:
        raise BadUsage(f"level {level.NAME} has no {words.get(unknown[0], '--' + unknown[0])}")
    for family in without:
        if family not in level.FAMILIES:
            known = ", ".join(sorted(level.FAMILIES))
            raise BadUsage(f"--without {family}: level {level.NAME} has {known}")
    workloads = getattr(level, "WORKLOADS", ())
    if given.workload is not None and given.workload not in workloads:
        raise BadUsage(f"--workload {given.workload}: level {level.NAME} has {list(workloads)}")
    mode = sim.levels.choose_mode(given.level, given.mode)
    return Job(given.level, given.bug, ask, given.seed_seconds, mode)


def load_level(name: str, mode: str | None) -> Any:
    """Import a level in a mode. Raises `BadUsage`."""
    try:
        default = sim.levels.load(name)
    except ModuleNotFoundError as error:
        if error.name is None or not error.name.endswith(name.rpartition(".")[2]):
            raise
        raise BadUsage(f"--level {name}: there is {', '.join(sim.levels.names())}") from None
    if mode is None:
        return default
    if mode not in (modes := sim.levels.modes(name)):
        raise BadUsage(f"--mode {mode}: level {name} has {', '.join(modes) or 'no --mode'}")
    return sim.levels.load(name, mode)


def run_campaign(given: argparse.Namespace, job: Job, seeds: range, living: ProgressLine) -> Tally:
    """Run the seeds, reporting the first failing ones as they come.

    When the time is up, the campaign waits for the seeds that are running. Otherwise a short
    campaign would pass although a seed hangs, or without any seed.
    """
    from sim.runner import Campaign

    tally = living.tally
    deadline_s = None if given.minutes is None else time.monotonic() + given.minutes * 60
    failed: list[SeedOutcome] = []
    last_seeds: set[int] | None = None

    def on_outcome(outcome: SeedOutcome) -> None:
        tally.add(outcome)
        if not outcome.is_clean:
            failed.append(outcome)
            campaign.is_stopping = len(failed) >= given.failures
            if not campaign.is_stopping:  # Else the whole story follows at once.
                living.say(f"going on behind seed {outcome.seed}: {outcome.violations[0]}")

    def tick() -> None:
        nonlocal last_seeds
        living.tick()
        if last_seeds is None and deadline_s is not None and time.monotonic() >= deadline_s:
            last_seeds = campaign.running_seeds()
        if last_seeds is not None and last_seeds.isdisjoint(campaign.running_seeds()):
            campaign.is_stopping = True

    campaign = Campaign(
        job,
        seeds,
        workers=given.jobs,
        recheck_every=given.recheck,
        on_outcome=on_outcome,
        recheck_pythons=given.recheck_python or [sys.executable],
    )
    try:
        campaign.run(tick)
    except KeyboardInterrupt:
        tally.was_interrupted = True
        living.say("interrupted; so far:")
    living.end()
    tally.counters["rechecked"] = campaign.rechecked
    return tally


def report_failures(
    tally: Tally, job: Job, level: Any, living: ProgressLine, *, shrinks: bool
) -> None:
    """Print every failing seed, and the smallest way to see it again."""
    from sim.report import failure_text

    for outcome in tally.failures:
        living.say("\n" + failure_text(outcome, job, job.ask))
        if shrinks and not outcome.violations[0].startswith("not deterministic"):
            living.say(shrunk_text(outcome, job, level))


def shrunk_text(outcome: SeedOutcome, job: Job, level: Any) -> str:
    """Make a failing seed small; return what is left of it as text."""
    from sim.report import failure_text
    from sim.runner import Worker, run_once
    from sim.shrink import Shrinker

    deadline_s = time.monotonic() + SHRINK_S
    worker = Worker(replace(job, seed_s_max=min(job.seed_s_max, SHRINK_S / 10)))

    def run(ask: SeedOptions) -> SeedOutcome:
        nonlocal worker
        again, worker = run_once(worker, outcome.seed, ask)
        return again

    shrinker = Shrinker(outcome, job.ask, run, may_go_on=lambda: time.monotonic() < deadline_s)
    try:
        shrinker.shrink(level.FAMILIES, sim.levels.option_names(level))
    finally:
        worker.close()
    if shrinker.ask == job.ask:
        return f"nothing can be left out ({shrinker.tries} tries)"
    head = f"smallest after {shrinker.tries} tries:"
    return f"{head}\n{failure_text(shrinker.outcome, job, shrinker.ask)}"


def work_of(level: Any) -> dict[str, int]:
    """Return the floors of a level's work."""
    return dict(getattr(level, "WORK", {}))


def faults_of(tally: Tally, job: Job, level: Any) -> list[str]:
    """Return why the campaign is worth less than it seems. A reduced one is not judged."""
    if job.bug is not None or set(job.ask.values()) - {"workload"}:
        return []
    found = [f"mark never reached: {name}" for name in tally.missing_marks(level.MARKS)]
    return found + [f"idle seeds: {text}" for text in tally.idle_work(work_of(level))]


def write_json(path: Path, tally: Tally, job: Job, level: Any, elapsed_s: float) -> None:
    """Write a JSON summary of the campaign."""
    from sim.report import commit

    about = {
        "commit": commit(),
        "python": sys.version.split()[0],
        "level": job.level,
        "mode": job.mode,
        "bug": job.bug,
        "options": job.ask.values(),
        "elapsed_s": round(elapsed_s, 1),
        "date": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
    }
    path.write_text(json.dumps(about | tally.summary(work_of(level)), indent=2) + "\n")


def run_level(given: argparse.Namespace) -> tuple[int, Tally]:
    """Run one level; return the exit code and totals. Raises `BadUsage`, `UnsupportedPython`."""
    seeds = parse_seeds(given.seeds)
    level = load_level(given.level, given.mode)
    job = make_job(given, level)
    from sim.report import ProgressLine
    from sim.runner import WorkerFailed
    from sim.tally import Tally as NewTally

    living = ProgressLine(sys.stdout, NewTally(), given.jobs)
    if given.seeds == "fresh":
        living.say(f"seeds from {seeds.start} on")
    try:
        tally = run_campaign(given, job, seeds, living)
    except WorkerFailed as error:
        raise BadUsage(f"a worker cannot begin:\n{error}") from None
    if given.json is not None:
        write_json(given.json, tally, job, level, living.elapsed_s)
    shrinks = not (given.no_shrink or tally.was_interrupted)
    report_failures(tally, job, level, living, shrinks=shrinks)
    if tally.was_interrupted:
        return INTERRUPTED, tally
    shortcomings = faults_of(tally, job, level)
    for text in shortcomings:
        living.say(text)
    return FAILED if tally.failures or shortcomings else CLEAN, tally


def try_level(given: argparse.Namespace) -> tuple[int, str]:
    """Run one of several levels; return its exit code and its line of the summary."""
    try:
        code, tally = run_level(given)
    except UnsupportedPython as lacking:
        return CLEAN, f"not run: {lacking}"
    except BrokenPipeError:
        raise
    except Exception as error:
        traceback.print_exc()
        return FAILED, f"FAILED to run: {error!r:.200}"
    verdict = {CLEAN: "clean", FAILED: "FAILED", INTERRUPTED: "interrupted"}[code]
    failing = "".join(f"; seed {one.seed}: {one.verdict}" for one in tally.failures)
    return code, f"{verdict}, {tally.seeds:,} seeds{failing}"


def run_all_levels(given: argparse.Namespace) -> int:
    """Run each level in each mode for an equal share of the time left; return the exit code."""
    levels, start_s = sim.levels.combinations(), time.monotonic()
    worst = CLEAN
    summary: list[str] = []
    for done, (level, mode) in enumerate(levels):
        name = sim.levels.title(level, mode)
        one = argparse.Namespace(**vars(given) | {"level": level, "mode": mode})
        if given.minutes is not None:
            left = given.minutes - (time.monotonic() - start_s) / 60
            one.minutes = max(left / (len(levels) - done), _SHARE_MINUTES_MIN)
        print(f"level {name} ({done + 1} of {len(levels)})", flush=True)
        code, text = try_level(one)
        worst = max(worst, code)
        summary.append(f"{name}: {text}")
        if code == INTERRUPTED:
            break
    print("", *summary, sep="\n")
    return worst


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the command line."""
    given = make_parser().parse_args(arguments)
    try:
        check_arguments(given)
        return run_all_levels(given) if given.level == "all" else run_level(given)[0]
    except (BadUsage, UnsupportedPython) as error:
        print(f"sim.swarm: {error}", file=sys.stderr)
        return USAGE


if __name__ == "__main__":
    sys.exit(ended(main))
