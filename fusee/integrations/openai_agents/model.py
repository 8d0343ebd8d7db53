"""Runs each request of a model as a step.

The step's arguments are the instructions and the history, or with `long_chats` their digest. It
alone retries the request. The events of a streamed request reach workflow code when the step has
ended, with adjacent deltas joined; the live text goes to a `fusee.Stream`.

With `tokens=`, `Runner.run` asks the provider to include the usage in its stream, unless
`include_usage` is False. If the provider refuses that, the request is repeated without it.
"""

# pyright: reportPrivateUsage=false

import asyncio
import copy
import dataclasses
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable
from contextlib import aclosing
from functools import partial
from importlib import import_module
from typing import Any, cast

import openai
from agents import (
    AgentsException,
    FunctionTool,
    HostedMCPTool,
    ItemHelpers,
    Model,
    ModelBehaviorError,
    ModelProvider,
    ModelResponse,
    ModelRetryAdviceRequest,
    ModelSettings,
    OpenAIResponsesWSModel,
    ProgrammaticToolCallingTool,
    Usage,
)
from agents import usage as sdk_usage
from agents.models._openai_retry import get_openai_retry_advice
from agents.run_internal.model_retry import apply_retry_attempt_usage
from openai.types.responses import ResponseOutputItem, ResponseStreamEvent
from pydantic import BaseModel
from pydantic_core import to_jsonable_python

import fusee
from fusee.integrations.frameworks import diagnose, is_transient_status, own_error, retry_after
from fusee.integrations.long_chats import call_request, digest_of, is_digest, may_name_option
from fusee.integrations.openai_agents.order import Batch, workflow_context
from fusee.integrations.openai_agents.retry_policy import RetryPolicy
from fusee.integrations.openai_agents.scope import DurabilityError, Scope
from fusee.integrations.openai_agents.time_limit import TimeLimit
from fusee.integrations.openai_agents.tools import prepare_tools
from fusee.integrations.openai_agents.values import adapter_for, too_large

_LAST_EVENTS = ("response.completed", "response.incomplete", "response.failed", "error")
_DETAILS = ("request_id", "raw_usage", "checkpoint_reason", "end_turn")
"""The optional fields of a `ModelResponse`."""
_HIDDEN = ("_request_id", sdk_usage._RAW_USAGE_ATTRIBUTE, sdk_usage._REQUEST_WITHOUT_USAGE_ATTR)
"""The attributes that the SDK's models add to the response of an event."""
_ASKED = "asked"
"""The key of a prompt's digest in a step's input, and of the stamp in its result; see `Batch`."""
_CAUSES_MAX = 8
_USAGE = adapter_for(Usage)


class StepProvider(ModelProvider):
    """Looks models up with the caller's provider, and makes steps of their requests."""

    def __init__(self, scope: Scope) -> None:
        self.scope = scope

    def get_model(self, model_name: str | None) -> Model:
        """Return the model of a name."""
        return StepModel(self.scope.config.model_provider.get_model(model_name), self.scope)


