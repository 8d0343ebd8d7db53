"""Runs function tools, including those of MCP servers, as steps.

The SDK identifies tools and servers by their objects, so this module replaces one function inside
each. Outside workflow code, the replacement calls the original. For a tool it sits inside the SDK's
error handler: the step fails with the tool's own error, and can be retried.
"""

# pyright: reportPrivateUsage=false

import copy
import dataclasses
import functools
import inspect
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator, Iterable
from contextlib import asynccontextmanager, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from typing import Any, NoReturn

import agents
from agents import FunctionTool, RunContextWrapper, Usage
from agents.function_schema import function_schema
from agents.run_internal import tool_execution
from agents.tool_context import ToolContext

import fusee
from fusee.integrations.fingerprints import (
    captured,
    deep_fingerprints,
    fingerprints,
    first_change,
    warn_unrecorded,
)
from fusee.integrations.frameworks import own_error, warn_of_lost_usage
from fusee.integrations.openai_agents.objects import Copies
from fusee.integrations.openai_agents.order import workflow_context
from fusee.integrations.openai_agents.scope import (
    DurabilityError,
    Scope,
    current_scope,
    warn_or_refuse,
)
from fusee.integrations.openai_agents.state import ContextState, undeclared
from fusee.integrations.openai_agents.usage import (
    UsageOfAttempt,
    add_usage,
    copy_usage,
)
from fusee.integrations.openai_agents.values import (
    Outputs,
    adapter_for,
    attach,
    attached,
    too_large,
)

Invoke = Callable[[Any, str], Awaitable[Any]]

ORIGINAL = "_fusee_original"
_STEP = "_fusee_tool_step"
_USAGE, _CHANGES = "fusee_usage", "fusee_changes"
"""The attributes in which the error of a tool carries its records."""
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
    invoke: Invoke = getattr(getattr(owner, name), ORIGINAL, getattr(owner, name))

    async def call(context: Any, arguments: str) -> Any:
        with loud_errors(f"tool '{tool.name}'"):
            return await invoke(context, arguments)

    replace_function(owner, name, invoke, call)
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
    if tool._agent_instance is None and not hasattr(invoke, ORIGINAL):
        step = _ToolStep(tool, invoke)
        replace_function(owner, name, invoke, step.call)
        setattr(getattr(owner, name), _STEP, step)


def adapt_time_limits() -> None:
    """Let a sequential tool wait for its turn before the SDK starts the tool's timer."""
    name = "_invoke_function_tool_with_metadata"
    invoke = getattr(tool_execution, name)

    async def call(*, function_tool: FunctionTool, context: Any, **rest: Any) -> Any:
        step = getattr(getattr(*_place_of_function(function_tool)), _STEP, None)
        is_timed = function_tool.timeout_seconds is not None
        async with step.turn(context) if step and is_timed else nullcontext():
            return await invoke(function_tool=function_tool, context=context, **rest)

    replace_function(tool_execution, name, invoke, call)


def _place_of_function(tool: FunctionTool) -> tuple[Any, str]:
    """Return the object and the attribute that hold the innermost function of a tool."""
    invoker: Any = tool.on_invoke_tool
    while type(invoker).__name__ == "_MCPPolicyInvoker":
        invoker = invoker._invoke
    if hasattr(invoker, "_invoke_tool_impl"):
        return invoker, "_invoke_tool_impl"
    return tool, "on_invoke_tool"


def replace_function(
    owner: Any, name: str, original: Callable[..., Any], in_workflow: Callable[..., Any]
) -> None:
    """Replace a function by one that calls `in_workflow` if workflow code calls it."""

    @functools.wraps(original)
    async def dispatch(*args: Any, **kwargs: Any) -> Any:
        return await (in_workflow if fusee.current_context() else original)(*args, **kwargs)

    setattr(dispatch, ORIGINAL, original)
    setattr(owner, name, dispatch)


@dataclasses.dataclass
class _Call:
    """What the step of a tool call needs, and the journal cannot hold."""

    tool: _ToolStep
    context: RunContextWrapper[Any]
    usage: Usage
    state: ContextState
    attempts: list[UsageOfAttempt] = dataclasses.field(default_factory=list[UsageOfAttempt])
    """The usage of each attempt since the run was loaded."""

    def usage_records(self) -> list[Any]:
        """Return what the attempts have added. Call it in the step."""
        records = [record for usage in self.attempts for record in usage.records()]
        if records and (step := fusee.current_step()).attempt > len(self.attempts):
            warn_of_lost_usage(step.name, "its run left memory")
        return records


_CALL: ContextVar[_Call] = ContextVar("fusee_openai_agents_call")
"""A step inherits the context variables that its call had."""
_HAS_TURN = ContextVar("fusee_openai_agents_has_turn", default=False)


async def _run_tool(arguments: str, context: dict[str, Any]) -> dict[str, Any]:
    call = _CALL.get()
    return await call.tool.attempt(call, arguments, context)


