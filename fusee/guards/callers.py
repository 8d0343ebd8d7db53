"""Tell from the stack whether the application's workflow code has made a call (GD-2)."""

import gc
import os
from asyncio import _get_running_loop  # pyright: ignore[reportPrivateUsage]
from functools import lru_cache
from itertools import pairwise
from types import FrameType
from typing import Any, Literal, cast

from fusee.loop.workflow_loop import WorkflowLoop
from fusee.sdk.activation import Activation
from fusee.values.main_module import workflow_modules

Origin = Literal["application", "proxy", "library", "fusee"]
"""Whose code a frame runs. A proxy reads the time or draws a value for its caller."""

_MODULES_MAX = 4_096
_TURN = WorkflowLoop.turn.__code__
_FUSEE = os.path.dirname(os.path.dirname(os.path.abspath(__file__))) + os.sep
_STDLIB = os.path.dirname(os.path.abspath(os.__file__)) + os.sep
_INSTALLED = frozenset(("site-packages", "dist-packages"))


def _prefixes(names: str) -> tuple[str, ...]:
    return tuple(f"{name}." for name in names.split())


_PROXIES = _prefixes("""
    random secrets uuid dataclasses attr pydantic sqlmodel django.db.models django.utils.crypto
    django.utils.timezone arrow pendulum bson.objectid nanoid shortuuid ulid uuid6
""")
_OWN_PURPOSES = _prefixes("""
    importlib _frozen_importlib _frozen_importlib_external zipimport
    logging warnings _py_warnings loguru._handler structlog agents.tracing opentelemetry.sdk
    prometheus_client.values sentry_sdk.client sentry_sdk.scope
    bdb pdb coverage debugpy pydevd _pydevd_bundle _pydevd_sys_monitoring weakref
    fusee.engine fusee.io fusee.record fusee.sdk.interceptors fusee.sdk.loader fusee.sdk.ops.values
    fusee.values
""")
"""What these call is no workflow code, even if it is the application's, such as a log filter or
the clock that a test has given the engine.
"""
_CACHES = _prefixes("""
    agents.memory.sqlite_session ctypes.util distro jinja2.bccache platform tiktoken uuid
""")
"""Their effects happen once in a process or on a machine, and a replay does not repeat them. A
`SQLiteSession` only creates its tables, and its integration makes steps of its other calls.
"""

_packages: set[str] = set()
"""The packages that define workflows. They are the application's, even if they are installed."""


def add_workflow_packages() -> bool:
    """Note the packages of all workflows so far. Return whether one of them is new."""
    packages = {module.partition(".")[0] for module in tuple(workflow_modules)} - _packages
    if packages:
        _packages.update(packages)
        _origin.cache_clear()
    return bool(packages)


def running_activation() -> Activation | None:
    """Return the run whose turn or eviction this thread is in. A query is in neither."""
    loop = _get_running_loop()
    if type(loop) is not WorkflowLoop:
        return None
    is_active = loop.turn_thread_id or loop.evicting
    return loop.host if is_active and isinstance(loop.host, Activation) else None


def module_of(frame: FrameType) -> str:
    """Return the name of a frame's module."""
    name = frame.f_globals.get("__name__")
    return name if type(name) is str else ""


def is_generated_constructor(frame: FrameType) -> bool:
    """Return whether a frame is in an `__init__` that `dataclasses` or attrs has written."""
    code = frame.f_code
    return code.co_name == "__init__" and code.co_filename.startswith("<")


def origin_of(frame: FrameType) -> Origin:
    """Return whose code a frame runs."""
    path = frame.f_code.co_filename
    if path.startswith("<"):
        if is_generated_constructor(frame):
            return "proxy"
        path = file if type(file := frame.f_globals.get("__file__")) is str else ""
    return _origin(module_of(frame), path)


@lru_cache(maxsize=_MODULES_MAX)
def _origin(module: str, path: str) -> Origin:
    if path.startswith(_FUSEE):
        return "fusee"
    is_installed = not _INSTALLED.isdisjoint(path.split(os.sep))
    if is_installed or not path:
        if module.partition(".")[0] in _packages:
            return "application"
    elif not path.startswith(_STDLIB):
        return "application"
    return "proxy" if f"{module}.".startswith(_PROXIES) else "library"


def workflow_stack(frame: FrameType | None) -> list[FrameType]:
    """Return the frames from this one out to the run's loop; none if they serve another purpose."""
    frames: list[FrameType] = []
    while frame is not None and frame.f_code is not _TURN:
        module = module_of(frame)
        if module == "fusee.loop.evict":
            break
        if f"{module}.".startswith(_OWN_PURPOSES) or frame.f_code.co_name == "__del__":
            return []
        frames.append(frame)
        frame = frame.f_back
    return frames


def fills_cache(frames: list[FrameType]) -> bool:
    """Return whether a library has an effect only to learn about the machine, or to cache."""
    return any(
        f"{module_of(frame)}.".startswith(_CACHES)
        or frame.f_code.co_name == "_get_default_tempdir"  # It writes a file as a test.
        for frame in frames
    )


def is_interruption(frames: list[FrameType]) -> bool:
    """Return whether a signal handler or the garbage collector has interrupted the run's code."""
    return any(_gets_frame(*pair) for pair in pairwise(frames)) or _is_collecting()


def _gets_frame(frame: FrameType, caller: FrameType) -> bool:
    """Python passes a signal handler the frame that it interrupts, perhaps inside `*args`."""
    values: list[Any] = list(frame.f_locals.values())
    tuples = [cast("tuple[object, ...]", one) for one in values if type(one) is tuple]
    return any(one is caller for group in (values, *tuples) for one in group)


def _is_collecting() -> bool:
    """Python does not begin a collection inside another, and has no other way to ask."""
    phases: list[str] = []

    def note(phase: str, _: object) -> None:
        phases.append(phase)

    gc.callbacks.append(note)
    try:
        gc.collect(0)
    finally:
        gc.callbacks.remove(note)
    return not phases