class StepModel(Model):
    """A model as workflow code uses it."""

    def __init__(self, model: Model, scope: Scope) -> None:
        if isinstance(model, OpenAIResponsesWSModel):
            raise DurabilityError(
                "a model's WebSocket would not survive a restart; use HTTP in a workflow"
            )
        self._model, self._scope = model, scope

    def get_default_model_settings(self) -> ModelSettings | None:
        """Return the model's own defaults."""
        return self._model.get_default_model_settings()

    def _get_request_settings(self, settings: ModelSettings, **request: Any) -> ModelSettings:
        return self._model._get_request_settings(settings, **request)

    def _supports_default_prompt_cache_key(self) -> bool:
        return bool(getattr(self._model, "_supports_default_prompt_cache_key", bool)())

    def get_live_input_mode(self) -> Any:
        """Return how the model takes input during a request."""
        return self._model.get_live_input_mode()

    async def get_response(self, *args: Any, **kwargs: Any) -> ModelResponse:
        """Return the recorded response of a step."""
        response = _load_response(await self._step(*args, **kwargs, with_events=False))
        self._number_calls(response.output)
        return response

    async def stream_response(self, *args: Any, **kwargs: Any) -> AsyncIterator[Any]:
        """Yield the recorded events of a step."""
        events = list(_load_events(await self._step(*args, **kwargs, with_events=True)))
        self._number_calls(_output_of(events))
        for event in events:
            yield event

    def _number_calls(self, output: list[Any]) -> None:
        ids = filter(None, (getattr(item, "call_id", None) for item in output))
        self._scope.calls = {call_id: index for index, call_id in enumerate(ids)}

    async def _step(
        self,
        system_instructions: str | None,
        input: Any,
        model_settings: ModelSettings,
        tools: list[Any],
        output_schema: Any,
        handoffs: list[Any],
        tracing: Any,
        *,
        with_events: bool,
        **conversation: Any,
    ) -> dict[str, Any]:
        ctx, scope = workflow_context(), self._scope
        await scope.wait_in_order()
        if scope.model_timeout is not None:
            model_settings = dataclasses.replace(model_settings, timeout=scope.model_timeout)
        prepare_tools(tool for tool in tools if not isinstance(tool, FunctionTool))
        definitions = (model_settings, tools, output_schema, handoffs, tracing)
        policy = RetryPolicy(scope.model_retry, is_stream=with_events)
        given = {key: value for key, value in conversation.items() if value is not None}
        if scope.prompt is not None:
            given[_ASKED] = scope.prompt
        request = _Request(
            self._model,
            definitions,
            scope.options.tokens,
            with_events,
            policy,
            TimeLimit(scope.model_timeout, policy) if scope.model_timeout else None,
            getattr(scope.options.model["retry"], "attempts", 1),
            scope.batch,
            (system_instructions, input, given),
        )
        name = f"{scope.agent.name}.model"
        step = partial(ctx.options(**scope.options.model).step, name, request.send)
        try:
            operation = call_request(
                ctx,
                partial(request.call_whole, step),
                partial(request.call_with_digest, step),
                long_chats=scope.options.long_chats,
            )
        except fusee.PayloadTooLarge as error:
            largest = _largest_item(request.arguments[1])
            what = f"the request of agent '{scope.agent.name}' to its model{largest}"
            advice = "set long_chats=True, or " if may_name_option(error) else ""
            raise too_large(what, error, advice=advice) from None
        try:
            record: dict[str, Any] = await operation
        except fusee.PayloadTooLarge as error:
            if "_Request" not in error.where:
                raise
            raise too_large(f"the model's answer to agent '{scope.agent.name}'", error) from None
        except (fusee.RetriesExhausted, fusee.NonRetryable) as error:
            own = own_error(error)
            if type(own) is fusee.NonRetryable and own.__cause__ is not None:
                own = own.__cause__
        else:
            if scope.batch.is_for_another(record.pop(_ASKED, None), scope.prompt):
                raise DurabilityError(
                    f"the recorded answer of '{name}' belongs to a parallel run of that agent, "
                    "because the code now starts them in another order; restore the order, and do "
                    "not loop over a set"
                )
            return record
        raise own


