"""`FuseeDurability`, the capability that makes an agent durable inside a workflow."""

# pyright: reportPrivateUsage=false

import asyncio
import copy
import sys
from collections.abc import AsyncIterable, AsyncIterator, Callable, Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, cast

from pydantic_ai import AbstractToolset, AgentRunResult, RunContext, UserError, _utils, durable_exec
from pydantic_ai.capabilities import AbstractCapability, RetryOnModelErrors, WrapRunHandler
from pydantic_ai.messages import (
    AgentStreamEvent,
    PartDeltaEvent,
    PartStartEvent,
    TextPart,
    TextPartDelta,
)
from pydantic_ai.models import Model, infer_model
from pydantic_ai.toolsets import DynamicToolset, ExternalToolset, FunctionToolset
lazy from pydantic_ai.agent import AbstractAgent, EventStreamHandler
lazy from pydantic_ai.output import OutputContext

import fusee
from fusee.integrations.frameworks import MODEL_RETRY, recorded_output
from fusee.integrations.pydantic_ai.agent import adapt_agent, adapt_mcp_toolset, adapt_providers
from fusee.integrations.pydantic_ai.approvals import Waiter
from fusee.integrations.pydantic_ai.backend import Backend
from fusee.integrations.pydantic_ai.changes import ContextRules
from fusee.integrations.pydantic_ai.clock import now, set_clock
from fusee.integrations.pydantic_ai.deps import ALWAYS_SHARED
from fusee.integrations.pydantic_ai.history import History
from fusee.integrations.pydantic_ai.inputs import FIELD_TYPES
from fusee.integrations.pydantic_ai.order import rank_run, wait_in_order
from fusee.integrations.pydantic_ai.steps import HISTORIES, SPEC
from fusee.integrations.pydantic_ai.values import CODEC, register_types
from fusee.integrations.pydantic_ai.workflow import predates_patch, workflow_context

AnyLimit = fusee.Limit | fusee.RateLimit

register_types()
for _annotation in FIELD_TYPES.values():
    CODEC.prepare(_annotation)


