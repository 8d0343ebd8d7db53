"""The workflow that executes generated programs, its steps, and the outside world of the steps."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

import fusee
from fusee import Completion, Context, Limit, RateLimit, Retry
from sim.full.service import operation_of
from sim.model.interpreter import Bug, Interpreter
from sim.model.semantics.events import StepCall

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.full.service import LoggingService

POOL = "pool"


class Declined(Exception):
    """The error of a step that is planned to fail."""


class Application:
    """The workflow and its step functions. It records every call of a function for the model."""

    def __init__(self, service: LoggingService, ledger: Ledger) -> None:
        self.step_calls: list[StepCall] = []
        self.is_deployed = False
        """Whether runs are now loaded with the second release, which has the patches."""
        self.tokens: dict[str, str] = {}
        """The tokens that were handed out, by the key of their operation."""
        self.service = service
        self._ledger = ledger

        # The engine caches information per function, so these cannot be methods.
        async def work(label: int, plan: dict[str, Any], digest: int) -> str:
            value = self._begin(label, plan, digest)
            if plan["time_us"]:
                await _take_time(plan, value)
            return self._end(plan, value)

        def work_sync(label: int, plan: dict[str, Any], digest: int) -> str:
            return self._end(plan, self._begin(label, plan, digest))

        @fusee.step(pool=POOL)
        def work_remote(label: int, plan: dict[str, Any], digest: int) -> str:
            raise AssertionError("`StepWorkers` runs this step")

        async def hand_out(completion: Completion[str]) -> None:
            key = operation_of(fusee.current_step())
            service.call(is_read_only=True)  # The ledger cannot compare this function's input.
            if key not in ledger.facts.scheduled:
                ledger.blame(f"the token of {key} was handed out before it was durable")
            if self.tokens.setdefault(key, completion.token) != completion.token:
                ledger.blame(f"the token of {key} has changed")

        @fusee.workflow(hold_on=(Bug,))
        async def perform(ctx: Context, program: list[dict[str, Any]]) -> dict[str, Any]:
            interpreter = Interpreter(EngineHost(ctx, self))
            ctx.on_query("state")(lambda: interpreter.state)
            ctx.on_update("update")(interpreter.handle).validator(interpreter.validate)
            return await interpreter.main(program)

        self.work, self.work_sync, self.hand_out = work, work_sync, hand_out
        self.work_remote = work_remote
        self.workflow: Workflow[Any, Any] = perform

    def _begin(self, label: int, plan: dict[str, Any], digest: int) -> str:
        """Record the call of a step's function, and return a value that no other call returns."""
        step, ledger = fusee.current_step(), self._ledger
        overlaps, index = getattr(ledger, "overlaps", 0), ledger.facts.record_count
        value = self.service.call(
            is_read_only=plan["kind"] == "read",
            ends=not plan["time_us"],
            raises=self.must_fail(plan, step.attempt),
            label=label,
            plan=plan,
            digest=digest,
        )
        is_deposed = getattr(ledger, "overlaps", 0) > overlaps
        self.step_calls.append(
            StepCall(
                operation_of(step),
                step.key,
                label,
                step.attempt,
                index,
                is_deposed,
                value,
                step.details,
                has_effects=plan["kind"] != "read",
            )
        )
        return value

    def _end(self, plan: dict[str, Any], value: str) -> str:
        if self.must_fail(plan, fusee.current_step().attempt):
            raise Declined(value)
        return value

    def must_fail(self, plan: dict[str, Any], attempt: int) -> bool:
        """Return whether an attempt fails. The second release fixes steps that always would."""
        is_fixed = self.is_deployed and plan["failures"] >= plan["attempts"]
        return attempt <= plan["failures"] and not is_fixed


async def _take_time(plan: dict[str, Any], value: str) -> None:
    try:
        for _ in range(2):
            if plan["heartbeat_us"]:
                fusee.current_step().heartbeat(value)
            await asyncio.sleep(plan["time_us"] / 2e6)
    except asyncio.CancelledError:
        if not plan["is_stubborn"]:
            raise
        await asyncio.sleep(plan["time_us"] / 1e6)


