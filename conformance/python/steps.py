"""The functions of steps and completions, which an instruction describes."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import fusee
from conformance.scenario import STOPPING

if TYPE_CHECKING:
    from conformance.scenario import Json


class Declined(Exception):
    """The error of a step."""


class Refused(fusee.NonRetryable):
    """The error of a step that ends its retries."""


class Steps:
    """Runs the functions, and knows those that wait for the call `finish`."""

    def __init__(self) -> None:
        self.running: dict[str, str] = {}
        """The names of the waiting steps, by their idempotency key."""
        self.tokens: dict[str, tuple[str, str]] = {}
        """The name and the token of each completion, by the key of its start function."""
        self._finished: dict[str, asyncio.Event] = {}

    def finish(self, key: str) -> None:
        """Let a waiting function go on."""
        del self.running[key]
        self._finished.pop(key).set()

    async def run(self, plan: Json, given: Any) -> Any:
        """Run one attempt of a step."""
        step = fusee.current_step()
        if "beats" in plan:
            step.heartbeat(plan["beats"])
        for item in plan.get("writes", ()):
            await fusee.Stream[Any]("out").write(item)
        if plan.get("ends") == "on_stop":
            await asyncio.Event().wait()
        elif "ends" in plan:
            await self._wait(step.key, plan["name"], plan["ends"] == "only_on_finish")
        if step.attempt <= plan.get("fails", 0):
            message = f"attempt {step.attempt} of {plan['name']}"
            if "retry_after" in plan:
                raise fusee.RetryAfter(plan["retry_after"], f"retry after {plan['retry_after']}")
            raise Refused(message) if plan.get("is_final") else Declined(message)
        if plan.get("echoes"):
            return [step.key, step.attempt, given, step.details, dict(step.headers)]
        return plan.get("returns", plan["name"])

    async def _wait(self, key: str, name: str, ignores_stop: bool) -> None:
        finished = self._finished[key] = asyncio.Event()
        self.running[key] = name
        while not finished.is_set():
            try:
                await finished.wait()
            except asyncio.CancelledError:
                if not ignores_stop:
                    self.finish(key)
                    raise
                self.running[key] = name + STOPPING

    def hand_out(self, plan: Json, token: str) -> None:
        """Run one attempt of a completion's start function."""
        step = fusee.current_step()
        if step.attempt <= plan.get("fails", 0):
            raise Declined(f"attempt {step.attempt} of {plan['name']}")
        self.tokens[step.key] = plan["name"], token
