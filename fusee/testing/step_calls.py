"""Intercept every step call in a simulated process, with or without a stub.

    before-call    the process may crash here
                   the call is recorded, and its input is compared with the key's first input
                   the stub or the step's own function runs
    after-call     the result exists, but the engine does not have it; the process may crash here

Calls are recorded outside all processes, as a real service would record them. A call from a crashed
process is not recorded and has no effect.
"""

import asyncio
import inspect
import sys
from collections.abc import Awaitable, Callable, Generator
from functools import partial
from typing import Any, Final, cast

from fusee.base.errors import PayloadError
from fusee.base.exceptions import add_note
from fusee.engine.reports.describe import text_of
from fusee.sdk.current import current_step
from fusee.sdk.ops.completion import Answer
from fusee.sdk.step import StepSpec, spec_of
from fusee.testing.cold_process import ColdRegistry, ModuleCopies, as_current_class
from fusee.testing.stubs import Stub, StubCall, place_of, snapshot_of
from fusee.testing.world.device import PowerLost
lazy from fusee.executor.attempt import Attempt
lazy from fusee.testing.world.process import Process

HINT: Final = (
    "  hint: after a crash the workflow called the step again with a value that is not in "
    "its journal, for example from a global, random or datetime.now(); get the value from a "
    "step or from ctx"
)
"""The usual cause of two inputs for one key, when the engine is not at fault."""


class KeyInputs:
    """Checks that each idempotency key is used with only one input, across all processes."""

    def __init__(self) -> None:
        self.broken: list[str] = []
        """One message for each call whose key was used with another input before."""
        self._first: dict[str, tuple[str, bytes]] = {}

    def note(self, key: str, step: str, payload: bytes) -> None:
        """Record a call, and compare its input with the first input of its key."""
        first = self._first.setdefault(key, (step, payload))
        if first != (step, payload):
            was, now = (f"{name}({text_of(data)})" for name, data in (first, (step, payload)))
            self.broken.append(f"key {key} was called with two inputs: {was} and {now}\n{HINT}")


