"""Clients that make random calls, and record each call with its reply for the model.

Uniformly random calls would rarely meet a timer. So clients also *aim*: they look up when a pending
operation is due, and make a call that competes with it at about that moment.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final, TypeVar

from fusee.base.errors import FuseeError
from fusee.record.kinds import Action, Controlled, OpKind, Resumed, Scheduled, Status
from fusee.testing.world.outcome import Stuck
from sim.model.application import Declined
from sim.model.programs import POLICIES, SIGNALS
from sim.model.semantics.events import Request, Result
from sim.model.semantics.replies import CRASHES_MAX

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from random import Random

    from fusee.embed.engine import Engine
    from fusee.embed.run_handle import Run
    from fusee.testing.checkers.ledger import Ledger
    from sim.model.application import Application
    from sim.model.programs import ProgramGenerator

    Call = Callable[[Engine], Awaitable[Any]]

T = TypeVar("T")

ACTIONS: Final = {
    "start": 7, "signal": 4, "query": 3, "describe": 1, "repeat": 1, "aim": 5, "cancel": 2,
    "terminate": 0.7, "pause": 1.5, "deploy": 0.5, "update": 5, "with_start": 2,
    "complete": 3, "reset": 2, "retry": 1, "resize": 0.3,
}  # fmt: skip
START_OPTIONS: Final = {"delay": 0.15, "time-limit": 0.25, "grace": 0.7}
"""How often a start has each option."""
AIM_US_MAX: Final = 400_000
"""Clients aim only at operations that are due within this time."""


def _address(key: str) -> tuple[str, int]:
    workflow_id, _, ordinal = key.rpartition("/")
    return workflow_id, int(ordinal)


class Clients:
    """All clients of a seed. `gateway` is a `World`, or the `Callers` of a group."""

    def __init__(
        self,
        gateway: Any,
        now_us: Callable[[], int],
        ledger: Ledger,
        application: Application,
        generator: ProgramGenerator,
        random: Random,
        *,
        ids: list[str],
        count: int,
        without: frozenset[str],
        patience_s: float,
    ) -> None:
        """A seed is stuck if its last runs record nothing for `patience_s`."""
        self._patience_s = patience_s
        self.requests: list[Request] = []
        self._gateway = gateway
        self._now_us = now_us
        self._ledger = ledger
        self._application = application
        self._generator = generator
        self._random = random
        self._ids = ids
        self._count = count
        self._without = without
        share = random.choice([0.6, 1.0])
        self._actions = {
            name: weight
            for name, weight in ACTIONS.items()
            if random.random() < share or name in ("start", "aim")
        }
        self._tasks: list[asyncio.Future[Any]] = []
        self._repeatable: list[tuple[Request, Call]] = []
        self._names = 0

    async def work(self, calls: int) -> None:
        """Make about so many calls, wait until all runs have ended, and query each of them."""
        await self._join([self._client(calls // self._count) for _ in range(self._count)])
        await self._finish_runs()
        while self._tasks:
            await self._tasks.pop()
        for key in self._runs():
            await self._query(*_address(key))

    async def _finish_runs(self) -> None:
        """Wait until all runs and calls have ended. Resume and retry runs, as an operator would."""
        pause_s, idle_s, count = 0.05, 0.0, 0
        while self._open_runs() or not all(task.done() for task in self._tasks):
            for key in self._open_runs():
                if self._is_paused(key):
                    await self._control("resume", *_address(key))
                elif self._has_crashed_often(key):
                    await self._retry(*_address(key), is_exact=True)
            await self._gateway.sleep(pause_s)
            before, count = count, self._ledger.facts.record_count
            idle_s = idle_s + pause_s if count == before else 0.0
            pause_s = min(pause_s * 1.5, self._patience_s / 30)
            if idle_s > self._patience_s:
                waiting = [request for request in self.requests if request.reply is None][-3:]
                raise Stuck(f"no progress; open runs: {self._open_runs()}, last calls: {waiting}")

    async def _join(self, coroutines: list[Any]) -> None:
        # Not `gather`, whose number of iterations depends on the version of Python.
        for task in [asyncio.ensure_future(coroutine) for coroutine in coroutines]:
            await task

    async def _client(self, calls: int) -> None:
        random, actions = self._random, self._actions
        for _ in range(calls):
            (action,) = random.choices(list(actions), list(actions.values()))
            await self._act(action, *self._target())
            await self._gateway.sleep(random.choice([0, 0.001, 0.02, 0.2]) * random.random())

    async def _act(self, action: str, workflow_id: str, ordinal: int | None) -> None:
        if action not in self._without:
            await getattr(self, f"_{action}")(workflow_id, ordinal)

    def _runs(self) -> list[str]:
        """Return the runs of the application. The engine keeps runs of its own."""
        started, name = self._ledger.facts.started, self._application.workflow.name
        return [key for key, record in started.items() if record.workflow == name]

    def _open_runs(self) -> list[str]:
        facts = self._ledger.facts
        return [key for key in self._runs() if key not in facts.closed]

    def _records_of(self, key: str, kind: type[T]) -> list[T]:
        records = (pair for batch in self._ledger.facts.batches for pair in batch)
        return [record for run, record in records if run == key and isinstance(record, kind)]

    def _has_crashed_often(self, key: str) -> bool:
        return any(
            record.crashes >= CRASHES_MAX - 1 for record in self._records_of(key, Resumed)[-1:]
        )

    def _is_paused(self, key: str) -> bool:
        actions = [record.action for record in self._records_of(key, Controlled)]
        return actions.count(Action.PAUSE) > actions.count(Action.RESUME)

    def _target(self) -> tuple[str, int | None]:
        """Choose a run, most often an open one. Half of the calls go to the ID's newest run."""
        random = self._random
        keys = self._open_runs() if random.random() < 0.8 else self._runs()
        if not keys or random.random() < 0.05:
            return random.choice(self._ids), None
        workflow_id, ordinal = _address(random.choice(keys))
        return workflow_id, random.choice([None, ordinal])

    # ------------------------------------------------------------ making a call

    def _request(self, kind: str, workflow_id: str, ordinal: int | None, **options: Any) -> Request:
        self._names += 1
        return Request(kind, workflow_id, ordinal, f"{kind} {self._names}", options)

    def _handle(self, engine: Engine, request: Request) -> Run[Any]:
        run = engine.get(self._application.workflow, request.workflow_id)
        run.ordinal = request.ordinal
        return run

    async def _send(self, request: Request, call: Call, *, retries: bool = True) -> Result | None:
        """Make a call and return its reply. Each attempt is recorded as a request of its own."""
        ledger = self._ledger
        while True:
            attempt = replace(request, first_index=ledger.facts.record_count)
            self.requests.append(attempt)

            def on_reply(
                _: object, value: Any, error: BaseException | None, attempt: Request = attempt
            ) -> None:
                attempt.last_index = ledger.facts.record_count
                attempt.reply = Result(value, type(error).__name__ if error else "")

            answer = await self._gateway.attempt(call, on_reply)
            if answer is not None and not isinstance(answer[1], FuseeError | None):
                raise answer[1]
            if answer is not None or not retries:
                return attempt.reply

    async def _send_idempotent(self, request: Request, call: Call) -> Result | None:
        """Make a call that is safe to repeat. Some clients give up instead of retrying."""
        self._repeatable.append((request, call))
        return await self._send(request, call, retries=self._random.random() < 0.9)

    # ------------------------------------------------------------ actions

    async def _start(self, workflow_id: str, ordinal: int | None) -> None:
        """Start a run. Sometimes two clients start the same ID at once."""
        workflow_id = self._random.choice(self._ids)
        count = 2 if self._random.random() < 0.15 else 1
        await self._join([self._start_one(workflow_id) for _ in range(count)])

    def _start_request(self, workflow_id: str, message: str = "") -> tuple[Request, dict[str, Any]]:
        """Return a new start, and its arguments for `engine.options`."""
        on_conflict, reuse = self._random.choice(POLICIES)
        program = self._generator.program()
        policy: dict[str, Any] = {"on_conflict": on_conflict, "reuse": reuse}
        delay_us, timeout_us, grace_us = (self._duration_us(name) for name in START_OPTIONS)
        options = {"program": program, "delay_us": delay_us, "timeout_us": timeout_us}
        options |= {"message": message, **policy}
        if delay_us:
            policy["delay"] = delay_us / 1e6
        if timeout_us:
            policy |= {"timeout": timeout_us / 1e6, "timeout_grace": grace_us / 1e6 or None}
        name = f"start {program[0]['n']}"
        return Request("start", workflow_id, None, name, options), {"request_id": name, **policy}

    async def _start_one(self, workflow_id: str) -> None:
        request, options = self._start_request(workflow_id)
        workflow, program = self._application.workflow, request.options["program"]

        async def call(engine: Engine) -> Any:
            run = await engine.options(**options).start(workflow, workflow_id, program)
            return [run.ordinal, run.started_by_me]

        reply = await self._send_idempotent(request, call)
        if reply is not None and not reply.error and self._random.random() < 0.5:
            self._tasks.append(asyncio.ensure_future(self._result(workflow_id, reply.value[0])))

    async def _with_start(self, workflow_id: str, ordinal: int | None) -> None:
        """Start a run with a signal or an update. The model sees a request for each of the two."""
        kind, signal = self._random.choice(["signal", "update"]), self._random.choice(SIGNALS)
        request = self._request(kind, workflow_id, None)
        update = request.options["update"] = self._generator.update(request.name)
        start, options = self._start_request(workflow_id, request.name)
        workflow, program = self._application.workflow, start.options["program"]
        self.requests.append(start)

        async def call(engine: Engine) -> Any:
            engine = engine.options(**options)
            if kind == "signal":
                await engine.signal_with_start(workflow, workflow_id, signal, request.name, program)
                return None
            return (
                await engine.update_with_start(workflow, workflow_id, "update", update, program)
            )[1]

        request.options["start"] = start
        # A message ID counts within one chain of runs, and a retry could find another chain.
        retries = options["on_conflict"] != "use_existing"
        self._tasks.append(asyncio.ensure_future(self._send(request, call, retries=retries)))

    async def _update(self, workflow_id: str, ordinal: int | None) -> None:
        ordinal = ordinal or self._ledger.facts.newest.get(workflow_id, 1)
        request = self._request("update", workflow_id, ordinal)
        update = request.options["update"] = self._generator.update(request.name)

        def call(engine: Engine) -> Awaitable[Any]:
            return self._handle(engine, request).update("update", update, update_id=request.name)

        self._tasks.append(asyncio.ensure_future(self._send_idempotent(request, call)))

    async def _complete(self, workflow_id: str, ordinal: int | None, key: str = "") -> None:
        """Use a token, most often a recent one: give it a value, an error or a heartbeat."""
        tokens = self._application.tokens
        if not tokens:
            return
        key = key if key in tokens else self._random.choice(list(tokens)[-3:])
        verb = self._random.choice(["complete", "complete", "fail", "heartbeat"])
        kind = "heartbeat" if verb == "heartbeat" else "complete"
        request = self._request(kind, *_address(key.rpartition("/")[0]), key=key)

        def call(engine: Engine) -> Awaitable[None]:
            argument = Declined(request.name) if verb == "fail" else request.name
            return getattr(engine, verb)(tokens[key], argument)

        if self._random.random() < 0.25:  # The run's cancellation competes with the token.
            self._tasks.append(
                asyncio.ensure_future(self._act("cancel", request.workflow_id, request.ordinal))
            )
        await self._send_idempotent(request, call)

    def _duration_us(self, option: str) -> int:
        duration_us = self._generator.duration_us()
        is_used = self._random.random() < START_OPTIONS[option] and option not in self._without
        return duration_us if is_used else 0

    async def _control(self, verb: str, workflow_id: str, ordinal: int | None) -> None:
        """Make a call that has no ID for a retry. Its reason identifies it in the log."""
        request = self._request(verb, workflow_id, ordinal)

        def call(engine: Engine) -> Awaitable[None]:
            return getattr(self._handle(engine, request), verb)(request.name)

        await self._send(request, call, retries=False)

    async def _cancel(self, workflow_id: str, ordinal: int | None) -> None:
        await self._control("cancel", workflow_id, ordinal)

    async def _terminate(self, workflow_id: str, ordinal: int | None) -> None:
        await self._control("terminate", workflow_id, ordinal)

    async def _pause(self, workflow_id: str, ordinal: int | None) -> None:
        async def resume_later(time_s: float) -> None:
            await self._gateway.sleep(time_s)
            await self._control("resume", workflow_id, ordinal)

        await self._control("pause", workflow_id, ordinal)
        time_s = self._random.choice([0, 0.002, 0.03, 0.5])
        self._tasks.append(asyncio.ensure_future(resume_later(time_s)))

    async def _reset(self, workflow_id: str, ordinal: int | None) -> None:
        random, ordinal = self._random, self._ledger.facts.newest.get(workflow_id, 1)
        count = len(self._records_of(f"{workflow_id}/{ordinal}", Scheduled))
        options = {
            "to": random.randint(1, count + 1),
            "reapply": random.choice(["all", "all", "signals", "none"]),
            "repeat_effects": random.random() < 0.85,
        }
        request = self._request("reset", workflow_id, ordinal, **options)

        async def call(engine: Engine) -> int | None:
            return (await self._handle(engine, request).reset(**options)).ordinal

        await self._send(request, call, retries=False)

    async def _retry(
        self, workflow_id: str, ordinal: int | None, *, is_exact: bool = False
    ) -> None:
        """Retry the run that failed last, if there is one."""
        closed = self._ledger.facts.closed
        failed = [key for key, end in closed.items() if end.status == Status.FAILED]
        if failed and not is_exact:
            workflow_id, ordinal = _address(failed[-1])
        request = self._request("retry", workflow_id, ordinal)

        async def call(engine: Engine) -> int | None:
            return (await self._handle(engine, request).retry()).ordinal

        await self._send(request, call, retries=False)

    async def _resize(self, workflow_id: str, ordinal: int | None) -> None:
        """Change a limit. That only changes timing, so the model does not hear of it."""
        size = self._random.randint(1, 3)
        await self._gateway.attempt(lambda engine: engine.limits.set("two", size), lambda *_: None)

    async def _deploy(self, workflow_id: str, ordinal: int | None) -> None:
        self._application.is_deployed = True

    async def _result(self, workflow_id: str, ordinal: int | None) -> None:
        request = self._request("result", workflow_id, ordinal)
        await self._send(request, lambda engine: self._handle(engine, request).result())

    async def _signal(self, workflow_id: str, ordinal: int | None, signal: str = "") -> None:
        # A signal ID counts within one chain of runs, so a retry has to name the run.
        ordinal = ordinal or self._ledger.facts.newest.get(workflow_id)
        request = self._request("signal", workflow_id, ordinal)
        signal = signal or self._random.choice(SIGNALS)

        def call(engine: Engine) -> Awaitable[None]:
            run = self._handle(engine, request)
            return run.signal(signal, request.name, signal_id=request.name)

        if ordinal is None:
            await self._send(request, call, retries=False)
        else:
            await self._send_idempotent(request, call)

    async def _query(self, workflow_id: str, ordinal: int | None) -> None:
        request = self._request("query", workflow_id, ordinal)
        await self._send(request, lambda engine: self._handle(engine, request).query("state"))

    async def _describe(self, workflow_id: str, ordinal: int | None) -> None:
        request = self._request("describe", workflow_id, ordinal)

        async def call(engine: Engine) -> Any:
            run = self._handle(engine, request)
            await run.journal()
            info = await run.describe()
            return [info.ordinal, str(info.status), info.cancel_requested, info.paused]

        await self._send(request, call)

    async def _repeat(self, workflow_id: str, ordinal: int | None) -> None:
        """Send an old request again, as a client does that has lost the reply."""
        if self._repeatable:
            again = self._send(*self._random.choice(self._repeatable))
            self._tasks.append(asyncio.ensure_future(again))

    async def _aim(self, workflow_id: str, ordinal: int | None) -> None:
        """Make a call at the moment when a pending timer is due."""
        facts, random, now_us = self._ledger.facts, self._random, self._now_us()
        pending = [
            (key, record)
            for key, record in facts.scheduled.items()
            if now_us < record.due_us < now_us + AIM_US_MAX and key not in facts.completed
        ]
        if not pending:
            return
        key, record = random.choice(pending)
        workflow_id, number, _ = key.rsplit("/", 2)
        await self._gateway.sleep(max(0, record.due_us - now_us - random.randrange(500)) / 1e6)
        if record.op == OpKind.WAIT and random.random() < 0.7:
            await self._signal(workflow_id, int(number), record.name)
        elif record.op == OpKind.COMPLETION and random.random() < 0.7:
            await self._complete(workflow_id, int(number), key)
        elif random.random() < 0.5:
            await self._act(random.choice(["cancel", "terminate"]), workflow_id, int(number))
        else:
            action = random.choice([name for name in self._actions if name != "aim"])
            await self._act(action, workflow_id, int(number))
