"""Async generators of a run are closed by the run, those of the host by the host."""

from __future__ import annotations

import asyncio
import cProfile
import gc
import io
import pdb
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import ContextVar
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from fusee.base.run_rules import RULES
from fusee.loop import asyncgen_bytecode, asyncgen_references
from fusee.loop.asyncgens import AsyncgenHooks
from fusee.loop.semantics import CURRENT, Semantics
from fusee.loop.tracers import is_traced
from tests.support.fakes.loop_host import Run, finish

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, AsyncIterator, Coroutine, Generator
    from types import FrameType

LEVEL_2 = CURRENT._replace(rules=RULES[2])


async def numbers(seen: list[str], name: str) -> AsyncGenerator[int]:
    try:
        for number in range(3):
            yield number
    finally:
        await asyncio.sleep(0)
        seen.append(f"{name} closed on {type(asyncio.get_running_loop()).__name__}")


async def takes_one(seen: list[str], name: str) -> None:
    async for _ in numbers(seen, name):
        break
    seen.append(f"{name} left")


async def takes_all(seen: list[str], name: str) -> None:
    async for _ in numbers(seen, name):
        pass


async def takes_one_of(generator: AsyncIterator[int]) -> None:
    async for _ in generator:
        break


def test_a_generator_is_closed_in_the_turn_in_which_its_loop_is_left_or_with_the_run() -> None:
    seen: list[str] = []

    async def workflow() -> None:
        kept = numbers(seen, "kept")
        await takes_one_of(kept)
        await takes_one(seen, "first")
        await asyncio.sleep(1)
        await takes_one(seen, "second")
        await asyncio.sleep(1)

    async def main() -> None:
        before = sys.get_asyncgen_hooks()
        hooks = AsyncgenHooks()
        hooks.ensure()
        run = Run(workflow())
        gc.collect()
        assert seen == ["first left", "first closed on LoudLoop"]
        run.finish()
        assert seen[2:] == ["second left", "second closed on LoudLoop"]
        this_loop = asyncio.get_running_loop()
        assert not run.loop.close_abandoned_asyncgens()
        asyncio._set_running_loop(this_loop)
        run.loop.close()
        hooks.restore()
        assert sys.get_asyncgen_hooks() == before
        await takes_one(seen, "host's")
        await asyncio.sleep(0)
        await asyncio.sleep(0)

    asyncio.run(main())
    host = asyncio.new_event_loop()
    host.close()
    assert seen[4:] == [
        "kept closed on LoudLoop",
        "host's left",
        f"host's closed on {type(host).__name__}",
    ]


def ends_with(workflow: Coroutine[Any, Any, None], semantics: Semantics = CURRENT) -> None:
    """Run a workflow, and let it close what it has left open."""
    hooks = AsyncgenHooks()
    hooks.ensure()
    try:
        run = Run(workflow, semantics)
        run.finish()
        assert not run.loop.close_abandoned_asyncgens()
    finally:
        asyncio._set_running_loop(None)
        hooks.restore()
    assert run.loop.complaints == []
    run.loop.close()


def test_thousands_of_generators_can_be_left_in_one_turn() -> None:
    seen: list[str] = []

    async def workflow() -> None:
        kept = [numbers(seen, "kept") for _ in range(2_000)]
        for generator in kept:
            await takes_one(seen, "loose")
            await anext(generator)

    ends_with(workflow())
    assert seen.count("loose closed on LoudLoop") == 2_000
    assert seen.count("kept closed on LoudLoop") == 2_000


async def by_statement(seen: list[str]) -> None:
    async for _ in numbers(seen, "it"):
        await asyncio.sleep(1)
        raise ValueError


