"""Decide whether an async generator is anonymous, and whether the code can still reach it.

A generator is *anonymous* if only the iteration itself refers to it when it is first iterated:
`async for x in pages()`, a comprehension over `pages()`, or `anext(pages())`. A run closes such a
generator at the end of the turn in which the code drops it.

The rule uses reference counts, not the caller's bytecode. It decides where the operations of a
generator's `finally` appear in the journal, so `check_anonymous` tests each form when an engine
opens.
"""

from __future__ import annotations

import gc
import sys
from asyncio import AbstractEventLoop
from contextlib import suppress
from functools import cache
from sys import getrefcount
from types import AsyncGeneratorType, CoroutineType, FrameType, ModuleType, SimpleNamespace
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import AsyncGenerator, Callable, Coroutine, Iterable

    Form = Callable[[], Coroutine[Any, Any, object]]

FRAME_OWNERS: Any = (CoroutineType, AsyncGeneratorType)
_ROOTS: Any = (*FRAME_OWNERS, AbstractEventLoop, ModuleType, type)
_HIDDEN = ".0"
"""The variable in which a comprehension with a frame of its own keeps what it iterates over."""
_BORROWS_REFERENCES = sys.version_info >= (3, 14)
"""Whether the interpreter may use a local variable without counting another reference."""


def is_anonymous(agen: object, count: int) -> bool:
    """Return whether a generator is anonymous.

    Call it directly from the `firstiter` hook, with the reference count that the hook sees.
    """
    frame = sys._getframe(2)
    if frame.f_code.co_varnames[:1] == (_HIDDEN,) and frame.f_locals.get(_HIDDEN) is agen:
        return count <= _count_in(_generator_expression)
    if count > _count_in(_statement):
        return False
    return not (_BORROWS_REFERENCES and id(agen) in map(id, frame.f_locals.values()))


def find_referrer(target: object, ignored: Iterable[object]) -> object | None:
    """Return a suspended coroutine, a loop, a module or a class through which code reaches target.

    Return None if only frames that have ended lead to it. Tracebacks keep those alive for a time
    that differs on replay, so they must not count. Each step scans the heap: use this rarely.
    """
    seen = {id(one) for one in (target, *ignored)}
    level: tuple[object, ...] = (target,)
    levels: list[object] = []  # Keeps the ids in `seen` from being reused.
    while level:
        # `*level` passes a tuple unchanged. It would copy a list, and the scan would then find the
        # copy as a referrer.
        seen.add(id(level))
        levels.append(level)
        level = tuple(
            referrer
            for referrer in gc.get_referrers(*level)
            if id(referrer) not in seen and type(referrer) is not FrameType
        )
        seen.update(map(id, level))
        for referrer in level:
            # `isinstance` would read the object's `__class__`, which may raise on a proxy.
            if issubclass(type(referrer), _ROOTS):
                return referrer
    return None


@cache
def check_anonymous() -> None:
    """Raise RuntimeError if this Python would close a generator at another point than others do."""
    for form, expected in _FORMS.items():
        if _is_anonymous_in(form) != expected:
            raise RuntimeError(
                f"this Python would replay async generators differently ({form.__name__});"
                " Fusee runs on CPython 3.11 to 3.15"
            )


def _is_anonymous_in(form: Form) -> bool:
    """Run a form, and return the result of `is_anonymous` for its `_empty()` generator."""
    answers: list[bool] = []

    def first_iterated(agen: Any) -> None:
        count = getrefcount(agen)
        answers.append(is_anonymous(agen, count))

    _run(form, first_iterated)
    return answers[-1]


@cache
def _count_in(form: Form) -> int:
    """Return the reference count that the hook sees for the `_empty()` generator of a form."""
    counts: list[int] = []
    _run(form, lambda agen: counts.append(getrefcount(agen)))
    return counts[-1]


def _run(form: Form, first_iterated: Callable[[Any], None]) -> None:
    before = sys.get_asyncgen_hooks()
    sys.set_asyncgen_hooks(firstiter=first_iterated, finalizer=None)
    try:
        with suppress(StopIteration):
            form().send(None)
    finally:
        sys.set_asyncgen_hooks(firstiter=before.firstiter, finalizer=before.finalizer)


async def _empty() -> AsyncGenerator[None, None]:
    for _ in ():
        yield


async def _statement() -> None:
    async for _ in _empty():
        pass


async def _statement_over_variable() -> None:
    generator = _empty()
    async for _ in generator:
        pass


async def _comprehension() -> object:
    return [item async for item in _empty()]


async def _comprehension_over_variable() -> object:
    generator = _empty()
    return [item async for item in generator]


async def _inner_for_of_comprehension() -> object:
    return [item for _ in range(1) async for item in _empty()]


async def _generator_expression() -> object:
    return await anext((item async for item in _empty()), None)


async def _generator_expression_over_variable() -> object:
    generator = _empty()
    return await anext((item async for item in generator), None)


async def _anext_call() -> None:
    await anext(_empty(), None)


async def _anext_of_variable() -> None:
    generator = _empty()
    await anext(generator, None)


async def _anext_of_attribute() -> None:
    holder = SimpleNamespace(generator=_empty())
    await anext(holder.generator, None)


async def _method_call() -> None:
    with suppress(StopAsyncIteration):
        await _empty().__anext__()


async def _asend_call() -> None:
    with suppress(StopAsyncIteration):
        await _empty().asend(None)


_FORMS: dict[Form, bool] = {
    _statement: True,
    _statement_over_variable: False,
    _comprehension: True,
    _comprehension_over_variable: False,
    _inner_for_of_comprehension: True,
    _generator_expression: True,
    _generator_expression_over_variable: False,
    _anext_call: True,
    _anext_of_variable: False,
    _anext_of_attribute: False,
    _method_call: False,
    _asend_call: True,
}
"""The ways to begin iterating over a generator, and whether each leaves it anonymous.

A call of `__anext__` by its name holds one more reference, so it counts as having a name.
"""
