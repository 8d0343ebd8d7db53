"""Connect an engine to its web UI and HTTP API, which are imported only when they are used."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, MutableMapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from fusee.runtime.backends.standalone import OpenProgress
    from fusee.runtime.config import EngineConfig
    from fusee.runtime.lifecycle import Runtime
    from fusee.web.frontend import WebFrontend

_Message = MutableMapping[str, Any]
AsgiApp = Callable[
    [_Message, Callable[[], Awaitable[_Message]], Callable[[_Message], Awaitable[None]]],
    Awaitable[None],
]


def create_frontend(
    config: EngineConfig, runtime_of: Callable[[], Runtime | None], opening: OpenProgress
) -> WebFrontend:
    """Return the web applications of an engine. Raises `ConfigError` without the extra `web`."""
    from fusee.web import require_installed

    require_installed()
    from fusee.web.frontend import WebFrontend
    from fusee.web.target import EngineTarget

    return WebFrontend(EngineTarget(runtime_of, opening, decrypts=config.web.decrypt), config)
