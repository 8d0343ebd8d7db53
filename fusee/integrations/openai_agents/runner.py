"""`durable`, and the runner that gives the SDK steps in place of its model, tools and session.

The import installs that runner. Until then, nothing refuses an agent that workflow code runs
without `durable`.
"""

# pyright: reportPrivateUsage=false

import asyncio
import dataclasses
from collections.abc import Generator, Sequence
from contextlib import contextmanager, nullcontext
from datetime import timedelta
from typing import Any, cast
from weakref import WeakKeyDictionary

from agents import (
    Agent,
    FunctionTool,
    Model,
    ModelRetrySettings,
    ModelSettings,
    RunConfig,
    RunHooks,
    RunResult,
    RunResultStreaming,
    RunState,
)
from agents.lifecycle import RunHooksBase
from agents.run import AgentRunner, get_default_agent_runner, set_default_agent_runner
from agents.sandbox import SandboxAgent

import fusee
from fusee.integrations.frameworks import MODEL_RETRY
from fusee.integrations.openai_agents.mcp_servers import adapt_server_classes, prepare_server
from fusee.integrations.openai_agents.model import StepModel, StepProvider, build_schemas
from fusee.integrations.openai_agents.order import current_order
from fusee.integrations.openai_agents.outputs import prepare_output
from fusee.integrations.openai_agents.scope import CURRENT, DurabilityError, Options, Scope
from fusee.integrations.openai_agents.session import StepSession
from fusee.integrations.openai_agents.tools import (
    adapt_time_limits,
    loud_errors,
    prepare_tool,
    prepare_tools,
)
from fusee.integrations.openai_agents.tracing import filter_replays

AnyLimit = fusee.Limit | fusee.RateLimit

_OPTIONS = "_fusee_options"
_HANDED_ON = "_fusee_handed_on"
"""On an agent without options: those that handoffs gave it, by the event loop of the workflow.

Other workflows must not see them, because a replay in another process would not.
"""
_NO_RETRIES = ModelSettings(retry=ModelRetrySettings(max_retries=0))
"""Turns off the retries of the SDK and of the provider's client."""
_NO_TIMER = ModelSettings(timeout=1e12)
"""Overrides a time limit, as None cannot. The journal records no timer that is this far away."""
_HOOKS = tuple(name for name in dir(RunHooks()) if name.startswith("on_"))


def durable[AgentT: Agent[Any]](
    agent: AgentT,
    *,
    tokens: fusee.Stream[str] | None = None,
    retry: fusee.Retry = MODEL_RETRY,
    timeout: str | timedelta | float | None = None,
    limit: AnyLimit | Sequence[AnyLimit] | None = None,
    tool_retry: fusee.Retry | None = None,
    tool_timeout: str | timedelta | float | None = None,
    sequential_tools: bool = False,
    strict_context: bool = False,
    long_chats: bool = False,
) -> AgentT:
    """Make an agent durable when workflow code runs it.

    Each model request, tool call, MCP call and access to a session is then a step. That includes
    the agents that it hands off to, uses as tools or runs in guardrails. Outside workflow code, the
    agent works as before.

    Args:
        agent: The agent, which is changed in place.
        tokens: The stream that gets the model's text while it arrives. Agents that take over by a
            handoff write to it too, and nested runs do not.
        retry: The retry policy of a model request. It replaces the retries of the client and of
            the SDK. The default makes six attempts.
        timeout: The time limit of one attempt of a model request.
        limit: A `Limit` or `RateLimit` on model requests, or a list of them.
        tool_retry: The retry policy of tools whose function has no `@fusee.step`, such as those of
            MCP servers. By default a tool gets one attempt.
        tool_timeout: The time limit of one attempt of such a tool.
        sequential_tools: Whether tools that take the same run context take turns, so that each
            sees the changes of those before it. Set it if a tool changes the context.
        strict_context: Whether a change of the context that is not recorded always raises
            `DurabilityError`. By default, one that may be harmless gets a warning in the log.
        long_chats: Whether a model request of more than 4 MiB goes on instead of raising
            `PayloadTooLarge`. The journal then records its digest, so a request that is repeated
            after a deploy is the one that the new code builds.

    Returns:
        The same agent.

    Raises:
        DurabilityError: If an agent has a kind of tool that cannot be durable.
        TypeError: If an argument has the wrong type.
    """
    if not isinstance(agent, Agent):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"durable() takes an agents.Agent, not {agent!r}")
    if not isinstance(tokens, fusee.Stream | None):  # pyright: ignore[reportUnnecessaryIsInstance]
        raise TypeError(f"tokens={tokens!r}: give a fusee.Stream[str](...)")
    flags = {
        "sequential_tools": sequential_tools,
        "strict_context": strict_context,
        "long_chats": long_chats,
    }
    for name, flag in flags.items():
        if type(flag) is not bool:
            raise TypeError(f"{name}={flag!r}: give True or False")
    model: dict[str, Any] = {"retry": retry, "timeout": timeout, "limit": limit}
    tool: dict[str, Any] = {"retry": tool_retry, "timeout": tool_timeout}
    for options in (model, tool):
        fusee.step(**options)  # This checks them.
    _prepare_reachable(agent)
    filter_replays()
    setattr(agent, _OPTIONS, Options(model, tool, tokens, **flags))
    return agent


