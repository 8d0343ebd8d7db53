"""Three workflows that perform random programs, and clients that share a few IDs among them.

A program may start any of the workflows as a child, and signal any ID.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, Every, Queue, workflow
from fusee.base.errors import ScheduleNotFound, UnknownWorkflow
from sim.server.stored_calls import collect
from sim.workloads.clients import Client, unchecked
from sim.workloads.interpreter import Interpreter, Till, interpreting
from sim.workloads.programs import ProgramGenerator

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping

    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.history import StateAtCall
    from sim.levels.cluster import Callers
    from sim.workloads.interpreter import Service
    from sim.workloads.programs import Program

PERFORMERS: Final = ("perform", "mail", "bill")
NAMES: Final = (*PERFORMERS, collect.name)
"""The workflows that have runs."""
CHILD_CHANCE: Final = 0.2
QUEUE: Final = Queue("shared", concurrency=2)


@workflow
async def unused(ctx: Context) -> None:
    """Every worker has this workflow, because an engine without any would be a client."""


class ParentInterpreter(Interpreter):
    """Also knows the instruction `["child", workflow, ID, program]`."""

    def __init__(self, known: Mapping[str, Workflow[Any, Any]], *args: Any) -> None:
        super().__init__(*args)
        self._known = known

    async def do_child(self, name: str, child_id: str, program: Program) -> None:
        """Start a child, and wait for its result."""
        self.mix(await self._ctx.child(self._known[name], child_id, program))


def workflows(service: Service, *, has_queue: bool = False) -> list[Workflow[Any, Any]]:
    """Return the workflows of all fleets. With `has_queue`, `mail` and `bill` share a queue."""
    till = Till(service)
    known: dict[str, Workflow[Any, Any]] = {}
    for name in PERFORMERS:
        queue = QUEUE if has_queue and name != "perform" else None
        known[name] = interpreting(name, till, partial(ParentInterpreter, known), queue=queue)
    return [*known.values(), collect, unused]


class ParentGenerator(ProgramGenerator):
    """Generates programs with children. Half of those compete for the clients' IDs."""

    def _instruction(self, depth: int) -> list[Any]:
        random = self._random
        if depth or random.random() >= CHILD_CHANCE:
            return super()._instruction(depth)
        child_id = random.choice([random.choice(self._ids), f"child-{random.getrandbits(32)}"])
        return ["child", random.choice(PERFORMERS), child_id, self.program(depth + 1)]


class FleetClient(Client):
    """Starts one of the workflows. It also cancels, resets and forks runs, and frees IDs."""

    def _doings(self) -> tuple[Callable[[str], Awaitable[None]], ...]:
        return (*super()._doings(), self.cancel, self.fork, self.reset, self.free, self.free)

    def _stale(self, workflow_id: str, past: StateAtCall, kind: str, ordinal: int) -> None:
        """Another fleet's refusal names the newest run that has not been deleted (FL-2)."""
        ledger, run = self._ledger, f"{workflow_id}/{ordinal}"
        later = {f"{workflow_id}/{nth}" for nth in range(ordinal + 1, past.newest + 1)}
        is_newest_kept = kind == "AlreadyFinished" and later <= ledger.deletable
        if not (is_newest_kept and ledger.facts.started[run].workflow != self._workflow.name):
            super()._stale(workflow_id, past, kind, ordinal)

    def _may_refuse(self, error: BaseException | None) -> bool:
        """While a workflow moves, its old fleet may have dropped it before the new one has it."""
        return isinstance(error, UnknownWorkflow)

    async def cancel(self, workflow_id: str) -> None:
        """Cancel the newest run."""
        await self._call_once(
            workflow_id, lambda one: one.get(self._workflow, workflow_id).cancel()
        )

    async def fork(self, workflow_id: str) -> None:
        """Fork the newest run at an early position, under another of the IDs."""
        new_id = self._random.choice([one for one in self._ids if one != workflow_id])
        await self._reset(workflow_id, new_id)

    async def reset(self, workflow_id: str) -> None:
        """Start a run and reset it. It has an ID of its own, as the ledger follows no resets."""
        own_id, program = f"{workflow_id}-{self._workflow.name}", self._author.program()
        await self._call_once(own_id, lambda one: one.start(self._workflow, own_id, program))
        await self._reset(own_id, None)

    async def _reset(self, workflow_id: str, new_id: str | None) -> None:
        to = self._random.randint(1, 2)

        def make(engine: Engine) -> Awaitable[object]:
            run = engine.get(self._workflow, workflow_id)
            return run.reset(to=to, new_id=new_id, repeat_effects=True)

        await self._call_once(workflow_id, make)

    async def free(self, workflow_id: str) -> None:
        """End and delete all runs of an ID, so that any fleet may use it next (FL-2)."""
        facts = self._ledger.facts
        await self._call_once(
            workflow_id, lambda one: one.get(self._workflow, workflow_id).terminate()
        )
        for ordinal in range(1, facts.newest.get(workflow_id, 0) + 1):
            if f"{workflow_id}/{ordinal}" not in facts.deleted:
                await self._delete(workflow_id, ordinal)

    async def _call_once(
        self, workflow_id: str, make: Callable[[Engine], Awaitable[object]]
    ) -> None:
        """Make a call whose answer is not checked. The ledger checks the records that it causes."""
        await self._call(workflow_id, make, unchecked, is_repeated=False)


class ScheduleClient:
    """Keeps a schedule for a few seconds. It runs in any fleet, and starts runs in another."""

    def __init__(self, callers: Callers, started: Workflow[Any, Any]) -> None:
        self._callers = callers
        self._started = started

    async def work(self, calls: int) -> None:
        """Create the schedule, and delete it when the faults have ended."""
        program: Program = [["slow", 200], ["effect", 0]]
        await self._repeat(lambda one: one.schedules.put("s", Every("1s"), self._started, program))
        while not self._callers.is_peace:
            await self._callers.sleep(1.0)
        await self._repeat(lambda one: one.schedules.delete("s"))

    async def _repeat(self, make: Callable[[Engine], Awaitable[object]]) -> None:
        while True:
            answer = await self._callers.attempt(make, unchecked)
            if answer is not None and not isinstance(answer[1], UnknownWorkflow):
                break
            await self._callers.sleep(0.1)
        if answer[1] is not None and not isinstance(answer[1], ScheduleNotFound):
            raise answer[1]
