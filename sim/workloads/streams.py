"""A workload of streams: clients start runs that write, disturb them, and read what they write.

A reader takes a few entries from any engine, loses some replies, and resumes from its last offset.
When all runs have ended, each stream is read again. `sim.checkers.streams` has the rules.

Some seeds begin at an old format level. Their first runs write only after the upgrade, or try to
write before it.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import fusee.client.streams  # noqa: F401 - a planted bug needs its module loaded
from fusee.base.errors import FuseeError, RunNotFound, WorkflowFinished
from fusee.base.format_levels import NEWEST_LEVEL
from fusee.base.limits import MIB
from fusee.executor.items import CROWD
from fusee.io.encryption.keys import cipher_of
from fusee.log.segment import SegmentSizes
from fusee.record.items import place_of
from fusee.record.kinds import Status
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.seeds import stream
from fusee.values.failure.encode import decode_failure
from sim.checkers.streams import Cursor, ReaderChecker, wrong_entries
from sim.model import upgrade
from sim.model.old_runs import old_id, run_level_of
from sim.workloads.schedules import keys_of
from sim.workloads.stream_writers import (
    ASK,
    NOTE,
    STEP_PLAN,
    STREAMS,
    UPGRADED,
    Plan,
    Program,
    RemoteWriters,
    Writers,
)

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Iterable

    from fusee.embed.engine import Engine
    from fusee.embed.run_handle import Run
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.outcome import SeedOutcome
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

ACTIONS: Final = (
    "cancel", "delete", "latest", "pause-run", "reset-run", "retry-run", "signal", "terminate",
    "update",
)  # fmt: skip
FAMILIES: Final = (*ACTIONS, "child", "continue", "crowd", "large", "remote", upgrade.FAMILY)
"""What `--without` can turn off."""
POLLS_MAX: Final = 1_000
LARGE_BYTES: Final = 9_000
"""Such an item has a group of its own, two fill a page, and eight make their writer wait."""


class StreamWorkload:
    """The application and the clients of a seed. Every fourth seed encrypts."""

    def __init__(self, seed: int, without: frozenset[str], life_s: float) -> None:
        """The starts are spread over about `life_s` seconds."""
        self.first_level = upgrade.first_level(seed, without)
        self.keys = keys_of(seed)
        self._seed = seed
        self._random = stream(seed, "streams")
        self._without = without
        self._life_s = life_s
        self._has_pool = seed % 3 == 1 and "remote" not in without
        self._has_large = seed % 7 == 5 and "large" not in without
        self._count = 0
        self._is_upgraded = self.first_level == NEWEST_LEVEL

    def enlarge_segments(self, machines: Iterable[Any]) -> None:
        """Let the large items of several writers fit one segment, as they do at the real sizes."""
        for machine in machines if self._has_large else ():
            old = machine.settings.sizes
            sizes = SegmentSizes(old.first_bytes, max(old.next_bytes, 2 * MIB), old.kept_bytes)
            machine.settings = replace(machine.settings, sizes=sizes)

    def workflows(self, service: Service) -> list[Workflow[Any, Any]]:
        """Create the application, and return its workflows."""
        self.writers = Writers(service)
        return [self.writers.workflow]

    def clients(self, gateway: Any, ledger: Ledger, planned: upgrade.Upgrade) -> list[Any]:
        """Return the clients. `gateway` is a `World`, or the `Callers` of a group."""
        self._gateway, self._ledger, self._upgrade = gateway, ledger, planned
        self.readers = ReaderChecker(ledger)
        random = stream(self._seed, "step workers")
        cipher = cipher_of(self.keys, random.randbytes) if self.keys else None
        self.pool = RemoteWriters(self.writers, gateway, ledger, random, cipher, self._life_s / 10)
        return [self]

    async def work(self, calls: int) -> None:
        """Follow some runs to their ends, and then read the streams of all runs once more."""
        if self._has_pool:
            self.pool.start()
        if not self._is_upgraded:
            await self._upgrade_under_runs()
        await asyncio.gather(*(self._follow_new_run() for _ in range(calls // 7)))
        await self.read_all()
        self.pool.stop()

    async def read_all(self) -> None:
        """Wait until all runs have ended and the run stores have them. Then read each stream."""
        pause_s = 0.02
        for _ in range(POLLS_MAX):
            facts = self._ledger.facts
            if not (open_runs := [run for run in facts.started if run not in facts.closed]):
                break
            for run in open_runs:  # A call that was given up may have paused it later.
                await self.call(run.rpartition("/")[0], lambda one: one.resume())
            await self._gateway.sleep(pause_s := min(1.2 * pause_s, self._life_s))
        else:
            raise Stuck(f"the runs {open_runs} do not end")
        await self._gateway.sleep(min(2.0, self._life_s / 2))
        cursors = [
            Cursor(one, each.name) for one in facts.newest if one.strip() for each in STREAMS
        ]
        await asyncio.gather(*(self.read(cursor, is_eager=True) for cursor in cursors))

    def check(self) -> None:
        """Check the finished seed."""
        facts = self._ledger.facts
        for text in wrong_entries(facts, self.writers.calls):
            self._ledger.blame(text)
        for run, end in facts.closed.items():
            if end.status == Status.FAILED and b"Declined" not in end.payload:
                self._ledger.blame(f"{run} has failed: {decode_failure(end.payload)!r}")

    def with_counters(self, outcome: SeedOutcome) -> SeedOutcome:
        """Add to an outcome how much the seed has written and read."""
        values = [one.value for entries in self._ledger.facts.entries.values() for one in entries]
        restarts, read = values.count(None), self.readers.count
        counters = {"items": len(values) - restarts, "restarts": restarts, "read": read}
        return replace(outcome, counters=outcome.counters | counters)

    # ------------------------------------------------------------ programs

    def _draws(self, chance: float, family: str = "") -> bool:
        return self._random.random() < chance and family not in self._without

    def _seconds(self) -> float:
        return round(0.001 + self._random.random() ** 2 * self._life_s / 8, 6)

    def _name(self, kind: str) -> str:
        self._count += 1
        return f"{kind}-{self._count}"

    def _program(self, depth: int = 0) -> Program:
        program: Program = []
        for kind in self._random.choices(["say", "steps", "sleep"], [2, 4, 1], k=4 - depth):
            if kind == "steps":
                program.append([kind, [self._plan() for _ in range(1 + self._draws(0.3))]])
            else:
                program.append([kind, self._seconds() if kind == "sleep" else self._name("say")])
        if self._draws(0.04, "crowd"):
            plan = self._plan() | {"kind": "async", "padding": 0, "failures": 0}
            program.insert(1, ["steps", [plan] * CROWD])
        if depth < 2 and self._draws(0.15, "child"):
            program.insert(1, ["child", [self._name("child"), self._program(2)]])
        if depth < 2 and self._draws(0.3, "continue"):
            program.append(["continue", self._program(depth + 1)])
        elif self._draws(0.2, "retry-run"):
            program.append(["fail", self._plan() | {"failures": 1, "attempts": 1}])
        return program

    def _plan(self) -> Plan:
        random = self._random
        kind = random.choice(["async", "async", "sync", *["remote"] * 2 * self._has_pool])
        is_large = self._has_large and self._draws(0.2)
        # A simulated thread cannot wait, so it must not fill its buffer.
        counts = [0, 1, 3, 5] if kind == "sync" or not is_large else [3, 12]
        return STEP_PLAN | {
            "kind": kind,
            "writes": [random.choices([0, 0, 1], k=random.choice(counts)) for _ in range(3)],
            "pause_s": random.choice([0.0, 0.0001, self._seconds() / 4, self._seconds() / 4]),
            "idle_s": random.choice([0.0, 2 * self._seconds()]),
            "padding": LARGE_BYTES * is_large,
            "failures": random.choice([0, 0, 1, 3]),
            "timeout_s": self._seconds() if self._draws(0.2) else 0.0,
            "cancel_s": self._seconds() if self._draws(0.15) else 0.0,
            "on_cancel": random.choice(["wait", "abandon"]),
            "is_stubborn": self._draws(0.4),
            "leaves_task": self._draws(0.2),
            "is_read_only": kind != "remote" and self._draws(0.15),
        }

    # ------------------------------------------------------------ clients

    async def _attempt(self, make: Callable[[Engine], Awaitable[Any]], *allowed: type) -> Any:
        """Repeat a call until it has a reply. Return its result, or an error that it may have."""
        while (answer := await self._gateway.attempt(make, lambda *_: None)) is None:
            await self._gateway.sleep(0.01)
        value, error = answer
        if error is not None and not isinstance(error, (FuseeError, TimeoutError, *allowed)):
            raise error
        return value if error is None else error

    async def call(self, workflow_id: str, make: Callable[[Run[Any]], Awaitable[Any]]) -> Any:
        """Make a call to the newest run of an ID."""
        return await self._attempt(lambda e: make(e.get(self.writers.workflow, workflow_id)))

    async def start(self, workflow_id: str, program: Program) -> None:
        """Start the first run of an ID."""
        given = self.writers.workflow, workflow_id, program
        started = await self._attempt(lambda e: e.options(request_id=workflow_id).start(*given))
        if isinstance(started, Exception):
            raise started

    async def _upgrade_under_runs(self) -> None:
        """Keep runs of the old level open across the upgrade. The last one does not wait for it."""
        self._is_upgraded = True
        ids = [self._name(old_id(run_level_of(self._seed), "run")) for _ in range(3)]
        for workflow_id in ids:
            first = [["upgraded", None]] if workflow_id != ids[-1] else [["say", "too early"]]
            await self.start(workflow_id, first + self._program())
        await self._gateway.sleep(self._seconds())
        await self.upgrade()
        for workflow_id in ids:
            await self.call(workflow_id, lambda run: run.signal(UPGRADED, signal_id="once"))
        if "reset-run" not in self._without:
            await self._gateway.sleep(self._seconds())
            await self._act("reset-run", self._random.choice(ids))

    async def upgrade(self) -> None:
        """Raise the format level to the newest."""
        await self._upgrade.carry_out(self._gateway.sleep)
        entries = self._ledger.facts.entries
        self.readers.old_entries = {run: len(written) for run, written in entries.items()}

    async def _follow_new_run(self) -> None:
        random, workflow_id = self._random, self._name("run")
        await self._gateway.sleep(random.random() * self._life_s)
        await self.start(workflow_id, self._program())
        cursors = [Cursor(workflow_id, one.name, self._draws(0.8)) for one in STREAMS]
        readers = [asyncio.ensure_future(self.read(cursor)) for cursor in cursors]
        for action in random.choices([*ACTIONS, "reset-run", "signal", "update"], k=4):
            await self._gateway.sleep(self._seconds() / 2)
            if action not in self._without:
                await self._act(action, workflow_id)
        await asyncio.gather(*readers)

    async def _act(self, action: str, workflow_id: str) -> None:
        name, to = self._name(action), self._random.randint(1, 4)
        if action == "latest":
            await self.read_latest(Cursor(workflow_id, self._random.choice(STREAMS).name))
        elif action == "delete":
            ordinal = self._random.randint(1, self._ledger.facts.newest[workflow_id])
            self._ledger.deletable.add(f"{workflow_id}/{ordinal}")
            await self._attempt(lambda engine: engine.delete(workflow_id, ordinal))
        elif action == "signal":
            await self.call(workflow_id, lambda run: run.signal(NOTE, name, signal_id=name))
        elif action == "update":
            options = {"update_id": name, "timeout": self._life_s / 8}
            await self.call(workflow_id, lambda run: run.update(ASK, name, **options))
        elif action == "reset-run":
            await self.call(workflow_id, lambda run: run.reset(to=to, repeat_effects=True))
        elif action in ("pause-run", "retry-run") or self._draws(0.5):
            await self.call(workflow_id, lambda run: getattr(run, action.partition("-")[0])())
        if action == "pause-run":
            await self._gateway.sleep(self._seconds())
            await self.call(workflow_id, lambda run: run.resume())

    # ------------------------------------------------------------ readers

    def _first_run(self, engine: Engine, cursor: Cursor) -> Run[Any]:
        run = engine.get(self.writers.workflow, cursor.workflow_id)
        run.ordinal = 1
        return run

    async def read(self, cursor: Cursor, *, is_eager: bool = False) -> None:
        """Read a stream to its end, in calls that each resume from an offset."""
        for _ in range(POLLS_MAX):
            count = self._random.choice([10, 1000] if is_eager else [1, 2, 5, 1000])
            reply = await self._attempt(partial(self._read_some, cursor, count), ValueError)
            if reply is None:
                return
            if isinstance(reply, Exception):
                self._check_refusal(cursor, reply)
                return
            if reply == cursor:  # A call that was given up may have paused the run.
                await self.call(cursor.workflow_id, lambda run: run.resume())
            cursor = reply
            await self._gateway.sleep(0 if is_eager else self._seconds() / 8)
        raise Stuck(f"reading does not end at {cursor}")

    async def _read_some(self, cursor: Cursor, count: int, engine: Engine) -> Cursor | None:
        """Return the cursor after some entries or some time, or None at the end of the stream."""
        started = set(self._ledger.facts.started)
        entries = self._first_run(engine, cursor).read(
            cursor.stream, after=cursor.offset or None, restarts=cursor.has_restarts
        )
        for _ in range(count):
            try:
                async with asyncio.timeout(self._life_s / 2):
                    entry = await anext(entries, None)
            except TimeoutError:
                break
            if entry is None:
                self.readers.on_end(cursor, started)
                return None
            self.readers.on_entry(cursor, entry)
            cursor = cursor.after(entry)
        return cursor

    async def read_latest(self, cursor: Cursor) -> None:
        """Ask for the newest item of a stream."""

        async def read(engine: Engine) -> None:
            known = self.readers.items(cursor)
            with suppress(TimeoutError, WorkflowFinished):
                run = self._first_run(engine, cursor)
                value = await run.latest(cursor.stream, timeout=self._life_s / 8)
                self.readers.on_latest(cursor, known, value)

        if error := await self._attempt(read):
            self._check_refusal(cursor, error)

    def _check_refusal(self, cursor: Cursor, error: Exception) -> None:
        """Only a deletion may end reading with an error."""
        first, newest = place_of(cursor.offset)[0], self._ledger.facts.newest[cursor.workflow_id]
        runs = {f"{cursor.workflow_id}/{ordinal}" for ordinal in range(first, newest + 1)}
        if not (isinstance(error, RunNotFound) and runs & self._ledger.facts.deleted):
            self._ledger.blame(f"a reader at {cursor} got {error!r}")