def _prepare(agent: Agent[Any]) -> None:
    if isinstance(agent, SandboxAgent):
        raise DurabilityError(
            f"the sandbox of agent '{agent.name}' would not survive a restart; run it in a step"
        )
    prepare_tools(agent.tools)
    prepare_output(agent.output_type)
    for server in agent.mcp_servers:
        prepare_server(server)


def _prepare_reachable(first: Agent[Any]) -> None:
    """Prepare the agents that are known by now, so that errors and schemas come early."""
    pending: list[Any] = [first]
    seen: set[int] = set()
    while pending:
        agent = pending.pop()
        if issubclass(type(agent), Agent) and id(agent) not in seen:
            seen.add(id(agent))
            _prepare(agent)
            pending += [getattr(tool, "_agent_instance", None) for tool in agent.tools]
            for target in agent.handoffs:
                reference = getattr(target, "_agent_ref", None)
                pending.append(reference() if reference else target)


class _Hooks(RunHooks[Any]):
    """Follows a run from agent to agent, and passes each event on to the caller's hooks."""

    def __init__(self, scope: Scope, config: RunConfig, hooks: Any) -> None:
        if hooks is not None and not issubclass(hooks.__class__, RunHooksBase):
            raise TypeError(f"hooks= takes an instance of RunHooks, not {type(hooks).__name__}")
        self._scope, self._config = scope, config
        self._hooks: Any = RunHooks[Any]() if hooks is None else hooks
        self._settings = (scope.config.model_settings or ModelSettings()).resolve(_NO_RETRIES)
        self._model: object = None
        vars(self).update({n: getattr(self._hooks, n) for n in _HOOKS if n not in vars(_Hooks)})
        self._select(scope.agent)

    async def on_agent_start(self, context: Any, agent: Any) -> None:
        self._select(agent)
        await self._scope.wait_in_order()
        await self._hooks.on_agent_start(context, agent)

    async def on_llm_start(self, context: Any, agent: Any, *args: Any, **kwargs: Any) -> None:
        if self._scope.config.model is None and agent.model is not self._model:
            raise DurabilityError(
                f"the model of agent '{agent.name}' changed during its run, which other runs would "
                "see too; hand off to a clone with the other model"
            )
        await self._hooks.on_llm_start(context, agent, *args, **kwargs)

    async def on_tool_start(self, context: Any, agent: Any, tool: Any) -> None:
        if isinstance(tool, FunctionTool):  # The SDK makes those of MCP servers in each turn.
            prepare_tool(tool)
        await self._scope.wait_in_order(context)
        await self._hooks.on_tool_start(context, agent, tool)

    def _select(self, agent: Agent[Any]) -> None:
        _prepare(agent)
        scope, given = self._scope, self._scope.config.model
        if agent is not scope.agent and not hasattr(agent, _OPTIONS):
            handed_on = vars(agent).setdefault(_HANDED_ON, WeakKeyDictionary[object, Options]())
            handed_on[asyncio.get_running_loop()] = scope.options
        scope.agent, scope.options = agent, getattr(agent, _OPTIONS, scope.options)
        self._model = agent.model
        model = agent.model if given is None else given
        self._config.model = StepModel(model, scope) if isinstance(model, Model) else given
        settings = self._settings
        if not scope.order.predates_patch:
            own = agent.model_settings.resolve(scope.config.model_settings)
            scope.model_timeout, scope.model_retry = own.timeout, own.retry
        self._config.model_settings = settings.resolve(_NO_TIMER if scope.model_timeout else None)


