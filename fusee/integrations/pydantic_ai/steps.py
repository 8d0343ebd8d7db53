"""Runs one operation of an agent as a step.

A step's arguments are its input and a description of its context, both as JSON data. What has no
JSON, such as the handler and the tool, reaches the step in a context variable. A replay sets that
variable again, so a step that was interrupted finds it in the next process too.
"""

# pyright: reportPrivateUsage=false
from __future__ import annotations

import dataclasses
from contextlib import AsyncExitStack
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from pydantic_ai import RunContext, Tool, durable_exec
from pydantic_ai._enqueue import _UNIT_BODIES_RUN_HERE
from pydantic_ai.durable_exec import DurabilityEngineSpec, DurableOperation
from pydantic_ai.toolsets import FunctionToolset

import fusee
from fusee.integrations.frameworks import own_error
from fusee.integrations.pydantic_ai import model_errors
from fusee.integrations.pydantic_ai.changes import Watch
from fusee.integrations.pydantic_ai.deps import Unrecordable, describe
from fusee.integrations.pydantic_ai.history import History, Watched
from fusee.integrations.pydantic_ai.inputs import Input
from fusee.integrations.pydantic_ai.limiters import OF_RUNS, OF_TOOLS, slot_of
from fusee.integrations.pydantic_ai.order import wait_in_order
from fusee.integrations.pydantic_ai.state import ContextCopy
from fusee.integrations.pydantic_ai.usage import StepUsage
from fusee.integrations.pydantic_ai.values import CODEC
from fusee.integrations.pydantic_ai.workflow import is_legacy, workflow_context

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from fusee.integrations.pydantic_ai.backend import Backend

    StepFunction = Callable[[dict[str, Any], dict[str, Any]], Awaitable[dict[str, Any]]]

Operation = DurableOperation[Any, Any, Any]


SPEC = DurabilityEngineSpec(
    engine_name="Fusee",
    durable_unit_noun="step",
    durable_container_noun="workflow",
    codec=CODEC,
    serialization_failure=lambda error: Unrecordable(f"Fusee cannot record the result: {error}"),
    # A connection belongs to the application's loop, so only a step may open or close one.
    toolset_lifecycles={
        "function": "enter-always",
        "mcp": "enter-outside-durable",
        "dynamic": "enter-never",
    },
    unsupported_runtime_toolset_kinds=frozenset({"function", "mcp", "dynamic"}),
    nondeterminism_error_types=(fusee.CodeError,),
    thread_wakeable_loop=False,
    _records_unit_failures=True,
)

_CALL: ContextVar[Call] = ContextVar("fusee_agent_call")
HISTORIES: ContextVar[tuple[History, History]] = ContextVar("fusee_agent_histories")
"""Of the agent's current run: the messages of its requests, and those of its context."""


def step_function(**options: Any) -> StepFunction:
    """Return a new function for operations, with these options of `fusee.step`."""

    async def run_operation(input: dict[str, Any], context: dict[str, Any]) -> dict[str, Any]:
        return await _CALL.get().attempt(input, context)

    return fusee.step(**options)(run_operation)


def step_name(agent: str, operation_id: object, tool: str | None) -> str:
    """Return the name of an operation's step. Open runs depend on it."""
    match operation_id:
        case durable_exec.ModelRequestId():
            what = "model"
        case durable_exec.ModelCompactMessagesId():
            what = "model.compact"
        case durable_exec.ModelCountTokensId():
            what = "model.count_tokens"
        case durable_exec.ModelCancelSuspendedResponseId():
            what = "model.cancel"
        case durable_exec.ToolsetCallToolId(toolset_kind="mcp", toolset_id=server):
            what = f"mcp.{server}.{tool}"
        case durable_exec.ToolsetCallToolId():
            what = f"tool.{tool}"
        case durable_exec.ToolsetValidateToolArgumentsId():
            what = f"validate.{tool}"
        case durable_exec.ToolsetGetToolsId(toolset_id=toolset):
            what = f"list_tools.{toolset}"
        case durable_exec.ToolsetGetInstructionsId(toolset_id=toolset):
            what = f"instructions.{toolset}"
        case durable_exec.CapabilityOperationId(capability_id=capability, operation=operation):
            what = f"{capability}.{operation}"
        case _:
            assert isinstance(operation_id, durable_exec.EventStreamHandlerId), operation_id
            what = "event"
    return f"{agent}.{what}"


