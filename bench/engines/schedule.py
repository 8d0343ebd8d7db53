"""Run the trials: in rotated order, each in its own process, all within a time limit."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from time import monotonic, sleep
from typing import TypeVar

import msgspec

from bench.engines.catalog import Contender
from bench.engines.results import Trial
from bench.engines.trial import RESULT_FILE, Samples
from bench.harness.deployment import ROOT, BenchmarkError
from bench.harness.machine import CpuShare
from bench.harness.raw import RawWrites
from bench.harness.stats import p50

T = TypeVar("T")

TRIAL_TIMEOUT_S = 120.0
FAILURES_MAX = 2
"""An engine gets no more trials after this many failures, so that it cannot use up the time."""
WINDOW_S_MIN = 0.2
FLOOR_WRITES = 300

RunTrial = Callable[[Contender, float, int, float], Trial]
"""Takes the engine, the window, the round's number and a timeout. Raises `BenchmarkError`."""


def rotated[T](items: Sequence[T], round_number: int, rounds: int) -> list[T]:
    """Return the order of a round. The starting points are spread evenly over the items."""
    shift = round_number * max(len(items), rounds) // rounds % max(1, len(items))
    return [*items[shift:], *items[:shift]]


def fitted_window(window_s: float, round_s: float, measuring_s: float, allowed_s: float) -> float:
    """Shorten the window if a round like the last one would take longer than allowed."""
    if round_s <= allowed_s or not measuring_s:
        return window_s
    scale = (allowed_s - (round_s - measuring_s)) / measuring_s
    return max(min(window_s, WINDOW_S_MIN), window_s * scale)


def run_rounds(
    contenders: Sequence[Contender], run: RunTrial, *, rounds: int, window_s: float, limit_s: float
) -> Iterator[tuple[Contender, Trial | str]]:
    """Yield each trial as it ends, or the reason why it has no result."""
    deadline = monotonic() + limit_s
    failures = dict.fromkeys(contenders, 0)
    for number in range(rounds):
        began, measuring_s = monotonic(), 0.0
        for contender in rotated(contenders, number, rounds):
            outcome: Trial | str
            if failures[contender] >= FAILURES_MAX:
                outcome = f"trial {number + 1} was skipped after {FAILURES_MAX} failures"
            elif (left_s := deadline - monotonic()) <= 0:
                outcome = f"trial {number + 1} was skipped at the time limit"
            else:
                try:
                    outcome = run(contender, window_s, number, min(left_s, TRIAL_TIMEOUT_S))
                    measuring_s += outcome.samples.measuring_s
                except BenchmarkError as error:
                    failures[contender] += 1
                    outcome = f"trial {number + 1} failed: {error}"
            yield contender, outcome
        if rounds_left := rounds - number - 1:
            allowed_s = 0.95 * (deadline - monotonic()) / rounds_left
            window_s = fitted_window(window_s, monotonic() - began, measuring_s, allowed_s)


class TrialRunner:
    """Run a trial in a new directory, with the disk floor measured before and after it."""

    def __init__(self, place: Path, cache: Path) -> None:
        self._place, self._cache = place, cache

    def __call__(self, contender: Contender, window_s: float, seed: int, timeout_s: float) -> Trial:
        sdk = contender.sdk
        python = self._cache / sdk.name / "bin" / "python" if sdk else sys.executable
        arguments = (contender.name, self._cache, window_s, seed)
        command = [python, "-m", "bench.engines.trial", *arguments]
        return Trial(*self.run(command, Samples, timeout_s))

    def run(
        self, command: Sequence[object], kind: type[T], timeout_s: float
    ) -> tuple[T, float, float]:
        """Run a command that writes `RESULT_FILE` in its working directory.

        Return that result, the disk floor in µs, and the share of the CPUs that others used.
        """
        floor_ns, share = self._floor_ns(), CpuShare()
        with tempfile.TemporaryDirectory(dir=self._place, prefix=".fusee-bench-") as name:
            directory = Path(name)
            _run_process_group(list(map(str, command)), directory, timeout_s)
            result = msgspec.json.decode((directory / RESULT_FILE).read_bytes(), type=kind)
        foreign_cpu = share.foreign()
        return result, p50(floor_ns + self._floor_ns()) / 1000, foreign_cpu

    def _floor_ns(self) -> list[int]:
        with (
            tempfile.TemporaryDirectory(dir=self._place, prefix=".fusee-bench-") as name,
            RawWrites(Path(name)) as raw,
        ):
            return raw.write(FLOOR_WRITES)


def _environment(directory: Path) -> dict[str, str]:
    """Return a trial's environment. None of the user's engine, proxy or cloud settings get in."""
    return {
        **{name: os.environ[name] for name in ("PATH", "LD_LIBRARY_PATH") if name in os.environ},
        "HOME": str(directory),
        "LC_ALL": "C.UTF-8",
        "PYTHONPATH": str(ROOT),
        "PYTHONSAFEPATH": "1",
        "DO_NOT_TRACK": "1",
        "TEMPORAL_VERSION_CHECK_DISABLED": "1",
        "AWS_EC2_METADATA_DISABLED": "true",
    }


def _run_process_group(command: list[str], directory: Path, timeout_s: float) -> None:
    """Run a trial's process. However it ends, none of its servers is left running."""
    log = directory / "trial.log"
    with log.open("wb") as output:
        try:
            process = subprocess.Popen(
                command,
                cwd=directory,
                env=_environment(directory),
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
            )
        except OSError as error:
            raise BenchmarkError(f"{error}; delete the cache to install again") from error
    try:
        code = process.wait(timeout_s)
    except subprocess.TimeoutExpired:
        raise BenchmarkError(f"no result within {timeout_s:.0f} s") from None
    finally:
        if process.poll() != 0:
            _end_process_group(process)
    if code:
        tail = log.read_text(errors="replace").strip().splitlines()[-12:]
        raise BenchmarkError("\n".join([f"exit code {code}", *tail]))


def _end_process_group(process: subprocess.Popen[bytes]) -> None:
    """Ask the processes of a trial to end, and kill those that are left after two seconds."""
    with suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGTERM)
        for _ in range(20):
            sleep(0.1)
            process.poll()
            os.killpg(process.pid, 0)  # Raises once the group is empty.
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()
