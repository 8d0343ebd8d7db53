"""Close a run's async generators at repeatable points, instead of at garbage collection.

Plain asyncio closes an abandoned generator when it is collected. A generator in a reference cycle
(an exception's traceback is enough) may be collected at any time and on any thread, so its
`finally` would run at a different point in every replay. A run's loop therefore keeps a strong
reference to each generator from its first iteration on. It prunes finished generators periodically,
and closes the others at fixed points:

    async for page in pages(): break     at the end of the turn in which the code leaves the loop
    stream = pages()                     when the workflow function has ended
    any generator                        at eviction, without recording or logging anything

Generators of the first kind are *loose*: the code has no name for them.
`fusee.loop.asyncgen_references` detects them, and `fusee.loop.asyncgen_bytecode` does so for older
runs. For other generators the reference count cannot show when the code has dropped them, because a
variable lives as long as any traceback through its function, and that time differs on replay.

Python's async generator hooks are per thread, and the host's loop has already set its own.
`AsyncgenHooks` wraps the `firstiter` hook and leaves the finalizer alone: a run's generators are
collected only after they have finished, and Python calls no finalizer for those.
"""

import sys
from asyncio import _get_running_loop, current_task  # pyright: ignore[reportPrivateUsage]
from collections.abc import AsyncIterator, Awaitable, Iterable, Iterator
from contextvars import Context, ContextVar, copy_context
from functools import cache
from gc import get_referents
from itertools import chain
from sys import getrefcount
from types import AsyncGeneratorType
from typing import Any
from weakref import ref

from fusee.loop.asyncgen_bytecode import check_loose, is_loose
from fusee.loop.asyncgen_references import check_anonymous, is_anonymous
from fusee.loop.tasks import WorkflowTask
from fusee.loop.tracers import FRAME_OWNERS, find_referrer, is_traced

_PRUNE_FIRST = 16
_CODE: Any = (Awaitable, AsyncIterator, Iterator)
"""The types that `await` and `async for` accept, and the iterators inside awaitables."""

CLOSING: ContextVar[bool] = ContextVar("closing")
"""True in code that runs because the loop closes a generator. No other code can await it."""


class AsyncGens:
    """The unfinished async generators of one run, in order of first iteration."""

    __slots__ = ("_all", "_holders", "_prune_at", "_to_close", "closes_anonymous", "loose")

    def __init__(self, *, closes_anonymous: bool) -> None:
        self.closes_anonymous = closes_anonymous
        self._holders: dict[int, ref[Any]] = {}
        """For each loose generator, by id: the code that iterates over it, initially its task."""
        self._all: dict[AsyncGeneratorType[Any, Any], Context] = {}
        """Each generator, with the context of its first iteration. It is closed in that context."""
        self._prune_at = _PRUNE_FIRST
        self._to_close: list[AsyncGeneratorType[Any, Any]] = []
        """The generators to close, in reverse order."""
        self.loose: list[AsyncGeneratorType[Any, Any]] = []
        """The generators that only their iteration refers to. The loop shares this list."""

    def __len__(self) -> int:
        return len(self._all)

    def add(self, agen: AsyncGeneratorType[Any, Any], loose_in: WorkflowTask[Any] | None) -> None:
        """Keep a generator that is about to be iterated. `loose_in` is its task, if it is loose."""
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
        """Return the generators that still have a frame to unwind, oldest first."""
        return [agen for agen in self._all if agen.ag_frame is not None]

    def take(self) -> list[AsyncGeneratorType[Any, Any]]:
        """Remove all generators and return the unfinished ones, newest first."""
        taken = self.unfinished()
        taken.reverse()
        self._all.clear()
        self._to_close.clear()
        self.loose.clear()
        self._holders.clear()
        return taken

    def queue_dropped(self) -> None:
        """Queue for closing the loose generators that the code no longer iterates over."""
        in_use: list[AsyncGeneratorType[Any, Any]] = []
        # In an older run, only its `async for` or a tracer can refer to a loose generator.
        is_count_final = not (self.closes_anonymous or is_traced())
        for agen in self.loose:
            if getrefcount(agen) == _refs_if_dropped():
                self._to_close.append(agen)
            elif agen.ag_frame is None:
                pass
            elif agen.ag_running or is_count_final or self._is_iterated(agen):
                in_use.append(agen)
                continue
            else:
                referrer = find_referrer(agen, ignored=(self._all, self.loose))
                if referrer is None:
                    self._to_close.append(agen)  # Only ended frames or tracers refer to it.
                elif isinstance(referrer, FRAME_OWNERS) and _refers_to(referrer, agen):
                    self._holders[id(agen)] = ref(referrer)
                    in_use.append(agen)
                    continue
                # Otherwise the code can still resume it, so it stays open like a named generator.
            del self._holders[id(agen)]
        self.loose[:] = in_use

    def _is_iterated(self, agen: AsyncGeneratorType[Any, Any]) -> bool:
        """Return whether a suspended frame refers to a loose generator, without a heap scan."""
        holder = self._holders[id(agen)]()
        if _refers_to(holder, agen):
            return True
        for code in chain(_used_by([holder]).values(), reversed(self._all)):
            if isinstance(code, FRAME_OWNERS) and _refers_to(code, agen):
                self._holders[id(agen)] = ref(code)
                return True
        return False

    def queue_unused(self, code: Iterable[Any]) -> None:
        """Queue for closing the generators that neither `code` nor another generator uses."""
        agens = [agen for agen in self.unfinished() if not agen.ag_running]
        if agens:
            used = _used_by(code)
            agens = [agen for agen in agens if id(agen) not in used]
            inner = _used_by(agens)
            self._to_close = [agen for agen in agens if id(agen) not in inner] or agens

    def take_next(self) -> tuple[AsyncGeneratorType[Any, Any], Context] | None:
        """Remove and return the next generator to close, with its context, or return None."""
        while self._to_close:
            agen = self._to_close.pop()
            if agen.ag_frame is not None and not agen.ag_running:
                return agen, self._all.pop(agen)
        return None


