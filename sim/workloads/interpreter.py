"""The workflow that interprets a random program, and the service that its steps call.

Each step's input contains a digest of everything that the run has seen. If a crash undoes anything
that a step depended on, the step's key is called with another input, and the service detects it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from hashlib import shake_128
from typing import TYPE_CHECKING, Any, Protocol
from zlib import crc32

import fusee
from fusee import Context, Query, Retry, SearchKey, Signal
from fusee.base.errors import FuseeError, PendingAtContinue
from fusee.sdk.workflow import Workflow

if TYPE_CHECKING:
    from sim.workloads.programs import Program

QUICK = Retry(4, initial=0.01, jitter=0.2)
TWICE = Retry(2, initial=0.005, jitter=0)
SEEN = Query[None, list[str]]("seen")
SIZE = SearchKey[int]("Size")
CHAT_MESSAGES_MIN = 8
"""So many messages make an input large enough to be stored as a delta."""


class Declined(Exception):
    """A transient error of the service."""


class Doomed(Exception):
    """The failure that a program raises on purpose."""


class Service(Protocol):
    """The external service that steps call. It keeps its own log."""

    def call(
        self, *, is_read_only: bool = False, ends: bool = True, raises: bool = False, **given: Any
    ) -> str:
        """Note a call with its key, and answer; never twice the same.

        `ends`: the function that calls has nothing else to do. `raises`: it then raises an error.
        """
        ...

    def alarm(self, text: str) -> None:
        """Note that code ran which nothing asked for."""
        ...


class Till:
    """The step functions. Each calls the service first.

    They are plain functions, not methods, because the engine caches information per function, and
    each access to a method creates a new object.
    """

    def __init__(self, service: Service) -> None:
        call = service.call

        async def effect(digest: str, size: int) -> str:
            return call(digest=digest, size=size) + "." * size

        def sync(digest: str, size: int) -> str:
            return call(digest=digest, size=size) + "." * size

        @fusee.step(read_only=True)
        async def read(digest: str, size: int) -> str:
            return call(is_read_only=True, digest=digest, size=size) + "." * size

        @fusee.step(retry=QUICK)
        async def retry(digest: str, failures: int) -> str:
            raises = fusee.current_step().attempt <= failures
            answer = call(raises=raises, digest=digest, failures=failures)
            if raises:
                raise Declined(answer)
            return answer

        @fusee.step(retry=TWICE)
        def fails(digest: str) -> str:
            raise Declined(call(raises=True, digest=digest))

        @fusee.step(timeout=0.03, retry=TWICE)
        async def late(digest: str) -> str:
            answer = call(ends=False, digest=digest)
            await asyncio.sleep(0.2 if fusee.current_step().attempt == 1 else 0)
            return answer

        async def slow(digest: str, time_ms: int) -> str:
            answer = call(ends=False, digest=digest, time_ms=time_ms)
            await asyncio.sleep(min(time_ms, 2_000) / 1000)
            return answer

        async def number(digest: str) -> float:
            call(digest=digest)
            return 1  # What the code sees is what the log says of it: 1.0.

        async def chat(digest: str, history: list[str]) -> str:
            return call(digest=digest, history=history)

        async def rewrite(digest: str, history: list[str]) -> list[str]:
            reply = call(digest=digest, history=history)
            return [shake_128(f"{reply}/{text}".encode()).hexdigest(150) for text in history]

        self.alarm = service.alarm
        self.chat, self.rewrite = chat, rewrite
        self.number = number
        self.effect, self.sync, self.read = effect, sync, read
        self.retry, self.fails, self.late, self.slow = retry, fails, late, slow


class Interpreter:
    """The state of one run while it interprets its program."""

    def __init__(self, ctx: Context, till: Till, digest: str, seen: list[str]) -> None:
        self.digest = digest
        self.seen = seen
        self.rest: Program | None = None
        """What the next run is to do."""
        self._ctx = ctx
        self._till = till
        self._lock = asyncio.Lock()
        self._history: list[str] = []

    def mix(self, value: object) -> None:
        """Let everything later depend on a value, and on its place in the order."""
        self.digest = f"{crc32(f'{self.digest}/{value}'.encode()):08x}"

    async def perform(self, program: Program) -> None:
        """Carry out instructions one by one."""
        for name, *args in program:
            try:
                await getattr(self, f"do_{name}")(*args)
            except (FuseeError, TimeoutError, Declined, asyncio.InvalidStateError) as error:
                # What a step or a wait raised is a value like any other.
                self.mix(f"{type(error).__name__}: {error}")

    async def _step(self, function: Callable[..., Any], *args: Any) -> None:
        value: str = await self._ctx.step(function, self.digest, *args)
        self.seen.append(value)
        self.mix(value)

    async def do_effect(self, size: int) -> None:
        await self._step(self._till.effect, size)

    async def do_sync(self, size: int) -> None:
        await self._step(self._till.sync, size)

    async def do_read(self, size: int) -> None:
        await self._step(self._till.read, size)

    async def do_big(self, size: int) -> None:
        await self._step(self._till.effect, size)

    async def do_retry(self, failures: int) -> None:
        await self._step(self._till.retry, failures)

    async def do_fails(self) -> None:
        await self._step(self._till.fails)

    async def do_late(self) -> None:
        await self._step(self._till.late)

    async def do_slow(self, time_ms: int) -> None:
        await self._step(self._till.slow, time_ms)

    async def do_number(self) -> None:
        self.mix(repr(await self._ctx.step(self._till.number, self.digest)))

    async def do_chat(self, turns: int, change: str) -> None:
        """Pass a history to each step, as an agent does: it grows, slides, or changes (J-11)."""
        history = self._history
        for _ in range(turns):
            while len(history) < CHAT_MESSAGES_MIN:
                history.append(self._message(len(history)))
            if change == "rewrite":
                history[:] = await self._ctx.step(self._till.rewrite, self.digest, history)
            await self._step(self._till.chat, history)
            history.append(self._message(len(history)))
            if change == "slide":
                del history[0]
            elif change == "edit":
                history[int(self.digest, 16) % len(history)] = "removed"

    def _message(self, number: int) -> str:
        return shake_128(f"{self.digest}/{number}".encode()).hexdigest(150)

    async def do_guard(self, time_ms: int) -> None:
        try:
            await self._ctx.sleep(time_ms / 1000)
        except Exception as error:
            # A sleep raises nothing. Leaving memory must not look like a failure to the code.
            self._till.alarm(f"run {self._ctx.info.id} compensates for {error!r}")
            raise

    async def do_shout(self, targets: list[str], times: int) -> None:
        """Say much to some in one turn: more than a batch takes at once."""
        ctx, signal = self._ctx, Signal[str]("shouted")
        text = self.digest * times
        told = [ctx.external(target).signal(signal, text) for target in targets]
        for outcome in await asyncio.gather(*told, return_exceptions=True):
            self.mix(type(outcome).__name__)

    async def do_sleep(self, time_ms: int) -> None:
        await self._ctx.sleep(time_ms / 1000)

    async def do_yield(self) -> None:
        await asyncio.sleep(0)

    async def do_wait(self, name: str, timeout_ms: int) -> None:
        signal = Signal[str](name)
        self.mix(await self._ctx.wait_for(signal, timeout=timeout_ms / 1000, default="nothing"))

    async def do_tell(self, target: str, name: str) -> None:
        await self._ctx.external(target).signal(Signal[str](name), self.digest)

    async def do_draw(self) -> None:
        ctx = self._ctx
        self.mix((ctx.uuid4(), ctx.random(), ctx.now().timestamp()))

    async def do_cancel(self) -> None:
        op = self._ctx.step(self._till.slow, self.digest, 50)
        await asyncio.wait({op}, timeout=0.01)
        op.cancel()
        try:
            self.mix(await op.outcome())
        except FuseeError as error:
            self.mix(type(error).__name__)

    async def do_label(self, size: int) -> None:
        self.mix(self._ctx.get_search(SIZE))
        self._ctx.set_search(SIZE.set(size) if size else SIZE.unset())

    async def do_swallow(self) -> None:
        """Code that takes a cancellation for its own affair."""

        async def stubborn() -> str:
            try:
                await self._ctx.sleep(5)
            except asyncio.CancelledError:
                return "stayed"
            return "slept"

        task = asyncio.create_task(stubborn())
        await asyncio.sleep(0)
        task.cancel()
        self.mix(await task)

    async def do_gather(self, parts: list[Program]) -> None:
        await asyncio.gather(*(self.perform(part) for part in parts))

    async def do_group(self, parts: list[Program]) -> None:
        async with asyncio.TaskGroup() as group:
            for part in parts:
                group.create_task(self.perform(part))

    async def do_first(self, parts: list[Program]) -> None:
        tasks = [asyncio.create_task(self.perform(part)) for part in parts]
        _, rest = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in rest:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self.mix([task.cancelled() for task in tasks])

    async def do_completed(self, parts: list[Program]) -> None:
        for number, next_done in enumerate(asyncio.as_completed([*map(self.perform, parts)])):
            await next_done
            self.mix(number)

    async def do_deadline(self, time_ms: int, program: Program) -> None:
        async with asyncio.timeout(time_ms / 1000):
            await self.perform(program)

    async def do_lock(self, time_ms: int, program: Program) -> None:
        async with self._lock:
            await self._ctx.sleep(time_ms / 1000)
            await self.perform([step for step in program if step[0] not in ("lock",)])

    async def do_continue(self, rest: Program) -> None:
        """Leave the rest to a new run. Always the last instruction."""
        self.rest = rest

    async def do_raise(self) -> None:
        raise Doomed(self.digest)


def workflows(service: Service) -> list[Workflow[Any, Any]]:
    """Return the application: its workflows, whose steps call `service`."""
    return [interpreting("perform", Till(service), Interpreter)]


def interpreting(
    name: str,
    till: Till,
    make: Callable[[Context, Till, str, list[str]], Interpreter],
    **options: Any,
) -> Workflow[Any, Any]:
    """Return a workflow that has the interpreter of `make` perform its program."""

    @fusee.workflow(name=name, **options)
    async def perform(
        ctx: Context, program: list[list[Any]], digest: str = "0", seen: list[str] | None = None
    ) -> str:
        actor = make(ctx, till, digest, seen or [])
        ctx.on_query(SEEN)(lambda: actor.seen)
        await actor.perform(program)
        if actor.rest is not None:
            try:
                return ctx.continue_as_new(actor.rest, actor.digest, actor.seen)
            except PendingAtContinue as refused:
                actor.mix(refused)  # Of what it has cancelled something still runs.
        return actor.digest

    return perform
