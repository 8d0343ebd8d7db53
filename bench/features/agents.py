"""Measure what Fusee adds to an agent of each framework: its CPU time, and its journal.

bench/METHOD.md has the method, and `bench.agent_loops` the conversation.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from bench.agent_loops import FRAMEWORKS
from bench.engines.queues import FUSEE
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.rows import Limit, Row
from bench.harness.stats import p50, spread

TURNS, TURNS_QUICK = 50, 5
LONG_TURNS, LONG_TURNS_QUICK = 500, 20
PAIRS = 7

Samples = dict[str, list[dict[str, float]]]


def trial(
    framework: str,
    engine: str,
    place: Path,
    pairs: int,
    turns: int,
    *,
    python: Path | str = sys.executable,
    cache: Path = ROOT,
) -> Samples:
    """Return the samples of `bench.agent_loops.trial`, from a new process on a new directory."""
    with tempfile.TemporaryDirectory(dir=place) as directory:
        arguments = map(str, (framework, engine, directory, cache, pairs, turns))
        command = [python, "-m", "bench.agent_loops.trial", *arguments]
        done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if done.returncode:
        raise BenchmarkError(f"a trial of {framework} on {engine} failed: {done.stderr[-2000:]}")
    return json.loads(done.stdout.splitlines()[-1])


def cpu_row(framework: str, samples: Samples, turns: int) -> Row:
    """Return the CPU time of the durable conversation over that of the plain one."""
    plain, durable = ([one["cpu"] for one in samples[side]] for side in ("plain", "durable"))
    ratios = [ours / theirs for ours, theirs in zip(durable, plain, strict=True)]
    return Row(
        f"agent_cpu_{framework}",
        f"{FRAMEWORKS[framework]}: CPU of {turns} turns, relative to the agent without Fusee",
        spread(ratios),
        {"ratio": p50(ratios)},
        [Limit("ratio", "", at_most=2)],
        [f"{p50(durable) * 1000:.0f} ms against {p50(plain) * 1000:.0f} ms; aim 1.5"],
    )


def journal_row(framework: str, short: Samples, long: Samples, turns: int, long_turns: int) -> Row:
    """Return the journal's bytes for a turn of the long conversation, over those of the short."""
    (sample,) = long["durable"]
    turn_bytes = sample["journal_bytes"] / long_turns
    ratio = turn_bytes / (short["durable"][0]["journal_bytes"] / turns)
    return Row(
        f"agent_journal_{framework}",
        f"{FRAMEWORKS[framework]}: journal per turn at {long_turns} turns, relative to {turns}",
        f"{ratio:.2f} ({turn_bytes / 1024:.1f} KiB a turn)",
        {"ratio": ratio, "turn_bytes": turn_bytes},
        [Limit("ratio", "", at_most=1.25)],
        [f"1 is linear; the {long_turns} turns took {sample['cpu']:.1f} s of CPU"],
    )


def measure(place: Path, *, quick: bool) -> list[Row]:
    """Return two rows for each framework."""
    pairs, turns = (1, TURNS_QUICK) if quick else (PAIRS, TURNS)
    long_turns = LONG_TURNS_QUICK if quick else LONG_TURNS
    shorts = [trial(framework, FUSEE, place, pairs, turns) for framework in FRAMEWORKS]
    with ThreadPoolExecutor() as pool:  # Only bytes count, so these may compete for the CPU.
        longs = pool.map(lambda one: trial(one, FUSEE, place, 0, long_turns), FRAMEWORKS)
    rows: list[Row] = []
    for framework, short, long in zip(FRAMEWORKS, shorts, longs, strict=True):
        rows.append(cpu_row(framework, short, turns))
        rows.append(journal_row(framework, short, long, turns, long_turns))
    return rows
