"""The step workers of a seed, which run its remote steps, and the rules from their side.

They live outside all machines, and call any engine as the HTTP API would. Some of their attempts
are lost, given back, or finished twice. A few kill their step worker, with all that it runs.
"""

from __future__ import annotations

import asyncio
import json
from collections import Counter
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

from fusee.api.requests import PollStepsRequest
from fusee.api.step_documents import decrypted, encrypted, is_encrypted
from fusee.base.limits import STEP_LOSSES_MAX
from fusee.values.failure.encode import encode_failure
from fusee.wire.calls import StepPoll, StepPollReply, StepReport
from sim.model.application import POOL, Declined
from sim.model.semantics.events import StepCall

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Coroutine
    from random import Random

    from fusee.api.step_documents import Kind
    from fusee.embed.engine import Engine
    from fusee.record.encryption.cipher import Cipher
    from sim.checkers.ledger import Ledger
    from sim.model.caller import Caller

FAMILY: Final = "remote"
LOSS_CHANCE: Final = 0.1
FATAL_ONE_IN: Final = 8


def has_pool(seed: int, without: frozenset[str]) -> bool:
    """Return whether half of the async steps of a seed are remote."""
    return seed % 7 == 3 and FAMILY not in without


class StepPoller:
    """Polls from `start` until `stop`, and runs any number of attempts side by side."""

    def __init__(
        self,
        gateway: Any,
        ledger: Ledger,
        random: Random,
        cipher: Cipher | None,
        pause_s_max: float,
    ) -> None:
        """`gateway` is a `World`, or the `Callers` of a group."""
        self._gateway = gateway
        self._ledger = ledger
        self._random = random
        self._cipher = cipher
        self._pause_s_max = pause_s_max
        self._stops: dict[str, asyncio.Event] = {}
        self._tasks: list[asyncio.Future[None]] = []
        self._life = 0

    def start(self) -> None:
        """Begin to poll, unless that has begun."""
        if not self._tasks:
            self._spawn(self._poll())

    def stop(self) -> None:
        """End all work, and raise what it has raised."""
        while self._tasks:
            if not (task := self._tasks.pop()).cancel() and not task.cancelled():
                task.result()

    def _restart(self) -> None:
        """End all work, also the caller's, and poll under a new name."""
        for task in self._tasks:
            task.cancel()
        self._life += 1
        self._spawn(self._poll())

    def _spawn(self, work: Coroutine[Any, Any, None]) -> asyncio.Future[None]:
        self._tasks.append(asyncio.ensure_future(work))
        return self._tasks[-1]

    async def _ask(self, **fields: Any) -> StepPollReply:
        """Repeat a request until it is answered, and begin and stop what the answer says."""
        request = PollStepsRequest(StepPoll(f"w{self._life}", [POOL], **fields))
        gateway = self._gateway

        def make(engine: Engine) -> Awaitable[StepPollReply]:
            return engine.runtime.client.call(request)

        def seen(*reply: object) -> None:
            """Ignore the moment of the reply: what was durable then stays so."""

        while True:
            answer = await gateway.attempt(make, seen)
            if answer is not None and answer[1] is None:
                break
            if answer is not None:
                raise answer[1]
            await gateway.sleep(0.02)
        reply: StepPollReply = answer[0]
        for token, document in reply.calls:
            self._stops[token] = asyncio.Event()
            self._spawn(self._run(token, document))
        for token in reply.stop:
            if token in self._stops:
                self._stops[token].set()
        return reply

    async def _poll(self) -> None:
        pause_s = 0.0
        while True:
            reply = await self._ask(slots=self._random.randint(1, 3))
            pause_s = 0.0 if reply.calls else min(pause_s * 1.5 + 0.01, self._pause_s_max)
            await self._gateway.sleep(pause_s)

    async def _renew(self, token: str) -> None:
        while True:
            await self._ask(running=[token])

    async def _run(self, token: str, document: bytes) -> None:
        """Run one attempt, and report its outcome."""
        raise NotImplementedError