async def by_comprehension(seen: list[str]) -> None:
    _ = [1 // number async for number in numbers(seen, "it")]


async def by_slow_comprehension(seen: list[str]) -> None:
    _ = [await asyncio.sleep(1, 1) // (1 - number) async for number in numbers(seen, "it")]


async def by_inner_for(seen: list[str]) -> None:
    _ = [1 // number for name in ["it"] async for number in numbers(seen, name)]


async def by_generator_expression(seen: list[str]) -> None:
    await anext(1 // number async for number in numbers(seen, "it"))


async def by_anext(seen: list[str]) -> None:
    await anext(numbers(seen, "it"))


async def by_stored_awaitable(seen: list[str]) -> None:
    first = anext(numbers(seen, "it"))
    await first
    error = ValueError()  # Its traceback leads through this frame, which refers to it.
    raise error


async def by_stored_method(seen: list[str]) -> None:
    take = numbers(seen, "it").__anext__
    await take()
    error = ValueError()
    raise error


async def by_variable(seen: list[str]) -> None:
    generator = numbers(seen, "it")
    await anext(generator)


@pytest.mark.parametrize("errors", ["collected", "left to the collector", "kept"])
@pytest.mark.parametrize("semantics", [CURRENT, LEVEL_2], ids=["current", "level 2"])
@pytest.mark.parametrize(
    ("leave", "closed_at_once_by"),
    [
        (by_statement, [CURRENT, LEVEL_2]),
        (by_inner_for, [CURRENT, LEVEL_2]),
        (by_comprehension, [CURRENT]),
        (by_slow_comprehension, [CURRENT]),
        (by_generator_expression, [CURRENT]),
        (by_anext, [CURRENT]),
        (by_stored_awaitable, [CURRENT]),
        (by_stored_method, [CURRENT]),
        (by_variable, []),
    ],
)
def test_neither_python_nor_a_traceback_decides_when_a_generator_is_closed(
    leave: Any, closed_at_once_by: list[Semantics], semantics: Semantics, errors: str
) -> None:
    seen: list[str] = []
    kept: list[Exception] = []

    async def workflow() -> None:
        try:
            await leave(seen)
        except Exception as error:
            kept.extend([error] if errors == "kept" else [])
        if errors == "collected":
            gc.collect()
        await asyncio.sleep(1)
        seen.append("slept")

    gc.disable()
    try:
        ends_with(workflow(), semantics)
    finally:
        gc.enable()
    at_once = ["it closed on LoudLoop", "slept"]
    assert seen == (at_once if semantics in closed_at_once_by else at_once[::-1])


def made(seen: list[str]) -> AsyncGenerator[int]:
    generator = numbers(seen, "it")
    return generator  # noqa: RET504 - a tracer keeps the variable


async def by_factory(seen: list[str]) -> None:
    async for _ in made(seen):
        await asyncio.sleep(1)
        break


async def by_comprehension_over_factory(seen: list[str]) -> None:
    _ = [1 // number async for number in made(seen)]


async def by_asend(seen: list[str]) -> None:
    await numbers(seen, "it").asend(None)


async def by_asend_of_attribute(seen: list[str]) -> None:
    holder = Holder(made(seen))
    send = holder.generator.asend
    await send(None)


async def by_attribute(seen: list[str]) -> None:
    holder = Holder(made(seen))
    async for _ in holder.generator:
        break


async def by_item(seen: list[str]) -> None:
    generators = {"it": [made(seen)]}
    await anext(generators["it"][0])


async def by_former_variable(seen: list[str]) -> None:
    generator = made(seen)
    generators = [generator]
    del generator
    async for _ in generators.pop():
        break


async def by_context_manager(seen: list[str]) -> None:
    await asynccontextmanager(numbers)(seen, "it").__aenter__()


@contextmanager
def frame_keeper() -> Generator[None]:
    """Trace as an eager debugger would: read every frame's variables, and keep the frames."""
    frames: list[FrameType] = []

    def trace(frame: FrameType, event: str, argument: object) -> Any:
        frames.append(frame)
        len(frame.f_locals)
        if event == "return" and frame.f_code is made.__code__:  # As debugpy does.
            frame.f_back.f_locals["__pydevd_ret_val_dict"] = {"made": argument}
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(before)


class SteppingPdb(pdb.Pdb):
    """Stops at every line and return in this file, and is told to step each time."""

    def __init__(self) -> None:
        super().__init__(stdout=io.StringIO(), nosigint=True, readrc=False)
        self.stops = 0

    def stop_here(self, frame: FrameType) -> bool:
        return frame.f_code.co_filename == __file__ and frame.f_code.co_name != "cmdloop"

    def cmdloop(self, intro: object = None) -> None:
        self.stops += 1
        self.set_step()


@contextmanager
def stepping_pdb() -> Generator[None]:
    debugger, before = SteppingPdb(), sys.gettrace()
    debugger.reset()
    debugger.botframe = sys._getframe()
    sys.settrace(debugger.trace_dispatch)
    try:
        yield
    finally:
        sys.settrace(before)
    assert debugger.stops > 5


@pytest.fixture
def _small_heap() -> Generator[None]:
    """Hide pytest's objects from the scans of the heap, which makes them fast."""
    gc.freeze()
    yield
    gc.unfreeze()


@pytest.mark.usefixtures("_small_heap")
@pytest.mark.parametrize("tracer", [frame_keeper, stepping_pdb, cProfile.Profile])
@pytest.mark.parametrize("semantics", [CURRENT, LEVEL_2], ids=["current", "level 2"])
@pytest.mark.parametrize(
    ("leave", "closed_at_once_by"),
    [
        (by_statement, [CURRENT, LEVEL_2]),
        (by_inner_for, [CURRENT, LEVEL_2]),
        (by_factory, [CURRENT, LEVEL_2]),
        (by_former_variable, [CURRENT, LEVEL_2]),
        (by_comprehension, [CURRENT]),
        (by_comprehension_over_factory, [CURRENT]),
        (by_slow_comprehension, [CURRENT]),
        (by_generator_expression, [CURRENT]),
        (by_anext, [CURRENT]),
        (by_asend, [CURRENT]),
        (by_stored_awaitable, [CURRENT]),
        (by_stored_method, [CURRENT]),
        (by_variable, []),
        (by_attribute, []),
        (by_asend_of_attribute, []),
        (by_item, []),
        (by_context_manager, []),
    ],
)
def test_a_generator_is_closed_at_the_same_point_under_a_tracer(
    leave: Any, closed_at_once_by: list[Semantics], semantics: Semantics, tracer: Any
) -> None:
    async def workflow(seen: list[str]) -> None:
        with suppress(Exception):
            await leave(seen)
        await asyncio.sleep(1)
        seen.append("slept")

    plain: list[str] = []
    traced: list[str] = []

    ends_with(workflow(plain), semantics)
    with tracer():
        ends_with(workflow(traced), semantics)

    at_once = ["it closed on LoudLoop", "slept"]
    assert traced == plain == (at_once if semantics in closed_at_once_by else at_once[::-1])


@pytest.mark.usefixtures("_small_heap")
@pytest.mark.parametrize("tracer", [frame_keeper, cProfile.Profile])
def test_the_checks_of_the_interpreter_pass_under_a_tracer(tracer: Any) -> None:
    form = asyncgen_references._generator_expression
    untraced = asyncgen_references.count_in(form)

    with tracer():
        assert is_traced()
        assert asyncgen_references.count_in.__wrapped__(form) == untraced
        asyncgen_references.check_anonymous.__wrapped__()
        asyncgen_bytecode.check_loose.__wrapped__()


def test_a_generator_without_a_name_stays_open_while_code_can_go_on_with_it() -> None:
    seen: list[str] = []

    async def workflow() -> None:
        takers = {"method": numbers(seen, "method").__anext__}
        takers["partial"] = partial(anext, numbers(seen, "partial"))
        for expected in range(3):
            assert [await take() for take in takers.values()] == [expected] * 2
            await asyncio.sleep(1)
        assert seen == []

    ends_with(workflow())
    assert len(seen) == 2


def test_ordinary_loops_are_followed_without_scanning_the_heap(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    seen: list[str] = []
    scans: list[object] = []

    async def doubled() -> AsyncGenerator[int]:
        async for number in numbers(seen, "inner"):
            yield 2 * number

    async def workflow() -> None:
        async for number in doubled():
            await asyncio.sleep(1)
            if number:
                break
        _ = [await asyncio.sleep(1) async for _ in doubled()]
        await asyncio.sleep(1)
        assert len(seen) == 2

    monkeypatch.setattr(gc, "get_referrers", lambda *targets: scans.append(targets) or [])
    ends_with(workflow())
    assert scans == []


@pytest.mark.parametrize(
    ("module", "check"),
    [
        (asyncgen_bytecode, asyncgen_bytecode.check_loose),
        (asyncgen_references, asyncgen_references.check_anonymous),
    ],
)
def test_a_python_that_would_close_a_generator_at_another_point_is_refused(
    monkeypatch: pytest.MonkeyPatch, module: Any, check: Any
) -> None:
    check.__wrapped__()

    monkeypatch.setitem(module._FORMS, module._statement_over_variable, True)

    with pytest.raises(RuntimeError, match="would replay async generators differently"):
        check.__wrapped__()


def test_a_generator_ends_in_the_context_in_which_it_began() -> None:
    seen: list[str] = []
    tenant: ContextVar[str] = ContextVar("tenant")

    async def pages() -> AsyncGenerator[int]:
        try:
            yield 1
        finally:
            seen.append(tenant.get("nobody's"))

    async def workflow() -> None:
        tenant.set("acme")
        async for _ in pages():
            break
        kept = pages()
        await anext(kept)

    ends_with(workflow())
    assert seen == ["acme", "acme"]


def test_a_proxy_without_an_object_is_not_asked_what_it_is() -> None:
    seen: list[str] = []

    class Proxy:
        def __getattribute__(self, name: str) -> Any:
            raise RuntimeError("working outside of a request")

    async def waits(proxy: Proxy) -> None:
        await asyncio.sleep(1)
        del proxy

    async def workflow() -> None:
        waiter = asyncio.create_task(waits(Proxy()))
        await anext(kept := numbers(seen, "kept"))
        assert not waiter.done()
        del kept

    ends_with(workflow())
    assert seen == ["kept closed on LoudLoop"]


class Awaited:
    """An awaitable as libraries write them, around a coroutine."""

    def __init__(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        self.coroutine = coroutine

    def __await__(self) -> Generator[Any, Any, Any]:
        return (yield from self.coroutine.__await__())


class Holder:
    """Has a generator that its user iterates over now and then."""

    def __init__(self, generator: AsyncGenerator[int]) -> None:
        self.generator = generator


def test_a_generator_that_anybody_may_go_on_with_stays_open() -> None:
    seen: list[str] = []

    async def slowly(generator: AsyncGenerator[int]) -> list[int]:
        taken: list[int] = []
        async for number in generator:
            await asyncio.sleep(1)
            taken.append(number)
        return taken

    async def directly() -> list[int]:
        taken: list[int] = []
        async for number in numbers(seen, "direct"):
            await asyncio.sleep(1)
            taken.append(number)
        return taken

    async def inside() -> AsyncGenerator[int]:
        async for number in numbers(seen, "inside"):
            yield number

    async def main() -> list[Any]:
        hooks = AsyncgenHooks()
        hooks.ensure()
        holder, nested = Holder(numbers(seen, "held")), Holder(inside())
        first = [await anext(holder.generator), await anext(nested.generator)]
        awaited = await asyncio.gather(
            slowly(numbers(seen, "argument")), Awaited(directly()), asyncio.shield(directly())
        )
        rest = [await slowly(holder.generator), await slowly(nested.generator)]
        hooks.restore()
        return [first, *awaited, *rest]

    assert finish(main()) == [[0, 0], *[[0, 1, 2]] * 3, [1, 2], [1, 2]]


def test_generators_of_the_host_pass_through_the_hooks() -> None:
    seen: list[str] = []

    async def main() -> None:
        hooks = AsyncgenHooks()
        hooks.ensure()
        await takes_one(seen, "host's")
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        hooks.restore()

    asyncio.run(main())
    assert len(seen) == 2


def test_the_hooks_of_two_engines_on_one_loop_do_not_call_each_other() -> None:
    seen: list[str] = []

    async def main() -> None:
        before = sys.get_asyncgen_hooks()
        first, second = AsyncgenHooks(), AsyncgenHooks()
        for hooks in (first, second, first, second):  # Before each of their turns.
            hooks.ensure()
        await takes_one(seen, "host's")
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        for hooks in (first, second):
            hooks.restore()
        assert sys.get_asyncgen_hooks() == before

    asyncio.run(main())
    assert len(seen) == 2


def test_finished_generators_are_let_go() -> None:
    seen: list[str] = []

    async def workflow() -> None:
        for _ in range(200):
            await takes_all(seen, "all")

    hooks = AsyncgenHooks()
    hooks.ensure()
    try:
        run = Run(workflow())
    finally:
        hooks.restore()
    assert run.task.done()
    assert len(seen) == 200
    assert len(run.loop.run_asyncgens) < 40
    assert run.loop.run_asyncgens.unfinished() == []


@pytest.mark.usefixtures("_small_heap")
@pytest.mark.parametrize("semantics", [CURRENT, LEVEL_2], ids=["current", "level 2"])
def test_pdb_gives_a_generator_no_name_after_it_was_told_to_continue(semantics: Semantics) -> None:
    seen: list[str] = []
    commands = io.StringIO("continue\n")
    debugger = pdb.Pdb(stdin=commands, stdout=io.StringIO(), nosigint=True, readrc=False)

    def stops() -> AsyncGenerator[int]:
        generator = numbers(seen, "it")
        debugger.set_trace()
        return generator

    async def workflow() -> None:
        async for _ in stops():
            break
        await asyncio.sleep(1)
        seen.append("slept")

    with ThreadPoolExecutor(1) as pool:  # pdb marks the frames of its thread for good.
        pool.submit(ends_with, workflow(), semantics).result()

    assert commands.read() == ""
    assert seen == ["it closed on LoudLoop", "slept"]
