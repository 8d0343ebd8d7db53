"""A workload of queues: clients start runs in them, and stop, pause, retry and debounce those.

The runs sleep, fail, continue as new and start children, also in their own queue. A schedule adds
more. An operator pauses and resizes the queues. At the end every run must have ended.

Some seeds begin at an old format level, and are upgraded while the clients work. Runs of that level
then start queued and debounced children, and debounced starts follow them.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Final

import fusee
import fusee.embed.queues
import fusee.engine.commands.debounce
import fusee.engine.queues.runs  # An engine would import these only during a seed.
import fusee.sdk.schedules.workflow_v1
from fusee import Context, Every, Queue, Signal
from fusee.base.errors import FuseeError, Overloaded
from fusee.record.kinds import Status
from fusee.testing.world.outcome import Stuck
from fusee.testing.world.seeds import stream
from fusee.values.failure.encode import decode_failure
from sim.checkers.queues import broken_rules
from sim.checkers.run_states import misreported
from sim.model import upgrade

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger

FAMILIES: Final = (
    *("burst", "cancel-queued", "change-queue", "debounce", "list-queued", "pause-queued"),
    *("reset-queued", "retry-queued", "terminate-queued", "trigger-queued"),
    upgrade.FAMILY,
)
"""The client actions that `--without` can turn off."""
QUEUES: Final = (
    Queue("narrow", concurrency=2),
    Queue("keyed", concurrency=3, concurrency_per_key=1),
    Queue("paced", rate=20, burst=2, max_waiting=6),
)
POLLS_MAX: Final = 1_000
SHARED_ID: Final = "shared"
"""The ID of all debounced children."""
UPGRADED: Final = Signal[None]("upgraded")


async def _job(ctx: Context, seconds: float, endings: list[str]) -> int:
    """Take some time, and then do what the first of `endings` says."""
    if endings[:1] == ["upgraded"]:
        await ctx.wait_for(UPGRADED)
        endings = endings[1:]
    # A reset can cut between these. Each must take a position, because a reset that kept the call
    # of a child would replay it with another ID.
    for _ in range(2):
        await ctx.sleep(max(seconds / 2, 1e-6))
    if endings[:1] == ["continue"]:
        return ctx.continue_as_new(seconds, endings[1:])
    if endings[:1] == ["fail"]:
        raise RuntimeError("planned")
    if endings[:1] == ["child"]:
        with suppress(FuseeError):  # Parents of the first queues wait only for the last one.
            child_id = f"{ctx.info.id}.{ctx.info.ordinal}"
            await ctx.options(queue=QUEUES[-1]).child(JOB, child_id, seconds, [])
    if endings[:1] in (["nest-narrow"], ["nest-keyed"]):  # The children may need this run's slot.
        calls = []
        for side in "lr":
            child_id = f"{ctx.info.id}-{ctx.info.ordinal}{side}"
            queue = NARROW if endings[0] == "nest-narrow" else KEYED.key(child_id)
            below = [one for one in endings[1:] if one in ("continue", endings[0])]
            calls.append(ctx.options(queue=queue).child(JOB, child_id, seconds, below))
        await asyncio.gather(*calls, return_exceptions=True)
    if endings[:1] == ["follow-up"]:
        with suppress(FuseeError):  # The child may need the slot of this run.
            view = ctx.options(queue=KEYED.key("a"), close_policy="abandon")
            await view.child(JOB, f"{ctx.info.id}+{ctx.info.ordinal}", seconds, []).started()
    if endings[:1] == ["debounce"]:
        with suppress(FuseeError):
            number = -ctx.rng.randrange(1, 2**50)
            await ctx.options(debounce=seconds + 0.001).child(INDEX, SHARED_ID, number, seconds)
    return len(endings)


async def _index(ctx: Context, number: int, seconds: float) -> int:
    if not number:
        with suppress(TimeoutError):  # A run that is reset after its end gets no signal.
            await ctx.wait_for(UPGRADED, timeout="30s")
    await ctx.sleep(seconds)
    return number


JOB: Final = fusee.workflow(name="queued-job")(_job)
INDEX: Final = fusee.workflow(name="index")(_index)
NARROW, KEYED, PACED = QUEUES
WORKFLOWS: Final[list[Workflow[Any, Any]]] = [JOB, INDEX]


class QueueClients:
    """The clients of a seed. `gateway` is a `World`, or the `Callers` of a group."""

    def __init__(
        self,
        seed: int,
        gateway: Any,
        ledger: Ledger,
        without: frozenset[str],
        *,
        life_s: float,
        planned: upgrade.Upgrade | None,
    ) -> None:
        """The calls are spread over about `life_s` seconds. `planned` comes early among them."""
        self._upgrade = planned
        self._may_nest = planned is None
        self._random = stream(seed, "queues")
        self._gateway = gateway
        self._ledger = ledger
        self._actions = ["start"] * 6 + [one for one in FAMILIES[:-1] if one not in without]
        self._life_s = life_s
        self._ids: list[str] = []
        self._count = 0
        self._last_inputs: dict[str, int] = {}
        """By ID, the number in the last debounced start that was acknowledged."""

    async def work(self, calls: int) -> None:
        """Make about so many calls from two clients, and wait until all runs have ended."""
        planned, self._upgrade = self._upgrade, None
        old_ids = [] if planned is None else await self._start_old_runs()
        acting = [self._act_often(f"d{n}", calls // 2) for n in range(2)]
        await asyncio.gather(*acting, *([self._finalize(planned, old_ids)] if planned else []))
        pause_s = 0.05
        for _ in range(POLLS_MAX):
            facts = self._ledger.facts
            is_open = any(run not in facts.closed for run in facts.started)
            infos = await self._call(lambda engine: engine.queues.list())
            if not is_open and isinstance(infos, list):
                if any(info.waiting or info.running for info in infos):
                    self._ledger.blame(f"all runs have ended, but the queues are {infos}")
                return
            await self._resume_all()
            for info in infos if isinstance(infos, list) else ():
                if info.is_paused:  # A call without a reply has taken effect after its repeat.
                    await self._call(lambda engine, name=info.name: engine.queues.resume(name))
            await self._call(lambda engine: engine.schedules.delete("s"))
            await self._gateway.sleep(pause_s)
            pause_s = min(1.2 * pause_s, self._life_s)
        raise Stuck(f"runs do not end, and the queues are {infos}")

    def check(self, *, has_workers: bool = False) -> None:
        """Check the finished seed."""
        for text in broken_rules(self._ledger.facts, self._last_inputs, has_workers=has_workers):
            self._ledger.blame(text)
        for run, end in self._ledger.facts.closed.items():
            if end.status == Status.FAILED and str(decode_failure(end.payload)) != "planned":
                self._ledger.blame(f"{run} has failed: {decode_failure(end.payload)!r}")

    async def _start_old_runs(self) -> list[str]:
        """Start parents of the old level, and a run under each ID that will be debounced."""
        starts: dict[str, tuple[Any, ...]] = {
            workflow_id: (INDEX, 0, self._seconds()) for workflow_id in ("d0", SHARED_ID)
        }
        for number, ending in enumerate(["child", "debounce"] * 2):
            endings = ["upgraded", ending][number // 2 :]  # The last two race with the upgrade.
            starts[f"old{number}"] = JOB, self._seconds(), endings
        for workflow_id, (workflow, *args) in starts.items():

            def start(engine: Engine, given: Any = (workflow, workflow_id, *args)) -> Any:
                return engine.options(request_id=given[1]).start(*given)

            await self._until_done(start)
        return list(starts)

    async def _finalize(self, planned: upgrade.Upgrade, old_ids: list[str]) -> None:
        await self._gateway.sleep(self._seconds())
        await planned.carry_out(self._gateway.sleep)
        self._may_nest = True
        for workflow_id in old_ids:
            await self._gateway.sleep(self._seconds())
            await self._until_done(lambda e, one=workflow_id: e.get("any", one).signal(UPGRADED))

    async def _call(self, make: Callable[[Engine], Awaitable[Any]]) -> Any:
        """Repeat a call until it has a reply. Return its result, or an error of Fusee."""
        while (answer := await self._gateway.attempt(make, lambda *_: None)) is None:
            await self._gateway.sleep(0.01)
        value, error = answer
        if error is not None and not isinstance(error, FuseeError):
            raise error
        return value if error is None else error

    async def _until_done(self, make: Callable[[Engine], Awaitable[Any]]) -> None:
        while isinstance(await self._call(make), Overloaded | fusee.UnknownQueue):
            await self._gateway.sleep(0.1)

    async def _act_often(self, debounced_id: str, calls: int) -> None:
        for _ in range(calls):
            await self._gateway.sleep(self._random.random() ** 3 * 4 * self._life_s / calls)
            action = self._random.choice(self._actions)
            if action == "debounce":
                await self._debounce(debounced_id)
            elif action == "burst":
                queue = self._random.choice(QUEUES)
                await asyncio.gather(*(self._start(queue, "a") for _ in range(5)))
            elif action == "change-queue":
                await self._change()
            elif action == "list-queued":
                await self._check_list()
            elif action == "trigger-queued":
                await self._trigger()
            elif action == "start" or not self._ids:
                await self._start(self._random.choice(QUEUES), self._random.choice("abc"))
            else:
                await self._control(action.partition("-")[0], debounced_id)

    def _seconds(self) -> float:
        return self._random.random() ** 2 * self._life_s / 10

    async def _start(self, queue: Queue, key: str) -> None:
        random = self._random
        self._count += 1
        workflow_id = f"q{self._count}"
        options = {
            "queue": queue.key(key),
            "priority": random.choice([0, 0, 0, 1]),
            "delay": random.choice([None] * 5 + [self._seconds()]),
            "timeout": random.choice([None] * 5 + [self._seconds() + 0.01]),
            "queue_timeout": random.choice([None] * 5 + [self._seconds() + 0.01]),
            "request_id": workflow_id,
        }
        choices = ["end", "continue", "fail", "child", "follow-up", "debounce"]
        if self._may_nest and queue is not PACED:
            choices += [f"nest-{queue.name}"] * 2
        endings = random.choices(choices, k=2)
        seconds = self._seconds()
        await self._call(lambda e: e.options(**options).start(JOB, workflow_id, seconds, endings))
        self._ids.append(workflow_id)

    async def _debounce(self, workflow_id: str) -> None:
        for _ in range(self._random.randint(1, 4)):
            self._count += 1
            number, seconds = self._count, self._seconds()
            options = {
                "debounce": self._seconds() + 0.001,
                "queue": self._random.choice([None, NARROW]),
                "request_id": f"r{number}",
            }

            def start(engine: Engine, given: Any = (options, number, seconds)) -> Awaitable[Any]:
                return engine.options(**given[0]).start(INDEX, workflow_id, *given[1:])

            await self._until_done(start)
            self._last_inputs[workflow_id] = number
            await self._gateway.sleep(self._seconds())

    async def _control(self, verb: str, debounced_id: str) -> None:
        workflow_id = self._random.choice([*self._ids[-8:], debounced_id, SHARED_ID])
        if verb == "reset":
            to = self._random.randint(1, 3)
            await self._call(lambda e: e.get(JOB, workflow_id).reset(to=to, repeat_effects=True))
        else:
            await self._call(lambda engine: getattr(engine.get(JOB, workflow_id), verb)())
        if verb == "pause":
            await self._gateway.sleep(self._seconds())
            await self._resume_all()

    async def _resume_all(self) -> None:
        """Resume the paused runs. A reset passes a pause on, and a lost call may come late."""
        rows = await self._call(lambda engine: _listed(engine, "run.state = 'paused'"))
        for row in rows if isinstance(rows, list) else ():
            await self._call(lambda engine, one=row.id: engine.get(JOB, one).resume())

    async def _check_list(self) -> None:
        """List the open runs. Each row must report what its run is doing."""
        ledger = self._ledger
        batch_count = len(ledger.facts.batches)

        def on_reply(_: object, rows: Any, error: BaseException | None) -> None:
            for row in rows or ():
                for text in misreported(ledger.facts, batch_count, row):
                    ledger.blame(text)

        query = "workflow IN ('queued-job', 'index') AND status = 'running'"
        await self._gateway.attempt(lambda engine: _listed(engine, query), on_reply)

    async def _change(self) -> None:
        queue, size = self._random.choice(QUEUES[:2]), self._random.randint(1, 4)
        if self._random.random() < 0.5:
            await self._until_done(lambda engine: engine.queues.set(queue, concurrency=size))
            return
        await self._until_done(lambda engine: engine.queues.pause(queue))
        await self._gateway.sleep(2 * self._seconds())
        await self._until_done(lambda engine: engine.queues.resume(queue))

    async def _trigger(self) -> None:
        def put(engine: Engine) -> Awaitable[bool]:
            schedules = engine.schedules.options(overlap="allow_all", queue=KEYED.key("s"))
            return schedules.put("s", Every("365d"), JOB, 0.01, [])

        await self._call(put)
        await self._call(lambda engine: engine.schedules.trigger("s"))


async def _listed(engine: Engine, query: str) -> list[Any]:
    return [row async for row in engine.runs(query)]