def _limit(name: str, label: int) -> Any:
    """Return the limits of a step. Every simulated process checks their permits."""
    two, rate = Limit("two", 2), RateLimit("rate", 200, per="1s", burst=2)
    keyed = Limit("keyed", 1).key(str(label % 2))
    limits = {"one": Limit("one", 1), "two": two, "keyed": keyed, "rate": rate, "both": [two, rate]}
    return limits.get(name)


class EngineHost:
    """Gives the interpreter the real operations. `ModelHost` documents the methods."""

    def __init__(self, ctx: Context, application: Application) -> None:
        self._ctx = ctx
        self._application = application
        self.is_second_release = application.is_deployed

    def step(self, label: int, plan: dict[str, Any], digest: int) -> Any:
        application = self._application
        ctx = self._ctx.options(
            name=str(label),
            retry=Retry(plan["attempts"], initial=0.01) if plan["attempts"] > 1 else None,
            timeout=plan["timeout_us"] / 1e6 or None,
            read_only=plan["kind"] == "read",
            heartbeat=plan["heartbeat_us"] / 1e6 or None,
            on_cancel=plan["on_cancel"],
            limit=_limit(plan["limit"], label),
        )
        others = {"sync": application.work_sync, "remote": application.work_remote}
        function: Callable[..., Any] = others.get(plan["kind"], application.work)
        return ctx.step(function, label, plan, digest)

    def sleep(self, time_us: int) -> Any:
        return self._ctx.sleep(time_us / 1e6) if time_us % 2 else asyncio.sleep(time_us / 1e6)

    def deadline(self, time_us: int) -> Any:
        return self._ctx.sleep(time_us / 1e6)

    def race(self, wait: Any, deadline: Any) -> Any:
        return self.first_of([wait, deadline])

    def wait_for(self, signal: str, time_us: int) -> Any:
        return self._ctx.wait_for(signal, timeout=time_us / 1e6)

    def on_signal(self, signal: str, handler: Any) -> None:
        self._ctx.on_signal(signal)(handler)

    def tell(self, workflow_id: str, signal: str, value: str) -> Any:
        return self._ctx.external(workflow_id).signal(signal, value)

    def cancel_run(self, workflow_id: str) -> Any:
        return self._ctx.external(workflow_id).cancel()

    def child(self, options: dict[str, Any]) -> Any:
        ctx = self._ctx.options(
            **{
                name: options[name]
                for name in ("on_conflict", "reuse", "close_policy", "on_cancel")
            },
            delay=options["delay_us"] / 1e6 or None,
            timeout=options["timeout_us"] / 1e6 or None,
        )
        return ctx.child(self._application.workflow, options["id"], options["program"])

    def completion(self, label: int, time_us: int, heartbeat_us: int) -> Any:
        return self._ctx.await_completion(
            str(label),
            str,
            self._application.hand_out,
            timeout=time_us / 1e6,
            heartbeat=heartbeat_us / 1e6 or None,
        )

    def condition(self, predicate: Any, time_us: int) -> Any:
        return self._ctx.condition(predicate, timeout=time_us / 1e6)

    def patched(self, name: str) -> bool:
        return self.is_second_release and self._ctx.patched(name)

    def continue_as_new(self, program: Any) -> Any:
        return self._ctx.continue_as_new(program)

    def defer_updates(self) -> None:
        self._ctx.defer_updates()

    def task_group(self) -> Any:
        return asyncio.TaskGroup()

    def timeout(self, time_us: int) -> Any:
        return asyncio.timeout(time_us / 1e6)

    def create_task(self, coroutine: Any) -> Any:
        return asyncio.create_task(coroutine)

    def first_of(self, tasks: list[Any]) -> Any:
        return asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)

    def gather(self, coroutines: list[Any], *, return_exceptions: bool) -> Any:
        return asyncio.gather(*coroutines, return_exceptions=return_exceptions)

    def shield(self, future: Any) -> Any:
        return asyncio.shield(future)