@cache
def _refs_if_dropped() -> int:
    """Return the reference count that `queue_dropped` sees if only `_all` and `loose` remain."""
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
    """Return the objects that suspended code awaits or iterates over, by id."""
    todo = list(code)
    used: dict[int, Any] = {}
    while todo:
        referents: list[Any] = get_referents(todo.pop())
        for inner in referents:
            # `isinstance` would read the object's `__class__`, which may raise on a proxy.
            if id(inner) not in used and issubclass(type(inner), _CODE):
                used[id(inner)] = inner
                todo.append(inner)
    return used


class AsyncgenHooks:
    """Registers a run's generators with its loop, and passes all others to the previous hook.

    The hooks are per thread, and asyncio sets its own whenever a loop starts to run. The engine
    therefore calls `ensure` before each batch of turns, which usually costs one comparison.
    """

    __slots__ = ("_ours", "_previous")

    def __init__(self) -> None:
        check_anonymous()
        check_loose()
        self._previous: sys._asyncgen_hooks | None = None  # pyright: ignore[reportPrivateUsage]
        self._ours = self._first_iterated

    def ensure(self) -> None:
        """Install the hook unless it is already installed.

        The hook of another engine on this thread also counts. If two engines wrapped each other's
        hooks, a generator outside any run would be passed between them forever.
        """
        current = sys.get_asyncgen_hooks()
        if current.firstiter is self._ours:
            return
        if not isinstance(getattr(current.firstiter, "__self__", None), AsyncgenHooks):
            self._previous = current
            sys.set_asyncgen_hooks(firstiter=self._ours, finalizer=current.finalizer)

    def restore(self) -> None:
        """Restore the previous hooks, unless other code has replaced ours in the meantime."""
        previous = self._previous
        if previous is not None and sys.get_asyncgen_hooks().firstiter is self._ours:
            sys.set_asyncgen_hooks(firstiter=previous.firstiter, finalizer=previous.finalizer)
        self._previous = None

    def _first_iterated(self, *box: Any) -> None:
        loop: Any = _get_running_loop()
        gens = getattr(loop, "run_asyncgens", None)
        if gens is not None:
            is_unnamed = (is_anonymous if gens.closes_anonymous else is_loose)(
                box,
                sys._getframe(1),  # pyright: ignore[reportPrivateUsage]
            )
            task = current_task()
            # The run tracks only its own tasks, so it cannot close what other tasks abandon.
            gens.add(box[0], task if is_unnamed and type(task) is WorkflowTask else None)
        elif self._previous is not None and self._previous.firstiter is not None:
            self._previous.firstiter(*box)