def _function_tool(params: Any) -> Tool[Any] | None:
    """Return the tool of a call, if it is a function of a static toolset."""
    tool: Any = getattr(params, "tool", None)
    if not isinstance(getattr(tool, "toolset", None), FunctionToolset):
        return None
    found: Tool[Any] | None = tool.toolset.tools.get(tool.original_name or params.name)
    return found


class Call:
    """One call of an operation. `run` is workflow code, and `attempt` is its step."""

    _usage: StepUsage

    def __init__(self, backend: Backend, operation: Operation, params: Any) -> None:
        self._backend, self._operation, self._rules = backend, operation, backend.rules
        self._is_legacy = is_legacy()
        self._name = step_name(backend.agent, operation.operation_id, getattr(params, "name", None))
        self._is_model = operation.config_role == "model"
        self._context_field = "ctx" if hasattr(params, "ctx") else "run_context"
        self._context: RunContext[Any] = getattr(params, self._context_field)
        sent, seen = HISTORIES.get((History(), History()))
        live = self._context
        is_request = isinstance(operation.operation_id, durable_exec.ModelRequestId)
        is_first = is_request and live.run_step <= 1
        self._input = Input(params, sent, is_unstamped=is_first and not self._is_legacy)
        self._model: Any = backend.models.get(getattr(params, "model_id", ""), live.model)
        tool = _function_tool(params)
        self._is_call = is_call = isinstance(operation.operation_id, durable_exec.ToolsetCallToolId)
        self._run_slot = slot_of(live.agent, OF_RUNS, live.run_id, f"agent:{backend.agent}")
        self._call_slot = (
            slot_of(live.agent, OF_TOOLS, id(self), f"tool:{params.name}") if is_call else None
        )
        self._step = backend.model_step if self._is_model else backend.other_step
        if is_request:
            self._step = backend.request_step
        self._messages: list[Watched] | None = None
        self._watched_function: object = None
        if backend.is_local and tool is not None:
            self._watched_function = tool.function if is_call else tool.args_validator
        if is_call and tool is not None:
            self._step = backend.tool_step(tool)
            if not tool.takes_ctx:
                return
        # A request has messages of its own, which serve its context too.
        if not isinstance(params, durable_exec.ModelRequestParams):
            self._messages = seen.watch(self._context.messages)

    async def run(self) -> Any:
        """Call the step, add its usage to the run's, and return its result."""
        ctx, live = workflow_context(), self._context
        context = {"deps": describe(live.deps, "deps", self._rules.shared, {}, for_journal=True)}
        if live.tool_call_id is not None:
            context["tool_call_id"] = live.tool_call_id
        await wait_in_order()
        token = _CALL.set(self)
        try:
            step = ctx.step(self._name, self._step, self._input.data, context)
        except fusee.PayloadTooLarge as error:
            raise self._too_large("input", error) from None
        finally:
            _CALL.reset(token)
        self._usage = StepUsage(ctx, step.position, live.usage)
        try:
            result = await step
            self._usage.recorded = result.get("usage")
        except Exception as error:
            last = error.last if isinstance(error, fusee.RetriesExhausted) else None
            self._usage.read_from(last or error)
            own = self._agents_error(error)
            raise own from own.__cause__
        finally:
            self._usage.close()
        return self._operation.result_codec.load(result["value"])

    def _agents_error(self, error: BaseException) -> BaseException:
        """Return the error that Pydantic AI gets for a step that has failed."""
        error = model_errors.model_error(error) if self._is_model else own_error(error)
        if isinstance(error, fusee.PayloadTooLarge) and self._step.__name__ in error.where:
            return self._too_large("result", error)
        if self._is_model and not self._is_legacy and isinstance(error, fusee.StepTimeout):
            return model_errors.ModelStepTimeout(self._model.model_name, str(error))
        return model_errors.with_http_class(error)

    def _too_large(self, part: str, error: fusee.PayloadTooLarge) -> fusee.PayloadTooLarge:
        where = f"the {part} of step {self._name!r} in turn {self._context.run_step} of the agent"
        is_request = self._is_model and part == "input"
        reason = "A request holds the whole conversation. " if is_request else ""
        return fusee.PayloadTooLarge(
            f"{where} is {error.size:,} bytes, over the limit of {error.limit:,}. {reason}Store "
            "files elsewhere and pass their URLs; see 'Large files' in docs/pydantic-ai.md",
            error.size,
            error.limit,
            where,
        )

    async def attempt(self, recorded: dict[str, Any], context: dict[str, Any]) -> dict[str, Any]:
        """Run the operation on its recorded input, and return what the journal gets."""
        # Otherwise an event would go from this step straight into the workflow's loop.
        _UNIT_BODIES_RUN_HERE.set(None)
        try:
            value = self._operation.result_codec.dump(await self._call_on_copy(recorded, context))
        except Exception as error:
            if not self._is_legacy:
                self._usage.note_in(error)
            raise
        # A capability's result has its usage too. Pydantic AI adds that only to an unchanged total.
        usage = self._usage.dump()
        return {"value": value} if usage is None else {"value": value, "usage": usage}

    async def _call_on_copy(self, recorded: dict[str, Any], context: dict[str, Any]) -> Any:
        params = await self._input.for_attempt(recorded, SPEC)
        usage = self._usage.for_attempt(is_shared=self._is_call and self._messages is not None)
        rules = self._rules
        copied = ContextCopy(self._context, context["deps"], rules.shared, self._messages, usage)
        changes: dict[str, Any] = {self._context_field: copied.context}
        if isinstance(params, durable_exec.ModelRequestParams):
            copied.context.messages = params.messages
            if model_errors.has_own_retries(self._model):
                changes["model_settings"] = {**(params.model_settings or {}), "max_retries": 0}
        in_context = [] if self._messages is None else copied.shared_objects
        watch = Watch(rules, self._watched_function, in_context)
        try:
            value = await self._call_handler(dataclasses.replace(params, **changes))
        except Exception as error:
            try:
                copied.check(self._name)
            except Unrecordable:
                rules.report(self._name, "its context before it failed")
            if self._is_model:
                model_errors.fail_attempt(error)
            raise
        finally:
            watch.check(self._name)
        copied.check(self._name)
        return value

    async def _call_handler(self, params: Any) -> Any:
        async with AsyncExitStack() as stack:
            if self._run_slot is not None:
                is_first = self._is_model and self._context.run_step <= 1
                await stack.enter_async_context(self._run_slot.held(may_refuse=is_first))
            if self._call_slot is not None:
                await stack.enter_async_context(self._call_slot.held(may_refuse=True))
            if self._is_model:  # As a plain run does: an earlier one may have closed the client.
                self._model._refresh_http_client()
            stack.enter_context(durable_exec.durable_unit_scope())
            match self._operation.operation_id, self._backend.tokens:
                case durable_exec.ModelRequestId(streaming=False), fusee.Stream() as tokens:
                    return await self._request_with_tokens(params, tokens)
                case _:
                    return await self._operation.handler(params)

    async def _request_with_tokens(self, params: Any, tokens: fusee.Stream[str]) -> Any:
        """Stream an answer within the step. For the agent, the request is an ordinary one."""
        if fusee.current_step().attempt > 1 and model_errors.has_fallback(self._model):
            response = await self._operation.handler(params)
            if response.text:
                await tokens.write(response.text)
            return response
        streamed = await self._backend.streamed_request.handler(params)
        return getattr(streamed, "response", streamed)