class _ToolStep:
    """The step of one tool."""

    def __init__(self, tool: FunctionTool, invoke: Invoke) -> None:
        self._tool, self._name, self._invoke = tool, tool.name, invoke
        self._takes_context, self._outputs = True, Outputs(tool)
        self._step: Callable[..., Awaitable[dict[str, Any]]] = _run_tool
        self._watched_function: object = None
        if (function := getattr(tool, "__wrapped__", None)) is None:
            return
        with suppress(Exception):  # The SDK accepts more callables than its public function.
            schema = function_schema(function, use_docstring_info=False, strict_json_schema=False)
            self._takes_context = schema.takes_context
            if schema.return_annotation is not inspect.Signature.empty:
                self._outputs.adapter = adapter_for(schema.return_annotation)
        if fusee.current_context() and captured(function):
            # The tool may have been defined in workflow code, and see its variables.
            self._watched_function = function
        if all(hasattr(function, name) for name in _STEP_ATTRIBUTES):
            # Like a decorator, take over the options of `@fusee.step`, but not the signature.
            async def step(arguments: str, context: dict[str, Any]) -> dict[str, Any]:
                return await _run_tool(arguments, context)

            step.__name__ = step.__qualname__ = _run_tool.__name__
            vars(step).update({name: getattr(function, name) for name in _STEP_ATTRIBUTES})
            self._step = functools.partial(step)  # A pool refuses a partial.

    async def call(self, context: RunContextWrapper[Any], arguments: str) -> Any:
        """Call the step from workflow code, and apply what the tool has changed."""
        scope = current_scope()
        await scope.wait_in_order(context)
        async with self.turn(context):
            return await self._call(scope, context, arguments)

    @asynccontextmanager
    async def turn(self, context: RunContextWrapper[Any]) -> AsyncGenerator[None]:
        """Keep other sequential tools away from the context, unless this call already does."""
        scope = current_scope()
        shares = self._takes_context and context.context is not None
        if not (scope.options.sequential_tools and shares) or _HAS_TURN.get():
            yield
            return
        async with scope.order.exclusive(context.context):
            await scope.wait_in_order(context)
            _HAS_TURN.set(True)
            try:
                yield
            finally:
                _HAS_TURN.set(False)

    async def _call(self, scope: Scope, context: RunContextWrapper[Any], arguments: str) -> Any:
        name = context.qualified_tool_name if isinstance(context, ToolContext) else self._name
        ctx = workflow_context()
        if self._step is _run_tool:
            ctx = ctx.options(**scope.options.tool)
        step = f"{scope.agent.name}.tool.{name}"
        state = ContextState(
            context.context if self._takes_context else None,
            name,
            predates_patch=scope.order.predates_patch,
        )
        usage = copy_usage(context.usage, Usage) if self._takes_context else context.usage
        token = _CALL.set(call := _Call(self, context, usage, state))
        try:
            operation = ctx.step(step, self._step, arguments, state.recorded)
        except fusee.PayloadTooLarge as error:
            what = f"the input of tool '{name}', with its context,"
            raise DurabilityError(str(too_large(what, error))) from None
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
            except Exception as error:
                last = error.last if isinstance(error, fusee.RetriesExhausted) else error
                add_usage(context.usage, used := attached(last, _USAGE) or ())
                if not used and any(attempt.added for attempt in call.attempts):
                    warn_of_lost_usage(step, "it timed out or failed")
                with _fitting_types(name):
                    state.apply(attached(last, _CHANGES) or {})
                if isinstance(error, fusee.PayloadTooLarge) and "_run_tool" in error.where:
                    raise too_large("its result", error, "it has run, but ") from None
                if last is error:
                    raise
                raise (own := own_error(error)) from own.__cause__
        with _fitting_types(name):
            state.apply(record)
            output = self._outputs.load(record, scope.agent)
        add_usage(context.usage, record.get("usage", ()))
        if isinstance(context, ToolContext):
            context._custom_data = record.get("custom_data")
        return output

    async def attempt(self, call: _Call, arguments: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Call the tool in the step, on a copy of its context."""
        scope = current_scope()
        agent = scope.agent
        context: Any = copy.copy(call.context)
        context._function_tool_arguments = None
        if not self._takes_context and self._watched_function is None:
            with self._watching_agent(agent):
                output = await self._invoke(context, arguments)
            return self._dump(output, context, agent)
        context.run_config = scope.config
        context.turn_input = list(context.turn_input)
        context.approve_tool = context.reject_tool = self._refuse_decision
        fields = call.state.reconcile(fields)
        context.context = call.state.copy(fields, copies := Copies())
        context.usage = copy_usage(call.usage, UsageOfAttempt)
        call.attempts.append(context.usage)
        try:
            with self._watching_agent(agent), self._watching(call, context, copies):
                output = await self._invoke(context, arguments)
        except Exception as error:
            if not scope.order.predates_patch:
                attach(error, _USAGE, call.usage_records())
            if not isinstance(error, DurabilityError):
                self._report(_attach_changes(error, call.state, context.context, fields, copies))
            raise

        changes, lost = call.state.changes(context.context, fields, copies)
        self._report(lost)
        record = self._dump(output, context, agent) | changes
        if added := call.usage_records():
            record["usage"] = added
        if custom_data := getattr(context, "_custom_data", None):
            record["custom_data"] = custom_data
        return record

    def _dump(self, output: Any, context: Any, agent: agents.Agent[Any]) -> dict[str, Any]:
        """Return the record of an output, and report if a decision would rest on another value."""
        record, behavior = self._outputs.dump(output, context, agent), agent.tool_use_behavior
        may_stop = behavior == "stop_on_first_tool" or (
            isinstance(behavior, dict) and self._name in behavior["stop_at_tool_names"]
        )
        is_final = may_stop and agent.output_type not in (None, str)
        is_read = is_final or callable(agent.tool_use_behavior) or self._tool.tool_output_guardrails
        if is_read and not self._outputs.is_exact(record, output, agent):
            warn_or_refuse(
                f"tool '{self._name}' returned a {type(output).__name__} that cannot be recorded "
                "exactly, so guardrails and the final output get another value, usually its text; "
                "annotate the tool with the exact type of its result"
            )
        return record

    @contextmanager
    def _watching_agent(self, agent: agents.Agent[Any]) -> Generator[None]:
        """Report a change of the agent, which a replay would not repeat."""
        before = _definition(agent)
        try:
            yield
        finally:
            if changed := first_change(before, _definition(agent)):
                warn_or_refuse(
                    f"the {changed} of agent '{agent.name}' changed while tool '{self._name}' ran. "
                    "A replay does not call the tool, so the run may be held after a restart; "
                    "change the context, and read it in is_enabled or in dynamic instructions"
                )

    @contextmanager
    def _watching(self, call: _Call, context: Any, copies: Copies) -> Generator[None]:
        """Report each change of an attempt that workflow code would not see after a restart."""
        public, private = self._fingerprints(call, context, copies)
        try:
            yield
        finally:
            public_now, private_now = self._fingerprints(call, context, copies)
            self._report(first_change(public, public_now), is_error=True)
            self._report(first_change(private, private_now))

    def _report(self, changed: str | None, *, is_error: bool = False) -> None:
        if changed and (is_error or current_scope().options.strict_context):
            raise DurabilityError(
                f"tool '{self._name}' changed {changed}, which cannot be recorded and would "
                "differ after a restart; keep such state in an annotated field of a context "
                "that is a dataclass or a pydantic model, and change it in a tool that "
                "returns, or keep the object in a global"
            )
        if changed:
            warn_unrecorded(f"tool '{self._name}'", changed)

    def _fingerprints(
        self, call: _Call, context: Any, copies: Copies
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        watched = call.state.watched(context.context)
        if self._watched_function is not None:
            watched |= captured(self._watched_function)
        prints = fingerprints(watched)
        prints["which object its context is"] = id(context.context)
        prints["the usage without usage.add()"] = UsageOfAttempt.without_added(context.usage)
        return prints, deep_fingerprints(watched | undeclared(copies))

    def _refuse_decision(self, *_args: Any, **_kwargs: Any) -> NoReturn:
        raise DurabilityError(
            f"tool '{self._name}' decided on an approval in a step, which a replay would not "
            "repeat; decide in workflow code, or make it a @workflow_tool"
        )


def _attach_changes(
    error: Exception, state: ContextState, context: Any, fields: dict[str, Any], copies: Copies
) -> str | None:
    """Let an error carry the changes of a sequential tool. Returns the words for what is lost."""
    scope, everything = current_scope(), "the context in an attempt that failed"
    attach(error, _CHANGES, None)
    try:
        changes, lost = state.changes(context, fields, copies)
    except DurabilityError:
        return everything
    if not changes:
        return None
    if not scope.options.sequential_tools:  # Released programs may rely on the rollback.
        warn_or_refuse(
            f"tool '{state.tool}' changed the context and then raised, so the change is dropped; "
            "to keep it, use durable(agent, sequential_tools=True)"
        )
        return None
    return (
        lost if not scope.order.predates_patch and attach(error, _CHANGES, changes) else everything
    )


def _definition(agent: agents.Agent[Any]) -> dict[str, Any]:
    lists = ("tools", "handoffs", "mcp_servers", "output_guardrails")
    members = {name: list(map(id, getattr(agent, name))) for name in lists}
    return {"instructions": agent.instructions, **members}


@contextmanager
def _fitting_types(tool: str) -> Generator[None]:
    try:
        yield
    except ValueError as error:
        raise DurabilityError(
            f"the recorded result of tool '{tool}' no longer fits its types: {error}"
        ) from error
