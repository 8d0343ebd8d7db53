"""Measure how each deliberate bug is caught: by its scenario, and after how many random seeds.

A seed counts as a catch only if it passes without the bug. A timeout counts only for a bug that
declares a hang, because a slow machine would otherwise catch every bug.
"""

from __future__ import annotations

import re
import statistics
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, as_completed
from dataclasses import dataclass, field, replace
from threading import Event
from typing import TYPE_CHECKING

import sim.bugs
import sim.levels
from sim.job import Job, SeedOptions
from sim.runner import Campaign, Worker, has_timed_out, run_once

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from fusee.testing.world.outcome import SeedOutcome
    from sim.bugs import Bug

START_DISTANCE = 1_000_000
RECHECK_EVERY = 10
SCENARIO_S_MAX = 120.0
SEED_S_MAX = 60.0
TIMEOUTS_MAX = 3
"""A search for a bug that declares no hang gives up when this many seeds have timed out."""
OUTDATED = re.compile(r"\b(?:Attribute|Import|ModuleNotFound|Name|Type|UnboundLocal)Error\b.*")
"""What a bug raises whose own text no longer fits the code around it: anything would catch that."""


@dataclass(slots=True)
class Row:
    """The measurements of one bug."""

    bug: Bug
    by_scenario: str
    """ "caught", "missed", or what went wrong."""
    seeds: list[int | None] = field(default_factory=list)
    """Of each start, how many seeds it took; None when none of them caught it."""
    headline: str = ""
    tried: int = 0

    @property
    def median(self) -> float | None:
        """Return the median number of seeds, None when less than half of the starts caught it."""
        found = [float("inf") if count is None else count for count in self.seeds]
        median = statistics.median_low(found) if found else float("inf")
        return None if median == float("inf") else median

    @property
    def is_caught(self) -> bool:
        """Whether the bug is caught by everything that was tried."""
        is_seen = not self.seeds or any(count is not None for count in self.seeds)
        return self.by_scenario == "caught" and (is_seen or bool(self.bug.equivalent))

    def cells(self) -> tuple[str, ...]:
        """Return the row as text."""
        median = self.median
        seeds = (
            "-" if not self.seeds else f">{self.tried:,}" if median is None else f"{median:,.0f}"
        )
        hits = f"{sum(count is not None for count in self.seeds)}/{len(self.seeds)}"
        say = self.headline or self.bug.equivalent
        level = sim.levels.title(self.bug.level, self.bug.mode)
        return (self.bug.name, level, self.by_scenario, seeds, hits, say[:90])


HEADER = ("bug", "level", "scenario", "median seeds", "starts", "how it was first seen")


def table(rows: Iterable[Row]) -> str:
    """Return rows as a table in Markdown."""
    cells = [HEADER, tuple("---" for _ in HEADER), *(row.cells() for row in rows)]
    return "\n".join("| " + " | ".join(row) + " |" for row in cells)


def declares_hang(bugs: str) -> bool:
    """Whether one of the bugs "a+b" says that it blocks its process."""
    return any(bug.hangs for bug in sim.bugs.load_all(bugs))


def play_scenario(name: str, bugs: str) -> str:
    """Play a scenario with bugs in a fresh process: "caught", "missed", or an error."""
    command = [sys.executable, "-m", "sim.scenarios", name, "--bug", bugs]
    try:
        ended = subprocess.run(
            command, capture_output=True, text=True, check=False, timeout=SCENARIO_S_MAX
        )
    except subprocess.TimeoutExpired:
        if declares_hang(bugs):
            return "caught"
        return f"error: timed out after {SCENARIO_S_MAX:g} s, and the bug does not declare a hang"
    return verdict_of(ended.returncode, ended.stdout + ended.stderr)


