"""Decide whether an async generator of a run below format level 3 is *loose*.

Such a run closes a generator as soon as its loop is left only if it is written as the statement
`async for x in pages()`, and any other when the run ends (fusee.loop.asyncgens). The choice moves
the generator's `finally` within the journal, so these runs must keep it. Newer runs use
the rule of fusee.loop.asyncgen_references, and never come here.

`async for x in pages()` and `[x async for x in pages()]` make the same calls and hold the same
references, and source text is not always there, so only the caller's instructions can tell them
apart. Instructions change between versions of Python. `check_loose` therefore tries each form when
an engine opens, and refuses an interpreter that would replay one of them differently.
"""

from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import suppress
from functools import cache
from opcode import opmap
from sys import getrefcount
from types import FrameType
from typing import Any

from fusee.loop.asyncgen_references import answer_in, count_in, needs_scan
from fusee.loop.tracers import Boxed, untraced_count

type Form = Callable[[], Coroutine[Any, Any, object]]

_LOOP_START = bytes([opmap["GET_AITER"], opmap["GET_ANEXT"]])
_SWAP = opmap["SWAP"]


def is_loose(box: Boxed, frame: FrameType) -> bool:
    """Return whether `frame` has just begun a loop over a generator that has no name.

    `box` is the tuple of arguments of the `firstiter` hook.
    """
    opcodes = frame.f_code.co_code[frame.f_lasti - 4 : frame.f_lasti + 1 : 2]
    # The first `for` of a comprehension does not count, as in the journals of Python 3.11. It
    # begins as a statement does, except that a SWAP precedes it.
    if opcodes[1:] != _LOOP_START or opcodes[0] == _SWAP:
        return False
    allowed = count_in(_statement)
    if getrefcount(box[0]) == allowed:
        return True
    return needs_scan(box, frame) and untraced_count(box, frame) == allowed


@cache
def check_loose() -> None:
    """Raise RuntimeError if this Python would close a generator at another point than others do."""
    for form, expected in _FORMS.items():
        if answer_in(form, is_loose) != expected:
            raise RuntimeError(
                f"this Python would replay async generators differently ({form.__name__});"
                " Fusee runs on CPython 3.15"
            )


async def _empty() -> AsyncIterator[None]:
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


async def _inner_for_of_comprehension() -> object:
    return [item for _ in range(1) async for item in _empty()]


async def _generator_expression() -> object:
    return await anext((item async for item in _empty()), None)  # type: ignore[func-returns-value]


async def _method_call() -> None:
    with suppress(StopAsyncIteration):
        await _empty().__anext__()


_FORMS: dict[Form, bool] = {
    _statement: True,
    _statement_over_variable: False,
    _comprehension: False,
    _inner_for_of_comprehension: True,
    _generator_expression: False,
    _method_call: False,
}
"""The ways to begin iterating over a generator, and whether each makes it loose."""
