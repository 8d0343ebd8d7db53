"""A workload of schedules: clients edit, pause, trigger and backfill them at random.

Clients also reset and delete finished runs, and in a group the runs expire, so only a schedule's
own memory keeps a time from firing twice. At the end a backfill must leave each time with a run.
"""

from __future__ import annotations

import asyncio
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Final, get_args

import fusee
import fusee.sdk.schedules.workflow_v1  # The registry would import it only during a seed.
from fusee import Context, Cron, Every
from fusee.base.durations import instant
from fusee.base.errors import FuseeError, ResetRefused, RunNotFound, ScheduleNotFound, StillRunning
from fusee.record.kinds import RETENTION_S
from fusee.record.schedules import SCHEDULE
from fusee.sdk.schedules.state import Overlap
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.seeds import stream
from sim.checkers.facts import TEST_KEY
from sim.checkers.schedules import wrong_starts

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger

FAMILIES: Final = ("backfill", "edit", "expire", "pause-schedule", "repeat", "reset-run", "trigger")
"""The client actions that `--without` can turn off."""
PAST_S: Final = 4
"""How far before the creation of a schedule backfills reach."""
POLLS_MAX: Final = 1_000


async def _job(ctx: Context, longest_s: float) -> str:
    """Take a random time, clean up slowly after a cancellation, and sometimes fail."""
    try:
        await ctx.sleep(ctx.random() ** 2 * longest_s)
    except asyncio.CancelledError:
        await ctx.sleep(longest_s / 4)
        raise
    if ctx.random() < 0.2:
        raise RuntimeError("planned")
    return ctx.info.id  # The checker can then tell whose result a later run gets.


def make_job(retention_s: int = RETENTION_S) -> Workflow[Any, Any]:
    """Return the workflow that the schedules start. Its retention may be below the usual limit."""
    job = fusee.workflow(name="job")(_job)
    job.retention_s = retention_s
    return job


def keys_of(seed: int) -> tuple[bytes, ...]:
    """Return the encryption keys of a seed. Every fourth seed has one."""
    return (TEST_KEY,) if seed % 4 == 3 else ()


