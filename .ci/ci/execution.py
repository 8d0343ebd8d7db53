"""Run stages one after the other, so that no test with a real clock competes with another stage.

A stage that fails does not stop the later ones. The end of its output is repeated before the
summary, where a log that keeps only its last lines still has it.
"""

from __future__ import annotations

import math
import os
import subprocess
import sys
import time
from collections import deque
from dataclasses import dataclass
from threading import Thread
from typing import IO, TYPE_CHECKING

from ci import CACHE, ROOT, record
from ci.plan import expect_minutes
from ci.times import append_times, find_reports
from ci.tools import MissingTool, find_versions

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from ci.stage import Stage

REPEATED_LINES = 40
REPEATED_WIDTH = 300
LAST_OUTPUT_S = 5.0
"""How long to read after a stage has ended. A process that it left behind keeps the pipe open."""


@dataclass(frozen=True)
class Result:
    """How one stage ended."""

    stage: Stage
    verdict: str
    has_passed: bool
    seconds: float | None = None
    """The time of its command, if that ran."""
    last_lines: Sequence[str] = ()

    def __str__(self) -> str:
        line = f"== {self.stage.name:<20} {self.verdict}"
        if self.seconds is None:
            return line
        return f"{line} in {_clock(self.seconds)} (usually {_clock(self.stage.minutes * 60)})"


def run_stages(
    stages: Sequence[Stage], required: Collection[Stage], minutes_max: float = math.inf
) -> bool:
    """Run the stages, print their output and a summary, and return whether none has failed.

    A stage that is not `required` does not run if it has passed with the same inputs, or if it
    might end after `minutes_max`.
    """
    started = time.monotonic()
    results: list[Result] = []
    omitted: list[str] = []
    for stage in stages:
        elapsed = (time.monotonic() - started) / 60
        usual = sum(each.stage.minutes for each in results if each.seconds is not None)
        has_time = elapsed + expect_minutes(stage, elapsed, usual) <= minutes_max
        if result := _check(stage, is_required=stage in required, has_time=has_time):
            results.append(result)
            print(result, flush=True)
        else:
            omitted.append(stage.name)
    for each in results:
        if each.last_lines and not each.has_passed:
            print(f"\n== {each.stage.name} failed after these lines:", *each.last_lines, sep="\n")
    print("", *results, f"== total: {_clock(time.monotonic() - started)}", sep="\n")
    if omitted:
        print("These stages also cover the change, but did not fit: .ci/run", *omitted)
    return all(each.has_passed for each in results)


def _check(stage: Stage, *, is_required: bool, has_time: bool) -> Result | None:
    """Return the result of a stage, or None if there is no time for it."""
    try:
        versions = find_versions(stage)
    except MissingTool as missing:
        result = Result(stage, f"NOT CHECKED: it needs {missing}", has_passed=False)
        return result if is_required or has_time else None
    files = record.digest_files(stage)
    if not is_required and record.has_passed(stage, files, versions):
        return Result(stage, "passed before with the same inputs", has_passed=True)
    if not is_required and not has_time:
        return None
    result = _run(stage)
    if not result.has_passed:
        record.remove_passes(stage)
    elif record.digest_files(stage) == files:  # Otherwise it is unknown which files it saw.
        record.add_pass(stage, files, find_versions(stage))  # It may have installed some.
    return result


def _run(stage: Stage) -> Result:
    print(f"== {stage.name}: {stage.command}", flush=True)
    times = CACHE / "times" / f"{stage.name}.tsv"
    times.parent.mkdir(parents=True, exist_ok=True)
    times.unlink(missing_ok=True)
    reports = find_reports()
    # .ci/missing and tests/support/durations.py read these.
    variables = os.environ | {"CI_NEEDS_ALL_TOOLS": "1", "CI_TEST_TIMES": str(times)}
    variables["PIP_DISABLE_PIP_VERSION_CHECK"] = "1"
    # Without cached bytecode, each of the thousand processes that the tests start compiles anew.
    variables.pop("PYTHONDONTWRITEBYTECODE", None)
    for name in ("MAKEFLAGS", "MAKELEVEL", "MFLAGS"):  # `make check` runs a stage as CI does.
        variables.pop(name, None)
    started = time.monotonic()
    last_lines: deque[str] = deque(maxlen=REPEATED_LINES)
    process = subprocess.Popen(
        ["bash", "-c", stage.command],
        cwd=ROOT,
        env=variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
    )
    reader = Thread(target=_copy_output, args=(process.stdout, last_lines), daemon=True)
    reader.start()
    exit_code = process.wait()
    reader.join(LAST_OUTPUT_S)
    append_times(times, reports)
    verdict = f"FAILED with exit code {exit_code}" if exit_code else "passed"
    return Result(stage, verdict, not exit_code, time.monotonic() - started, list(last_lines))


def _copy_output(output: IO[str], last_lines: deque[str]) -> None:
    with output:
        for line in output:
            sys.stdout.write(line)
            sys.stdout.flush()
            last_lines.append(line.rstrip("\n")[:REPEATED_WIDTH])


def _clock(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes}:{rest:02}"
