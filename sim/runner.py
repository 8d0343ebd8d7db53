"""Run a campaign on worker processes: hand out seeds, collect outcomes, detect crashes and hangs.

A worker that dies or hangs counts as a failure of its current seed, and is replaced. Some seeds run
again in a worker with another hash seed, and must produce the same trace.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
import sys
import tempfile
import time
from collections import deque
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import msgspec

from fusee.testing.world.outcome import SeedOutcome, SeedVerdict
from sim.unsupported import UNSUPPORTED, UnsupportedPython

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sim.job import Job, SeedOptions

HASH_SEED, OTHER_HASH_SEED = "1", "2"
CHUNK_SEEDS = 8
_LOW_SEEDS = 4
"""A worker that has fewer left is handed more, so that it never waits."""
_LOW_SEEDS_AT_END = 2
"""The same for the last seeds, which go out one by one, so that the workers finish together."""
START_S_MAX = 60.0
"""How long a worker may take to import its level."""
_STACKS_S = 1.0
_TIMED_OUT = "this seed hangs: no outcome after"
_decode = msgspec.json.Decoder(SeedOutcome).decode


class WorkerFailed(Exception):
    """A worker could not start: the level cannot be imported, or the bug does not apply."""


class Worker:
    """One worker process and its outstanding seeds."""

    def __init__(self, job: Job, hash_seed: str = HASH_SEED, python: str = sys.executable) -> None:
        self.job = job
        self.python = python
        self.expected: deque[int] = deque()
        self.heard_at = time.monotonic()
        self._is_ready = False
        self._rest = b""
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115 - it lives as long as the worker
        command = [python, "-m", "sim.worker", "--level", job.level]
        if job.mode is not None:
            command += ["--mode", job.mode]
        if job.bug is not None:
            command += ["--bug", job.bug]
        self.process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._errors,
            env=os.environ | {"PYTHONHASHSEED": hash_seed},
        )
        assert self.process.stdout is not None
        os.set_blocking(self.process.stdout.fileno(), False)

    def fileno(self) -> int:
        """Return where it tells of outcomes; for select."""
        assert self.process.stdout is not None
        return self.process.stdout.fileno()

    def hand(self, seeds: range, ask: SeedOptions) -> None:
        """Let it run some seeds."""
        if not self.expected:
            self.heard_at = time.monotonic()
        self.expected.extend(seeds)
        request = {"from": seeds.start, "to": seeds.stop, "ask": ask.values()}
        assert self.process.stdin is not None
        with suppress(BrokenPipeError):  # It is dead, and will be found to be.
            self.process.stdin.write(msgspec.json.encode(request) + b"\n")
            self.process.stdin.flush()

    def read_outcomes(self) -> tuple[list[SeedOutcome], bool]:
        """Return what it has told since the last time, and whether it is still there."""
        assert self.process.stdout is not None
        outcomes: list[SeedOutcome] = []
        while True:
            data = self.process.stdout.read(1 << 16)
            if data is None:
                return outcomes, True
            if not data:
                return outcomes, False
            self.heard_at = time.monotonic()
            *lines, self._rest = (self._rest + data).split(b"\n")
            for line in lines:
                if not self._is_ready:
                    self._is_ready = True
                    continue
                outcome = _decode(line)
                assert outcome.seed == self.expected.popleft(), "outcomes come in order"
                outcomes.append(outcome)

    def hangs(self, now_s: float) -> bool:
        """Whether it owes an outcome for too long."""
        # A campaign at low priority raises the limit of a seed, and its workers start slowly too.
        limit_s = max(self.job.seed_s_max, 0 if self._is_ready else START_S_MAX)
        return bool(self.expected) and now_s - self.heard_at > limit_s

    def kill(self) -> None:
        """End it now; its stacks are written first."""
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGUSR1)
            with suppress(subprocess.TimeoutExpired):
                self.process.wait(_STACKS_S)
            self.process.kill()

    def close(self) -> None:
        """End it, and take back what it holds."""
        assert self.process.stdin is not None
        with suppress(BrokenPipeError):
            self.process.stdin.close()
        if self.expected:
            self.process.kill()
        try:
            self.process.wait(5)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        assert self.process.stdout is not None
        self.process.stdout.close()
        self._errors.close()

    def lost(self, how: str) -> SeedOutcome:
        """Return the outcome of the seed in which it was lost.

        Raises `WorkerFailed` or `UnsupportedPython` if the worker cannot run any seed.
        """
        code = self.process.wait()
        self._errors.seek(0)
        lines = self._errors.read().decode(errors="replace").splitlines()
        if not self._is_ready:
            raise WorkerFailed("\n".join(lines) or f"a worker ended with code {code}")
        if code == UNSUPPORTED:
            raise UnsupportedPython("\n".join(lines))
        seed = self.expected.popleft()
        if how == "died":
            text = f"the process of this seed died by signal {-code}"
            if code >= 0:
                text = f"the process of this seed ended with code {code}"
            return SeedOutcome(seed, SeedVerdict.CRASHED, (text,), trace=tuple(lines[-60:]))
        text = f"{_TIMED_OUT} {self.job.seed_s_max:g} s"
        return SeedOutcome(seed, SeedVerdict.STUCK, (text,), trace=tuple(lines[-60:]))


class Campaign:
    """Runs the seeds of one job on several workers, until they are done or it is stopped."""

    def __init__(
        self,
        job: Job,
        seeds: range,
        *,
        workers: int,
        recheck_every: int,
        on_outcome: Callable[[SeedOutcome], None],
        recheck_pythons: Sequence[str] = (sys.executable,),
    ) -> None:
        self.is_stopping = False
        self.rechecked = 0
        self._job = job
        self._next_seed, self._end_seed = seeds.start, seeds.stop
        self._worker_count = workers
        self._to_recheck = seeds[::recheck_every] if recheck_every else range(0)
        """These include the first seed, because a slow level may run only a few."""
        self._recheck_pythons = dict.fromkeys(recheck_pythons)
        self._on_outcome = on_outcome
        self._left: deque[range] = deque()
        """What a lost worker was handed and has not begun."""
        self._workers: list[Worker] = []
        self._checkers: dict[str, Worker] = {}
        """The worker that reruns seeds on each Python."""
        self._hashes: dict[Worker, dict[int, int]] = {}
        """For each of those workers, the first trace hash of the seeds that it still owes."""

    def run(self, tick: Callable[[], None], *, tick_s: float = 0.1) -> None:
        """Run to the end. `tick` is called often; it may set `is_stopping`."""
        try:
            self._workers = [Worker(self._job) for _ in range(self._worker_count)]
            while not self.is_stopping and self._feed():
                everybody = [*self._workers, *self._checkers.values()]
                readable, _, _ = select.select(everybody, [], [], tick_s)
                for worker in readable:
                    self._collect_outcomes(worker)
                now_s = time.monotonic()
                for worker in everybody:
                    if worker.hangs(now_s):
                        worker.kill()
                        self._lost(worker, "hangs")
                tick()
        finally:
            for worker in (*self._workers, *self._checkers.values()):
                worker.close()

    def running_seeds(self) -> set[int]:
        """Return the seed that each worker is in, or is about to begin."""
        return {worker.expected[0] for worker in self._workers if worker.expected}

    def _feed(self) -> bool:
        """Give work to who has none or little; return whether anything is under way."""
        is_ending = self._end_seed - self._next_seed <= 2 * CHUNK_SEEDS * self._worker_count
        low, size = (_LOW_SEEDS_AT_END, 1) if is_ending else (_LOW_SEEDS, CHUNK_SEEDS)
        for worker in self._workers:
            if len(worker.expected) < low and (chunk := self._next_chunk(size)) is not None:
                worker.hand(chunk, self._job.ask)
        return any(worker.expected for worker in (*self._workers, *self._checkers.values()))

    def _next_chunk(self, size: int) -> range | None:
        if self._left:
            return self._left.popleft()
        start, stop = self._next_seed, min(self._next_seed + size, self._end_seed)
        self._next_seed = stop
        return range(start, stop) if start < stop else None

    # ------------------------------------------------------------ hearing

    def _collect_outcomes(self, worker: Worker) -> None:
        outcomes, is_there = worker.read_outcomes()
        for outcome in outcomes:
            if worker in self._hashes:
                self._compare(worker, outcome)
            else:
                self._take(outcome)
        if not is_there and not self.is_stopping:
            self._lost(worker, "died")

    def _take(self, outcome: SeedOutcome) -> None:
        if self.is_stopping:
            return
        self._on_outcome(outcome)
        if outcome.is_clean and outcome.seed in self._to_recheck:
            for python in self._recheck_pythons:
                if python not in self._checkers:
                    self._checkers[python] = Worker(self._job, OTHER_HASH_SEED, python)
                checker = self._checkers[python]
                self._hashes.setdefault(checker, {})[outcome.seed] = outcome.trace_hash
                checker.hand(range(outcome.seed, outcome.seed + 1), self._job.ask)

    def _compare(self, checker: Worker, outcome: SeedOutcome) -> None:
        first = self._hashes[checker].pop(outcome.seed)
        self.rechecked += 1
        if outcome.trace_hash != first and not self.is_stopping:
            self._on_outcome(differing(outcome, first, checker.python))

    def _lost(self, worker: Worker, how: str) -> None:
        """Replace a worker; the seed that it was in is a finding, the others are run later."""
        if worker.expected or how == "died":
            outcome = worker.lost(how) if worker.expected else _ended_idle(worker)
            if not self.is_stopping:
                self._on_outcome(outcome)
        left, worker.expected = worker.expected, deque()
        worker.close()
        if worker in self._hashes:
            del self._checkers[worker.python], self._hashes[worker]
            return
        self._workers.remove(worker)
        self._left.extend(range(seed, seed + 1) for seed in left)
        if not self.is_stopping:
            self._workers.append(Worker(self._job))


def has_timed_out(outcome: SeedOutcome) -> bool:
    """Whether the real clock ended a seed, so that no checker has judged it."""
    return any(text.startswith(_TIMED_OUT) for text in outcome.violations)


def _ended_idle(worker: Worker) -> SeedOutcome:
    worker.expected.append(-1)
    return worker.lost("died")


def differing(outcome: SeedOutcome, first: int, python: str) -> SeedOutcome:
    """Return the finding that a seed is not the same in two processes."""
    text = (
        f"not deterministic: trace hash {first:#010x} with PYTHONHASHSEED={HASH_SEED},"
        f" {outcome.trace_hash:#010x} with PYTHONHASHSEED={OTHER_HASH_SEED} on {python}"
    )
    return SeedOutcome(
        outcome.seed, SeedVerdict.VIOLATION, (text, *outcome.violations), trace=outcome.trace
    )


def run_once(worker: Worker, seed: int, ask: SeedOptions) -> tuple[SeedOutcome, Any]:
    """Run one seed on a worker; return its outcome and the worker to use next."""
    worker.hand(range(seed, seed + 1), ask)
    while True:
        select.select([worker], [], [], 0.1)
        outcomes, is_there = worker.read_outcomes()
        if outcomes:
            return outcomes[0], worker
        hangs = worker.hangs(time.monotonic())
        if hangs:
            worker.kill()
        if hangs or not is_there:
            outcome = worker.lost("hangs" if hangs else "died")
            worker.close()
            return outcome, Worker(worker.job)
