"""Runs one operation of an agent as a step.

A step's arguments are its input and a description of its context, both as JSON data. What has no
JSON, such as the handler and the tool, reaches the step in a context variable. A replay sets that
variable again, so a step that was interrupted finds it in the next process too.
"""

# pyright: reportPrivateUsage=false

import asyncio
import copy
import dataclasses
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AsyncExitStack
from contextvars import ContextVar
from typing import Any, Protocol

from pydantic_ai import RunContext, Tool, durable_exec
from pydantic_ai._enqueue import _UNIT_BODIES_RUN_HERE
from pydantic_ai.durable_exec import DurabilityEngineSpec, DurableOperation
lazy from pydantic_ai.models import Model

import fusee
from fusee.integrations.fingerprints import deep_fingerprints, first_change
from fusee.integrations.frameworks import own_error, warn_of_lost_usage
from fusee.integrations.long_chats import call_request, digest_of, may_name_option
from fusee.integrations.pydantic_ai import mcp_sessions, model_errors, models, validators
from fusee.integrations.pydantic_ai.aliases import note_aliases
from fusee.integrations.pydantic_ai.changes import (
    ContextRules,
    Watch,
    function_tools,
    has_workflow_tool,
)
from fusee.integrations.pydantic_ai.deps import Unrecordable, describe, whole_members
from fusee.integrations.pydantic_ai.history import History, Watched
from fusee.integrations.pydantic_ai.inputs import Input, restore_arguments, to_data
from fusee.integrations.pydantic_ai.limiters import OF_RUNS, OF_TOOLS, slot_of
from fusee.integrations.pydantic_ai.order import wait_in_order
from fusee.integrations.pydantic_ai.results import lost_type
from fusee.integrations.pydantic_ai.state import ContextCopy
from fusee.integrations.pydantic_ai.toolsets import function_tool
from fusee.integrations.pydantic_ai.usage import StepUsage
from fusee.integrations.pydantic_ai.values import CODEC
from fusee.integrations.pydantic_ai.workflow import predates_patch, workflow_context

type StepFunction = Callable[[dict[str, Any], dict[str, Any]], Awaitable[dict[str, Any]]]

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


async def _read_usage() -> dict[str, Any]:
    return _CALL.get()._usage.dump_open()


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


class AgentSteps(Protocol):
    """The step functions and the options of one agent, which its `Backend` holds."""

    agent: str
    rules: ContextRules
    tokens: fusee.Stream[str] | None
    models: Mapping[str, Model]
    long_chats: bool
    is_local: bool
    request_step: StepFunction
    model_step: StepFunction
    other_step: StepFunction
    streamed_request: Operation

    def tool_step(self, tool: Tool[Any]) -> StepFunction:
        """Return the step function of a tool."""
        ...


