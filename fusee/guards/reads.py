"""Recognize the functions whose results differ on replay. Nothing here runs a user's code."""

import random
import sys
import time
from datetime import date
from functools import partial
from types import (
    BuiltinFunctionType,
    ClassMethodDescriptorType,
    FunctionType,
    MethodDescriptorType,
    MethodType,
)
from typing import Any, Final, Literal, NamedTuple

from fusee.values.codec.plan import class_of

NO_ARGUMENT: Final = sys.monitoring.MISSING


class Read(NamedTuple):
    """A call that returns the time or a random value."""

    kind: Literal["clock", "timer", "randomness"]
    """A timer measures durations. Only the simulator refuses one."""
    name: str
    instead: str = ""
    """What workflow code should write."""


def _named(kind: Any, module: str, names: str, instead: str = "") -> dict[tuple[str, str], Read]:
    return {(module, name): Read(kind, f"{module}.{name}", instead) for name in names.split()}


_TIMERS = "monotonic perf_counter process_time thread_time clock_gettime"
URANDOM: Final = Read("randomness", "os.urandom", "ctx.rng")
STRFTIME: Final = Read("clock", "time.strftime", "ctx.now()")
"""It reads the clock only if its call has no second argument."""
_FUNCTIONS = {
    **_named("clock", "time", "time time_ns", "ctx.now().timestamp()"),
    **_named("timer", "time", f"{_TIMERS} {_TIMERS.replace(' ', '_ns ')}_ns"),
    ("time", "strftime"): STRFTIME,
    ("posix", "urandom"): URANDOM,
    ("posix", "getrandom"): URANDOM,
    ("_uuid", "generate_time_safe"): URANDOM,
}
_CALENDARS = _named("clock", "time", "gmtime localtime ctime asctime", "ctx.now()")
"""These read the clock unless they are given a time."""
_DATES = {
    "now": Read("clock", "datetime.now", "ctx.now()"),
    "utcnow": Read("clock", "datetime.utcnow", "ctx.now()"),
    "today": Read("clock", "date.today", "ctx.now().date()"),
}
_UNSEEDED = Read("randomness", "random.Random", "ctx.rng")
_SHARED_GENERATOR: object = vars(random)["_inst"]
_UNBOUND = (FunctionType, MethodDescriptorType, ClassMethodDescriptorType)


def read_of(function: Any, first: object = NO_ARGUMENT) -> Read | None:
    """Return what a call reads. `first` is its first argument, which may be a method's object."""
    kind = class_of(function)
    if kind is BuiltinFunctionType:
        key = function.__module__, function.__name__
        if (read := _FUNCTIONS.get(key)) is not None:
            is_wall = "gettime" in key[1] and type(first) is int and first == time.CLOCK_REALTIME
            return Read("clock", read.name, "ctx.now().timestamp()") if is_wall else read
        if first is NO_ARGUMENT or first is None:
            read = _CALENDARS.get(key)
        return read or _read_of_method(function.__self__, key[1])
    if kind is MethodType:
        return read_of(function.__func__, function.__self__)
    if kind in _UNBOUND:
        is_inherited = kind is not FunctionType or function.__module__ == "random"
        return _read_of_method(first, function.__name__) if is_inherited else None
    if kind is partial:
        return read_of(function.func, function.args[0] if function.args else first)
    if kind.__name__ == "cython_function_or_method":
        return _read_of_numpy(first, function.__name__)
    if function is random.Random and (first is NO_ARGUMENT or first is None):
        return _UNSEEDED
    return None


def _read_of_method(owner: Any, name: str) -> Read | None:
    if owner is _SHARED_GENERATOR:
        return Read("randomness", f"random.{name}", f"ctx.rng.{name}(...)")
    is_date = name in _DATES and issubclass(type(owner), type) and issubclass(owner, date)
    return _DATES[name] if is_date else None


def _read_of_numpy(owner: object, name: str) -> Read | None:
    """Recognize the functions of `numpy.random`, which are methods of one shared generator."""
    module = sys.modules.get("numpy.random.mtrand")
    if module is None or owner is not vars(module).get("_rand"):
        return None
    instead = "numpy.random.default_rng(ctx.rng.getrandbits(64))"
    return Read("randomness", f"numpy.random.{name}", instead)
