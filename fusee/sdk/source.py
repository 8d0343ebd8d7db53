"""Find places in the user's code, and format them like "shop.py:41 in checkout"."""

import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from traceback import StackSummary
from types import CodeType, FrameType
from typing import Any

from fusee.base.exits import on_error
from fusee.loop.workflow_loop import WorkflowLoop
from fusee.values.failure.recorded import clean

_OURS = os.path.dirname(os.path.dirname(os.path.abspath(__file__))) + os.sep
_TURN = WorkflowLoop.turn.__code__
_STDLIB = os.path.dirname(os.path.abspath(os.__file__)) + os.sep
_ASYNCIO = _STDLIB + "asyncio" + os.sep
_LOOP_FUNCTIONS = ("_run", "_run_once", "run_forever", "run_until_complete", "run")
"""The asyncio functions that run callbacks. Those of uvloop have no Python frames."""
_INSTALLED = (os.sep + "site-packages" + os.sep, os.sep + "dist-packages" + os.sep)


def is_users_code(code: CodeType) -> bool:
    """Return whether code belongs neither to Fusee nor to the standard library."""
    name = code.co_filename
    if name.startswith(_STDLIB):
        return _is_installed(name) and not name.startswith(_OURS)
    return not name.startswith((_OURS, "<"))


def is_application_frame(frame: FrameType, workflow_module: str) -> bool:
    """Return whether a frame is in the workflow's package, or in code that is not installed."""
    package = str(frame.f_globals.get("__name__")).partition(".")[0]
    is_own = package == workflow_module.partition(".")[0]
    return is_own or not _is_installed(frame.f_code.co_filename)


def is_application_file(path: str) -> bool:
    """Return whether a file belongs neither to Fusee, nor to Python or an installed package."""
    return not path.startswith((_STDLIB, _OURS, "<")) and not _is_installed(path)


def _is_installed(name: str) -> bool:
    return any(part in name for part in _INSTALLED)


def _text(frame: FrameType, line: int) -> str:
    return _place(frame.f_code, line)


def _place(code: CodeType, line: int) -> str:
    name = code.co_filename
    with suppress(OSError):  # A deploy may have deleted the working directory.
        relative = os.path.relpath(name)
        if not relative.startswith(".."):
            name = relative
    return clean(f"{name}:{line} in {code.co_name}")  # A path need not be valid UTF-8.


def definition_site(fn: Any) -> str:
    """Return where a function is defined, or "" if it is no Python code of the user's."""
    code = getattr(fn, "__code__", None)
    return _place(code, code.co_firstlineno) if code is not None and is_users_code(code) else ""


def call_site() -> str:
    """Return the innermost place in user code on the current stack, or "" if there is none."""
    return innermost_site(sys._getframe(1))  # pyright: ignore[reportPrivateUsage]


def call_place() -> tuple[CodeType, int] | None:
    """Like `call_site`, but cheaper, because it leaves the formatting to `place_text`."""
    frame: FrameType | None = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
    while frame is not None:
        if is_users_code(frame.f_code):
            return frame.f_code, frame.f_lineno
        frame = frame.f_back
    return None


def call_places() -> tuple[tuple[CodeType, int], ...]:
    """Like `call_place`, followed by the places in user code that have called that one."""
    places: list[tuple[CodeType, int]] = []
    frame: FrameType | None = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
    while frame is not None:
        if is_users_code(frame.f_code):
            places.append((frame.f_code, frame.f_lineno))
        elif places:
            break
        frame = frame.f_back
    return tuple(places)


def place_text(place: tuple[CodeType, int] | None) -> str:
    """Format a result of `call_place` as `call_site` does."""
    return "" if place is None else _place(*place)


def innermost_site(frame: FrameType | None) -> str:
    """Return the innermost place in user code on a stack, or "" if there is none."""
    while frame is not None:
        if is_users_code(frame.f_code):
            return _text(frame, frame.f_lineno)
        frame = frame.f_back
    return ""


def application_site(stack: Iterable[tuple[FrameType, int]]) -> str:
    """Return the last place in the application's own code, or else the first in a library."""
    users = [(frame, line) for frame, line in stack if is_users_code(frame.f_code)]
    own = [place for place in users if not _is_installed(place[0].f_code.co_filename)]
    return _text(*(own[-1] if own else users[0])) if users else ""


def turn_stack(frame: FrameType | None) -> str:
    """Format the stack of a turn like a traceback, from the outermost frame of user code on.

    If the stack has no frame of user code, all of it is formatted.
    """
    frames: list[FrameType] = []
    entered = 0
    while frame is not None and frame.f_code is not _TURN:
        frames.append(frame)
        if is_users_code(frame.f_code):
            entered = len(frames)
        frame = frame.f_back
    return _format_stack(frames[: entered or len(frames)])


def _format_stack(frames: list[FrameType]) -> str:
    """Format frames, which are given innermost first, like a traceback."""
    summary = StackSummary.extract((frame, frame.f_lineno) for frame in reversed(frames))
    return "".join(summary.format())


def callback_site(frame: FrameType | None) -> tuple[str, str]:
    """Return the place and the stack of the callback that the application's loop is running.

    Both are "" for one of Fusee's own callbacks, and while no loop is running. The place is in the
    application's own code if possible, because that is what called a blocking library.
    """
    frames: list[FrameType] = []
    while frame is not None and not _is_loop_function(frame.f_code):
        frames.append(frame)
        frame = frame.f_back
    users = [index for index, each in enumerate(frames) if is_users_code(each.f_code)]
    if frame is None or not users:
        return "", ""
    own = [index for index in users if not _is_installed(frames[index].f_code.co_filename)]
    innermost = frames[(own or users)[0]]
    return _text(innermost, innermost.f_lineno), _format_stack(frames[: users[-1] + 1])


def is_in_own_import(frame: FrameType | None) -> bool:
    """Return whether Fusee is importing a module, and no code of the application runs in it."""
    while frame is not None and not is_application_file(frame.f_code.co_filename):
        is_import, frame = frame.f_code.co_filename.startswith("<frozen importlib"), frame.f_back
        if is_import and frame is not None and frame.f_code.co_filename.startswith(_OURS):
            return True
    return False


def _is_loop_function(code: CodeType) -> bool:
    return code.co_filename.startswith(_ASYNCIO) and code.co_name in _LOOP_FUNCTIONS


@on_error("")
def wait_or_raise_site(where: Any) -> str:
    """Return where a task is waiting, or where an exception was raised; "" if that is unknown."""
    if isinstance(where, BaseException):
        return _raise_site(where)
    if where is None:
        return ""
    coroutine = where.get_coro()
    found = ""
    while coroutine is not None:
        frame = getattr(coroutine, "cr_frame", None)
        if frame is None:
            break
        if is_users_code(frame.f_code):
            found = _text(frame, frame.f_lineno)
        coroutine = getattr(coroutine, "cr_await", None)
    return found


def _raise_site(error: BaseException) -> str:
    trace = error.__traceback__
    found = ""
    while trace is not None:
        if is_users_code(trace.tb_frame.f_code):
            found = _text(trace.tb_frame, trace.tb_lineno)
        trace = trace.tb_next
    return found
