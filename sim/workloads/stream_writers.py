"""The application of the streams workload: a workflow and its steps, which write to two streams.

Every item says where it comes from, so that `sim.checkers.streams` can tell its right place.
"""

from __future__ import annotations

import asyncio
import json
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import fusee
from fusee import Context, Retry, Signal, Stream, Update
from fusee.api.step_documents import decrypted, encrypted, is_encrypted
from fusee.base.errors import FuseeError
from fusee.testing.world.process import STEP_LEASE_S
from fusee.values.failure.encode import encode_failure
from fusee.wire.calls import StepReport
from sim.checkers.streams import LAST_TEXT, WORKFLOW, StepCall, code_item
from sim.model.application import POOL, Declined
from sim.model.step_workers import LOSS_CHANCE, StepPoller

if TYPE_CHECKING:
    from collections.abc import Awaitable, Iterator
    from random import Random

    from fusee.api.step_documents import Kind
    from fusee.record.encryption.cipher import Cipher
    from sim.checkers.ledger import Ledger
    from sim.workloads.interpreter import Service

STREAMS: Final = (Stream[str]("tokens"), Stream[str]("status"))
NOTE: Final = Signal[str]("note")
UPGRADED: Final = Signal[None]("upgraded")
ASK: Final = Update[str, str]("ask")
STEP_PLAN: Final = {
    "kind": "async", "writes": [[0, 0]], "pause_s": 0.0, "padding": 0, "failures": 0,
    "attempts": 3, "timeout_s": 0.0, "cancel_s": 0.0, "on_cancel": "wait", "is_stubborn": False,
    "leaves_task": False, "is_read_only": False, "idle_s": 0.0,
}  # fmt: skip
"""`writes` has the streams of the items for each call in turn, so that a repeated call differs.
An async call without items takes `idle_s` longer."""

Plan = dict[str, Any]
Program = list[list[Any]]


class Writers:
    """The workflow, its steps, and the calls of those."""

    def __init__(self, service: Service) -> None:
        self.calls: list[StepCall] = []
        self._tasks: list[asyncio.Future[None]] = []

        # The engine caches information per function, so these cannot be methods.
        async def talk(plan: Plan) -> str:
            service.call(is_read_only=plan["is_read_only"], ends=False, plan=plan)
            call = self.begin(fusee.current_step().attempt)
            await _pause(plan)
            for stream, item in self.items(call, plan):
                await stream.write(item)
                await _pause(plan)
            if plan["idle_s"] and not call.written:
                await asyncio.sleep(plan["idle_s"])
            if plan["leaves_task"]:
                self._tasks.append(asyncio.ensure_future(_write_late(plan)))
            return self.end(call, plan)

        def talk_sync(plan: Plan) -> str:
            service.call(is_read_only=plan["is_read_only"], ends=False, plan=plan)
            call = self.begin(fusee.current_step().attempt)
            for stream, item in self.items(call, plan):
                stream.write_sync(item)
            return self.end(call, plan)

        @fusee.step(pool=POOL)
        def talk_remote(plan: Plan) -> str:
            raise AssertionError("a simulated step worker runs this step")

        @fusee.workflow(name=WORKFLOW)
        async def workflow(ctx: Context, program: Program) -> None:
            return await _Talk(ctx, self).main(program)

        self.functions = {"async": talk, "sync": talk_sync, "remote": talk_remote}
        self.workflow = workflow

    def begin(self, attempt: int) -> StepCall:
        """Record a call of a step's function."""
        self.calls.append(StepCall(f"call-{len(self.calls)}", attempt))
        return self.calls[-1]

    def items(self, call: StepCall, plan: Plan) -> Iterator[tuple[Stream[str], str]]:
        """Yield what a call is to write, and where."""
        turn = int(call.name.rpartition("-")[2]) % len(plan["writes"])
        for number, index in enumerate(plan["writes"][turn]):
            stream, item = STREAMS[index], f"{call.name} {number} {'.' * plan['padding']}"
            call.written.append((stream.name, item))
            yield stream, item

    def end(self, call: StepCall, plan: Plan) -> str:
        """Return or raise the outcome of a call, which names it."""
        if call.attempt <= plan["failures"]:
            raise Declined(call.name)
        return call.name


async def _pause(plan: Plan) -> None:
    try:
        if plan["pause_s"]:
            await asyncio.sleep(plan["pause_s"])
    except asyncio.CancelledError:
        if not plan["is_stubborn"]:
            raise


async def _write_late(plan: Plan) -> None:
    """Write from a task that has outlived its attempt."""
    await asyncio.sleep(plan["pause_s"] + 1e-6)
    with suppress(fusee.StepCancelled):
        await STREAMS[0].write("late")


