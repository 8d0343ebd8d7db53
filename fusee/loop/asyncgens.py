"""Async generators of a run: held until they are finished, never left to the collector.

Plain asyncio closes an abandoned generator when it is collected, and a generator in a cycle (an
exception's traceback is enough) is collected at any time, on any thread. That would run `finally`
bodies at another place in every replay. A run's loop therefore keeps a strong reference to each
generator from its first iteration on, drops the finished ones now and then, and closes the rest
at places that are the same in every replay:

    async for page in pages(): break     at the end of the turn in which the loop is left
    stream = pages()                     when the run's code has ended
    any                                  without a sound at eviction

The first are *loose*: the code has no name for them (fusee.loop.anonymous; fusee.loop.loose for
older runs). The reference count alone cannot say when any generator is dropped: a variable lives as
long as a traceback that leads through its function, and that ends at any time.

The hooks of `sys` are the thread's, and the host's loop has set its own. `AsyncgenHooks`
adds one test in front of them. The finaliser stays the host's: of a run's generators only finished
ones are ever collected, and those have no finaliser call.
"""

from __future__ import annotations

import sys
from asyncio import _get_running_loop, current_task
from collections.abc import AsyncIterator, Awaitable, Iterator
from contextvars import ContextVar, copy_context
from functools import cache
from gc import get_referents
from itertools import chain
from sys import getrefcount
from typing import TYPE_CHECKING, Any
from weakref import ref

from fusee.loop.anonymous import FRAME_OWNERS, check_anonymous, find_referrer, is_anonymous
from fusee.loop.loose import check_loose, first_iteration, loose_iteration
from fusee.loop.tasks import WorkflowTask

if TYPE_CHECKING:
    from collections.abc import Iterable
    from contextvars import Context
    from types import AsyncGeneratorType

_PRUNE_FIRST = 16
_CODE: Any = (Awaitable, AsyncIterator, Iterator)
"""What `await` and `async for` take, and what awaitables are made of."""

CLOSING: ContextVar[bool] = ContextVar("closing")
"""Set for what runs because the loop closes a generator: no other code can await that."""


class AsyncGens:
    """The unfinished async generators of one run, in order of first iteration."""

    __slots__ = ("_all", "_holders", "_left", "_prune_at", "is_legacy", "loose")

    def __init__(self, *, is_legacy: bool) -> None:
        self.is_legacy = is_legacy
        self._holders: dict[int, ref[Any]] = {}
        """For each loose one by id: the code that iterates over it, or at first its task."""
        self._all: dict[AsyncGeneratorType[Any, Any], Context] = {}
        """Each with the context in which its code has begun, in which it also ends."""
        self._prune_at = _PRUNE_FIRST
        self._left: list[AsyncGeneratorType[Any, Any]] = []
        """Those that are to be closed, the next one last."""
        self.loose: list[AsyncGeneratorType[Any, Any]] = []
        """Those that only an `async for` refers to. Always the same list."""

    def __len__(self) -> int:
        return len(self._all)

    def add(self, agen: AsyncGeneratorType[Any, Any], loose_in: WorkflowTask[Any] | None) -> None:
        """Hold a generator that is about to be iterated. `loose_in` is the task of a loose one."""
        if len(self._all) >= self._prune_at:
            self._all = {agen: self._all[agen] for agen in self.unfinished()}
            self.loose[:] = [agen for agen in self.loose if agen.ag_frame is not None]
            self._holders = {id(agen): self._holders[id(agen)] for agen in self.loose}
            self._prune_at = max(_PRUNE_FIRST, 2 * len(self._all))
        self._all[agen] = copy_context()
        if loose_in is not None:
            self.loose.append(agen)
            self._holders[id(agen)] = ref(loose_in)

    def unfinished(self) -> list[AsyncGeneratorType[Any, Any]]:
        """Return those that still have a frame to unwind, oldest first."""
        return [agen for agen in self._all if agen.ag_frame is not None]

    def take(self) -> list[AsyncGeneratorType[Any, Any]]:
        """Return the unfinished ones, newest first as nesting unwinds, and forget all."""
        taken = self.unfinished()
        taken.reverse()
        self._all.clear()
        self._left.clear()
        self.loose.clear()
        self._holders.clear()
        return taken

    def find_dropped(self) -> None:
        """Let those be closed whose `async for` was left."""
        in_use: list[AsyncGeneratorType[Any, Any]] = []
        for agen in self.loose:
            if getrefcount(agen) == _refs_if_dropped():
                self._left.append(agen)
            elif agen.ag_frame is None:
                pass
            elif self.is_legacy or agen.ag_running or self._is_iterated(agen):
                in_use.append(agen)
                continue
            else:
                referrer = find_referrer(agen, ignored=(self._all, self.loose))
                if referrer is None:
                    self._left.append(agen)  # Only frames that have ended refer to it.
                elif isinstance(referrer, FRAME_OWNERS) and _refers_to(referrer, agen):
                    self._holders[id(agen)] = ref(referrer)
                    in_use.append(agen)
                    continue
                # Else the code has kept a way to go on with it, so it stays open like a named one.
            del self._holders[id(agen)]
        self.loose[:] = in_use

    def _is_iterated(self, agen: AsyncGeneratorType[Any, Any]) -> bool:
        """Whether a suspended frame in one of the likely places refers to a loose generator."""
        holder = self._holders[id(agen)]()
        if _refers_to(holder, agen):
            return True
        for code in chain(_used_by([holder]).values(), reversed(self._all)):
            if isinstance(code, FRAME_OWNERS) and _refers_to(code, agen):
                self._holders[id(agen)] = ref(code)
                return True
        return False

    def find_left(self, code: Iterable[Any]) -> None:
        """Let those be closed that neither this code iterates over nor another one of them."""
        agens = [agen for agen in self.unfinished() if not agen.ag_running]
        if agens:
            used = _used_by(code)
            agens = [agen for agen in agens if id(agen) not in used]
            inner = _used_by(agens)
            self._left = [agen for agen in agens if id(agen) not in inner] or agens

    def take_next(self) -> tuple[AsyncGeneratorType[Any, Any], Context] | None:
        """Return the next one to close and its context, and forget it; None when there is none."""
        while self._left:
            agen = self._left.pop()
            if agen.ag_frame is not None and not agen.ag_running:
                return agen, self._all.pop(agen)
        return None


