"""Watch the call sites that read the clock or draw a random value, through `sys.monitoring`.

Each call site of the process reports its first call. Unless that call is such a read, by the
application or by a proxy, Python then switches the site off, and it runs at full speed (GD-4).
"""

import atexit
import sys
from collections.abc import Callable
from types import CodeType, FrameType
from typing import Any

from fusee.base.logging import logger
from fusee.guards.arguments import arguments_at
from fusee.guards.callers import add_workflow_packages, module_of, origin_of, running_activation
from fusee.guards.default_factories import DefaultFactories, class_with_varying_default
from fusee.guards.findings import check_read
from fusee.guards.reads import STRFTIME, URANDOM, Read, read_of
from fusee.loop.tracers import OWN_TOOL

type Observer = Callable[[Read, FrameType], None]

_MONITORING = sys.monitoring
_TOOLS = (4, 3, 5)
"""0 to 2 are for debuggers, coverage and profilers."""
_watch: list[_Watch] = []


class _Watch:
    """The tool that this process has registered."""

    def __init__(self, tool: int) -> None:
        self.observer: Observer | None = None
        _MONITORING.use_tool_id(tool, OWN_TOOL)
        self._factories = DefaultFactories(tool)
        _MONITORING.register_callback(tool, _MONITORING.events.CALL, self._on_call)
        _MONITORING.set_events(tool, _MONITORING.events.CALL)
        # Finalizers still make calls while Python empties the modules.
        atexit.register(_MONITORING.set_events, tool, 0)

    def _on_call(self, code: CodeType, offset: int, function: Any, first: Any) -> object:
        read = read_of(function, first)
        cls = None if read else class_with_varying_default(function, first)
        if not (read or cls):
            return _MONITORING.DISABLE
        frame = sys._getframe(1)  # pyright: ignore[reportPrivateUsage]
        if not self._is_watched(frame, offset, read):
            return _MONITORING.DISABLE
        if read is not None and self.observer is not None:
            self.observer(read, frame)
        if (run := running_activation()) is not None:
            if cls is not None:
                self._factories.check_call(run, frame, offset, cls)
            elif read is not None and read.kind != "timer":
                check_read(run, frame, read)
        return None

    def _is_watched(self, frame: FrameType, offset: int, read: Read | None) -> bool:
        origin = origin_of(frame)
        if read is None:
            return origin == "application"
        if read is STRFTIME and arguments_at(frame.f_code, offset) != (1, ()):
            return False
        if read.kind == "timer":
            return origin == "application" and self.observer is not None
        # The other sites of `random` serve every generator, and their callers are watched.
        is_proxy = origin == "proxy" and (read is URANDOM or module_of(frame) != "random")
        return is_proxy or origin == "application"


def install() -> None:
    """Begin to watch, or else take in the workflows that were defined since the last call."""
    has_new_packages = add_workflow_packages()
    if _watch:
        if has_new_packages:
            _MONITORING.restart_events()  # Their sites may have counted as those of a library.
    elif (tool := next((one for one in _TOOLS if not _MONITORING.get_tool(one)), None)) is None:
        text = "other tools use the IDs %s of sys.monitoring, so no read of the clock is seen"
        logger("fusee").diagnose("unwatched-calls", text, _TOOLS)
    else:
        _watch.append(_Watch(tool))


def observe(observer: Observer) -> None:
    """From now on, report each read of the application, also of a timer and outside workflows."""
    install()
    if _watch and _watch[0].observer is not observer:
        _watch[0].observer = observer
        _MONITORING.restart_events()  # The sites of timers are switched off.
