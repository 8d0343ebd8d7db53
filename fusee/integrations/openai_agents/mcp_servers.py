"""Runs the requests of MCP servers as steps, and connects those that workflow code enters.

Workflow code cannot open a connection, and a replay needs none. So `async with server` only notes
that the run uses the server. The first step connects it, and it closes when its last user has left.
"""

import asyncio
import contextvars
import dataclasses
import functools
import hashlib
import json
import re
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from typing import Any

from agents.mcp import (
    MCPServer,
    MCPServerManager,
    MCPServerSse,
    MCPServerStdio,
    MCPServerStreamableHttp,
)
from mcp import types
from pydantic import BaseModel

import fusee
from fusee.integrations.fingerprints import deep_fingerprints
from fusee.integrations.frameworks import own_error
from fusee.integrations.openai_agents.order import workflow_context
from fusee.integrations.openai_agents.scope import CURRENT, warn_or_refuse
from fusee.integrations.openai_agents.tools import ORIGINAL, replace_function

_CLASSES = (MCPServerStdio, MCPServerSse, MCPServerStreamableHttp)
_CONNECTION = "_fusee_connection"
_RESULTS: dict[str, type[BaseModel]] = {
    "call_tool": types.CallToolResult,
    "get_prompt": types.GetPromptResult,
    "list_prompts": types.ListPromptsResult,
    "list_resources": types.ListResourcesResult,
    "list_resource_templates": types.ListResourceTemplatesResult,
    "read_resource": types.ReadResourceResult,
}
"""The requests that workflow code can make itself, as in dynamic instructions."""
_URL = re.compile(r"(https?://)(?:[^/?#]*@)?([^?#]*).*", re.IGNORECASE)
"""Its groups leave out the parts that may hold credentials."""
_IS_LISTING = contextvars.ContextVar("fusee_openai_agents_is_listing", default=False)


def prepare_server(server: MCPServer) -> None:
    """Make a step of listing a server's tools. The SDK calls them as function tools."""
    list_tools = server.list_tools
    if hasattr(list_tools, ORIGINAL):
        return

    async def call(run_context: Any = None, agent: Any = None) -> list[types.Tool]:
        scope = CURRENT.get()
        listings = scope.listings if scope else {}
        digest, tools = listings.get(id(server), ("", []))
        # The server's name can differ between machines, so it is not a part of the step's name.
        step = f"{scope.agent.name}.list_mcp_tools" if scope else "mcp.list_tools"
        listing = _Listing(list_tools, run_context, agent)
        if changed := await _step(step, listing.run, _name_of(server), digest):
            _, tools = listings[id(server)] = changed
        return [types.Tool.model_validate(tool) for tool in tools]

    replace_function(server, "list_tools", list_tools, call)


@dataclasses.dataclass
class _Listing:
    """What a server's filter of tools needs, and the journal cannot hold."""

    list_tools: Callable[[Any, Any], Awaitable[list[types.Tool]]]
    run_context: Any
    agent: Any

    @fusee.step(read_only=True)
    async def run(self, server: str, known: str) -> tuple[str, list[Any]] | None:
        """Return the digest and the tools, or None if the digest is the `known` one."""
        token = _IS_LISTING.set(True)
        try:
            listed = await self.list_tools(self.run_context, self.agent)
        finally:
            _IS_LISTING.reset(token)
        tools = [_dump(tool) for tool in listed]
        digest = hashlib.sha256(json.dumps(tools).encode()).hexdigest()
        return None if digest == known else (digest, tools)


async def _step(name: str, function: Callable[..., Any], *args: Any) -> Any:
    """Call a step with the retries of tools, and raise the error of its last attempt."""
    ctx = workflow_context()
    if (scope := CURRENT.get()) is not None:
        ctx = ctx.options(retry=scope.options.tool.get("retry"))
        await scope.wait_in_order()
    try:
        return await ctx.step(name, function, *args)
    except fusee.RetriesExhausted as error:
        raise (own := own_error(error)) from own.__cause__


def _name_of(server: MCPServer) -> str:
    return _URL.sub(r"\1\2", server.name)