@cache
def _refs_if_dropped() -> int:
    """Return the count, in `find_dropped`, of what nothing but the two collections refers to."""
    counts: list[int] = []
    loose = [object()]
    others = dict.fromkeys(loose)
    for one in loose:
        counts.append(getrefcount(one))  # noqa: PERF401 - a comprehension may count otherwise
    del others
    return counts[0]


def _refers_to(holder: object, target: object) -> bool:
    return id(target) in map(id, get_referents(holder))


def _used_by(code: Iterable[Any]) -> dict[int, Any]:
    """Return what suspended code waits for or iterates over, by id: its frames refer to it."""
    todo = list(code)
    used: dict[int, Any] = {}
    while todo:
        referents: list[Any] = get_referents(todo.pop())
        for inner in referents:
            # Not isinstance: that asks the object, and a proxy may answer by an error.
            if id(inner) not in used and issubclass(type(inner), _CODE):
                used[id(inner)] = inner
                todo.append(inner)
    return used


class AsyncgenHooks:
    """Sends generators first iterated on a run's loop to that loop, everything else onwards.

    The hooks belong to the thread. asyncio sets its own whenever a loop begins to run, so
    the engine makes sure of ours before a batch of turns: one look, seldom more.
    """

    __slots__ = ("_ours", "_previous")

    def __init__(self) -> None:
        check_anonymous()
        check_loose()
        self._previous: sys._asyncgen_hooks | None = None
        self._ours = self._first_iterated

    def ensure(self) -> None:
        """Put the hooks in place unless they are.

        Those of another engine on this thread serve as well. Over each other they would send
        whatever is nobody's round in a circle.
        """
        current = sys.get_asyncgen_hooks()
        if current.firstiter is self._ours:
            return
        if not isinstance(getattr(current.firstiter, "__self__", None), AsyncgenHooks):
            self._previous = current
            sys.set_asyncgen_hooks(firstiter=self._ours, finalizer=current.finalizer)

    def restore(self) -> None:
        """Take the hooks away if nobody has put others over them."""
        previous = self._previous
        if previous is not None and sys.get_asyncgen_hooks().firstiter is self._ours:
            sys.set_asyncgen_hooks(firstiter=previous.firstiter, finalizer=previous.finalizer)
        self._previous = None

    def _first_iterated(self, agen: Any) -> None:
        loop: Any = _get_running_loop()
        gens = getattr(loop, "run_asyncgens", None)
        if gens is not None:
            if gens.is_legacy:
                is_loose = first_iteration(agen) == loose_iteration()
            else:
                count = getrefcount(agen)
                is_loose = is_anonymous(agen, count)
            task = current_task()
            # Tasks of other kinds are not known to the run, which could not close what they leave.
            gens.add(agen, task if is_loose and type(task) is WorkflowTask else None)
        elif self._previous is not None and self._previous.firstiter is not None:
            self._previous.firstiter(agen)