class FuseeDurability[Deps](durable_exec.BaseDurabilityCapability[Deps]):
    """Makes an agent durable: in a workflow, each model request and tool call becomes a step.

    Pass it in `Agent(capabilities=[...])`. Outside workflow code, the agent runs as without it.

    Args:
        name: The first part of the steps' names. The default is the agent's name, or "agent".
        tokens: A stream that gets the text of each answer while the model writes it.
        retry: The policy of a model request, for errors that may pass. By default a request gets
            six attempts, or one if the agent has `RetryOnModelErrors`.
        timeout: The time limit of one attempt of a model request.
        limit: A `Limit` or `RateLimit` for model requests, or a list of them.
        tool_retry: The policy of all other steps, such as tool calls. By default they get one
            attempt. `@fusee.step(...)` on a tool's function replaces this and `tool_timeout`.
        tool_timeout: The time limit of one attempt of those steps.
        shared: The classes of the clients and connections in `deps`. A step gets their instances
            themselves, and a copy of everything else.
        strict_context: Raise `UserError` instead of holding the run when a step changes state
            that the journal does not record, such as a list behind a function in `deps`, or when a
            tool or a hook would get another value than in a plain agent.
        long_chats: Whether a model request of more than 4 MiB goes on instead of raising
            `PayloadTooLarge`. The journal then records its digest, so a request that is repeated
            after a deploy is the one that the new code builds.
        models: Further model instances that a run may select, by name.
        event_stream_handler: A handler of the agent's events, which is called in steps.

    Raises:
        TypeError: If an option has the wrong type.
        ValueError: If a duration is invalid.
    """

    engine_spec = SPEC
    _records_wrapper_toolset_leaves = True
    # The base's hooks serve engines that cannot replay parallel calls, and cost time in each turn.
    before_node_run = AbstractCapability[Any].before_node_run
    prepare_tools = AbstractCapability[Any].prepare_tools
    prepare_output_tools = AbstractCapability[Any].prepare_output_tools

    def __init__(
        self,
        *,
        name: str | None = None,
        tokens: fusee.Stream[str] | None = None,
        retry: fusee.Retry | None = None,
        timeout: str | timedelta | float | None = None,
        limit: AnyLimit | Sequence[AnyLimit] | None = None,
        tool_retry: fusee.Retry | None = None,
        tool_timeout: str | timedelta | float | None = None,
        shared: Sequence[type] = (),
        strict_context: bool = False,
        long_chats: bool = False,
        models: Mapping[str, Model] | None = None,
        event_stream_handler: EventStreamHandler[Deps] | None = None,
    ) -> None:
        super().__init__(name=name, models=models, event_stream_handler=event_stream_handler)
        if not isinstance(cast("object", tokens), fusee.Stream | None):
            raise TypeError(f"tokens={tokens!r}: give a fusee.Stream[str](name)")
        classes = (shared,) if isinstance(shared, type) else tuple(shared)
        if not all(isinstance(cast("object", cls), type) for cls in classes):
            raise TypeError("shared= takes classes, as in shared=[httpx.AsyncClient]")
        for option, flag in (("strict_context", strict_context), ("long_chats", long_chats)):
            if type(flag) is not bool:
                raise TypeError(f"{option}={flag!r}: give True or False")
        self._tokens, self._long_chats = tokens, long_chats
        self._named_models: dict[str, Model] = dict(models or {})
        self._rules = ContextRules((*ALWAYS_SHARED, *classes), strict_context)
        self._model_options: dict[str, Any] = {"retry": retry, "timeout": timeout, "limit": limit}
        self._tool_options: dict[str, Any] = {"retry": tool_retry, "timeout": tool_timeout}
        self._backend = self._new_backend(self._model_options)

    def _new_backend(self, model_options: dict[str, Any]) -> Backend:
        return Backend(
            self.name,
            model_options,
            self._tool_options,
            self._rules,
            tokens=self._tokens,
            models=self._named_models,
            long_chats=self._long_chats,
        )

    def register_model(self, model_id: str, model: Model) -> None:
        """Add a model instance to those of the option `models`."""
        super().register_model(model_id, model)
        self._named_models[model_id] = model
        adapt_providers(model)

    def for_agent(self, agent: AbstractAgent[Deps, Any]) -> AbstractCapability[Deps]:
        """Bind a copy to an agent, and prepare what would block the loop in a workflow."""
        bound = copy.copy(self)
        bound.name = self.name or agent.name or "agent"
        others = _capabilities_of(agent)
        options = dict(self._model_options)
        if options["retry"] is None and not any(isinstance(c, RetryOnModelErrors) for c in others):
            options["retry"] = MODEL_RETRY
        bound._backend = bound._new_backend(options)
        adapt_agent(agent)
        for toolset in agent.toolsets:
            toolset.apply(adapt_mcp_toolset)
        for one in (agent.model, *self._named_models.values()):
            adapt_providers(one)
        is_resolved = any(c.has_resolve_model_id and not isinstance(c, type(self)) for c in others)
        if isinstance(agent.model, str) and not is_resolved:
            # Otherwise workflow code would import the provider, and each step make a client.
            with suppress(Exception):  # The run reports it, unless it selects another model.
                model = self._named_models.get(agent.model) or infer_model(agent.model)
                self.register_model(agent.model, model)
        return super(FuseeDurability, bound).for_agent(agent)

    @property
    def in_durable_context(self) -> bool:
        """Whether workflow code is running."""
        return fusee.current_context() is not None

    def get_durable_operation_backend(self) -> Backend:
        """Return the backend that turns operations into steps."""
        return self._backend

    def get_default_run_id(self) -> str | None:
        """Return a recorded ID in a workflow."""
        if not self.in_durable_context:
            return None
        rank_run()  # Here too, because another capability may supply the clock.
        return str(workflow_context().uuid4())

    def get_default_conversation_id(self, run_id: str) -> str | None:
        """Return an ID that follows from the run's, in a workflow."""
        return durable_exec.conversation_id_from_run_id(run_id) if self.in_durable_context else None

    def get_run_clock(self) -> Callable[[], datetime] | None:
        """Return the workflow's clock, and from here on keep Pydantic AI's threads out of it."""
        if not self.in_durable_context:
            return None
        # Every run asks for its clock before it calls a plain `def`, some of which precede
        # `wrap_run`. Both settings apply to workflow code only, although steps inherit them.
        _utils._disable_threads.set(cast("bool", _InWorkflowCode()))
        _utils._now_utc_clock.set(now)
        HISTORIES.set((History(), History()))
        rank_run()
        return now

    async def for_run(self, ctx: RunContext[Deps]) -> AbstractCapability[Deps]:
        """Let parallel runs begin one by one, since their hooks may call steps and set timers."""
        if self.in_durable_context:
            await wait_in_order()
            set_clock()
        return self

    async def wrap_run(
        self, ctx: RunContext[Deps], *, handler: WrapRunHandler
    ) -> AgentRunResult[Any]:
        """Run the agent, and keep its replayed work out of traces."""
        if not self.in_durable_context:
            return await handler()
        self.get_run_clock()  # Another capability may have answered in this one's place.
        with durable_exec.replay_scope(is_replaying=_is_replaying):
            return await super().wrap_run(ctx, handler=handler)

    async def wrap_output_validate(
        self, ctx: RunContext[Deps], *, output_context: OutputContext, output: Any, handler: Any
    ) -> Any:
        """Give a replay the values that the first validation has generated, such as a new ID."""
        value: Any = await handler(output)
        if ctx.partial_output:
            return value
        if output_context.has_function and type(value) is dict:  # The arguments of that function.
            arguments = cast("dict[str, Any]", value).items()
            return {name: recorded_output([name, output], one) for name, one in arguments}
        return recorded_output(output, value, output_context.output_type)

    def external_event_waiter(self) -> Waiter:
        """Return the waiter that turns an approval into a completion."""
        return Waiter(self.name, self._rules)

    def get_wrapper_toolset(self, toolset: AbstractToolset[Deps]) -> AbstractToolset[Deps] | None:
        """Replace the toolsets with durable ones, and refuse those that have no such form."""
        wrapped = super().get_wrapper_toolset(toolset)
        if self.in_durable_context:
            toolset.apply(_check_recorded)
        return wrapped

    @property
    def has_wrap_run_event_stream(self) -> bool:
        """Whether the agent streams its requests. Otherwise only the step does, for `tokens`."""
        for_tokens = self._tokens is not None and self.in_durable_context and predates_patch()
        return super().has_wrap_run_event_stream or for_tokens

    def _model_stream_event_handler(self) -> EventStreamHandler[Deps] | None:
        handler, tokens = super()._model_stream_event_handler(), self._tokens
        if tokens is None:
            return handler

        async def handle(ctx: RunContext[Deps], events: AsyncIterable[AgentStreamEvent]) -> None:
            written = _write_text(events, tokens)
            if handler is not None:
                await handler(ctx, written)
            async for _ in written:
                pass

        return handle


