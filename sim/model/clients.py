"""Clients that make random calls.

Uniformly random calls would rarely meet a timer. So clients also *aim*: they look up when a pending
operation is due, and make a call that competes with it at about that moment.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, Final, TypeVar

from fusee import FuseeError
from fusee.record.kinds import (
    Action,
    Configured,
    Controlled,
    Debounced,
    OpKind,
    Resumed,
    Scheduled,
    Status,
)
from fusee.testing.world.outcome import Stuck
from sim.checkers.run_states import misreported
from sim.model.caller import address
from sim.model.programs import POLICIES, SIGNALS, WAKE
from sim.model.semantics.replies import CRASHES_MAX

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine
    from random import Random

    from fusee import Engine, RunInfo
    from fusee.engine.reports.describe import RunListRow
    from sim.model.caller import Call, Caller
    from sim.model.programs import ProgramGenerator
    from sim.model.semantics.events import Result

T = TypeVar("T")

ACTIONS: Final = {
    "start": 7, "with_start": 2, "signal": 4, "update": 5, "query": 3, "describe": 1, "complete": 3,
    "cancel": 2, "terminate": 0.7, "pause": 1.5, "reset": 2, "retry": 1, "repeat": 1, "aim": 6,
    "deploy": 0.5, "resize": 0.3, "delete": 0.5, "flood": 1, "fork": 1.5, "list": 3,
}  # fmt: skip
"""The relative frequency of each action."""
START_OPTIONS: Final = {"delay": 0.15, "timeout": 0.25, "grace": 0.7}
"""How often a start has each option."""
FLOOD_BYTES: Final = 600_000
AIM_US_MAX: Final = 400_000
"""Clients aim only at operations that are due within this time."""
POLICY_CHECKS: Final = 3
POLICY_CHECK_S: Final = 3.0
"""How often and at what interval clients look at an idle child before they wake it."""


class Clients:
    """All clients of a seed. They share a few workflow IDs, and a random subset of the actions."""

    def __init__(
        self,
        caller: Caller,
        generator: ProgramGenerator,
        random: Random,
        now_us: Callable[[], int],
        *,
        count: int,
        patience_s: float,
        has_big: bool,
    ) -> None:
        """A seed is stuck if its last runs record nothing for `patience_s`.

        `has_big` says that the log's segments have room for large records.
        """
        self._floods_left = 2 * has_big
        self._caller = caller
        self._ledger = caller.ledger
        self._sleep = caller.gateway.sleep
        self._generator = generator
        self._random = random
        self._now_us = now_us
        self._count = count
        self._patience_s = patience_s
        share = random.choice([0.6, 1.0])
        self._actions = {
            name: weight
            for name, weight in ACTIONS.items()
            if random.random() < share or name in ("start", "aim")
        }
        self._tasks: list[asyncio.Future[Any]] = []
        self._repeatable: list[Call] = []
        self._woken: set[str] = set()

    async def work(self, calls: int) -> None:
        """Make about so many calls, wait until all runs have ended, and query each of them."""
        await _join([self._client(calls // self._count) for _ in range(self._count)])
        await self._finish_runs()
        while self._tasks:
            await self._tasks.pop()
        for key in self._runs():
            await self._query(*address(key))

    async def _client(self, calls: int) -> None:
        random, actions = self._random, self._actions
        for _ in range(calls):
            (action,) = random.choices(list(actions), list(actions.values()))
            await self.act(action, *self._target())
            await self._sleep(random.choice([0, 0.001, 0.02, 0.2]) * random.random())

    async def act(self, action: str, workflow_id: str, ordinal: int | None) -> None:
        """Take one of the `ACTIONS` on a run, unless the seed leaves it out."""
        if action not in self._generator.without:
            await getattr(self, f"_{action}")(workflow_id, ordinal)

    async def _finish_runs(self) -> None:
        """Wait until all runs and calls have ended. Resume and retry runs, as an operator would."""
        pause_s, idle_s, count = 0.05, 0.0, 0
        self._caller.application.is_deployed = True
        while self._open_runs() or not all(task.done() for task in self._tasks):
            for key in self._open_runs():
                actions = [record.action for record in self._records_of(key, Controlled)]
                crashes = [record.crashes for record in self._records_of(key, Resumed)]
                has_bug = b'"bug"' in self._input_of(key)
                if actions.count(Action.PAUSE) > actions.count(Action.RESUME):
                    await self._send_once(self._caller.control("resume", *address(key)))
                elif (has_bug and idle_s) or (crashes and crashes[-1] >= CRASHES_MAX - 1):
                    await self._send_once(self._caller.reset("retry", *address(key)))
            await self._wake_idle_runs()
            await self._sleep(pause_s)
            self._caller.require_no_crash()
            before, count = count, self._ledger.facts.record_count
            idle_s = idle_s + pause_s if count == before else 0.0
            pause_s = min(pause_s * 1.5, self._patience_s / 30)
            if idle_s > self._patience_s + self._longest_grace_s():
                waiting = [request for request in self._caller.requests if request.reply is None]
                raise Stuck(f"the runs {self._open_runs()} or the calls {waiting[-3:]} do not end")

    async def _wake_idle_runs(self) -> None:
        """Wake the idle children that were asked to cancel, and those that no close policy ends.

        Clients do not know which of them a policy should end. They leave ample time for it, and
        the model then checks each signal that a child has accepted.
        """
        runs = self._open_runs()
        idle = [
            key
            for key in runs
            if key not in self._woken
            and any(record.name == WAKE for record in self._records_of(key, Scheduled))
        ]
        stops = (Action.CANCEL, Action.TIME_OUT)
        due = [
            key for key in idle if any(r.action in stops for r in self._records_of(key, Controlled))
        ]
        if idle and idle == runs and not due:
            count = self._ledger.facts.record_count
            for _ in range(POLICY_CHECKS):
                await self._sleep(POLICY_CHECK_S)
                await self._describe(*address(idle[0]))
                if self._ledger.facts.record_count != count:
                    return
            due = idle[:1]
        for key in due:
            self._woken.add(key)
            await self._caller.send(self._caller.signal(*address(key), WAKE))

    def _longest_grace_s(self) -> float:
        """Return how long a held run may stay open after its time limit. It cannot be retried."""
        graces_us = [
            options.grace_us
            for key in self._open_runs()
            for options in self._records_of(key, Configured)
            if options.deadline_us
        ]
        return max(graces_us, default=0) / 1e6

    # ------------------------------------------------------------ choosing a run

    def _runs(self) -> list[str]:
        """Return the runs of the application. The engine also keeps runs of its own."""
        started, name = self._ledger.facts.started, self._caller.application.workflow.name
        return [key for key, record in started.items() if record.workflow == name]

    def _open_runs(self) -> list[str]:
        return [key for key in self._runs() if key not in self._ledger.facts.closed]

    def _records_of(self, key: str, kind: type[T]) -> list[T]:
        records = (pair for batch in self._ledger.facts.batches for pair in batch)
        return [record for run, record in records if run == key and isinstance(record, kind)]

    def _input_of(self, key: str) -> bytes:
        """Return the input that a run's code gets. A debounced start may have replaced it."""
        later = [one for one in self._records_of(key, Debounced) if type(one) is Debounced]
        return later[-1].input if later else self._ledger.facts.started[key].input

    def _newest(self, workflow_id: str) -> int:
        return self._ledger.facts.newest.get(workflow_id, 1)

    def _target(self) -> tuple[str, int | None]:
        """Choose a run, most often an open one. Half of the calls go to the ID's newest run."""
        random = self._random
        keys = self._open_runs() if random.random() < 0.8 else self._runs()
        if not keys or random.random() < 0.05:
            return random.choice(self._generator.ids), None
        workflow_id, ordinal = address(random.choice(keys))
        return workflow_id, random.choice([None, ordinal])

    # ------------------------------------------------------------ sending

    def _in_background(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        self._tasks.append(asyncio.ensure_future(coroutine))

    async def _send_once(self, call: Call) -> None:
        """Make a call that has no ID with which a client could retry it."""
        await self._caller.send(call, retries=False)

    async def _send_idempotent(self, call: Call) -> Result | None:
        """Make a call that is safe to repeat. Some clients give up instead of retrying."""
        self._repeatable.append(call)
        return await self._caller.send(call, retries=self._random.random() < 0.9)

    # ------------------------------------------------------------ actions

    def _new_start(self, workflow_id: str) -> Call:
        random, generator = self._random, self._generator
        on_conflict, reuse = random.choice(POLICIES)
        times = {
            f"{name}_us": generator.duration_us()
            * (random.random() < share and name not in generator.without)
            for name, share in START_OPTIONS.items()
        }
        program = generator.program()
        return self._caller.start(
            workflow_id, program, on_conflict=on_conflict, reuse=reuse, **times
        )

    def _new_update(self, workflow_id: str, ordinal: int | None) -> Call:
        limit = self._random.choice([0, 1, 9, 9, 9, 9])
        return self._caller.update(workflow_id, ordinal, self._generator.handler(), limit)

    async def _start(self, workflow_id: str, ordinal: int | None) -> None:
        """Start a run, and perhaps wait for it. Sometimes two clients start one ID at once."""

        async def start(workflow_id: str) -> None:
            reply = await self._send_idempotent(self._new_start(workflow_id))
            if reply is not None and not reply.error and self._random.random() < 0.5:
                result = self._caller.result(workflow_id, reply.value[0])
                self._in_background(self._caller.send(result))

        workflow_id = self._random.choice(self._generator.ids)
        await _join([start(workflow_id) for _ in range(2 if self._random.random() < 0.15 else 1)])

    async def _with_start(self, workflow_id: str, ordinal: int | None) -> None:
        caller, start = self._caller, self._new_start(workflow_id).request
        if self._random.random() < 0.5:
            message = caller.signal(workflow_id, None, self._random.choice(SIGNALS))
        else:
            message = self._new_update(workflow_id, None)
        # A message ID counts within one chain of runs, and a retry could find another chain.
        retries = start.options["on_conflict"] != "use_existing"
        self._in_background(caller.send(caller.with_start(start, message.request), retries=retries))

    async def _signal(self, workflow_id: str, ordinal: int | None, signal: str = "") -> None:
        call = self._caller.signal(workflow_id, ordinal, signal or self._random.choice(SIGNALS))
        await (self._send_once(call) if ordinal is None else self._send_idempotent(call))

    async def _update(self, workflow_id: str, ordinal: int | None) -> None:
        call = self._new_update(workflow_id, ordinal)
        self._in_background(
            self._send_once(call) if ordinal is None else self._send_idempotent(call)
        )

    async def _query(self, workflow_id: str, ordinal: int | None) -> None:
        await self._caller.send(self._caller.query(workflow_id, ordinal))

    async def _describe(self, workflow_id: str, ordinal: int | None) -> None:
        await self._caller.send(self._caller.describe(workflow_id, ordinal))

    async def _list(self, workflow_id: str, ordinal: int | None) -> None:
        """List the runs of an ID and describe one. Both must report what the runs are doing."""
        ledger = self._ledger
        batch_count = len(ledger.facts.batches)

        async def make(engine: Engine) -> list[RunListRow | RunInfo]:
            rows = [row async for row in engine.runs(f"id = '{workflow_id}'")]
            run = engine.get(self._caller.application.workflow, workflow_id)
            return [*rows, await run.describe()] if rows else []

        def on_reply(_: object, reports: Any, error: BaseException | None) -> None:
            for report in reports or ():
                for text in misreported(ledger.facts, batch_count, report):
                    ledger.blame(text)

        answer = await self._caller.gateway.attempt(make, on_reply)
        if answer is not None and not isinstance(answer[1], FuseeError | None):
            raise answer[1]

    async def _complete(self, workflow_id: str, ordinal: int | None, operation: str = "") -> None:
        """Use a token, most often a valid one. Sometimes a cancellation competes with it."""
        random, tokens = self._random, self._caller.application.tokens
        if not tokens:
            return
        if operation not in tokens:
            runs, completed = self._open_runs(), self._ledger.facts.completed
            valid = [
                one for one in tokens if one not in completed and one.rpartition("/")[0] in runs
            ]
            operation = random.choice([*valid, *valid, *list(tokens)[-1:]])
        verb = random.choice(["complete", "complete", "fail", "heartbeat"])
        call = self._caller.use_token(verb, operation)
        if random.random() < 0.25:
            self._in_background(self.act("cancel", call.request.workflow_id, call.request.ordinal))
        await self._send_idempotent(call)

    async def _cancel(self, workflow_id: str, ordinal: int | None) -> None:
        await self._send_once(self._caller.control("cancel", workflow_id, ordinal))

    async def _terminate(self, workflow_id: str, ordinal: int | None) -> None:
        await self._send_once(self._caller.control("terminate", workflow_id, ordinal))

    async def _pause(self, workflow_id: str, ordinal: int | None) -> None:
        async def resume_after(time_s: float) -> None:
            await self._sleep(time_s)
            await self._send_once(self._caller.control("resume", workflow_id, ordinal))

        await self._send_once(self._caller.control("pause", workflow_id, ordinal))
        self._in_background(resume_after(self._random.choice([0, 0.002, 0.03, 0.5])))

    def _reset_options(self, key: str) -> dict[str, Any]:
        random, count = self._random, len(self._records_of(key, Scheduled))
        return {
            "to": random.randint(1, count + 1),
            "reapply": random.choice(["all", "all", "signals", "none"]),
            "repeat_effects": random.random() < 0.85,
        }

    async def _reset(self, workflow_id: str, ordinal: int | None) -> None:
        ordinal = self._newest(workflow_id)
        options = self._reset_options(f"{workflow_id}/{ordinal}")
        await self._send_once(self._caller.reset("reset", workflow_id, ordinal, **options))

    async def _fork(self, workflow_id: str, ordinal: int | None) -> None:
        source = f"{workflow_id}/{ordinal or self._newest(workflow_id)}"
        await self._send_once(self._caller.fork(source, **self._reset_options(source)))

    async def _retry(self, workflow_id: str, ordinal: int | None) -> None:
        """Retry the run that failed or timed out last, if there is one."""
        closed = self._ledger.facts.closed
        statuses = Status.FAILED, Status.TIMED_OUT
        failed = [key for key, end in closed.items() if end.status in statuses]
        target = address(failed[-1]) if failed else (workflow_id, ordinal)
        await self._send_once(self._caller.reset("retry", *target))

    async def _repeat(self, workflow_id: str, ordinal: int | None) -> None:
        """Send an old call again, as a client does that has lost the reply."""
        if self._repeatable:
            self._in_background(self._caller.send(self._random.choice(self._repeatable)))

    async def _delete(self, workflow_id: str, ordinal: int | None) -> None:
        """Delete one of the runs that ended last."""
        ended = [key for key in self._ledger.facts.closed if key in self._runs()][-3:]
        if ended:
            await self._send_once(self._caller.delete(*address(self._random.choice(ended))))

    async def _flood(self, workflow_id: str, ordinal: int | None) -> None:
        """Send so much that a successor needs several batches to inherit it, and perhaps reset."""
        if self._floods_left:
            self._floods_left -= 1
            calls = [
                self._caller.signal(workflow_id, ordinal, "paid", FLOOD_BYTES) for _ in range(3)
            ]
            await _join([self._send_once(call) for call in calls])
            if self._random.random() < 0.5:
                await self.act(self._random.choice(["reset", "fork"]), workflow_id, ordinal)

    async def _deploy(self, workflow_id: str, ordinal: int | None) -> None:
        self._caller.application.is_deployed = True

    async def _resize(self, workflow_id: str, ordinal: int | None) -> None:
        """Change a limit. That only changes timing, so the model does not hear of it."""
        size, gateway = self._random.randint(1, 3), self._caller.gateway
        await gateway.attempt(lambda engine: engine.limits.set("two", size), lambda *_: None)

    async def _aim(self, workflow_id: str, ordinal: int | None) -> None:
        """Make a call at the moment when a pending operation is due."""
        facts, random, now_us = self._ledger.facts, self._random, self._now_us()
        runs = self._open_runs()
        pending = [
            (operation, record)
            for operation, record in facts.scheduled.items()
            if now_us < record.due_us < now_us + AIM_US_MAX and operation not in facts.completed
            if operation.rpartition("/")[0] in runs
        ]
        if not pending:
            return
        operation, record = random.choice(pending)
        target = address(operation.rpartition("/")[0])
        await self._sleep(max(0, record.due_us - now_us - random.randrange(400)) / 1e6)
        if record.op == OpKind.WAIT and random.random() < 0.7:
            await self._signal(*target, record.name)
        elif record.op == OpKind.COMPLETION and random.random() < 0.7:
            await self._complete(*target, operation)
        elif random.random() < 0.5:
            await self.act(random.choice(["cancel", "terminate"]), *target)
        else:
            await self.act(random.choice([one for one in self._actions if one != "aim"]), *target)


async def _join(coroutines: list[Coroutine[Any, Any, None]]) -> None:
    """Run coroutines concurrently. `gather` would take different turns on different Pythons."""
    for task in [asyncio.ensure_future(coroutine) for coroutine in coroutines]:
        await task
