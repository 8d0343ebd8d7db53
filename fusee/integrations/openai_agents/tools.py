"""Runs function tools, and the calls of MCP servers, as steps.

The SDK identifies tools and servers by their objects, so this module replaces one function inside
each. Outside workflow code, the replacement calls the original. For a tool it sits inside the SDK's
error handler: the step fails with the tool's own error, and can be retried.
"""

# pyright: reportPrivateUsage=false

from __future__ import annotations

import copy
import dataclasses
import functools
import hashlib
import inspect
import json
from collections.abc import Awaitable, Callable, Generator, Iterable
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, NoReturn

import agents
from agents import FunctionTool, RunContextWrapper, Usage
from agents.function_schema import function_schema
from agents.mcp._logging import get_mcp_server_log_name
from agents.tool_context import ToolContext

import fusee
from fusee.integrations.fingerprints import captured, fingerprints, first_change
from fusee.integrations.frameworks import own_error
from fusee.integrations.openai_agents.scope import DurabilityError, current_scope
from fusee.integrations.openai_agents.state import ContextState
from fusee.integrations.openai_agents.values import (
    ANY,
    adapter_for,
    dump_output,
    load_output,
)

if TYPE_CHECKING:
    from agents.mcp import MCPServer
    from mcp.types import Tool as MCPTool

Invoke = Callable[[Any, str], Awaitable[Any]]

_ORIGINAL = "_fusee_original"
_STEP_ATTRIBUTES = frozenset(vars(fusee.step(lambda: None)))
"""What `@fusee.step` adds to a function."""
_HOSTED_TOOLS = (
    agents.CodeInterpreterTool,
    agents.FileSearchTool,
    agents.HostedMCPTool,
    agents.ImageGenerationTool,
    agents.ProgrammaticToolCallingTool,
    agents.ToolSearchTool,
    agents.WebSearchTool,
)
"""The provider runs these, within a model request."""


def workflow_tool(tool: FunctionTool) -> FunctionTool:
    """Make a tool run as workflow code, and not as a step.

    Place it above `@function_tool`, on an `async def`. The tool can use `fusee.current_context()`
    to wait for a signal, sleep, call steps or start children. Like all workflow code it runs again
    on replay, and must be deterministic.

    Args:
        tool: The tool, which is changed in place.

    Returns:
        The same tool.

    Raises:
        TypeError: If it is not the function tool of an `async def`.
    """
    is_plain = inspect.isfunction(function := getattr(tool, "__wrapped__", None))
    if not isinstance(tool, FunctionTool) or (  # pyright: ignore[reportUnnecessaryIsInstance]
        is_plain and not inspect.iscoroutinefunction(function)
    ):
        raise TypeError("place @workflow_tool above @function_tool, on an `async def`")
    owner, name = _place_of_function(tool)
    invoke: Invoke = getattr(getattr(owner, name), _ORIGINAL, getattr(owner, name))

    async def call(context: Any, arguments: str) -> Any:
        with loud_errors(f"tool '{tool.name}'"):
            return await invoke(context, arguments)

    _replace(owner, name, invoke, call)
    return tool


@contextmanager
def loud_errors(source: str) -> Generator[None]:
    """Keep the SDK from turning an error of Fusee into text for the model."""
    try:
        yield
    except (fusee.CodeError, fusee.PayloadError) as error:
        if isinstance(error, DurabilityError):
            raise
        raise DurabilityError(f"{source}: {error}") from error


def prepare_tools(tools: Iterable[Any]) -> None:
    """Make steps of an agent's tools. Raises `DurabilityError` for an unsupported kind."""
    for tool in tools:
        if isinstance(tool, FunctionTool):
            prepare_tool(tool)
        elif not isinstance(tool, _HOSTED_TOOLS) and not (
            isinstance(tool, agents.ShellTool) and tool.executor is None
        ):
            raise DurabilityError(
                f"a {type(tool).__name__} cannot be used in a workflow, because a replay would "
                "repeat its actions; give the agent a @function_tool that performs them"
            )


def prepare_tool(tool: FunctionTool) -> None:
    """Make a step of a tool. An agent that serves as a tool stays workflow code."""
    owner, name = _place_of_function(tool)
    invoke = getattr(owner, name)
    if not tool._is_agent_tool and not hasattr(invoke, _ORIGINAL):
        _replace(owner, name, invoke, _ToolStep(tool, invoke).call)


