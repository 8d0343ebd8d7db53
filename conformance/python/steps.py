"""The functions of steps and completions, which an instruction describes."""

from __future__ import annotations

import asyncio
import traceback
from functools import partial
from typing import TYPE_CHECKING, Any

import fusee
from conformance.scenario import STOPPING
from fusee.sdk.step import spec_of
from fusee.step_worker.api import StepApi
from fusee.step_worker.http_worker import HttpWorker

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from conformance.scenario import Json


class Declined(Exception):
    """The error of a step."""


class Refused(fusee.NonRetryable):
    """The error of a step that ends its retries."""


def start_worker(url: str, steps: Iterable[Callable[..., Any]]) -> HttpWorker:
    """Start what `fusee work` runs, in threads of this process."""
    specs, api = map(spec_of, steps), StepApi([url])
    return HttpWorker.in_thread(specs, api, slots=4, on_failure=traceback.print_exception)


class Steps:
    """Runs the functions, and knows those that wait for the call `finish`."""

    def __init__(self) -> None:
        self.running: dict[str, str] = {}
        """The names of the waiting steps, by their idempotency key."""
        self.tokens: dict[str, tuple[str, str]] = {}
        """The name and the token of each completion, by the key of its start function."""
        self._finishers: dict[str, Callable[[], object]] = {}

    def finish(self, key: str) -> None:
        """Let a waiting function go on."""
        del self.running[key]
        self._finishers.pop(key)()

    def in_pool(self, pool: str, plan: Json) -> Callable[..., Any]:
        """Return the function of a step for a step worker."""

        async def run(input: Any) -> Any:
            return await self.run(plan, input)

        return fusee.step(name=plan["name"], pool=pool)(run)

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
        finished, loop = asyncio.Event(), asyncio.get_running_loop()  # A step worker has its own.
        self._finishers[key] = partial(loop.call_soon_threadsafe, finished.set)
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