class _Runner(AgentRunner):
    """The SDK's default runner once this module is imported."""

    def __init__(self, previous: AgentRunner) -> None:
        self._previous = previous

    async def run(self, starting_agent: Any, input: Any, **kwargs: Any) -> RunResult:
        if fusee.current_context() is None:
            return await self._previous.run(starting_agent, input, **kwargs)
        is_nested = CURRENT.get() is not None
        with (
            _durable_run(starting_agent, input, kwargs) as scope,
            loud_errors(f"agent '{starting_agent.name}'") if is_nested else nullcontext(),
        ):
            await scope.wait_in_order()
            return await self._previous.run(starting_agent, input, **kwargs)

    def run_sync(self, starting_agent: Any, input: Any, **kwargs: Any) -> RunResult:
        if fusee.current_context() is not None:
            raise DurabilityError("Runner.run_sync would block workflow code; await Runner.run")
        return self._previous.run_sync(starting_agent, input, **kwargs)

    def run_streamed(self, starting_agent: Any, input: Any, **kwargs: Any) -> RunResultStreaming:
        if fusee.current_context() is None:
            return self._previous.run_streamed(starting_agent, input, **kwargs)
        with _durable_run(starting_agent, input, kwargs):  # The run's task inherits the scope.
            return self._previous.run_streamed(starting_agent, input, **kwargs)


@contextmanager
def _durable_run(agent: Agent[Any], input: Any, arguments: dict[str, Any]) -> Generator[Scope]:
    """Replace the arguments of a run in workflow code, and make its scope the current one."""
    outer = CURRENT.get()
    inherited: Options | None
    if outer is not None:
        inherited = dataclasses.replace(outer.options, tokens=None)
    else:  # A conversation goes on with `result.last_agent`.
        inherited = vars(agent).get(_HANDED_ON, {}).get(asyncio.get_running_loop())
    options: Options | None = getattr(agent, _OPTIONS, inherited)
    if options is None:
        raise DurabilityError(
            f"agent '{agent.name}' is not durable, so a replay would repeat its model requests and "
            "tool calls; pass it to durable() of fusee.integrations.openai_agents, or run it in a "
            "step. A clone needs durable() again"
        )
    given = _given_config(arguments.get("run_config"))
    if isinstance(input, RunState):
        agent = cast("Any", input)._current_agent or agent
    order = current_order()
    path = (*(outer.path if outer else ()), next(order.numbers))
    prompt = None if order.predates_patch else order.batch.add(agent.name, input)
    scope = Scope(agent, options, given, order, path, order.batch, prompt)
    config = dataclasses.replace(
        given,
        model_provider=StepProvider(scope),
        tracing_disabled=given.tracing_disabled or not filter_replays(),
    )
    arguments.update(run_config=config, hooks=_Hooks(scope, config, arguments.get("hooks")))
    if (session := arguments.get("session")) is not None:
        arguments["session"] = StepSession(session, scope)
    token = CURRENT.set(scope)
    try:
        yield scope
    finally:
        CURRENT.reset(token)


def _given_config(value: Any) -> RunConfig:
    """Return a run's configuration without steps. An agent's tools get the one with steps."""
    config = value if isinstance(value, RunConfig) else RunConfig(**dict[str, Any](value or ()))
    if not isinstance(config.model_provider, StepProvider):
        return config
    outer = config.model_provider.scope.config
    model = outer.model if isinstance(config.model, StepModel) else config.model
    settings = config.model_settings
    if settings is not None and settings.timeout == _NO_TIMER.timeout:
        timeout = outer.model_settings.timeout if outer.model_settings else None
        settings = dataclasses.replace(settings, timeout=timeout)
    if settings is not None and settings.retry is not None and settings.retry.max_retries == 0:
        retry = outer.model_settings.retry if outer.model_settings else None
        settings = dataclasses.replace(settings, retry=retry)
    return dataclasses.replace(
        config, model=model, model_provider=outer.model_provider, model_settings=settings
    )


set_default_agent_runner(_Runner(get_default_agent_runner()))
adapt_server_classes()
adapt_time_limits()
build_schemas()
