"""Keep asyncio's running loop correct under libraries that change where a loop runs.

A turn makes its run's loop the running loop of the thread, and asyncio's functions then use that
loop. Two libraries break this rule, and `prepare_host` restores it:

    trio-asyncio    answers with the loop of the current Trio task, whichever loop is running
    gevent          turns threads into greenlets, which would all share one running loop
"""

import asyncio
import asyncio.events
import sys
from _asyncio import _get_running_loop, _set_running_loop  # pyright: ignore[reportPrivateUsage]
from contextlib import suppress
from types import FunctionType
from typing import Any

from fusee.loop.current_loop import swap_current_task
from fusee.loop.workflow_loop import WorkflowLoop

_CHOICE = "_fusee_get_running_loop"
_IS_SEPARATED = "_fusee_is_separated"
_SAVED_LOOP = "_fusee_saved_loop"


def prepare_host() -> None:
    """Call this on the host's loop whenever an engine opens: a library may be imported late."""
    _prefer_run_loops()
    if threads_are_greenlets():
        _separate_greenlets()


def threads_are_greenlets() -> bool:
    """Return whether gevent has patched `threading`. A loop must then wait through gevent."""
    monkey: Any = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def new_thread_loop() -> asyncio.AbstractEventLoop:
    """Return a loop for one of Fusee's own threads, of the kind that the application has chosen.

    There are two exceptions. A loop of trio-asyncio runs only in the thread that made it, and under
    gevent only the selector loop lets other greenlets run while it waits.
    """
    if "trio_asyncio" in sys.modules or threads_are_greenlets():
        return asyncio.SelectorEventLoop()
    return asyncio.new_event_loop()


def new_loop() -> asyncio.AbstractEventLoop:
    """Return the fastest loop: uvloop's where that is installed, except under gevent."""
    if not threads_are_greenlets():
        with suppress(ImportError):
            import uvloop

            return uvloop.new_event_loop()
    return new_thread_loop()


def _prefer_run_loops() -> None:
    """Make a replacement of `asyncio._get_running_loop` return the run's loop during a turn.

    That of trio-asyncio returns the loop of the current Trio task. Modules may have imported it by
    name, so this replaces its code object, as `fusee.loop.backports` does.
    """
    getter: Any = asyncio.events._get_running_loop
    if not isinstance(getter, FunctionType) or getter.__closure__ or _CHOICE in getter.__globals__:
        return
    plain = FunctionType(getter.__code__, getter.__globals__)

    def choose() -> Any:
        loop = _get_running_loop()
        if isinstance(loop, WorkflowLoop):
            return loop
        if loop is not None and loop.is_closed():
            _set_running_loop(None)  # A turn has set it again, and the library never clears it.
        return plain()

    getter.__globals__[_CHOICE] = choose
    getter.__code__ = _getter_entry.__code__


def _getter_entry() -> Any:
    # Runs with the globals of the library's module.
    return _fusee_get_running_loop()  # type: ignore[name-defined]  # noqa: F821


def _separate_greenlets() -> None:
    """Give each greenlet of this thread its own running loop, as each real thread has.

    Otherwise a request or a sync step would seem to run on the engine's loop. `engine.sync`,
    `asyncio.run` and Django's ORM all refuse to work there.
    """
    greenlet: Any = sys.modules["greenlet"]
    root = greenlet.getcurrent()
    while root.parent is not None:
        root = root.parent
    if hasattr(root, _IS_SEPARATED):
        return
    setattr(root, _IS_SEPARATED, True)

    def on_switch(event: str, greenlets: tuple[Any, Any]) -> None:
        _switch_loops(greenlets[0].__dict__, greenlets[1].__dict__)
        if previous is not None:
            previous(event, greenlets)

    previous = greenlet.settrace(on_switch)


def _switch_loops(origin: dict[str, Any], target: dict[str, Any]) -> None:
    """Move asyncio's state of this thread into one greenlet's attributes, and out of another's."""
    loop = _get_running_loop()
    if loop is not None:
        task = swap_current_task(loop, None)
        origin[_SAVED_LOOP] = loop, task, sys.get_asyncgen_hooks()
        _set_running_loop(None)
        sys.set_asyncgen_hooks(None, None)
    if _SAVED_LOOP in target:
        loop, task, hooks = target.pop(_SAVED_LOOP)
        _set_running_loop(loop)
        sys.set_asyncgen_hooks(*hooks)
        if task is not None:
            swap_current_task(loop, task)
