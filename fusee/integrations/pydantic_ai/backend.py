"""The backend that binds each operation of an agent to a step function with its options."""

import inspect
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, get_type_hints

from pydantic import PydanticSchemaGenerationError, ValidationError
from pydantic_ai import Tool, UserError, durable_exec
lazy from pydantic_ai.models import Model

import fusee
from fusee.integrations.frameworks import MODEL_RETRY
from fusee.integrations.pydantic_ai.changes import ContextRules
from fusee.integrations.pydantic_ai.steps import Call, Operation, StepFunction, step_function
from fusee.integrations.pydantic_ai.values import CODEC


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

    streamed_request: Operation

    def __init__(
        self,
        agent: str,
        model: dict[str, Any],
        tools: dict[str, Any],
        rules: ContextRules,
        *,
        tokens: fusee.Stream[str] | None,
        models: Mapping[str, Model],
        long_chats: bool,
    ) -> None:
        self.agent, self.rules, self.tokens, self.models = agent, rules, tokens, models
        self.long_chats = long_chats
        self.is_local = fusee.current_context() is not None
        """Whether workflow code has built the agent, whose tools may then see its variables."""
        self.request_step = step_function(**model)
        # `RetryOnModelErrors` repeats neither a count of tokens nor a compaction.
        self.model_step = step_function(**model | {"retry": model["retry"] or MODEL_RETRY})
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
        kind = operation.operation_id
        if isinstance(kind, durable_exec.ModelRequestId) and kind.streaming:
            self.streamed_request = operation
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
    except NameError, TypeError:
        pass  # The result itself is still checked.


class _BoundOperation:
    """One kind of operation of one agent. Implements `BoundDurableOperation`."""

    def __init__(self, backend: Backend, operation: Operation) -> None:
        self.operation = operation
        self._backend = backend

    async def __call__(self, params: Any, *, config: object | None = None) -> Any:
        """Run the operation as a step, and return its result."""
        return await Call(self._backend, self.operation, params).run()
