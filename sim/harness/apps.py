"""The external service and the client of a scenario's application.

Both live outside the engine, and record what they see in the ledger.
"""

from __future__ import annotations

import asyncio
import json
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    WorkflowFailed,
    WorkflowFinished,
    WorkflowTerminated,
)
from fusee.sdk.current import current_step
from fusee.testing.world.device import PowerLost
from sim.checkers.replay_inputs import changed_inputs

if TYPE_CHECKING:
    from fusee import Query, Signal
    from fusee.embed.engine import Engine
    from fusee.sdk.workflow import Workflow
    from sim.checkers.ledger import Ledger
    from sim.harness.engine import EngineHarness


@dataclass(frozen=True, slots=True)
class Call:
    """One call of the service."""

    key: str
    attempt: int


class Service:
    """Records every call, and gives a different reply each time."""

    def __init__(self, ledger: Ledger) -> None:
        self.calls: list[Call] = []
        self._ledger = ledger

    def call(self, *, read_only: bool = False, **given: Any) -> str:
        """Record a call and return a new reply. A step function calls this first."""
        step = current_step()
        if not read_only:
            self.calls.append(Call(step.key, step.attempt))
            self._ledger.on_input(step.key, step.attempt, given)
            for text in changed_inputs(step):
                self._ledger.blame(text)
        return f"{'-'.join(map(str, given.values()))}#{len(self.calls)}"


class Client:
    """Retries every call with the same ID, like a client that lost its connection."""

    def __init__(self, play: EngineHarness, engine: Engine, ledger: Ledger) -> None:
        self.engine = engine
        self.ledger = ledger
        self._play = play

    @property
    def life(self) -> int:
        """The number of the current process, starting at 1."""
        return self.ledger.life

    def blame(self, text: str) -> None:
        """Record a violation that only the application can detect."""
        self.ledger.blame(text)

    def expect(self, found: Any, wanted: Any, what: str) -> None:
        """Record a violation if `found` differs from `wanted`."""
        if found != wanted:
            self.blame(f"{what}: {found!r}, and not {wanted!r}")

    def die(self) -> None:
        """Crash the process now, between two writes."""
        process = self._play.world.process
        assert process is not None, "the calling process is alive"
        process.die()
        raise PowerLost

    def close(self) -> None:
        """Ask the process to shut down cleanly."""
        process = self._play.world.process
        assert process is not None, "the calling process is alive"
        process.close()

    def block(self, time_s: float) -> None:
        """Advance the time without running the process's event loop."""
        self._play.world.scheduler.spend(round(time_s * 1e6))

    async def start(
        self,
        workflow: Workflow[Any, Any],
        name: str,
        *args: Any,
        request: str = "",
        **options: Any,
    ) -> int:
        """Start a run and return its ordinal."""
        engine = self.engine.options(request_id=request or f"start {name}", **options)
        run = await engine.start(workflow, name, *args)
        ordinal = run.ordinal or 0
        self.ledger.on_started(name, request or name, ordinal)
        return ordinal

    async def refused(self, workflow: Workflow[Any, Any], name: str, *args: Any) -> None:
        """Try to start a run under an ID that is in use, and record the refusal."""
        try:
            await self.engine.options(reuse="reject").start(workflow, name, *args)
        except (AlreadyRunning, AlreadyFinished) as error:
            self.ledger.on_refusal(f"{name}/{error.run.ordinal}", type(error).__name__)

    async def signal(
        self, name: str, signal: Signal[Any], value: Any, signal_id: str, ordinal: int = 1
    ) -> bool:
        """Send a signal, and return whether the run accepted it."""
        try:
            await self.engine.get("any", name).signal(signal, value, signal_id=signal_id)
        except WorkflowFinished:
            self.ledger.on_refusal(f"{name}/{ordinal}", "WorkflowFinished")
            return False
        payload = json.dumps(value).encode()
        self.ledger.on_signalled(f"{name}/{ordinal}", signal_id, payload)
        return True

    async def ask(self, name: str, query: Query[None, list[str]]) -> list[str]:
        """Query a run for the values that it has seen."""
        seen = await self.engine.get("any", name).query(query)
        self.ledger.on_answer(f"{name}/1", seen)
        return seen

    async def result(self, name: str, ordinal: int = 1) -> Any:
        """Wait for the end of a run."""
        outcome: Any
        try:
            outcome = await self.engine.get("any", name).result()
        except (WorkflowFailed, WorkflowTerminated) as error:
            outcome = str(error)
        self.ledger.on_result(f"{name}/{ordinal}", outcome)
        return outcome

    async def until(self, condition: Any) -> None:
        """Run the event loop until a condition holds."""
        while not condition():  # noqa: ASYNC110 - what is waited for is inside the engine
            await asyncio.sleep(0)
