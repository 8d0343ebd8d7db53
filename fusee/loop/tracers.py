"""Tell the references of a tracer from those of the program.

A *tracer* is a debugger, a profiler or a coverage tool. It refers to the program's objects in ways
that the program does not:

    frames              it keeps a frame, with its variables, after the function has ended
    its own objects     a debugger keeps return values, and the variables that it shows

A run closes an async generator when the code has dropped it, and the journal shows when that was.
So these references must not count, or a journal would not replay in a debugger.
"""

import gc
import sys
from asyncio import AbstractEventLoop
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from inspect import CO_OPTIMIZED
from types import AsyncGeneratorType, CoroutineType, FrameType, ModuleType
from typing import Any

Boxed = tuple[Any, ...]
"""One object in a tuple. A tracer would add references to an object that is in a variable."""

FRAME_OWNERS: Any = (CoroutineType, AsyncGeneratorType)
_ROOTS: Any = (*FRAME_OWNERS, AbstractEventLoop, ModuleType, type)
_DEBUGGER_MODULES = ("pydevd", "_pydevd_")
"""The modules of pydevd, the debugger inside debugpy and PyCharm, begin with these names."""
_DEBUGGER_ENTRIES = ("__return__", "__pydevd_ret_val_dict")
"""The keys under which pdb and pydevd put return values into `f_locals`. Such entries have a dict
of their own, which a scan cannot follow back to a frame that has not ended."""
_MONITORING_TOOLS = range(6)
OWN_TOOL = "fusee"
"""The name under which the guards use `sys.monitoring`. They keep no object of a run."""


def is_traced() -> bool:
    """Return whether a tracer watches this thread, or pdb may still hold objects of it."""
    if sys.gettrace() is not None or sys.getprofile() is not None:
        return True
    if not {None, OWN_TOOL}.issuperset(map(sys.monitoring.get_tool, _MONITORING_TOOLS)):
        return True
    # `continue` without breakpoints ends the tracing, but pdb keeps the variables of its last stop.
    # It leaves its trace function on the outermost frame, unless it is that frame's caller.
    frame: FrameType | None = sys._getframe() if "bdb" in sys.modules else None  # pyright: ignore[reportPrivateUsage]
    while frame is not None:
        if frame.f_trace is not None or frame.f_globals.get("__name__") == "bdb":
            return True
        frame = frame.f_back
    return False


def untraced[*Args, T](function: Callable[[*Args], T], *args: *Args) -> T:
    """Call a function of which no tracer sees anything.

    `sys.settrace` would not do: it misses `sys.monitoring`, and cannot restore a profiler.
    """
    if not is_traced():
        return function(*args)
    thread_state, suspend, resume = _tracing_api()
    state = thread_state()
    suspend(state)
    try:
        return function(*args)
    finally:
        resume(state)


@cache
def _tracing_api() -> tuple[Any, Any, Any]:
    from ctypes import PYFUNCTYPE, c_void_p, pythonapi

    return (
        PYFUNCTYPE(c_void_p)(("PyThreadState_Get", pythonapi)),
        PYFUNCTYPE(None, c_void_p)(("PyThreadState_EnterTracing", pythonapi)),
        PYFUNCTYPE(None, c_void_p)(("PyThreadState_LeaveTracing", pythonapi)),
    )


def variables_of(frame: FrameType) -> Iterator[object]:
    """Yield the values of a function's variables, without the entries that a debugger has added."""
    code, values = frame.f_code, frame.f_locals
    for name in (*code.co_varnames, *code.co_cellvars, *code.co_freevars):
        if name in values:
            yield values[name]


def find_referrer(target: object, ignored: Iterable[object]) -> object | None:
    """Return a suspended coroutine, a loop, a module or a class through which code reaches target.

    Return None if only tracers, or frames that have ended, lead to it. Tracebacks keep such frames
    alive for a time that differs on replay. Each step scans the heap: use this rarely.
    """
    return untraced(_Search(ignored).root_of, target)


def untraced_count(box: Boxed, frame: FrameType) -> int:
    """Return what `getrefcount(box[0])` would be without a tracer. This scans the heap.

    `frame` is the innermost frame of the program.
    """
    return untraced(_untraced_count, box, frame)


def _untraced_count(box: Boxed, frame: FrameType) -> int:
    variables = _read_stack(frame)
    count = sys.getrefcount(box[0])
    referrers = gc.get_referrers(*box)
    for referrer in referrers:
        if referrer is not box and _Search((referrers,), variables).is_tracers(referrer):
            count -= list(map(id, gc.get_referents(referrer))).count(id(box[0]))
    return count


def _read_stack(innermost: FrameType) -> set[int]:
    """Return the ids of the values of all running functions' variables."""
    variables: set[int] = set()
    frame: FrameType | None = innermost
    while frame is not None:
        if frame.f_code.co_flags & CO_OPTIMIZED:
            variables.update(map(id, variables_of(frame)))
        frame = frame.f_back
    return variables


class _Search:
    """Follows references backwards from one object, but not through frames and tracers."""

    def __init__(self, ignored: Iterable[object], variables: Iterable[int] = ()) -> None:
        """`variables` has the ids of the running functions' values, which no scan can see."""
        self._seen = set(map(id, ignored))
        self._variables = set(variables)
        self._ends: set[int] = set()
        for tracer in (sys.gettrace(), sys.getprofile()):
            self._ends |= {id(tracer), id(getattr(tracer, "__self__", None))}
        self._is_traced = is_traced()
        self._has_met_tracer = False

    def is_tracers(self, holder: object) -> bool:
        """Return whether a tracer or an ended frame leads to an object, and the program cannot."""
        if self._ends_at(holder):
            return True
        return not self._is_root(holder) and self.root_of(holder) is None and self._has_met_tracer

    def root_of(self, target: object) -> object | None:
        """Return the nearest object that leads to `target` and is certainly the program's."""
        seen = self._seen
        seen.add(id(target))
        level: tuple[object, ...] = (target,)
        levels: list[object] = []  # Keeps the ids in `seen` from being reused.
        while level:
            # `*level` passes a tuple unchanged. It would copy a list, and the scan would then find
            # the copy as a referrer.
            seen.add(id(level))
            levels.append(level)
            level = tuple(
                referrer
                for referrer in gc.get_referrers(*level)
                if id(referrer) not in seen and not self._ends_at(referrer)
            )
            seen.update(map(id, level))
            for referrer in level:
                if self._is_root(referrer):
                    return referrer
        return None

    def _is_root(self, holder: object) -> bool:
        # `isinstance` would read the object's `__class__`, which may raise on a proxy.
        return issubclass(type(holder), _ROOTS) or id(holder) in self._variables

    def _ends_at(self, holder: object) -> bool:
        """Return whether the references of `holder` do not count."""
        ends = (
            id(holder) in self._ends
            or type(holder) is FrameType
            or (self._is_traced and _has_debugger_entry(holder))
            or _is_debugger_class(type(holder))
        )
        self._has_met_tracer |= ends
        return ends


def _has_debugger_entry(holder: Any) -> bool:
    return type(holder) is dict and any(key in holder for key in _DEBUGGER_ENTRIES)


def _is_debugger_class(cls: type) -> bool:
    """Return whether a class belongs to pydevd, or to pdb or another debugger built on `bdb`."""
    bdb: Any = sys.modules.get("bdb")
    if bdb is not None and issubclass(cls, bdb.Bdb):
        return True
    return str(getattr(cls, "__module__", "")).startswith(_DEBUGGER_MODULES)