class StepWorkers(StepPoller):
    """Runs the remote steps of generated programs."""

    def __init__(
        self, caller: Caller, random: Random, cipher: Cipher | None, pause_s_max: float
    ) -> None:
        super().__init__(caller.gateway, caller.ledger, random, cipher, pause_s_max)
        self.loss_chance = LOSS_CHANCE
        self.recorded: dict[str, str] = {}
        """By attempt, the token whose outcome was acknowledged."""
        self.checks_limit = False
        """Whether to check the limit "one". That needs a story in which no lease lapses."""
        self._limited: dict[str, str] = {}
        """By token, the key of each function that runs under that limit."""
        self.is_fatal: Callable[[str, dict[str, Any]], bool] = self._is_drawn
        """Takes a token and its call, and returns whether the function kills its step worker."""
        self.checks_last_calls = False
        """Whether to check RP-10. That needs a story with one broker, and no other losses."""
        self._running: dict[str, str] = {}
        """By attempt, the key of each function that runs."""
        self._losses: Counter[str] = Counter()
        self._caller = caller
        self._inputs: dict[str, Any] = {}

    async def _run(self, token: str, document: bytes) -> None:
        cipher = self._cipher if is_encrypted(document) else None
        if self._ledger.facts.is_encrypted and cipher is None:
            self._ledger.blame(f"the call {token} is not encrypted (RP-7)")
        call = json.loads(decrypted(cipher, "call", token, document))
        plan, value = call["arguments"]["plan"], self._begin(call)
        if self._random.random() < self.loss_chance:
            return

        def report(kind: Kind, content: Any) -> StepReport:
            data = encrypted(cipher, kind, token, json.dumps(content).encode())
            return StepReport(token, kind == "outcome", data)

        if self.checks_limit and plan["limit"] == "one":
            for other in self._limited.values():
                self._ledger.blame(f"step {call['key']} began while {other} had its permit (RP-9)")
            self._limited[token] = call["key"]
        attempt_id = token.partition(".")[0]
        if self.checks_last_calls:
            self._check_neighbours(attempt_id, call["key"])
        self._running[attempt_id] = call["key"]
        renewing, stop = self._spawn(self._renew(token)), self._stops[token]
        for _ in range(2 if plan["time_us"] else 0):
            if plan["heartbeat_us"]:
                self._spawn(self._beat(report("details", value)))
            with suppress(TimeoutError):
                async with asyncio.timeout(plan["time_us"] / 2e6):
                    await (asyncio.Event() if plan["is_stubborn"] else stop).wait()
        if self.is_fatal(token, call):
            self._die()
            return
        self._limited.pop(token, None)
        self._running.pop(attempt_id, None)
        outcome: dict[str, Any] = {"value": value}
        if (stop.is_set() and not plan["is_stubborn"]) or self._random.random() < self.loss_chance:
            outcome = {"value": f"{value} in part", "partial": True}
        elif self._caller.application.must_fail(plan, call["attempt"]):
            recorded = json.loads(encode_failure(Declined(value)))
            outcome = {"failure": {"message": value, "exception": recorded}}
        for _ in range(self._random.choice([1, 1, 2])):
            finish, slots = report("outcome", outcome), self._random.randint(0, 1)
            while (status := (await self._ask(report=finish, slots=slots)).status) == "pending":
                pass
            renewing.cancel()
            if status == "recorded":
                self._check_recorded(token, call, outcome)

    def _is_drawn(self, token: str, call: dict[str, Any]) -> bool:
        """Choose by the attempt's ID, so that each of its calls is fatal."""
        return self.loss_chance > 0 and int(token[:8], 16) % FATAL_ONE_IN == 0

    def _die(self) -> None:
        self._losses.update(list(self._running))
        self._running.clear()
        self._limited.clear()
        self._restart()

    def _check_neighbours(self, attempt_id: str, key: str) -> None:
        """An attempt that would fail at its next loss runs alone, and has no call after that."""
        if self._losses[attempt_id] >= STEP_LOSSES_MAX:
            self._ledger.blame(f"step {key} was handed out after its last loss (RP-10)")
        for other_id, other in self._running.items():
            if STEP_LOSSES_MAX - 1 in (self._losses[attempt_id], self._losses[other_id]):
                self._ledger.blame(f"step {key} began beside {other}, in a last call (RP-10)")

    async def _beat(self, report: StepReport) -> None:
        await self._ask(report=report)

    def _begin(self, call: dict[str, Any]) -> str:
        """Check and record a call, and return a value that no other call returns."""
        key, arguments, facts = call["key"], call["arguments"], self._ledger.facts
        if not self._operations_like(key):
            self._ledger.blame(f"step {key} was handed out before it was durable (RP-1)")
        if self._inputs.setdefault(key, arguments) != arguments:
            self._ledger.blame(f"key {key} was handed out with two inputs (ST-2)")
        calls = self._caller.application.step_calls
        value = f"{key}#remote-{len(calls)}"
        # The call has travelled, so the durable state may have changed since its owner sent it.
        label, attempt = arguments["label"], call["attempt"]
        calls.append(StepCall("", key, label, attempt, facts.record_count, True, value, None, True))
        return value

    def _operations_like(self, key: str) -> list[str]:
        """Return the durable operations that may have a key. A reset keeps keys in later runs."""
        workflow_id, first, position = key.rsplit("/", 2)
        facts = self._ledger.facts
        ordinals = range(int(first), facts.newest.get(workflow_id, 0) + 1)
        named = (f"{workflow_id}/{ordinal}/{position}" for ordinal in ordinals)
        return [operation for operation in named if operation in facts.scheduled]

    def _check_recorded(self, token: str, call: dict[str, Any], outcome: dict[str, Any]) -> None:
        """An attempt has one outcome, and only its sender hears "recorded", once it is durable."""
        what, facts = f"attempt {call['attempt']} of {call['key']}", self._ledger.facts
        if self.recorded.setdefault(token.partition(".")[0], token) != token:
            self._ledger.blame(f"two outcomes of {what} were acknowledged (RP-5)")
        text = (outcome.get("value") or outcome["failure"]["message"]).encode()
        for operation in self._operations_like(call["key"]):
            completed = facts.completed.get(operation)
            if completed is not None and text in completed.payload:
                return
            if "failure" in outcome and facts.attempts_failed.get(operation, 0) >= call["attempt"]:
                return
        self._ledger.blame(f"the outcome {outcome} of {what} was acknowledged, not recorded (RP-5)")
