"""Steps that run at most once, in the engine and in a pool, and the checker of their calls."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final

import fusee
from fusee import Context, Limit, Retry, StepInterrupted, current_step

if TYPE_CHECKING:
    from collections.abc import Callable
    from random import Random

    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger

PLACES: Final = ("task", "thread", "limit", "pool")
MARKS: Final = tuple(f"at-most-once:interrupted-{place}" for place in PLACES)
INTERRUPTED: Final = 0
"""What the workflow returns for a step whose last attempt was interrupted."""

Plan = list[list[tuple[str, int, int]]]
"""Stages of parallel steps. Each has its place, its time in milliseconds, and its attempts."""

_ONE: Final = Limit("mail", 1)


def draw_plan(random: Random) -> Plan:
    """Return the input of a run."""

    def draw_step() -> tuple[str, int, int]:
        return random.choice(PLACES), random.choice([0, 0, 20, 200, 1_300]), random.choice([1, 3])

    return [[draw_step() for _ in range(random.randint(1, 4))] for _ in range(random.randint(1, 3))]


class AtMostOnceWorkload:
    """The workflow `campaign`, its steps, and the record of their calls."""

    def __init__(self, ledger: Ledger, pool: str, *, is_calm: bool) -> None:
        """With `is_calm` no process is lost, so no attempt may be interrupted."""
        self.calls: set[tuple[str, int]] = set()
        """The key and the attempt of each call."""
        self._ledger = ledger
        self._is_calm = is_calm

        async def mail(place: str, time_ms: int) -> int:
            attempt = self._begin()
            await asyncio.sleep(time_ms / 1000)
            return attempt

        def mail_in_thread(place: str, time_ms: int) -> int:
            return self._begin()

        async def send(ctx: Context, place: str, time_ms: int, attempts: int) -> int:
            options = ctx.options(
                at_most_once=True,
                retry=Retry(attempts, initial=0.01),
                limit=_ONE if place == "limit" else None,
                pool=pool if place == "pool" else None,
            )
            try:
                if place == "thread":
                    return await options.step(mail_in_thread, place, time_ms)
                return await options.step(mail, place, time_ms)
            except StepInterrupted, fusee.RetriesExhausted:
                return INTERRUPTED

        @fusee.workflow
        async def campaign(ctx: Context, plan: Plan) -> list[int]:
            ends: list[int] = []
            for stage in plan:
                ends += await asyncio.gather(*(send(ctx, *one) for one in stage))
            return ends

        self.workflow: Workflow[Any, Any] = campaign
        self.served: Callable[..., Any] = mail

    def _begin(self) -> int:
        """Check and record a call, and return its attempt."""
        step, blame = current_step(), self._ledger.blame
        call = key, attempt = step.key, step.attempt
        if call in self.calls:
            blame(f"attempt {attempt} of the at-most-once step {key} is called twice (AO-1)")
        elif call not in self._ledger.facts.begun:
            blame(f"attempt {attempt} of step {key} is called without a durable begin (AO-1)")
        self.calls.add(call)
        return attempt

    def check(self, mark: Callable[[str], None]) -> None:
        """Check the records of all attempts, once all runs have ended."""
        facts, blame = self._ledger.facts, self._ledger.blame
        for key, attempt in sorted(self.calls - facts.begun):
            blame(f"attempt {attempt} of step {key} was called, and its begin is withdrawn (AO-3)")
        for key, scheduled in facts.scheduled.items():
            if ".mail" not in scheduled.name and not scheduled.name.startswith("mail"):
                continue
            outcome = facts.completed.get(key)
            has_failed = outcome is not None and not outcome.payload.isdigit()
            if not (has_failed or key in facts.attempts_failed):
                continue
            (place,) = (one for one in PLACES if f'"{one}"'.encode() in scheduled.input)
            mark(f"at-most-once:interrupted-{place}")
            if self._is_calm:
                blame(f"step {key} is interrupted, although every process has drained (AO-3)")