@dataclasses.dataclass
class _Request:
    """What the step of a request needs, and the journal cannot hold."""

    model: Model
    definitions: tuple[ModelSettings, list[Any], Any, list[Any], Any]
    tokens: fusee.Stream[str] | None
    with_events: bool
    policy: RetryPolicy
    time_limit: TimeLimit | None
    attempts: int | None
    batch: Batch
    arguments: tuple[str | None, Any, dict[str, Any]]
    """Those of `send`, as this load of the run has built them. They replace a recorded digest."""

    def call_whole(self, step: Callable[..., fusee.Op[Any]]) -> fusee.Op[Any]:
        """Call the step with the request as its input."""
        try:
            return step(*self.arguments)
        except fusee.EncodeError:  # The client also accepts its own classes in place of dicts.
            data = to_jsonable_python(self.arguments[1:], fallback=list, exclude_none=True)
            self.arguments = (self.arguments[0], data[0], data[1])
            return step(*self.arguments)

    def call_with_digest(self, step: Callable[..., fusee.Op[Any]]) -> fusee.Op[Any]:
        """Call the step with the request's digest as its input."""
        self.arguments = copy.deepcopy(self.arguments)  # Workflow code may change the history.
        return step(None, digest_of(self.arguments), {})

    async def send(
        self, instructions: str | None, input: Any, conversation: dict[str, Any]
    ) -> dict[str, Any]:
        """Make one attempt, and return the record of its answer."""
        if is_digest(input):  # Each attempt gets a copy, because a model may change its input.
            instructions, input, conversation = copy.deepcopy(self.arguments)
        rest: dict[str, Any] = dict.fromkeys(("previous_response_id", "conversation_id", "prompt"))
        rest |= conversation
        stamp = self.batch.stamp(rest.pop(_ASKED, None))
        time_limit = self.time_limit
        if time_limit and time_limit.remaining() <= 0:
            await self._expire(time_limit, rest)
        limit = asyncio.timeout(time_limit.remaining() if time_limit else None)
        try:
            async with limit:
                record = await self._ask(instructions, input, rest)
        except fusee.FuseeError, fusee.RetryAfter, fusee.NonRetryable:
            raise
        except Exception as error:
            if time_limit and limit.expired():
                raise await self._expire(time_limit, rest) from None
            is_transient, delay = self._advice(error)
            if not (is_transient or (self._may_repeat(rest) and await self.policy.repeats(error))):
                raise fusee.NonRetryable(f"{type(error).__name__}: {error}") from error
            if delay is not None:
                is_last = fusee.current_step().attempt == self.attempts
                if time_limit and not is_last and delay >= time_limit.remaining():
                    await self._expire(time_limit, rest)
                raise retry_after(delay, error) from error
            raise
        if self.policy.retries and "usage" in record:
            usage = _USAGE.validate_python(record["usage"])
            usage = apply_retry_attempt_usage(usage, self.policy.retries)
            record["usage"] = _USAGE.dump_python(usage, mode="json")
        return record if stamp is None else record | {_ASKED: stamp}

    async def _expire(self, time_limit: TimeLimit, rest: dict[str, Any]) -> Exception:
        return await time_limit.expire(may_repeat=self._may_repeat(rest))

    def _may_repeat(self, rest: dict[str, Any]) -> bool:
        # Like the SDK, do not repeat a request that may have advanced a stored conversation.
        is_stateful = rest["previous_response_id"] or rest["conversation_id"]
        return not (is_stateful or self._has_effects())

    def _has_effects(self) -> bool:
        hosted = (HostedMCPTool, ProgrammaticToolCallingTool)
        return any(isinstance(tool, hosted) for tool in self.definitions[1])

    async def _ask(
        self, instructions: str | None, input: Any, rest: dict[str, Any]
    ) -> dict[str, Any]:
        settings, others = self.definitions[0], self.definitions[1:]
        if self.with_events:
            source = self.model.stream_response(instructions, input, settings, *others, **rest)
            return _dump_events(await self._read(source))
        if self.tokens is None or _overrides_only_get_response(self.model):
            response = await self.model.get_response(instructions, input, settings, *others, **rest)
            if self.tokens is not None:
                for text in filter(None, map(ItemHelpers.extract_text, response.output)):
                    await self.tokens.write(text)
            return _dump_response(response)
        # Only `tokens=` makes a stream of this request, which must not cost the caller its usage.
        if settings.include_usage is None:
            asking = dataclasses.replace(settings, include_usage=True)
            source = self.model.stream_response(instructions, input, asking, *others, **rest)
            try:
                return _dump_response(_response_of(await self._read(source), asking))
            except Exception as error:
                if not _refuses_usage(error):
                    raise
        source = self.model.stream_response(instructions, input, settings, *others, **rest)
        response = _response_of(await self._read(source), settings)
        if settings.include_usage is None:
            diagnose(
                "agent-usage-incomplete",
                "the provider refuses `stream_options`, so with `tokens=` it may report no usage;"
                " leave out `tokens=` if you depend on the usage",
            )
        return _dump_response(response)

    async def _read(self, source: AsyncIterator[Any]) -> list[Any]:
        """Write the text of a stream of events to the readers, and return the events."""
        events: list[Any] = []
        deltas: list[list[str]] = []
        async with aclosing(cast("AsyncGenerator[Any]", source)):
            async for event in source:
                if self.tokens is not None and event.type == "response.output_text.delta":
                    await self.tokens.write(event.delta)
                if not events or not _continues(events[-1], event):
                    events.append(event)
                    deltas.append([])
                deltas[-1].append(getattr(event, "delta", ""))
        if not any(event.type in _LAST_EVENTS for event in events):
            cause = ConnectionError("the stream ended early")
            raise ModelBehaviorError("the model's stream ended without a response") from cause
        return [
            event.model_copy(update={"delta": "".join(texts)}) if len(texts) > 1 else event
            for event, texts in zip(events, deltas, strict=True)
        ]

    def _advice(self, error: Exception) -> tuple[bool, float | None]:
        """Return whether another attempt may succeed, and the delay that the provider asks for."""
        status, code = getattr(error, "status_code", None), getattr(error, "code", None)
        if status != 429 and self._has_effects():
            return False, None  # The provider may have called a tool.
        if code in ("insufficient_quota", "conversation_locked"):
            return code == "conversation_locked", None
        question = ModelRetryAdviceRequest(error, fusee.current_step().attempt, stream=False)
        advice = self.model.get_retry_advice(question) or get_openai_retry_advice(question)
        delay = advice.retry_after if advice else None
        if advice is not None and advice.suggested is not None:
            return advice.suggested, delay
        return is_transient_status(status) if isinstance(status, int) else _broke_off(error), delay