class ScheduleClients:
    """The clients of a seed. `gateway` is a `World`, or the `Callers` of a group."""

    def __init__(
        self,
        seed: int,
        gateway: Any,
        now_us: Callable[[], int],
        ledger: Ledger,
        without: frozenset[str],
        *,
        life_s: int,
    ) -> None:
        """Each schedule has times for `life_s` seconds."""
        self._random = stream(seed, "schedules")
        self._gateway = gateway
        self._now_us = now_us
        self._ledger = ledger
        self._actions = [action for action in FAMILIES if action not in without]
        self._life_s = life_s
        self._may_overlap: set[str] = set()
        self._expected: list[str] = []
        """The IDs that must have had a run by the end of the seed."""
        self._count = 0
        self._job = make_job()

    async def work(self, calls: int) -> None:
        """Create two schedules, make about so many calls, then complete and delete them."""
        first, self._count = self._count, self._count + 2
        await asyncio.gather(*(self._use(f"s{n}", calls // 4) for n in range(first, self._count)))

    def check(self) -> None:
        """Check the finished seed."""
        facts = self._ledger.facts
        for text in wrong_starts(facts, self._may_overlap):
            self._ledger.blame(text)
        started = {run.rpartition("/")[0].partition("-repeat-")[0] for run in facts.started}
        for run_id in self._expected:
            if run_id not in started:
                self._ledger.blame(f"{run_id} has had no run, although a backfill covered it")

    async def _call(self, make: Callable[[Engine], Awaitable[Any]], *allowed: type) -> Any:
        """Repeat a call until it has a reply. Return its result, or an error that is allowed."""
        while (answer := await self._gateway.attempt(make, lambda *_: None)) is None:
            await self._gateway.sleep(0.01)
        value, error = answer
        if error is not None and not isinstance(error, allowed):
            raise error
        return value if error is None else error

    async def _use(self, name: str, calls: int) -> None:
        random = self._random
        policies = [one for one in get_args(Overlap) if one != "allow_all"]
        if random.random() < 0.25:
            policies.append("allow_all")
            self._may_overlap.add(name)
        while True:  # After a long outage, the schedule would never fire.
            created = instant(self._now_us()).replace(microsecond=0)
            period = created - timedelta(seconds=PAST_S), created + timedelta(seconds=self._life_s)
            if not isinstance(await self._edit(name, policies, period[1]), ValueError):
                break
        for _ in range(calls if self._actions else 0):
            await self._gateway.sleep(random.random() * 2 * self._life_s / calls)
            await self._act(random.choice(self._actions), name, policies, period)
        await self._complete(name, period)
        await self._call(lambda engine: engine.schedules.delete(name), ScheduleNotFound)

    async def _edit(self, name: str, policies: list[Overlap], ends: datetime) -> object:
        random = self._random
        options = {
            "overlap": random.choice(policies),
            "jitter": random.choice([0, 0.5, 5, 60]),
            "catchup": random.choice(["10s", "365d"]),
            "pause_on_failure": random.random() < 0.2,
            "timeout": random.choice([None, None, 0.5]),
            "ends": ends,
            "headers": random.choice([None, {"tenant": "a"}, {"tenant": "b"}]),
        }
        when = random.choice([Every(1), Every(2, 1), Every(7), [Every(3), Cron("*/2 * * * * *")]])
        longest_s = random.choice([0.01, 0.5, self._life_s / 4])
        return await self._call(
            lambda engine: engine.schedules.options(**options).put(
                name, when, self._job, longest_s
            ),
            ValueError,
        )

    async def _act(
        self, action: str, name: str, policies: list[Overlap], period: tuple[datetime, datetime]
    ) -> None:
        random = self._random
        overlap = random.choice(policies)
        if action == "edit":
            await self._edit(name, policies, period[1])
        elif action == "pause-schedule":
            await self._call(lambda engine: engine.schedules.pause(name))
            await self._gateway.sleep(random.random())
            await self._call(lambda engine: engine.schedules.resume(name))
        elif action == "trigger":
            await self._call(lambda engine: engine.schedules.trigger(name, overlap=overlap))
        elif action in ("backfill", "repeat"):
            repeat = action == "repeat"
            end = min(instant(self._now_us()), period[1])
            start = max(period[0], end - timedelta(seconds=random.randint(0, 2 * PAST_S)))
            await self._call(
                lambda engine: engine.schedules.backfill(
                    name, start, end, overlap=overlap, repeat=repeat
                ),
                ValueError,  # The clock of the engine may be behind.
            )
        elif action == "reset-run":
            for run_id in self._finished(name)[-2:]:
                await self._call(
                    lambda engine, i=run_id: engine.get(self._job, i).reset(to=1),
                    RunNotFound,
                    ResetRefused,
                )
        else:
            for run_id in self._finished(name)[-3:]:  # As the end of their retention would.
                await self._call(lambda e, i=run_id: e.delete(i), RunNotFound, StillRunning)

    def _finished(self, name: str) -> list[str]:
        """Return the IDs of a schedule's runs that have ended and are kept, oldest first."""
        facts = self._ledger.facts
        finished = [run for run in facts.closed if SCHEDULE in facts.started[run].attributes]
        kept = [run for run in finished if run.startswith(f"{name}@") and run not in facts.deleted]
        return [run.rpartition("/")[0] for run in kept]

    async def _complete(self, name: str, period: tuple[datetime, datetime]) -> None:
        """Let the schedule come to its end, and then backfill every second of its period."""
        start, end = period

        def put(engine: Engine) -> Awaitable[bool]:
            schedules = engine.schedules.options(overlap="buffer_all", ends=end)
            return schedules.put(name, Every(1), self._job, 0.01)

        await self._call(put)
        await self._call(lambda engine: engine.schedules.resume(name))
        await self._until_idle(name)
        await self._until(
            lambda engine: engine.schedules.backfill(name, start, end),
            lambda reply: isinstance(reply, int),
        )
        await self._until_idle(name)
        for second in range(PAST_S + self._life_s + 1):
            self._expected.append(f"{name}@{start + timedelta(seconds=second):%Y-%m-%dT%H:%M:%SZ}")

    async def _until_idle(self, name: str) -> None:
        await self._until(
            lambda engine: engine.schedules.describe(name),
            lambda info: not isinstance(info, Exception) and not (info.waiting or info.running),
        )

    async def _until(
        self, make: Callable[[Engine], Awaitable[Any]], is_done: Callable[[Any], bool]
    ) -> None:
        reply, pause_s = None, 0.05
        for _ in range(POLLS_MAX):
            if is_done(reply := await self._call(make, ValueError, FuseeError)):
                return
            await self._gateway.sleep(pause_s)
            pause_s = min(1.2 * pause_s, self._life_s**2 / 20)
        raise Stuck(f"a schedule does not finish its work: {reply!r}")
