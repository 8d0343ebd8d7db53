"""The backend that runs each operation of an agent as a step.

A step's arguments are its input and a description of its context, both as JSON data. What has no
JSON, such as the handler and the tool, reaches the step in a context variable. A replay sets that
variable again, so a step that was interrupted finds it in the next process too.
"""

# pyright: reportPrivateUsage=false
from __future__ import annotations

import dataclasses
import inspect
from contextlib import suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any, get_type_hints

from pydantic import PydanticSchemaGenerationError, ValidationError
from pydantic_ai import RunContext, RunUsage, Tool, UserError, durable_exec
from pydantic_ai._enqueue import _UNIT_BODIES_RUN_HERE
from pydantic_ai.durable_exec import DurabilityEngineSpec, DurableOperation
from pydantic_ai.toolsets import FunctionToolset

import fusee
from fusee.integrations.fingerprints import captured, fingerprints, first_change
from fusee.integrations.frameworks import own_error
from fusee.integrations.pydantic_ai import model_errors
from fusee.integrations.pydantic_ai.deps import Classes, Unrecordable, describe
from fusee.integrations.pydantic_ai.history import History, Watched
from fusee.integrations.pydantic_ai.inputs import Input
from fusee.integrations.pydantic_ai.state import ContextCopy
from fusee.integrations.pydantic_ai.values import CODEC

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Sequence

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

_CALL: ContextVar[_Call] = ContextVar("fusee_agent_call")
HISTORIES: ContextVar[tuple[History, History]] = ContextVar("fusee_agent_histories")
"""Of the agent's current run: the messages of its requests, and those of its context."""


def workflow_context() -> fusee.Context:
    """Return the context of the workflow that runs the agent."""
    ctx = fusee.current_context()
    assert ctx is not None, "Pydantic AI dispatches operations only in workflow code"
    return ctx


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


class _StepTransports(durable_exec.ParameterTransports):
    """Makes each step resolve its own dynamic toolset, which the workflow could not close.

    Pydantic AI shares one among the steps of a run only if its transport is the default.
    """

    def dynamic_get_tools(self, toolset: object) -> Any:
        """Return a placeholder, because `inputs` carries the parameters."""
        return None


class Backend(durable_exec.RegisteredOperationBackend[Any]):
    """Binds the operations of one agent to steps."""

    parameter_transports = _StepTransports()

    def __init__(
        self, agent: str, model: dict[str, Any], tools: dict[str, Any], shared: Classes
    ) -> None:
        self.agent = agent
        self.shared = shared
        self.is_local = fusee.current_context() is not None
        """Whether workflow code has built the agent, whose tools may then see its variables."""
        self.model_step = step_function(**model)
        self.other_step = step_function(**tools)
        self._tool_options = tools
        self._tool_steps: dict[int, tuple[object, StepFunction]] = {}
        config = durable_exec.RoleBasedOperationConfig[Any](
            model={}, event={}, capability={}, tool={}
        )
        super().__init__(namer=durable_exec.JournalOperationNamer(agent), config=config)

    def register(
        self, operation: Operation, *, name: str, config: Any
    ) -> tuple[_BoundOperation, Sequence[Callable[..., object]]]:
        """Return the caller of an operation, and build the schema of its result."""
        with suppress(ValidationError):
            operation.result_codec.load(None)
        return _BoundOperation(self, operation), ()

    def execution_attempt(self) -> int:
        """Return the number of the running attempt."""
        return fusee.current_step().attempt

    def tool_step(self, tool: Tool[Any]) -> StepFunction:
        """Return the step function of a tool, with the `@fusee.step` options of its function."""
        function = tool.function
        if id(function) not in self._tool_steps:
            _check_result_type(tool.name, function)
            step = step_function(**self._tool_options)
            if inspect.isroutine(function):
                # As with `functools.wraps`, the options pass on; the signature must not.
                vars(step).update(vars(function))
                for name in ("__wrapped__", "__signature__"):
                    vars(step).pop(name, None)
            self._tool_steps[id(function)] = (function, step)
        return self._tool_steps[id(function)][1]


def _function_tool(params: Any) -> Tool[Any] | None:
    """Return the tool of a call, if it is a function of a static toolset."""
    tool: Any = getattr(params, "tool", None)
    if not isinstance(getattr(tool, "toolset", None), FunctionToolset):
        return None
    found: Tool[Any] | None = tool.toolset.tools.get(tool.original_name or params.name)
    return found