def _refuses_usage(error: Exception) -> bool:
    """Return whether a provider may have refused the option that adds the usage to a stream."""
    if not (isinstance(error, openai.APIStatusError) and error.status_code in (400, 422)):
        return False
    return "stream_options" in str(error) or error.request.url.path.endswith("/chat/completions")


def _overrides_only_get_response(model: Model) -> bool:
    """Return whether a streamed request would bypass code that `Runner.run` normally calls."""
    owners: list[Any] = [model, *type(model).__mro__]
    return any("get_response" in vars(x) and "stream_response" not in vars(x) for x in owners)


def _largest_item(input: Any) -> str:
    """Return a clause that names the tool whose result is the largest item of a history, if any."""
    items: list[Any] = [item for item in input if type(item) is dict]
    call_id = max(items, key=lambda item: len(str(item))).get("call_id") if items else None
    for item in items:
        if call_id and item.get("call_id") == call_id and "name" in item:
            return f", whose largest item is from tool '{item['name']}',"
    return ""


def _broke_off(error: BaseException | None) -> bool:
    """Return whether a connection failed, or the provider reported an error within a stream."""
    for _ in range(_CAUSES_MAX):
        if error is None:
            break
        # The SDK works with two HTTP libraries, which use the same name.
        is_transport = any(cls.__name__ == "TransportError" for cls in type(error).__mro__)
        if is_transport or isinstance(error, ConnectionError | TimeoutError):
            return True
        if type(error) is openai.APIError:
            return error.type == "server_error" or error.code == "server_error"
        error = error.__cause__ if isinstance(error, AgentsException | openai.APIError) else None
    return False


def _continues(first: Any, event: Any) -> bool:
    """Return whether an event is the next piece of the same text."""
    place = ("type", "item_id", "output_index", "content_index", "summary_index")
    return (
        isinstance(getattr(event, "delta", None), str)
        and not getattr(event, "logprobs", None)
        and not event.type.startswith("response.audio.delta")
        and all(getattr(first, name, None) == getattr(event, name, None) for name in place)
    )


def _response_of(events: list[Any], settings: ModelSettings) -> ModelResponse:
    """Return the response that a stream has delivered."""
    last = next(event for event in reversed(events) if event.type in _LAST_EVENTS)
    decision = _decision_of(last)
    if last.type != "response.completed" and not decision.get("checkpoint_reason"):
        raise ModelBehaviorError(f"the model's stream ended with {last.type}")
    response = last.response
    raw_usage = getattr(response, sdk_usage._RAW_USAGE_ATTRIBUTE, None)
    return _new_response(
        output=_output_of(events),
        usage=_usage_of(response),
        response_id=None if response.id == "__fake_id__" else response.id,
        request_id=getattr(response, "_request_id", None),
        raw_usage=raw_usage if settings.preserve_raw_usage else None,
        **decision,
    )


