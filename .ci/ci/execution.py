"""Run stages one after the other, so that no test with a real clock competes with another stage.

A stage that fails does not stop the later ones. The end of its output is repeated before the
summary, where a log that keeps only its last lines still has it.
"""

from __future__ import annotations

import subprocess
import sys
import time
from collections import deque
from dataclasses import dataclass
from threading import Thread
from typing import IO, TYPE_CHECKING

from ci import ROOT

if TYPE_CHECKING:
    from collections.abc import Sequence

    from ci.stages import Stage

REPEATED_LINES = 40
REPEATED_WIDTH = 300
LAST_OUTPUT_S = 5.0
"""How long to read after a stage has ended. A process that it left behind keeps the pipe open."""


@dataclass(frozen=True)
class Result:
    """How one stage ended."""

    stage: Stage
    exit_code: int
    seconds: float
    last_lines: list[str]

    def __str__(self) -> str:
        verdict = "FAILED" if self.exit_code else "passed"
        times = f"{_clock(self.seconds)} (usually {_clock(self.stage.minutes * 60)})"
        return f"== {self.stage.name:<16} {verdict} in {times}"


def run_stages(stages: Sequence[Stage]) -> bool:
    """Run the stages, print their output and a summary, and return whether all have passed."""
    results: list[Result] = []
    for stage in stages:
        print(f"== {stage.name}: {stage.command}", flush=True)
        results.append(_run(stage))
        print(results[-1], flush=True)
    failures = [result for result in results if result.exit_code]
    for each in failures:
        print(f"\n== {each.stage.name} ended with exit code {each.exit_code} after these lines:")
        print(*each.last_lines, sep="\n")
    print("", *results, f"== total: {_clock(sum(each.seconds for each in results))}", sep="\n")
    return not failures


def _run(stage: Stage) -> Result:
    started = time.monotonic()
    last_lines: deque[str] = deque(maxlen=REPEATED_LINES)
    process = subprocess.Popen(
        ["bash", "-c", stage.command],
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
    )
    reader = Thread(target=_copy_output, args=(process.stdout, last_lines), daemon=True)
    reader.start()
    exit_code = process.wait()
    reader.join(LAST_OUTPUT_S)
    return Result(stage, exit_code, time.monotonic() - started, list(last_lines))


def _copy_output(output: IO[str], last_lines: deque[str]) -> None:
    with output:
        for line in output:
            sys.stdout.write(line)
            sys.stdout.flush()
            last_lines.append(line.rstrip("\n")[:REPEATED_WIDTH])


def _clock(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02}"
