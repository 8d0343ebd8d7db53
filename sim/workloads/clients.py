"""Clients that start, signal, query and await runs, and record the replies.

After a broken connection a client retries with the same request ID. Sometimes it gives up instead
and never learns the outcome, as real clients do.
"""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any, TypeVar

from fusee import Signal
from fusee.base.errors import (
    AlreadyFinished,
    AlreadyRunning,
    FuseeError,
    RunNotFound,
    StillRunning,
    WorkflowFailed,
    WorkflowFinished,
    WorkflowTerminated,
)
from fusee.engine.reports.describe import RunInfo, RunListRow, RunStatus
from sim.checkers.chains import first_of, signal_of
from sim.checkers.history import StateAtCall
from sim.checkers.list_results import mislisted
from sim.workloads.interpreter import SEEN
from sim.workloads.programs import SIGNALS

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from random import Random

    from fusee.embed.engine import Engine
    from fusee.embed.run_handle import Run
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.process import Process
    from fusee.testing.world.world import World
    from sim.checkers.ledger import Ledger
    from sim.workloads.programs import ProgramGenerator

T = TypeVar("T")

POLICIES = (("fail", "allow_failed_only"), ("fail", "allow"), ("fail", "reject"),
            ("use_existing", "allow"), ("terminate_existing", "allow"))  # fmt: skip
_OUTCOMES = (WorkflowFailed, WorkflowTerminated)


def unchecked(*reply: object) -> None:
    """Ignore the moment at which a reply leaves its process."""