def prepare_server(server: MCPServer) -> None:
    """Make a step of listing a server's tools. The SDK calls them as function tools."""
    list_tools = server.list_tools
    if hasattr(list_tools, _ORIGINAL):
        return
    from mcp.types import Tool  # The SDK too imports this package only when it is used.

    async def call(run_context: Any = None, agent: Any = None) -> list[MCPTool]:
        scope = current_scope()
        digest, tools = scope.listings.get(id(server), ("", []))
        # The server's name can differ between machines, so it is not a part of the step's name.
        step, name = f"{scope.agent.name}.list_mcp_tools", get_mcp_server_log_name(server.name)
        listing = _Listing(list_tools, run_context, agent)
        if changed := await _workflow().step(step, listing.run, name, digest):
            _, tools = scope.listings[id(server)] = changed
        return [Tool.model_validate(tool) for tool in tools]

    _replace(server, "list_tools", list_tools, call)


@dataclasses.dataclass
class _Listing:
    """What a server's filter of tools needs, and the journal cannot hold."""

    list_tools: Callable[[Any, Any], Awaitable[list[MCPTool]]]
    run_context: Any
    agent: Any

    @fusee.step(read_only=True)
    async def run(self, server: str, known: str) -> tuple[str, list[Any]] | None:
        """Return the digest and the tools, or None if the digest is the `known` one."""
        listed = await self.list_tools(self.run_context, self.agent)
        tools = [tool.model_dump(mode="json", by_alias=True, exclude_unset=True) for tool in listed]
        digest = hashlib.sha256(json.dumps(tools).encode()).hexdigest()
        return None if digest == known else (digest, tools)


def _place_of_function(tool: FunctionTool) -> tuple[Any, str]:
    """Return the object and the attribute that hold the innermost function of a tool."""
    invoker: Any = tool.on_invoke_tool
    while type(invoker).__name__ == "_MCPPolicyInvoker":
        invoker = invoker._invoke
    if hasattr(invoker, "_invoke_tool_impl"):
        return invoker, "_invoke_tool_impl"
    return tool, "on_invoke_tool"


def _replace(
    owner: Any, name: str, original: Callable[..., Any], in_workflow: Callable[..., Any]
) -> None:
    @functools.wraps(original)
    async def dispatch(*args: Any, **kwargs: Any) -> Any:
        return await (in_workflow if fusee.current_context() else original)(*args, **kwargs)

    setattr(dispatch, _ORIGINAL, original)
    setattr(owner, name, dispatch)


def _workflow() -> fusee.Context:
    ctx = fusee.current_context()
    assert ctx is not None
    return ctx


@dataclasses.dataclass
class _Call:
    """What the step of a tool call needs, and the journal cannot hold."""

    tool: _ToolStep
    context: RunContextWrapper[Any]
    usage: Usage
    state: ContextState


_CALL: ContextVar[_Call] = ContextVar("fusee_openai_agents_call")
"""A step inherits the context variables that its call had."""


async def _run_tool(arguments: str, context: dict[str, Any]) -> dict[str, Any]:
    call = _CALL.get()
    return await call.tool.attempt(call, arguments, context)