def _output_of(events: list[Any]) -> list[Any]:
    last = next(event for event in reversed(events) if event.type in _LAST_EVENTS)
    done = [event.item for event in events if event.type == "response.output_item.done"]
    return getattr(getattr(last, "response", None), "output", None) or done


def _decision_of(event: Any) -> dict[str, Any]:
    """Return the arguments with which a model has called `with_turn_decision`."""
    control = getattr(event, "_agents_control", None)
    return _present(control, ("checkpoint_reason", "end_turn"))


def _usage_of(response: Any) -> Usage:
    if response.usage:
        return sdk_usage._response_usage_to_usage(response.usage)
    return Usage(requests=int(getattr(response, sdk_usage._REQUEST_WITHOUT_USAGE_ATTR, 0)))


def _present(value: Any, names: Iterable[str]) -> dict[str, Any]:
    return {name: one for name in names if (one := getattr(value, name, None)) is not None}


def _dump(value: Any) -> Any:
    if not isinstance(value, BaseModel):
        return value
    return value.model_dump(mode="json", by_alias=True, exclude_unset=True, warnings=False)


_new_response: Callable[..., ModelResponse] = getattr(
    ModelResponse, "_from_provider_output", ModelResponse
)


def _dump_response(response: ModelResponse) -> dict[str, Any]:
    ordered: Any = getattr(response, "_ordered_output", lambda: response.output)()
    return {
        "output": [_dump(item) for item in ordered],
        "usage": _USAGE.dump_python(response.usage, mode="json", warnings=False),
        "response_id": response.response_id,
        **_present(response, _DETAILS),
    }


class _Reader(openai.BaseModel):
    """Its `construct` is the client's own reader, which accepts unknown fields and kinds."""

    item: ResponseOutputItem
    event: ResponseStreamEvent


def _load_response(record: dict[str, Any]) -> ModelResponse:
    output = [_Reader.construct(item=item).item for item in record["output"]]
    usage = _USAGE.validate_python(record["usage"])
    return _new_response(**record | {"output": output, "usage": usage})


def _dump_events(events: list[Any]) -> dict[str, Any]:
    record: dict[str, Any] = {"events": [_dump(event) for event in events]}
    for event in events:
        if event.type in _LAST_EVENTS and hasattr(event, "response"):
            record["usage"] = _USAGE.dump_python(_usage_of(event.response), mode="json")
            record["hidden"] = _present(event.response, _HIDDEN)
            record["decision"] = _decision_of(event)
    return record


def _load_events(record: dict[str, Any]) -> Iterable[Any]:
    for data in record["events"]:
        event: Any = _Reader.construct(event=data).event
        if data["type"] in _LAST_EVENTS and "response" in data:
            for name, value in record["hidden"].items():
                object.__setattr__(event.response, name, value)
            if event.response.usage:
                usage = _USAGE.validate_python(record["usage"])
                sdk_usage._attach_normalized_usage(event.response.usage, usage)
            if record["decision"]:
                event = Model.with_turn_decision(event, **record["decision"])
        yield event


def build_schemas() -> None:
    """Do now what the client would do during its first request, which blocks the loop."""
    for api in ("chat", "responses"):
        import_module(f"openai.resources.{api}")
    text: Any = {"type": "output_text", "text": "", "annotations": []}
    message = {"type": "message", "id": "", "role": "assistant", "status": "completed"}
    call = {"type": "function_call", "call_id": "", "name": "", "arguments": ""}
    output = [{**message, "content": [text]}, call]
    _dump_response(_load_response({"output": output, "usage": {}, "response_id": None}))
    response = {
        "output": output,
        "tools": [{"type": "function", "name": ""}],
        "tool_choice": "auto",
    }
    events = [
        {"type": "response.created", "response": response},
        {"type": "response.in_progress", "response": response},
        {"type": "response.content_part.added", "part": text},
        {"type": "response.output_item.added", "item": call},
        {"type": "response.output_item.done", "item": call},
        {"type": "response.completed", "response": response},
    ]
    _dump_events(list(_load_events({"events": events, "hidden": {}, "decision": {}})))