class Call:
    """One call of an operation. `run` is workflow code, and `attempt` is its step."""

    _usage: StepUsage
    _deps_at_call: Any
    _attempts = 0
    """The number of attempts since the run was loaded."""

    def __init__(self, backend: AgentSteps, operation: Operation, params: Any) -> None:
        self._backend, self._operation, self._rules = backend, operation, backend.rules
        self._predates_patch = predates_patch()
        self._name = step_name(backend.agent, operation.operation_id, getattr(params, "name", None))
        self._is_model = operation.config_role == "model"
        self._context_field = "ctx" if hasattr(params, "ctx") else "run_context"
        self._context: RunContext[Any] = getattr(params, self._context_field)
        sent, seen = HISTORIES.get((History(), History()))
        live = self._context
        is_request = isinstance(operation.operation_id, durable_exec.ModelRequestId)
        is_first = is_request and live.run_step <= 1
        self._input = Input(params, sent, is_unstamped=is_first and not self._predates_patch)
        self._sends_history = self._is_model and "messages" in self._input.data
        self._model: Any = backend.models.get(getattr(params, "model_id", ""), live.model)
        self._session = mcp_sessions.session_of(operation.operation_id, params)
        tool = function_tool(operation.operation_id, params)
        self._function = None if tool is None else tool.function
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
        found: dict[int, Any] = {}
        context = {"deps": describe(live.deps, "deps", self._rules.shared, found, for_journal=True)}
        if self._predates_patch:  # A replica of the earlier release may resume the step.
            whole = whole_members(live.deps, context["deps"], self._rules.shared)
            if whole != context["deps"]:
                context = {"deps": whole, "public_deps": context["deps"]}
        self._deps_at_call = copy.deepcopy(live.deps, found)
        if live.tool_call_id is not None:
            context["tool_call_id"] = live.tool_call_id
        await wait_in_order()
        token = _CALL.set(self)
        try:
            step = self._call_step(ctx, context)
        except fusee.PayloadTooLarge as error:
            raise self._too_large("input", error) from None
        finally:
            _CALL.reset(token)
        self._usage = StepUsage(ctx, step.position, live.usage)
        try:
            result = await step
            self._usage.recorded = result.get("usage")
        except asyncio.CancelledError:
            await self._record_usage()
            raise
        except Exception as error:
            last = error.last if isinstance(error, fusee.RetriesExhausted) else None
            self._usage.read_from(last or error)
            own = self._agents_error(error)
            if isinstance(own, fusee.StepTimeout):
                await self._record_usage()
            if isinstance(own, model_errors.ModelStepTimeout) and self._backend.tokens is not None:
                await self._backend.tokens.write("")  # A step cannot write after its timeout.
            raise own from own.__cause__
        finally:
            self._usage.close()
        if self._session is not None:
            self._session.is_used = True
        if self._is_call and live.tool_call_id is not None:
            note_aliases(live.tool_call_id, result["value"])
        if "arguments" in result:
            restore_arguments({**self._input.params.tool_args}, result["arguments"], self._function)
        return self._operation.result_codec.load(result["value"])

    def _call_step(self, ctx: fusee.Context, context: dict[str, Any]) -> fusee.Op[dict[str, Any]]:
        def call(input: dict[str, Any]) -> fusee.Op[dict[str, Any]]:
            step = ctx.step(self._name, self._step, input, context)
            changed = step.owner.machine.changed_inputs
            if changed is not None and self._function is not None:
                # Each validation may generate other arguments, and a tool gets the recorded ones.
                changed.allow_varying(step.position)
            return step

        data = self._input.data
        if not self._sends_history:
            return call(data)
        return call_request(
            ctx,
            lambda: call(data),
            lambda: call(digest_of(data)),
            long_chats=self._backend.long_chats,
        )

    async def _record_usage(self) -> None:
        """Record in a further step the usage of a tool that was stopped before it could do so."""
        has_context = self._is_call and self._messages is not None
        if has_context and not self._predates_patch and self._usage.recorded is None:
            token = _CALL.set(self)
            try:
                step = workflow_context().step(f"{self._backend.agent}.usage", _read_usage)
            finally:
                _CALL.reset(token)
            self._usage.load_open(await step)

    def _agents_error(self, error: BaseException) -> BaseException:
        """Return the error that Pydantic AI gets for a step that has failed."""
        error = model_errors.model_error(error) if self._is_model else own_error(error)
        if isinstance(error, fusee.PayloadTooLarge) and self._step.__name__ in error.where:
            return self._too_large("result", error)
        if self._is_model and not self._predates_patch and isinstance(error, fusee.StepTimeout):
            return model_errors.ModelStepTimeout(self._model.model_name, str(error))
        return model_errors.with_http_class(error)

    def _too_large(self, part: str, error: fusee.PayloadTooLarge) -> fusee.PayloadTooLarge:
        where = f"the {part} of step {self._name!r} in turn {self._context.run_step} of the agent"
        is_request = self._is_model and part == "input"
        advice = "A request holds the whole conversation. Store" if is_request else "Store"
        if is_request and self._sends_history and may_name_option(error):
            advice = "A request holds the whole conversation, so set long_chats=True. Or store"
        opening = "the step has run, but " if part == "result" else ""
        # Workflow code can record this text, so the page keeps its old path.
        return fusee.PayloadTooLarge(
            f"{opening}{where} is {error.size:,} bytes, over the limit of {error.limit:,}. {advice}"
            " files elsewhere and pass their URLs; see 'Large files' in docs/pydantic-ai.md",
            error.size,
            error.limit,
            where,
        )

    async def attempt(self, recorded: dict[str, Any], context: dict[str, Any]) -> dict[str, Any]:
        """Run the operation on its recorded input, and return what the journal gets."""
        # Otherwise an event would go from this step straight into the workflow's loop.
        _UNIT_BODIES_RUN_HERE.set(None)
        self._attempts += 1
        try:
            result = await self._record(recorded, context)
        except Exception as error:
            if not self._predates_patch:
                self._usage.note_in(error)
            raise
        finally:
            if (
                self._is_call
                and fusee.current_step().attempt > self._attempts
                and self._usage.dump()
            ):
                warn_of_lost_usage(self._name, "its run left memory")
        # A capability's result has its usage too. Pydantic AI adds that only to an unchanged total.
        usage = self._usage.dump()
        return result if usage is None else result | {"usage": usage}

    async def _record(self, recorded: dict[str, Any], context: dict[str, Any]) -> dict[str, Any]:
        params, missed = self._input.for_attempt(recorded, self._function)
        self._report_missed(missed)
        is_validator = self._function is not None and not self._is_call
        args: dict[str, Any] = params.tool_args if is_validator else {}
        before = deep_fingerprints(args)
        tools = function_tools(self._context.agent) if self._is_call else None
        if self._function is None and isinstance(
            self._operation.operation_id, durable_exec.ToolsetValidateToolArgumentsId
        ):
            validators.ON_CHANGE.set(self._report_lost_change)
        value = await self._call_on_copy(params, context)
        result: dict[str, Any] = {"value": self._operation.result_codec.dump(value)}
        if tools is not None and tools != function_tools(self._context.agent):
            self._rules.report_difference(
                self._name,
                "ran while the agent's tools changed. If the step changed them, a restart holds "
                "the run. Define all tools at the start, and offer them with a `prepare` function",
            )
        if (self._is_call or is_validator) and (lost := lost_type(value, self._context)):
            self._rules.report_difference(
                self._name, f"{lost} gets JSON data in its place. Give JSON data in the tool"
            )
        if first_change(before, after := deep_fingerprints(args)):
            # Make the validator's change on a copy as `run` will, to see whether all of it arrives.
            trial = self._input.for_attempt(recorded, self._function)[0].tool_args
            if not self._predates_patch:
                result["arguments"] = to_data(args)
                restore_arguments({**trial}, result["arguments"], self._function)
            if name := first_change(after, deep_fingerprints(trial)):
                self._report_lost_change(name)
        return result

    def _report_lost_change(self, argument: str) -> None:
        self._rules.report_difference(
            self._name,
            f"changed the argument {argument!r} in a way that the tool does not get. Make the "
            "change in the tool, or in a validator of the argument's type",
        )

    def _report_missed(self, paths: list[str]) -> None:
        if paths:
            self._rules.report_difference(
                self._name,
                f"has another value for {', '.join(paths)} than at its first call, and Fusee "
                "cannot rebuild the recorded one. Make that value the same on every replay",
            )

    async def _call_on_copy(self, params: Any, context: dict[str, Any]) -> Any:
        usage = self._usage.for_attempt(is_shared=self._is_call and self._messages is not None)
        rules = self._rules
        copied = ContextCopy(
            self._context,
            deps_at_call=self._deps_at_call,
            recorded_deps=context.get("public_deps", context["deps"]),
            shared=rules.shared,
            messages=self._messages,
            usage=usage,
        )
        self._report_missed(copied.missed)
        if copied.mixed:
            rules.report_difference(
                self._name,
                f"has the recorded value for {', '.join(copied.mixed)}, which has changed since, "
                "beside a current secret, private attribute or shared object. The two may not "
                "belong together. Make that value the same on every replay",
            )
        changes: dict[str, Any] = {self._context_field: copied.context}
        if isinstance(params, durable_exec.ModelRequestParams):
            copied.context.messages = params.messages
            if models.leaves_retries_to_step(self._model):
                changes["model_settings"] = {**(params.model_settings or {}), "max_retries": 0}
        in_context = [] if self._messages is None else copied.shared_objects
        watch = Watch(rules, self._watched_function, in_context)
        try:
            value = await self._call_handler(dataclasses.replace(params, **changes))
        except Exception as error:
            copied.clear_caches()
            try:
                copied.check(self._name)
            except Unrecordable:
                rules.report(self._name, "its context before it failed")
            if self._is_model:
                model_errors.fail_attempt(error)
            raise
        finally:
            is_alone = self._watched_function is None or not has_workflow_tool(self._context)
            watch.check(self._name, is_alone=is_alone)
        if cache := copied.clear_caches():
            rules.report(self._name, f"the cached property {cache!r} in ctx.deps")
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
            if self._session is not None:
                stack.enter_context(self._session.checked(self._name, self._rules))
            stack.enter_context(durable_exec.durable_unit_scope())
            match self._operation.operation_id, self._backend.tokens:
                case durable_exec.ModelRequestId(streaming=False), fusee.Stream() as tokens:
                    return await self._request_with_tokens(params, tokens)
                case durable_exec.ModelRequestId(), fusee.Stream() if self._predates_patch:
                    if skipped := models.skipped_by_stream(self._model):
                        self._rules.report_difference(
                            self._name,
                            f"skips {skipped}, because a run that an earlier release began "
                            "streams every request for `tokens`. Start a new run",
                        )
                    return await self._operation.handler(params)
                case _:
                    return await self._operation.handler(params)

    async def _request_with_tokens(self, params: Any, tokens: fusee.Stream[str]) -> Any:
        """Stream an answer within the step. For the agent, the request is an ordinary one."""
        may_need_fallback = fusee.current_step().attempt > 1 and models.has_fallback(self._model)
        if may_need_fallback or models.skipped_by_stream(self._model):
            response = await self._operation.handler(params)
            if response.text:
                await tokens.write(response.text)
            return response
        streamed = await self._backend.streamed_request.handler(params)
        return getattr(streamed, "response", streamed)