def _check_result_type(tool: str, function: Callable[..., Any]) -> None:
    """Refuse a tool whose annotated result has no JSON, before the tool has its effect."""
    try:
        annotation = get_type_hints(function).get("return", Any)
        CODEC.prepare(annotation)
    except PydanticSchemaGenerationError as error:
        raise UserError(
            f"Fusee cannot record the result of the tool {tool!r}, so it does not call the tool. "
            "Return data that Pydantic can serialize, such as a dataclass or a model."
        ) from error
    except (NameError, TypeError):
        pass  # The result itself is still checked.


class _BoundOperation:
    """One kind of operation of one agent. Implements `BoundDurableOperation`."""

    def __init__(self, backend: Backend, operation: Operation) -> None:
        self.operation = operation
        self._backend = backend

    async def __call__(self, params: Any, *, config: object | None = None) -> Any:
        """Run the operation as a step, and return its result."""
        return await _Call(self._backend, self.operation, params).run()


class _Call:
    """One call of an operation. `run` is workflow code, and `attempt` is its step."""

    def __init__(self, backend: Backend, operation: Operation, params: Any) -> None:
        self._backend, self._operation = backend, operation
        self._name = step_name(backend.agent, operation.operation_id, getattr(params, "name", None))
        self._is_model = operation.config_role == "model"
        self._context_field = "ctx" if hasattr(params, "ctx") else "run_context"
        self._context: RunContext[Any] = getattr(params, self._context_field)
        sent, seen = HISTORIES.get((History(), History()))
        self._input = Input(params, sent)
        tool = _function_tool(params)
        is_call = isinstance(operation.operation_id, durable_exec.ToolsetCallToolId)
        self._step = backend.model_step if self._is_model else backend.other_step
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
        backend, live = self._backend, self._context
        context = {"deps": describe(live.deps, "deps", backend.shared, {}, for_journal=True)}
        if live.tool_call_id is not None:
            context["tool_call_id"] = live.tool_call_id
        token = _CALL.set(self)
        try:
            step = workflow_context().step(self._name, self._step, self._input.data, context)
        finally:
            _CALL.reset(token)
        try:
            result = await step
        except Exception as error:
            own = model_errors.model_error(error) if self._is_model else own_error(error)
            raise model_errors.with_http_class(own) from own.__cause__
        if "usage" in result:
            live.usage.incr(CODEC.load(RunUsage, result["usage"]))
        return self._operation.result_codec.load(result["value"])

    async def attempt(self, recorded: dict[str, Any], context: dict[str, Any]) -> dict[str, Any]:
        # Otherwise an event would go from this step straight into the workflow's loop.
        _UNIT_BODIES_RUN_HERE.set(None)
        copied = ContextCopy(self._context, context["deps"], self._backend.shared, self._messages)
        params = await self._input.for_attempt(recorded, SPEC)
        changes: dict[str, Any] = {self._context_field: copied.context}
        if isinstance(params, durable_exec.ModelRequestParams):
            copied.context.messages = params.messages
            if model_errors.has_own_retries(copied.context.model):
                changes["model_settings"] = {**(params.model_settings or {}), "max_retries": 0}
        before = self._captured()
        try:
            with durable_exec.durable_unit_scope():
                value = await self._operation.handler(dataclasses.replace(params, **changes))
        except Exception as error:
            if self._is_model:
                model_errors.fail_attempt(error)
            raise
        finally:
            if before and (changed := first_change(before, self._captured())):
                raise Unrecordable(
                    f"The step {self._name!r} changed {changed}. A replay does not call the step "
                    "again, so the change would be lost after a restart. Return the value instead, "
                    "or make the change in an async tool with durable=False."
                )
        usage = copied.finish(self._name)
        result = {"value": self._operation.result_codec.dump(value)}
        # The result of a capability's operation carries its usage already.
        if usage is not None and not isinstance(params, durable_exec.CapabilityOperationParams):
            result["usage"] = CODEC.dump(RunUsage, usage)
        return result

    def _captured(self) -> dict[str, Any]:
        if self._watched_function is None:
            return {}
        held, shared = captured(self._watched_function), self._backend.shared
        return fingerprints(
            {name: one for name, one in held.items() if not isinstance(one, shared)}
        )
