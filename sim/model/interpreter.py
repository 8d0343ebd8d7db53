"""Execute a generated program. This is the user's code, so the engine and the model both run it.

It reaches either of them through a *host*: `application.EngineHost` calls the real `Context` and
asyncio, and `semantics.code.ModelHost` is the model's counterpart with the same methods.
"""

from __future__ import annotations

from asyncio import CancelledError
from typing import TYPE_CHECKING, Any
from zlib import crc32

if TYPE_CHECKING:
    from collections.abc import Awaitable

    from sim.model.programs import Instruction, Program


class Doomed(Exception):
    """The error that a program raises on purpose."""


class Bug(Exception):
    """A mistake in the first release. It holds the run, which continues after a deploy."""


def is_valid(update: dict[str, Any], state: dict[str, Any]) -> bool:
    """Return whether a run in this state accepts an update."""
    return len(state.get("updates", ())) < update["limit"]


class Interpreter:
    """The state of one run while it executes its program."""

    def __init__(self, host: Any) -> None:
        self.state: dict[str, Any] = {}
        """The outcome of each instruction, by label. Queries and the run's result return it."""
        self.cleanups: list[int] = []
        """The labels of the instructions whose cleanup has begun, and has not ended."""
        self._host = host
        self._next_program: Program | None = None

    async def main(self, program: Program) -> Any:
        """Execute the program of a run, and return its result."""
        await self.execute(program)
        if self._next_program is not None:
            try:
                return self._host.continue_as_new(self._next_program)
            except Exception as error:
                self.state["continue"] = type(error).__name__
        return dict(self.state)

    def validate(self, update: dict[str, Any]) -> None:
        """Reject an update that is not valid."""
        if not is_valid(update, self.state):
            raise Doomed(update["name"])

    async def handle(self, update: dict[str, Any]) -> Any:
        """Execute the program of an update. The state lists every handler that has begun."""
        self.state["updates"] = [*self.state.get("updates", ()), update["name"]]
        await self.execute(update["program"])
        if any(instruction["do"] == "misplaced_continue" for instruction in update["program"]):
            return self._host.continue_as_new([])
        return self.state["updates"]

    async def execute(self, program: Program) -> None:
        """Execute instructions in order, and note how each one ended."""
        for instruction in program:
            label = str(instruction["n"])
            try:
                self.state[label] = await getattr(self, f"_{instruction['do']}")(instruction)
            except CancelledError:
                self.state[label] = "CancelledError"
                raise
            except Exception as error:
                self.state[label] = type(error).__name__
                if instruction["strict"]:
                    raise

    def _call_step(self, instruction: Instruction) -> Any:
        # The input depends on all earlier outcomes, so a replay that differs changes it.
        digest = crc32(repr(self.state).encode())
        return self._host.step(instruction["n"], instruction["plan"], digest)

    # ------------------------------------------------------------ instructions

    async def _mark(self, instruction: Instruction) -> None:
        """Do nothing but appear in the state."""

    async def _step(self, instruction: Instruction) -> Any:
        return await self._call_step(instruction)

    async def _background(self, instruction: Instruction) -> None:
        """Call a step and never await it."""
        self._call_step(instruction)

    async def _withdraw(self, instruction: Instruction) -> Any:
        """Cancel a step after a while, and ask for its real outcome."""
        return await self._cancel_after(self._call_step(instruction), instruction["us"])

    async def _shielded_step(self, instruction: Instruction) -> Any:
        """Keep a cancellation away from a step, and perhaps wait for the step before raising it."""
        op = self._call_step(instruction)
        try:
            return await self._host.shield(op)
        except CancelledError:
            if instruction["awaits_again"]:
                await self._clean_up(instruction, op)
            raise

    async def _cancel_after(self, op: Any, time_us: int) -> Any:
        if time_us:
            await self._host.sleep(time_us)
        op.cancel()
        return await op.outcome()

    async def _child(self, instruction: Instruction) -> Any:
        """Start a child and perhaps signal it. Then await it, leave it alone, or cancel it."""
        child = self._host.child(instruction["options"])
        if instruction["signal"]:
            await child.signal(instruction["signal"], f"told {instruction['n']}")
        if instruction["then"] == "withdraw":
            return await self._cancel_after(child, instruction["us"])
        return await child if instruction["then"] == "await" else None

    async def _stop(self, instruction: Instruction) -> None:
        await self._host.cancel_run(instruction["id"])

    async def _completion(self, instruction: Instruction) -> Any:
        times_us = instruction["us"], instruction["heartbeat_us"]
        return await self._host.completion(instruction["n"], *times_us)

    async def _sleep(self, instruction: Instruction) -> None:
        await self._host.sleep(instruction["us"])

    async def _wait(self, instruction: Instruction) -> Any:
        value = await self._host.wait_for(instruction["signal"], instruction["us"])
        return value.rstrip(".")  # Some signals are padded.

    async def _race(self, instruction: Instruction) -> Any:
        """Set a deadline, do other work, and only then wait for a signal until that deadline."""
        racers = [self._host.deadline(instruction["deadline_us"])]
        try:
            await self._call_step(instruction)
            wait = self._host.wait_for(instruction["signal"], instruction["us"])
            racers.append(wait)
            await self._host.race(wait, racers[0])
            return (await wait).rstrip(".") if wait.done() else "expired"
        finally:
            for racer in racers:
                racer.cancel()

    async def _on_signal(self, instruction: Instruction) -> None:
        """Register a handler that notes each value. Half of those with a body are `async def`."""
        key, body = f"{instruction['n']} got", instruction["body"]

        def handle(value: str) -> Any:
            self.state[key] = [*self.state.get(key, ()), value.rstrip(".")]
            return self._execute_quietly(body) if body else None

        async def handle_async(value: str) -> None:
            await handle(value)

        is_async = body and instruction["n"] % 2
        self._host.on_signal(instruction["signal"], handle_async if is_async else handle)

    async def _tell(self, instruction: Instruction) -> None:
        await self._host.tell(instruction["id"], instruction["signal"], f"told {instruction['n']}")

    async def _patch(self, instruction: Instruction) -> None:
        is_patched = self._host.patched(str(instruction["n"]))
        await self.execute(instruction["new" if is_patched else "old"])

    async def _condition(self, instruction: Instruction) -> None:
        """Wait until other tasks or updates have made some progress."""
        size = len(self.state) + instruction["more"]
        await self._host.condition(lambda: len(self.state) >= size, instruction["us"])

    async def _bug(self, instruction: Instruction) -> None:
        if not self._host.is_second_release:
            raise Bug(instruction["n"])

    async def _raise(self, instruction: Instruction) -> None:
        raise Doomed(instruction["n"])

    async def _continue(self, instruction: Instruction) -> None:
        self._next_program = instruction["program"]

    async def _misplaced_continue(self, instruction: Instruction) -> None:
        """Make an update's handler end with `continue_as_new`, which fails only that update."""

    async def _defer(self, instruction: Instruction) -> None:
        self._host.defer_updates()

    async def _group(self, instruction: Instruction) -> None:
        async with self._host.task_group() as group:
            for part in instruction["parts"]:
                group.create_task(self.execute(part))

    async def _first(self, instruction: Instruction) -> None:
        """Run parts until one has ended, then cancel the others without waiting for them."""
        tasks = [self._host.create_task(self._execute_quietly(p)) for p in instruction["parts"]]
        await self._host.first_of(tasks)
        for task in tasks:
            task.cancel()

    async def _gather(self, instruction: Instruction) -> None:
        parts = [self.execute(part) for part in instruction["parts"]]
        await self._host.gather(parts, return_exceptions=instruction["return_exceptions"])

    async def _shield(self, instruction: Instruction) -> None:
        """Keep a cancellation away from a task, whose remaining work then counts as cleanup."""
        task = self._host.create_task(self.execute(instruction["body"]))
        try:
            await self._host.shield(task)
        except CancelledError:
            if not task.done():
                self.cleanups.append(instruction["n"])
                task.add_done_callback(lambda _: self.cleanups.remove(instruction["n"]))
            raise

    async def _spawn(self, instruction: Instruction) -> None:
        """Start a task that nothing awaits or cancels."""
        self._host.create_task(self._execute_quietly(instruction["body"]))

    async def _execute_quietly(self, program: Program) -> None:
        try:
            await self.execute(program)
        except Exception:
            return  # The state has the error.

    async def _timeout(self, instruction: Instruction) -> None:
        async with self._host.timeout(instruction["us"]):
            await self.execute(instruction["body"])

    async def _try(self, instruction: Instruction) -> str:
        """Compensate for an error or a cancellation, then raise it again or swallow it."""
        try:
            await self.execute(instruction["body"])
        except (Exception, CancelledError) as error:
            cleanup = self.execute(instruction["cleanup"])
            is_cancelled = isinstance(error, CancelledError)
            await (self._clean_up(instruction, cleanup) if is_cancelled else cleanup)
            if not instruction["swallows"]:
                raise
            return "swallowed"
        return "passed"

    async def _clean_up(self, instruction: Instruction, cleanup: Awaitable[Any]) -> None:
        """Await what the code does about a cancellation."""
        self.cleanups.append(instruction["n"])
        try:
            await cleanup
        finally:
            self.cleanups.remove(instruction["n"])