class RemoteWriters(StepPoller):
    """The step workers, which send their items with their reports."""

    def __init__(
        self,
        writers: Writers,
        gateway: Any,
        ledger: Ledger,
        random: Random,
        cipher: Cipher | None,
        pause_s_max: float,
    ) -> None:
        super().__init__(gateway, ledger, random, cipher, pause_s_max)
        self._writers = writers

    async def _run(self, token: str, document: bytes) -> None:
        """Let some leases lapse halfway, repeat some reports, and ignore some requests to stop."""
        cipher, random = self._cipher if is_encrypted(document) else None, self._random
        asked = json.loads(decrypted(cipher, "call", token, document))
        plan, call = asked["arguments"]["plan"], self._writers.begin(asked["attempt"])

        async def send(kind: Kind, content: dict[str, Any]) -> bool:
            data = encrypted(cipher, kind, token, json.dumps(content).encode())
            report = StepReport(token, kind == "outcome", data, kind == "items")
            for _ in range(random.choice([1, 1, 2])):
                while (status := (await self._ask(report=report)).status) == "pending":
                    pass
            return status == "recorded"

        renewing, outcome = self._spawn(self._renew(token)), None
        for first, (stream, item) in enumerate(self._writers.items(call, plan)):
            await self._gateway.sleep(plan["pause_s"])
            write = {"first": first, "items": [{"stream": stream.name, "value": item}]}
            if not await send("items", write) or self._stops[token].is_set():
                if not plan["is_stubborn"]:
                    outcome = {"partial": True}
                    break
            elif random.random() < LOSS_CHANCE / 3:
                renewing.cancel()
                await self._gateway.sleep(random.choice([1, 3]) * STEP_LEASE_S)
                renewing = self._spawn(self._renew(token))
        try:
            outcome = outcome or {"value": self._writers.end(call, plan)}
        except Declined as error:
            recorded = json.loads(encode_failure(error))
            outcome = {"failure": {"message": call.name, "exception": recorded}}
        await send("outcome", outcome | {"written": len(call.written)})
        renewing.cancel()


class _Talk:
    """One execution of the workflow's code. Each instruction is a name and its argument."""

    def __init__(self, ctx: Context, writers: Writers) -> None:
        self._ctx = ctx
        self._writers = writers
        self._last_item = ""

    async def main(self, program: Program) -> None:
        ctx = self._ctx
        if program[:1] == [["upgraded", None]]:
            await ctx.wait_for(UPGRADED)
        ctx.on_signal(NOTE)(self._say_sync)
        ctx.on_update(ASK)(self._answer)
        try:
            for name, argument in program:
                if name == "continue":
                    return ctx.continue_as_new(argument)
                await self._do(name, argument)
        finally:
            await self._say(LAST_TEXT)  # An eviction gets here too, and must write nothing.
        return None

    async def _do(self, name: str, argument: Any) -> None:
        ctx = self._ctx
        if name == "say":
            await self._say(argument)
        elif name == "sleep":
            await ctx.sleep(argument)
        elif name == "steps":
            await asyncio.gather(*map(self._step, argument))
        elif name == "child":
            with suppress(FuseeError):
                await ctx.child(self._writers.workflow, *argument)
        elif name == "fail":
            with suppress(FuseeError):  # A retry of the run repeats this step.
                await self._call(argument)

    def _call(self, plan: Plan) -> Awaitable[str]:
        ctx = self._ctx.options(
            retry=Retry(plan["attempts"], initial=0.01) if plan["attempts"] > 1 else None,
            timeout=plan["timeout_s"] or None,
            on_cancel=plan["on_cancel"],
            read_only=plan["is_read_only"],
        )
        return ctx.step(self._writers.functions[plan["kind"]], plan)

    async def _step(self, plan: Plan) -> None:
        try:
            async with asyncio.timeout(plan["cancel_s"] or None):
                text = await self._call(plan)
        except (Declined, FuseeError, TimeoutError) as error:
            text = type(error).__name__
        await self._say(text)

    async def _answer(self, text: str) -> str:
        await self._say(text)
        await self._ctx.sleep(0.001)
        await self._say(text)
        return text

    def _next_item(self, text: str) -> tuple[Stream[str], str]:
        """The time tells a lost turn from its repetition. Without it, a turn may only write."""
        time_s = self._ctx.now().timestamp() if text[-1] in "13579" else 0
        self._last_item = code_item(self._last_item, time_s, text)
        return STREAMS[len(text) % 2], self._last_item

    async def _say(self, text: str) -> None:
        stream, item = self._next_item(text)
        await stream.write(item)

    def _say_sync(self, text: str) -> None:
        stream, item = self._next_item(text)
        stream.write_sync(item)