class _ToolStep:
    """The step of one tool."""

    def __init__(self, tool: FunctionTool, invoke: Invoke) -> None:
        self._name, self._invoke = tool.name, invoke
        self._as_json = tool.output_json_schema is not None
        self._takes_context, self._adapter = True, ANY
        self._step: Callable[..., Awaitable[dict[str, Any]]] = _run_tool
        self._watched_function: object = None
        if (function := getattr(tool, "__wrapped__", None)) is None:
            return
        with suppress(Exception):  # The SDK accepts more callables than its public function.
            schema = function_schema(function, use_docstring_info=False, strict_json_schema=False)
            self._takes_context = schema.takes_context
            if schema.return_annotation is not inspect.Signature.empty:
                self._adapter = adapter_for(schema.return_annotation)
        if fusee.current_context() and captured(function):
            # The tool may have been defined in workflow code, and see its variables.
            self._watched_function = function
        if all(hasattr(function, name) for name in _STEP_ATTRIBUTES):
            # Like a decorator, take over the options of `@fusee.step`, but not the signature.
            async def step(arguments: str, context: dict[str, Any]) -> dict[str, Any]:
                return await _run_tool(arguments, context)

            vars(step).update({name: getattr(function, name) for name in _STEP_ATTRIBUTES})
            self._step = functools.partial(step)  # A pool refuses a partial.

    async def call(self, context: RunContextWrapper[Any], arguments: str) -> Any:
        """Call the step from workflow code, and apply what the tool has changed."""
        name = context.qualified_tool_name if isinstance(context, ToolContext) else self._name
        ctx, scope = _workflow(), current_scope()
        if self._step is _run_tool:
            ctx = ctx.options(**scope.options.tool)
        step = f"{scope.agent.name}.tool.{name}"
        state = ContextState(context.context if self._takes_context else None, name)
        usage = _copy_usage(context.usage, Usage) if self._takes_context else context.usage
        token = _CALL.set(_Call(self, context, usage, state))
        try:
            operation = ctx.step(step, self._step, arguments, state.recorded)
        except (TypeError, ValueError, fusee.PayloadError) as error:
            raise DurabilityError(
                f"tool '{name}' cannot be a step: {error}. For a step in a process or a pool, "
                "call it from a @workflow_tool"
            ) from error
        finally:
            _CALL.reset(token)
        with loud_errors(f"tool '{name}'"):
            try:
                record = await operation
            except fusee.RetriesExhausted as error:
                raise (own := own_error(error)) from own.__cause__
        try:
            state.apply(record.get("context", {}))
            output = load_output(self._adapter, record, scope.agent)
        except ValueError as error:
            raise DurabilityError(
                f"the recorded result of tool '{name}' no longer fits its types: {error}"
            ) from error
        for added in record.get("usage", ()):
            context.usage.add(adapter_for(Usage).validate_python(added))
        if isinstance(context, ToolContext):
            context._custom_data = record.get("custom_data")
        return output

    async def attempt(self, call: _Call, arguments: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Call the tool in the step, on a copy of its context."""
        agent = current_scope().agent
        context: Any = copy.copy(call.context)
        context._function_tool_arguments = None
        if not self._takes_context and self._watched_function is None:
            output = await self._invoke(context, arguments)
            return dump_output(self._adapter, output, agent, as_json=self._as_json)
        context.run_config = current_scope().config
        context.turn_input = list(context.turn_input)
        context.approve_tool = context.reject_tool = self._refuse_decision
        context.context = call.state.copy(fields)
        usage = context.usage = _copy_usage(call.usage, _UsageOfAttempt)
        before = self._watch(call, context)

        try:
            output = await self._invoke(context, arguments)
        finally:
            after = self._watch(call, context)
            if changed := first_change(before, after):
                raise DurabilityError(
                    f"tool '{self._name}' changed {changed}, which cannot be recorded and would "
                    "differ after a restart; keep such state in an annotated field of a context "
                    "that is a dataclass or a pydantic model, or keep the object in a global"
                )

        record = dump_output(self._adapter, output, agent, as_json=self._as_json)
        if changes := call.state.changes(context.context, fields):
            record["context"] = changes
        if usage.added:
            record["usage"] = [adapter_for(Usage).dump_python(u, mode="json") for u in usage.added]
        if custom_data := getattr(context, "_custom_data", None):
            record["custom_data"] = custom_data
        return record

    def _watch(self, call: _Call, context: Any) -> dict[str, Any]:
        watched = call.state.watched(context.context)
        if self._watched_function is not None:
            watched |= captured(self._watched_function)
        prints = fingerprints(watched)
        prints["which object its context is"] = id(context.context)
        prints["the usage without usage.add()"] = _UsageOfAttempt.without_added(context.usage)
        return prints

    def _refuse_decision(self, *_args: Any, **_kwargs: Any) -> NoReturn:
        raise DurabilityError(
            f"tool '{self._name}' decided on an approval in a step, which a replay would not "
            "repeat; decide in workflow code, or make it a @workflow_tool"
        )


class _UsageOfAttempt(Usage):
    """The usage that a tool sees. It keeps what the tool adds, as a nested run does."""

    added: tuple[Usage, ...] = ()

    def add(self, other: Usage) -> None:
        super().add(other)
        self.added += (_copy_usage(other, Usage),)

    def without_added(self) -> list[int]:
        """Return the totals, less those that `add` has contributed."""
        added = getattr(self, "added", ())
        totals = ("requests", "input_tokens", "output_tokens", "total_tokens")
        return [getattr(self, n) - sum(getattr(u, n) or 0 for u in added) for n in totals]


def _copy_usage(usage: Usage, cls: type[Usage]) -> Any:
    fields = {field.name: getattr(usage, field.name) for field in dataclasses.fields(Usage)}
    copied = object.__new__(cls)
    vars(copied).update(fields, request_usage_entries=list(usage.request_usage_entries))
    return copied