def verdict_of(exit_code: int, output: str) -> str:
    """Return what the end of a scenario says of its bug: "caught", "missed", or an error."""
    if outdated := OUTDATED.search(output):
        return f"error: the bug is outdated: {outdated[0]}"
    return {0: "missed", 1: "caught"}.get(exit_code) or f"error: {output.strip()[-200:]}"


def seeds_to_catch(
    bug: Bug, start: int, seeds: int, stops: Event | None = None
) -> tuple[int | None, str]:
    """Return how many seeds from a start on it takes, and what the first catch said.

    Without a catch, return None, and a note if seeds have timed out.
    """
    found: list[SeedOutcome] = []
    good = Job(bug.level, mode=bug.mode)
    bad = replace(good, bug=bug.name, seed_s_max=SEED_S_MAX)
    sound: Worker | None = None
    position, timeouts = start, 0
    while position < start + seeds and timeouts < TIMEOUTS_MAX:
        found.clear()
        stopped_at = _first_failure(bad, range(position, start + seeds), found, stops)
        if stopped_at is None:
            break
        seed = found[0].seed
        position = seed + 1
        if has_timed_out(found[0]) and not bug.hangs:
            timeouts += 1
            continue
        if sound is None:
            sound = Worker(good)
        outcome, sound = run_once(sound, seed, SeedOptions())
        if outcome.is_clean:
            sound.close()
            return seed - start + 1, found[0].violations[0] if found[0].violations else ""
    if sound is not None:
        sound.close()
    note = f"{timeouts} seeds timed out, and the bug does not declare a hang"
    return None, note if timeouts else ""


def _first_failure(
    job: Job, seeds: range, found: list[SeedOutcome], stops: Event | None
) -> int | None:
    def on_outcome(outcome: SeedOutcome) -> None:
        if not outcome.is_clean:
            found.append(outcome)
            campaign.is_stopping = True

    campaign = Campaign(job, seeds, workers=1, recheck_every=RECHECK_EVERY, on_outcome=on_outcome)

    def tick() -> None:
        if stops is not None and stops.is_set():
            campaign.is_stopping = True

    campaign.run(tick)
    return found[0].seed if found else None


def measure(
    bugs: Iterable[Bug],
    *,
    seeds: int,
    starts: int,
    jobs: int,
    on_row: Callable[[Row], None],
) -> list[Row]:
    """Measure every bug; call `on_row` with each result as it arrives."""
    stops = Event()

    def one(bug: Bug) -> Row:
        row = Row(bug, play_scenario(bug.scenario, bug.name), tried=seeds)
        if seeds and not bug.equivalent:
            for number in range(starts):
                if stops.is_set():
                    break
                start = number * START_DISTANCE
                count, said = seeds_to_catch(bug, start, seeds, stops)
                row.seeds.append(count)
                row.headline = row.headline or "".join(said.splitlines()[:1])
        return row

    rows: list[Row] = []
    with ThreadPoolExecutor(jobs) as pool:
        try:
            for done in as_completed([pool.submit(one, bug) for bug in bugs]):
                rows.append(done.result())
                on_row(rows[-1])
        except BaseException:
            stops.set()
            pool.shutdown(wait=False, cancel_futures=True)
            raise
    return sorted(rows, key=lambda row: row.bug.name)


def notice(bug: Bug) -> str:
    """Say how the bug of a checker is noticed: "noticed ...", or "unnoticed ...".

    Either the sound product is blamed in a scenario, or a bug of the product gets away in the
    scenario that is there to catch it. Each turns the tests red.
    """
    if bug.noticed.startswith("canary:"):
        canary = sim.bugs.load(bug.noticed.removeprefix("canary:"))
        said = play_scenario(canary.scenario, f"{canary.name}+{bug.name}")
        expected, how = "missed", f"{canary.name} gets away"
    else:
        said = play_scenario(bug.scenario, bug.name)
        expected, how = "caught", "it blames a sound log"
    return f"noticed: {how}" if said == expected else f"unnoticed: {said}"