class CallRecorder:
    """Records the step calls of all processes, and routes them to stubs."""

    def __init__(self) -> None:
        self.made: list[StubCall] = []
        """Every recorded call, in order."""
        self.inputs = KeyInputs()
        self.stubs: dict[str, Stub] = {}
        """Stubs by `place_of` of their step."""

    def function_of(self, process: Process, spec: StepSpec) -> Callable[..., Any]:
        """Return the function that a process calls in place of a step function."""
        passing = self._pass_async if spec.is_async else self._pass
        return partial(passing, process, spec)

    async def _pass_async(
        self, process: Process, spec: StepSpec, /, *args: Any, **kwargs: Any
    ) -> Any:
        loop = asyncio.get_running_loop()
        try:
            arrived = self._arrive(process, spec, args, kwargs)
            return await arrived.rest(arrived.ask())
        except PowerLost:
            return await _teardown(loop)

    def _pass(self, process: Process, spec: StepSpec, /, *args: Any, **kwargs: Any) -> Any:
        arrived = self._arrive(process, spec, args, kwargs)
        answer = arrived.ask()
        return (
            _DeferredResult(arrived, answer)
            if inspect.isawaitable(answer)
            else arrived.answered(answer)
        )

    def _arrive(
        self, process: Process, spec: StepSpec, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> _StepCall:
        process.point("before-call")
        stub = self.stubs.get(place_of(spec))
        arrived = _StepCall(process, stub, args, kwargs)
        step, call, world = arrived.step, arrived.call, process.world
        if stub is not None and spec.is_transactional:  # The stub's memory is its database.
            step.is_in_doubt = False
            if step.task.cancel_requested and all(one.key != step.key for one in stub.effects()):
                step.raise_if_cancelled()
        if not step.task.call.read_only:  # A read-only step may be called again with another input.
            given = step.task.call.given
            self.inputs.note(step.key, spec.name, arrived.payload if given is None else given)
        world.trace.add(world.now_us, "call", step.key, spec.name, text_of(arrived.payload)[:80])
        self.made.append(call)
        if stub is not None:
            stub.calls.append(call)
        return arrived


class _StepCall:
    """One step call in progress, with its input in the test's and in the process's classes."""

    def __init__(
        self, process: Process, stub: Stub | None, args: tuple[Any, ...], kwargs: dict[str, Any]
    ) -> None:
        self.process = process
        self.step = cast("Attempt", current_step())
        self._stub = stub
        self._theirs = theirs = self.step.task.call.spec
        self._args, self._kwargs = args, kwargs
        registry = process.registry
        self._modules = registry.modules if isinstance(registry, ColdRegistry) else None
        self._ours = _ours(theirs, self._modules) if stub is None else stub.spec
        self.payload = theirs.signature.encode_call(args, kwargs)
        self._is_foreign = self._modules is not None and theirs.fn is not self._ours.fn
        if self._is_foreign:
            layout = theirs.signature.layout(args, kwargs)
            args, kwargs = self._ours.signature.decode_step_call(self.payload, layout)
        self._given = args, kwargs
        args, kwargs = tuple(map(snapshot_of, args)), {k: snapshot_of(v) for k, v in kwargs.items()}
        step = self.step
        self.call = StubCall(step.key, theirs.name, args, kwargs, step.attempt, process.number)

    def ask(self) -> Any:
        """Call the stub or the step's own function. The result may be awaitable."""
        try:
            if self._stub is None:
                return self._theirs.fn(*self._args, **self._kwargs)
            return self._stub.ask(self.call.key, self._given, self._modules)
        except BaseException as error:
            self._raised(error)
            raise

    async def rest(self, answer: Any) -> Any:
        """Await the function's result if it is awaitable, then record it."""
        if inspect.isawaitable(answer):
            try:
                answer = await answer
            except BaseException as error:
                self._raised(error)
                raise
        return self.answered(answer)

    def answered(self, answer: Any) -> Any:
        """Record a result, and return it converted to the process's classes."""
        if self._stub is None:
            self._log(snapshot_of(self._as_here(answer)))
        else:
            self._log(snapshot_of(answer))
            self._stub.remember(self.call, self.call.answer)
        self.process.point("after-call")
        if self._stub is None or not self._is_foreign:
            return answer
        if self.step.task.call.finish is not None and not isinstance(answer, Answer):
            return None  # Any other result of a start function is ignored.
        return self._theirs.result.decode_stored(self._ours.result.encode(answer))

    def _raised(self, error: BaseException) -> None:
        """Record an exception as the test's class, and raise it as the process's if they differ."""
        stub, call = self._stub, self.call
        if stub is not None and self.process.is_alive and stub.fails_test(error, self._given):
            add_note(error, f"raised by the stub of {call.step!r}, called with key {call.key}")
            self.process.world.scheduler.interrupt(error)
            raise PowerLost from None  # End the simulation; the workflow must not see the error.
        if not isinstance(error, Exception):
            return
        own = stub is None
        there = self._modules.outside(as_current_class, error) if own and self._modules else error
        self._log(there)
        self.process.point("after-call")
        here = error if own else as_current_class(error)
        if here is not error:
            raise here from None

    def _log(self, answer: Any) -> None:
        object.__setattr__(self.call, "answer", answer)

    def _as_here(self, answer: Any) -> Any:
        """Convert the result of the step's own function to the test's classes."""
        if not self._is_foreign:
            return answer
        try:
            return self._ours.result.decode_stored(self._theirs.result.encode(answer))
        except PayloadError:
            return answer  # The engine will report this error.


class _DeferredResult:
    """Wraps an awaitable that a synchronous function returned, to record its result."""

    def __init__(self, arrived: _StepCall, answer: Awaitable[Any]) -> None:
        self._arrived = arrived
        self._answer = answer
        # The process may crash before its loop awaits the result.
        arrived.process.loose[self] = self.close

    def __await__(self) -> Generator[Any, Any, Any]:
        return self._wait().__await__()

    async def _wait(self) -> Any:
        loop = asyncio.get_running_loop()
        self._arrived.process.loose.pop(self, None)
        try:
            return await self._arrived.rest(self._answer)
        except PowerLost:
            return await _teardown(loop)

    def close(self) -> None:
        """Close the awaitable, which will never be awaited."""
        self._arrived.process.loose.pop(self, None)
        close: Any = getattr(self._answer, "close", None)
        if close is not None:
            close()


def _teardown(loop: asyncio.AbstractEventLoop) -> asyncio.Future[Any]:
    """Return what a crashed step awaits until it is closed. The crash is not its failure."""
    if loop.is_closed():
        raise GeneratorExit  # It is being closed now, and its cleanup has raised or awaited.
    return loop.create_future()


def _ours(theirs: StepSpec, modules: ModuleCopies | None) -> StepSpec:
    """Return the test's version of a step. The process may have its own copy."""
    found = None if modules is None else modules.outside(_same_here, theirs.fn)
    return theirs if found is None else spec_of(found)


def _same_here(function: Any) -> Any:
    """Return the function of the same name in the currently installed module, or None."""
    found: Any = sys.modules.get(getattr(function, "__module__", None) or "")
    for name in (getattr(function, "__qualname__", None) or "<unknown>").split("."):
        found = getattr(found, name, None)
    return found if inspect.isfunction(found) else None