class _Connection:
    """The connection of a server that workflow code has entered. All runs in memory share it."""

    def __init__(self) -> None:
        self._users: list[int] = []
        """The `id` of the event loop of each entry and of each running request."""
        self._task: asyncio.Task[None] | None = None
        self._opened: asyncio.Future[Exception | None] | None = None
        self._unused = asyncio.Event()

    def enter(self) -> None:
        self._users.append(id(asyncio.get_running_loop()))

    def leave(self) -> None:
        with suppress(ValueError):  # Code may clean up twice.
            self._users.remove(id(asyncio.get_running_loop()))
        if not self._users and self._opened is not None:
            opened, self._opened = self._opened, None
            with suppress(RuntimeError):  # The application's loop has closed.
                opened.get_loop().call_soon_threadsafe(self._unused.set)

    @asynccontextmanager
    async def use(self, server: Any) -> AsyncGenerator[None]:
        """Keep the server connected during a request, unless the application has connected it."""
        is_own = self._task is not None and not self._task.done()
        if asyncio.current_task() is self._task or (server.session is not None and not is_own):
            yield
            return
        self.enter()
        try:
            if self._opened is None or not is_own:
                self._opened, self._unused = asyncio.Future(), asyncio.Event()
                hold = _hold(server, self._task if is_own else None, self._opened, self._unused)
                self._task = asyncio.create_task(hold, context=contextvars.Context())
            if (error := await asyncio.shield(self._opened)) is not None:
                raise error
            yield
        finally:
            self.leave()


async def _hold(
    server: Any,
    previous: asyncio.Task[None] | None,
    opened: asyncio.Future[Exception | None],
    unused: asyncio.Event,
) -> None:
    """Keep a server connected. MCP requires that one task opens and closes a connection."""
    failure: Exception | None = ConnectionError(f"MCP server '{_name_of(server)}' did not connect")
    try:
        if previous is not None:
            await asyncio.wait([previous])
        await server.connect()
        failure = None
    except Exception as error:
        failure = error
        return
    finally:
        opened.set_result(failure)
    try:
        await unused.wait()
    finally:
        await server.cleanup()


def adapt_server_classes() -> None:
    """Adapt the SDK's classes, because workflow code may enter a server before an agent has it."""

    async def connect(server: MCPServer) -> None:
        vars(server).setdefault(_CONNECTION, _Connection()).enter()
        prepare_server(server)

    async def cleanup(server: MCPServer) -> None:
        if _CONNECTION in vars(server):
            vars(server)[_CONNECTION].leave()

    for cls in _CLASSES:
        replace_function(cls, "connect", cls.connect, connect)
        replace_function(cls, "cleanup", cls.cleanup, cleanup)
        for name in ("list_tools", *_RESULTS):
            setattr(cls, name, _adapted(name, getattr(cls, name)))
        _watch_filter(cls)
    _adapt_manager(MCPServerManager)


def _watch_filter(cls: Any) -> None:
    """Report a `tool_filter` that changes the run context, which a replay would not repeat."""
    apply = cls._apply_dynamic_tool_filter

    @functools.wraps(apply)
    async def watched(self: MCPServer, tools: Any, run_context: Any, agent: Any) -> Any:
        values = {"context": run_context.context} if _IS_LISTING.get() else {}
        before = deep_fingerprints(values)
        kept = await apply(self, tools, run_context, agent)
        if deep_fingerprints(values) != before:
            warn_or_refuse(
                f"the context changed while the tool_filter of MCP server '{_name_of(self)}' ran. "
                "A replay does not call the filter, so its changes are lost after a restart; "
                "change the context in a hook or a tool"
            )
        return kept

    cls._apply_dynamic_tool_filter = watched


def _adapt_manager(cls: Any) -> None:
    """Record whether each server of a manager connects, because it drops those that do not."""
    enter = cls._run_connect

    async def connect(manager: MCPServerManager, target: MCPServer) -> None:
        @fusee.step(read_only=True)
        async def probe(server: str) -> None:
            limit = asyncio.timeout(manager.connect_timeout_seconds)
            async with limit, vars(target)[_CONNECTION].use(target):
                pass

        if not isinstance(target, _CLASSES):
            await enter(manager, target)
            return
        # The SDK's parallel workers set a task factory, which workflow code cannot do.
        await target.connect()
        try:
            await _step("mcp.connect", probe, _name_of(target))
        except Exception, asyncio.CancelledError:
            if manager.connect_in_parallel:  # Otherwise the manager cleans up.
                await target.cleanup()
            raise

    replace_function(cls, "_run_connect", enter, connect)


def _adapted(name: str, method: Callable[..., Awaitable[Any]]) -> Callable[..., Awaitable[Any]]:
    @functools.wraps(method)
    async def request(self: MCPServer, *args: Any, **kwargs: Any) -> Any:
        async def send(server: str, args: list[Any], kwargs: dict[str, Any]) -> Any:
            return _dump(await request(self, *args, **kwargs))

        if fusee.current_context() is None:
            if _CONNECTION in vars(self):
                async with vars(self)[_CONNECTION].use(self):
                    return await method(self, *args, **kwargs)
        elif name in _RESULTS:
            data = await _step(f"mcp.{name}", send, _name_of(self), list(args), kwargs)
            return _RESULTS[name].model_validate(data)
        return await method(self, *args, **kwargs)

    return request


def _dump(value: BaseModel) -> Any:
    return value.model_dump(mode="json", by_alias=True, exclude_unset=True)