class Client:
    """One caller. It shares a few workflow IDs with the other clients."""

    def __init__(
        self,
        world: World,
        ledger: Ledger,
        workflow: Workflow[Any, Any],
        author: ProgramGenerator,
        random: Random,
        ids: list[str],
    ) -> None:
        self._world = world
        self._ledger = ledger
        self._workflow = workflow
        self._author = author
        self._random = random
        self._ids = ids
        self._waits: list[asyncio.Task[None]] = []
        self._started: list[tuple[str, str, Any, int]] = []
        """What was acknowledged: id, request id, program, ordinal."""
        self.starts = 0

    async def work(self, calls: int) -> None:
        """Make so many calls, with pauses, and wait for every result that was asked for."""
        random, doings = self._random, self._doings()
        for _ in range(calls):
            await random.choice(doings)(random.choice(self._ids))
            pause = random.choice([0, 0.001, 0.02, 0.3])
            if pause:
                await self._world.sleep(pause * random.random())
        # Not `gather`: over tasks that are done it takes an iteration more before Python 3.12.
        for wait in self._waits:
            await wait

    def _doings(self) -> tuple[Callable[[str], Awaitable[None]], ...]:
        """Return the calls to draw from."""
        often = (self.start,) * 6 + (self.signal,) * 4 + (self.ask,) * 2
        return (*often, self.repeat, self.delete, self.list_runs)

    # ------------------------------------------------------------ calls

    async def _call(
        self,
        workflow_id: str,
        make: Callable[[Engine], Awaitable[T]],
        seen: Callable[[T | None, BaseException | None, StateAtCall], None],
        *,
        is_repeated: bool = True,
    ) -> T | None:
        """Call until somebody answers, or once; errors that are answers are no errors here."""
        ledger = self._ledger
        while True:
            past = StateAtCall(ledger.facts, workflow_id)

            def made(
                process: Process,
                value: T | None,
                error: BaseException | None,
                past: StateAtCall = past,
            ) -> None:
                seen(value, error, past)

            answer = await self._world.attempt(make, made)
            if answer is not None:
                value, error = answer
                if error is not None and not isinstance(error, FuseeError):
                    raise error
                return value  # type: ignore[no-any-return]
            if not is_repeated:
                return None

    async def start(self, workflow_id: str) -> None:
        """Start a run, and perhaps wait for its result meanwhile."""
        random, ledger = self._random, self._ledger
        request_id = random.randbytes(8).hex()
        conflict, reuse = random.choice(POLICIES)
        program = self._author.program()
        is_repeated = random.random() < 0.9

        def make(engine: Engine) -> Awaitable[Run[Any]]:
            view = engine.options(on_conflict=conflict, reuse=reuse, request_id=request_id)  # type: ignore[arg-type]
            return view.start(self._workflow, workflow_id, program)

        def seen(run: Run[Any] | None, error: BaseException | None, past: StateAtCall) -> None:
            if run is not None:
                assert run.ordinal is not None
                if not run.started_by_me:
                    self._stale(workflow_id, past, "use_existing", run.ordinal)
                else:  # Perhaps long ago, if this is the same request once more.
                    ledger.on_started(workflow_id, request_id, run.ordinal)
            elif isinstance(error, AlreadyRunning | AlreadyFinished):
                kind, ordinal = type(error).__name__, error.run.ordinal
                assert ordinal is not None
                ledger.on_refusal(f"{workflow_id}/{ordinal}", kind)
                self._stale(workflow_id, past, kind, ordinal)

        run = await self._call(workflow_id, make, seen, is_repeated=is_repeated)
        if run is not None:
            self.starts += 1
            self._author.begins(workflow_id)
            if run.started_by_me:
                self._started.append((workflow_id, request_id, program, run.ordinal or 0))
            if random.random() < 0.7:
                self._waits.append(asyncio.ensure_future(self._result(workflow_id, run.ordinal)))

    async def repeat(self, workflow_id: str) -> None:
        """Send an old request once more: it began a run, and must not begin another."""
        if not self._started:
            return
        old_id, request_id, program, ordinal = self._random.choice(self._started)

        def make(engine: Engine) -> Awaitable[Run[Any]]:
            view = engine.options(request_id=request_id)
            return view.start(self._workflow, old_id, program)

        def seen(run: Run[Any] | None, error: BaseException | None, past: StateAtCall) -> None:
            if run is None:
                is_deletable = f"{old_id}/{ordinal}" in self._ledger.deletable
                if not is_deletable and not self._may_refuse(error):
                    self._ledger.blame(f"request {request_id} of {old_id}/{ordinal}: {error!r}")
            else:
                self._ledger.on_started(old_id, request_id, run.ordinal or 0)

        await self._call(old_id, make, seen)

    def _may_refuse(self, error: BaseException | None) -> bool:
        """Return whether even a start that has taken effect may get this answer."""
        return False

    async def delete(self, workflow_id: str) -> None:
        """Delete a run that has ended."""
        newest = self._ledger.facts.newest.get(workflow_id, 1)
        await self._delete(workflow_id, self._random.randint(1, newest))

    async def _delete(self, workflow_id: str, ordinal: int) -> None:
        ledger, key = self._ledger, f"{workflow_id}/{ordinal}"
        if key not in ledger.facts.closed:
            return
        ledger.deletable.add(key)

        def make(engine: Engine) -> Awaitable[bool]:
            return engine.delete(workflow_id, ordinal)

        def seen(was_there: bool | None, error: BaseException | None, past: StateAtCall) -> None:
            if error is None:
                ledger.on_deleted(key)
            elif not isinstance(error, StillRunning):
                ledger.blame(f"{key} cannot be deleted: {error!r}")

        await self._call(workflow_id, make, seen)

    async def _result(self, workflow_id: str, ordinal: int | None) -> None:
        def make(engine: Engine) -> Awaitable[Any]:
            run = engine.get(self._workflow, workflow_id)
            run.ordinal = ordinal
            return run.result()

        def seen(value: Any, error: BaseException | None, past: StateAtCall) -> None:
            if error is None:
                self._ledger.on_result(f"{workflow_id}/{ordinal}", value)
            elif isinstance(error, _OUTCOMES):
                self._ledger.on_result(
                    f"{workflow_id}/{ordinal}", f"{type(error).__name__}: {error}"
                )

        await self._call(workflow_id, make, seen)

    async def signal(self, workflow_id: str) -> None:
        """Signal the newest run, or a certain one."""
        random, ledger = self._random, self._ledger
        name = random.choice(SIGNALS)
        signal_id = random.choice([random.randbytes(8).hex(), f"{name} of {workflow_id}"])
        value = f"{name} {signal_id}"
        ordinal = ledger.facts.newest.get(workflow_id) if random.random() < 0.5 else None
        told: list[int] = []

        async def make(engine: Engine) -> int:
            run = engine.get(self._workflow, workflow_id)
            run.ordinal = ordinal
            if ordinal is None:
                run.ordinal = (await run.describe()).ordinal
            told.append(run.ordinal or 0)
            await run.signal(Signal[str](name), value, signal_id=signal_id)
            return run.ordinal or 0

        def seen(taken: int | None, error: BaseException | None, past: StateAtCall) -> None:
            if taken is not None:
                ledger.on_signalled(f"{workflow_id}/{taken}", signal_id, f'"{value}"'.encode())
            elif isinstance(error, WorkflowFinished):
                ledger.on_refusal(f"{workflow_id}/{told[-1]}", "WorkflowFinished")
                if signal_of(ledger.facts, f"{workflow_id}/{told[-1]}", signal_id) is not None:
                    ledger.blame(f"{workflow_id}/{told[-1]} took {signal_id}, and refuses it now")
            elif isinstance(error, RunNotFound) and ordinal is None:
                self._stale(workflow_id, past, "RunNotFound", 0)

        await self._call(workflow_id, make, seen, is_repeated=random.random() < 0.9)

    async def ask(self, workflow_id: str) -> None:
        """Query the newest run that is known to be there, or look at it."""
        ordinal = self._ledger.facts.newest.get(workflow_id)
        if ordinal is None:
            return
        is_query = self._random.random() < 0.7
        key = f"{workflow_id}/{ordinal}"
        was_deleted = key in self._ledger.deleted
        first = first_of(self._ledger.facts, key)
        told_before = len(self._ledger.answers.get(first, ()))

        async def make(engine: Engine) -> list[str] | RunInfo:
            run = engine.get(self._workflow, workflow_id)
            run.ordinal = ordinal
            if is_query:
                return await run.query(SEEN)
            await run.journal()
            return await run.describe()

        def seen(
            said: list[str] | RunInfo | None, error: BaseException | None, past: StateAtCall
        ) -> None:
            if isinstance(said, list):
                self._ledger.on_answer(key, said)
                if len(said) < told_before:
                    self._ledger.blame(f"query of {key} knows less than was told before it")
            elif said is not None and was_deleted:
                self._ledger.blame(f"{key} was deleted, and is described: {said}")
            elif said is not None and said.status is RunStatus.RUNNING:
                self._stale(workflow_id, past, "AlreadyRunning", ordinal)

        await self._call(workflow_id, make, seen)

    async def list_runs(self, workflow_id: str) -> None:
        """List the runs of an ID."""
        ledger = self._ledger
        gone = set(ledger.deleted)

        async def make(engine: Engine) -> list[RunListRow]:
            return [row async for row in engine.runs(f"id = '{workflow_id}'")]

        def seen(
            rows: list[RunListRow] | None, error: BaseException | None, past: StateAtCall
        ) -> None:
            if rows is None or self._may_be_gone(workflow_id, past):
                return
            for text in mislisted(ledger.facts, past, workflow_id, rows):
                ledger.blame(text)
            for run in gone & {f"{row.id}/{row.ordinal}" for row in rows}:
                ledger.blame(f"{run} was deleted, and is listed")

        await self._call(workflow_id, make, seen)

    def _stale(self, workflow_id: str, past: StateAtCall, kind: str, ordinal: int) -> None:
        wrong = past.stale(kind, ordinal)
        if wrong is not None and not (
            kind == "RunNotFound" and self._may_be_gone(workflow_id, past)
        ):
            self._ledger.blame(f"{workflow_id}: {wrong}")

    def _may_be_gone(self, workflow_id: str, past: StateAtCall) -> bool:
        """Whether the newest run of an ID, as of some moment since a call began, may be deleted."""
        newest = self._ledger.facts.newest.get(workflow_id, 0)
        runs = {f"{workflow_id}/{ordinal}" for ordinal in range(past.newest, newest + 1)}
        return not runs.isdisjoint(self._ledger.deletable)
