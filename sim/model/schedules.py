"""A client that manages a schedule of generated programs, and acts on the runs that it starts.

The checker of the level `schedules` checks the times and the overlaps of those runs.
`semantics/schedules.py` compares them with this client's calls.
"""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any, Final, get_args

import msgspec

import fusee.sdk.schedules.workflow_v1  # noqa: F401 - or the registry imports it during a seed
from fusee import Every
from fusee.base.durations import instant, instant_us
from fusee.base.errors import FuseeError
from fusee.record.kinds import ChildScheduled, Configured
from fusee.sdk.schedules.scheduled_start import ScheduleMemo
from fusee.sdk.schedules.state import Overlap
from sim.checkers.schedules import is_scheduled, wrong_starts
from sim.model.caller import Call, Caller, address
from sim.model.semantics.events import Request
from sim.model.semantics.schedules import Firing, ScheduleRules

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from random import Random

    from fusee.embed.engine import Engine
    from fusee.embed.schedules import Schedules
    from sim.checkers.facts import Facts
    from sim.model.clients import Clients
    from sim.model.programs import Program, ProgramGenerator
    from sim.model.semantics.events import Result

FAMILY: Final = "schedule"
NAME: Final = "plan"
ACTIONS: Final = {"edit": 2, "trigger": 3, "backfill": 2, "pause": 1, "replace": 0.4, "act": 4}
"""The relative frequency of each action."""
RUN_ACTIONS: Final = ("cancel", "retry", "reset", "reset")
CALLS: Final = 10
LIFE_S: Final = 4
"""For how long after its last edit the schedule has times."""
PAST_S: Final = 6
"""How far back a backfill may begin."""


def has_schedule(seed: int, without: frozenset[str]) -> bool:
    """Return whether a seed has a schedule. Every third one does."""
    return seed % 3 == 1 and FAMILY not in without


class ScheduleClient:
    """Makes the calls of one schedule, one after the other."""

    def __init__(
        self,
        caller: Caller,
        clients: Clients,
        generator: ProgramGenerator,
        random: Random,
        now_us: Callable[[], int],
    ) -> None:
        # The model of runs does not know these calls, so they have a list of their own.
        self._caller = Caller(caller.gateway, caller.ledger, caller.application)
        self._sleep = caller.gateway.sleep
        self._clients = clients
        self._generator = generator
        self._random = random
        self._now_us = now_us
        self._policies = [one for one in get_args(Overlap) if one != "allow_all"]
        self._policies += ["allow_all"] * (random.random() < 0.25)
        self._names = [f"{NAME}0"]
        """The names of all schedules so far. The last one is in use."""

    async def work(self) -> None:
        """Create a schedule, make random calls, and delete it."""
        await self._edit()
        for action in self._random.choices(list(ACTIONS), list(ACTIONS.values()), k=CALLS):
            await self._sleep(self._random.random() * self._random.choice([0.02, 0.3, 1.0]))
            await getattr(self, f"_{action}")()
        await self.delete()

    def check_starts(self) -> None:
        """Apply the checker of the level `schedules` to the finished seed."""
        ledger = self._caller.ledger
        for text in wrong_starts(
            ledger.facts, self._names if "allow_all" in self._policies else []
        ):
            ledger.blame(text)

    def rules(self) -> ScheduleRules:
        """Return the model's rules for the finished seed."""
        return ScheduleRules(_firings_of(self._caller.ledger.facts), self._caller.requests)

    @property
    def _name(self) -> str:
        return self._names[-1]

    async def _send(
        self, kind: str, make: Callable[[Schedules], Awaitable[Any]], **options: Any
    ) -> Result:
        """Repeat a call until it has a reply."""

        async def call(engine: Engine) -> Any:
            try:
                return await make(engine.schedules)
            except ValueError as error:  # An outage or the engine's clock has made its times wrong.
                raise FuseeError(str(error)) from error

        request = Request(kind, self._name, None, kind, options)
        reply = await self._caller.send(Call(request, call))
        assert reply is not None
        return reply

    async def _edit(self) -> None:
        """Put a new program."""
        await self.put(self._generator.program())

    async def put(self, program: Program) -> Result:
        """Create or edit the schedule, with random times and options."""
        random, workflow = self._random, self._caller.application.workflow
        timeout_us = self._generator.duration_us() * (random.random() < 0.2)
        overlap, when = random.choice(self._policies), random.choice([Every(1), Every(2, 1)])
        options = {
            "overlap": overlap,
            "jitter": random.choice([0, 0, 0.5]),
            "pause_on_failure": random.random() < 0.15,
            "timeout": timeout_us / 1e6 or None,
            "ends": instant(self._now_us()) + timedelta(seconds=LIFE_S),
        }
        return await self._send(
            "put",
            lambda schedules: schedules.options(**options).put(self._name, when, workflow, program),
            program=program,
            timeout_us=timeout_us,
            overlap=overlap,
        )

    async def _trigger(self) -> None:
        overlap = self._random.choice(self._policies)
        await self._send(
            "trigger",
            lambda schedules: schedules.trigger(self._name, overlap=overlap),
            overlap=overlap,
        )

    async def _backfill(self) -> None:
        random = self._random
        start_us = self._now_us() - random.randint(2, PAST_S) * 1_000_000
        end_us, overlap = start_us + 2_000_000, random.choice(self._policies)
        period = instant(start_us), instant(end_us)
        await self._send(
            "backfill",
            lambda schedules: schedules.backfill(self._name, *period, overlap=overlap),
            overlap=overlap,
            period=range(start_us, end_us + 1),
        )

    async def _pause(self) -> None:
        await self._send("pause", lambda schedules: schedules.pause(self._name))
        await self._sleep(self._random.random() * 2)
        await self._send("resume", lambda schedules: schedules.resume(self._name))

    async def delete(self) -> None:
        """Delete the schedule while its runs go on. The next one gets another name."""
        await self._send("delete", lambda schedules: schedules.delete(self._name))
        self._names.append(f"{NAME}{len(self._names)}")

    async def _replace(self) -> None:
        await self.delete()
        await self._edit()

    async def _act(self) -> None:
        """Cancel, retry or reset one of the newest runs of the schedule."""
        started = self._caller.ledger.facts.started
        keys = [key for key in started if key.startswith(f"{self._name}@")][-3:]
        if keys:
            action, key = self._random.choice(RUN_ACTIONS), self._random.choice(keys)
            await self._clients.act(action, *address(key))


def _firings_of(facts: Facts) -> list[Firing]:
    """Return the runs that schedules have started, from the durable records."""
    decided: dict[str, int] = {}
    memos: dict[str, ScheduleMemo] = {}
    records = (pair for batch in facts.batches for pair in batch)
    for index, (run, record) in enumerate(records, start=1):
        if type(record) is ChildScheduled and not record.is_lookup:
            decided.setdefault(record.target, index)
        elif type(record) is Configured and is_scheduled(facts.started[run]):
            memos[run] = msgspec.json.decode(record.memo, type=ScheduleMemo)
    return [
        Firing(
            run,
            memo.schedule,
            "trigger" if memo.is_manual else "backfill" if memo.is_backfill else "time",
            instant_us(memo.scheduled_at),
            decided[address(run)[0]],
        )
        for run, memo in memos.items()
        if run not in facts.continues
    ]
