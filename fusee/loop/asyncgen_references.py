"""Decide whether an async generator is anonymous.

A generator is *anonymous* if only the iteration itself refers to it when it is first iterated:
`async for x in pages()`, a comprehension over `pages()`, or `anext(pages())`. A run closes such a
generator at the end of the turn in which the code drops it.

The rule decides where the operations of a generator's `finally` appear in the journal, so
`check_anonymous` tests each form when an engine opens. The reference count gives the answer at
once, except under a tracer, whose references must be found and subtracted (fusee.loop.tracers).
"""

import sys
from collections.abc import AsyncGenerator, Callable, Coroutine
from contextlib import suppress
from functools import cache
from sys import getrefcount
from types import FrameType, SimpleNamespace
from typing import Any

from fusee.loop.tracers import Boxed, is_traced, untraced, untraced_count, variables_of

type Form = Callable[[], Coroutine[Any, Any, object]]


_HIDDEN = ".0"
"""The variable in which a comprehension with a frame of its own keeps what it iterates over."""


def is_anonymous(box: Boxed, frame: FrameType) -> bool:
    """Return whether a generator, which `frame` begins to iterate over, is anonymous.

    `box` is the tuple of arguments of the `firstiter` hook.
    """
    count = getrefcount(box[0])  # Reading `f_locals` may add a reference.
    if frame.f_code.co_varnames[:1] == (_HIDDEN,) and frame.f_locals.get(_HIDDEN) is box[0]:
        allowed = count_in(_generator_expression)
        return count <= allowed or (is_traced() and untraced_count(box, frame) <= allowed)
    if count > count_in(_statement):
        return needs_scan(box, frame) and untraced_count(box, frame) <= count_in(_statement)
    # The interpreter may use a local variable without counting another reference.
    return id(box[0]) not in map(id, variables_of(frame))


def needs_scan(box: Boxed, frame: FrameType) -> bool:
    """Return whether a generator's further references may be a tracer's, and not a plain name."""
    return (
        is_traced()
        and frame.f_globals.get("__name__") != "contextlib"
        and id(box[0]) not in map(id, variables_of(frame))
    )


@cache
def check_anonymous() -> None:
    """Raise RuntimeError if this Python would close a generator at another point than others do."""
    for form, expected in _FORMS.items():
        if answer_in(form, is_anonymous) != expected:
            raise RuntimeError(
                f"this Python would replay async generators differently ({form.__name__});"
                " Fusee runs on CPython 3.15"
            )


def answer_in[T](form: Form, rule: Callable[[Boxed, FrameType], T]) -> T:
    """Run a form without a tracer, and return what a rule says about its `_empty()` generator."""
    answers: list[T] = []

    def first_iterated(*box: Any) -> None:
        answers.append(rule(box, sys._getframe(1)))  # pyright: ignore[reportPrivateUsage]

    before = sys.get_asyncgen_hooks()
    sys.set_asyncgen_hooks(firstiter=first_iterated, finalizer=None)
    try:
        with suppress(StopIteration):
            untraced(form().send, None)
    finally:
        sys.set_asyncgen_hooks(firstiter=before.firstiter, finalizer=before.finalizer)
    return answers[-1]


@cache
def count_in(form: Form) -> int:
    """Return the reference count that a rule sees for the `_empty()` generator of a form."""
    return answer_in(form, lambda box, _: getrefcount(box[0]))


async def _empty() -> AsyncGenerator[None]:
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
    return await anext((item async for item in _empty()), None)  # type: ignore[func-returns-value]


async def _generator_expression_over_variable() -> object:
    generator = _empty()
    return await anext((item async for item in generator), None)  # type: ignore[func-returns-value]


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
