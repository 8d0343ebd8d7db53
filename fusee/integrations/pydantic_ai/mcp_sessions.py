"""Notices when the MCP calls of one run do not share a session, as they do in a plain agent.

That concerns SSE, HTTP with a session ID, and stdio with `keep_alive=False`. In workflow code,
`async with agent:` does nothing, so it keeps no session.
"""

import asyncio
from collections.abc import Generator
from contextlib import contextmanager
from typing import Any
from weakref import WeakKeyDictionary

from pydantic_ai import durable_exec

from fusee.integrations.pydantic_ai.toolsets import toolsets_behind
lazy from fusee.integrations.pydantic_ai.changes import ContextRules

_SESSIONS = WeakKeyDictionary[asyncio.AbstractEventLoop, dict[tuple[str, str], "Session"]]()
"""For each workflow in memory: the sessions, by the IDs of the agent's run and of the toolset."""


class Session:
    """What one run of an agent has done with one MCP server."""

    def __init__(self, toolset: Any) -> None:
        self._toolset = toolset
        self._has_closed = False
        self.is_used = False
        """Whether a call has returned. Workflow code sets this, so a replay does too."""

    def _is_closed(self) -> bool:
        """Return whether the server has sessions, and nothing keeps one open."""
        if self._toolset.is_running:
            return False
        transport = self._toolset.client.transport
        if hasattr(transport, "keep_alive"):
            return not transport.keep_alive
        is_sse = any(cls.__name__ == "SSETransport" for cls in transport.__class__.__mro__)
        return is_sse or transport.get_session_id() is not None

    @contextmanager
    def checked(self, step: str, rules: ContextRules) -> Generator[None]:
        """Around an attempt of a call: report a lost session before the call has its effect."""
        if self.is_used and (self._has_closed or self._is_closed()):
            rules.report_difference(
                step,
                "gets a new MCP session, without the state that the run's earlier calls left in "
                "theirs. Open the engine inside `async with agent:` to keep one session",
            )
        yield
        self._has_closed |= self._is_closed()


def session_of(operation_id: object, params: Any) -> Session | None:
    """In workflow code, return the session of an operation that calls a tool of an MCP server."""
    match operation_id:
        case durable_exec.ToolsetCallToolId(toolset_kind="mcp", toolset_id=server):
            found = [
                one for one in toolsets_behind(params.tool, server) if hasattr(one, "is_running")
            ]
            if not found:
                return None
            sessions = _SESSIONS.setdefault(asyncio.get_running_loop(), {})
            return sessions.setdefault((params.ctx.run_id, server), Session(found[0]))
        case _:
            return None