def _check_recorded(leaf: AbstractToolset[Any]) -> None:
    """Refuse a toolset of the application, unless it extends a kind that Pydantic AI records."""
    mcp = getattr(sys.modules.get("pydantic_ai.mcp"), "MCPToolset", ())  # It needs an extra.
    cls = type(leaf)
    is_known = issubclass(cls, (FunctionToolset, DynamicToolset, ExternalToolset, mcp))
    if not is_known and not cls.__module__.startswith("pydantic_ai."):
        raise UserError(
            f"Fusee cannot record the calls of the toolset {cls.__name__}. Give the agent "
            "DynamicToolset(lambda ctx: toolset, id='...') in its place."
        )


async def _write_text(
    events: AsyncIterable[AgentStreamEvent], tokens: fusee.Stream[str]
) -> AsyncIterator[AgentStreamEvent]:
    """Write the text of an answer. An empty item ends the text of one that breaks off."""
    has_written = False
    try:
        async for event in events:
            match event:
                case (
                    PartStartEvent(part=TextPart(content=text))
                    | PartDeltaEvent(delta=TextPartDelta(content_delta=text))
                ) if text:
                    has_written = True
                    await tokens.write(text)
                case _:
                    pass
            yield event
    except Exception, asyncio.CancelledError:
        if has_written:
            with suppress(Exception):  # The request's own error matters more.
                await tokens.write("")
        raise


def _capabilities_of(agent: AbstractAgent[Any, Any]) -> list[AbstractCapability[Any]]:
    found: list[AbstractCapability[Any]] = []
    agent.root_capability.apply(found.append)
    return found


class _InWorkflowCode:
    """True in workflow code, and false in a step that has inherited this object."""

    def __bool__(self) -> bool:
        return fusee.current_context() is not None


def _is_replaying() -> bool:
    ctx = fusee.current_context()
    return ctx is not None and ctx.is_replaying
