"""The workflow's side of `ctx.await_completion(...)`."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar, cast

import msgspec
from msgspec.structs import replace

from fusee.base.durations import to_us
from fusee.base.errors import CompletionClosed, DecodeError
from fusee.base.names import check_name
from fusee.engine.commands.complete import CHECK_QUERY
from fusee.engine.ops.completion import answer_in, finish_start, with_answer
from fusee.engine.steps.step_options import StepOptions
from fusee.record.completion_token import SECRET_BYTES, CompletionInput, decode_input
from fusee.record.kinds import OpKind, Outcome
from fusee.sdk.op import Op, StepOp
from fusee.sdk.ops.later_calls import check_later_call
from fusee.sdk.step import StepSpec, positive_seconds, spec_of
from fusee.sdk.unawaited import track_op
from fusee.values.codec.parsed_json import rewrite_wide
from fusee.values.codec.payload import Codec, codec_for, register_classes
from fusee.values.codec.plan import JsonSource
lazy from fusee.engine.program import OpResult
lazy from fusee.sdk.activation import Activation
lazy from fusee.sdk.retry import Duration

T = TypeVar("T")

ROUTE = "/api/v1/completions/"
"""The path of the HTTP API at which a POST completes the token that follows it."""

_IN_CHECK = "the check of a completion's value"


@dataclass(frozen=True, repr=False)
class Completion(Generic[T]):
    """What the start function of `ctx.await_completion` receives, and passes on.

    Whoever has the token can complete the operation, so treat it like a password.

    Attributes:
        token: The argument of `engine.complete`, `engine.fail` and `engine.heartbeat`.
        url: The address to which a POST completes the operation, or None if the engine has no
            `public_url` setting.
    """

    token: str
    url: str | None = None

    def __repr__(self) -> str:
        return "Completion(...)"  # The token must not reach a log.


class Answer(msgspec.Struct, Generic[T], frozen=True):
    """What a start function returns to complete its operation at once: `return Answer(value)`.

    Attributes:
        value: The operation's result. It must have the type that `ctx.await_completion` was given.
    """

    value: T


register_classes(Completion, where="Completion")  # For start functions without annotations.


class CompletionOp[T](StepOp[T]):
    """A completion. The executor sees it as a call of its start function."""

    heartbeat_us = 0
    """See `PendingCompletion.heartbeat_us`."""
    finish = staticmethod(finish_start)

    def _read(self, arrival: OpResult) -> tuple[bool, Any]:
        if arrival.outcome is Outcome.TIMED_OUT:
            return True, TimeoutError(f"completion '{self.name}' was not completed in time")
        try:
            return super()._read(arrival)
        except DecodeError:
            if arrival.outcome is not Outcome.VALUE:
                raise
            # When the value was accepted, it may have met a constraint that depends on the clock.
            assert self.codec is not None, "a completion has a type"
            return False, self.codec.decode_from(JsonSource.DELIVERED_SIGNAL, arrival.payload)


def call_completion(
    activation: Activation,
    name: str,
    value_type: Any,
    start: Callable[..., object],
    *,
    timeout: Duration | None,
    heartbeat: Duration | None,
    options: StepOptions,
) -> Op[Any]:
    """Schedule a completion. Every argument is checked before anything is recorded."""
    check_name(name, what="name of a completion")
    codec = codec_for(value_type, where=f"the value of completion '{name}'")
    spec = _start_spec(start, codec)
    spec.signature.encode_call((Completion[Any](""),), {})
    if options.over(spec.options).read_only:
        raise ValueError(
            f"the start function of completion '{name}' hands out a token, so it cannot be"
            " read_only"
        )
    heartbeat_s = positive_seconds("heartbeat", heartbeat) or options.heartbeat_s
    machine, services = activation.machine, activation.services
    due_us = 0 if timeout is None else machine.until_us(to_us(timeout))
    given = CompletionInput(services.entropy(SECRET_BYTES), to_us(heartbeat_s or 0))

    check_later_call(activation, "ctx.await_completion")
    position = activation.schedule_call(OpKind.COMPLETION, name, given.encode(), due_us)
    if (recorded := machine.recorded_input(position)) is not None:
        given = decode_input(recorded)
    token = given.token(machine.facts.workflow_id, machine.facts.ordinal, position).text()
    url = None if services.public_url is None else services.public_url.rstrip("/") + ROUTE + token
    completion = Completion[Any](token, url)
    # These options of the context concern the token's holder, and not the start function.
    own = replace(options, heartbeat_s=None, on_cancel=None, read_only=None).over(spec.options)
    op: CompletionOp[Any] = CompletionOp(activation, position, name, spec, own, (completion,), {})
    if spec.is_transactional and recorded is not None:
        op.may_have_committed = True
    op.kind, op.codec, op.heartbeat_us = OpKind.COMPLETION, codec, given.heartbeat_us
    op.due_us = machine.recorded_due_us(position) or due_us
    activation.add_pending(op)
    if machine.history is None:
        track_op(activation.loop, op)
    return op


def check_value(activation: Activation, query_name: str, payload: bytes) -> None:
    """Raise `DecodeError` unless a value has the type that a pending completion has declared.

    Unknown fields are refused, so that a misspelled one does not silently take its default.
    """
    op = activation.pending.get(int(query_name.removeprefix(CHECK_QUERY)))
    if not isinstance(op, CompletionOp):
        raise CompletionClosed("the completion has ended")  # The caller looks up how.
    assert op.codec is not None, "a completion has a type"
    if rewrite_wide(op.codec.plan, payload) is not None:
        return
    # The type's validators run like a query's handler, so they may ask for `current_context()`.
    call = activation.queries.call_read_only
    call(op.codec.decode, (payload,), _IN_CHECK)
    call(op.codec.decode_from, (JsonSource.OPERATOR, payload), _IN_CHECK)


def _start_spec(start: Callable[..., object], codec: Codec) -> StepSpec:
    """Return the spec of a start function whose completion has values of `codec`."""
    own, spec = spec_of(start), object.__new__(StepSpec)
    for slot in StepSpec.__slots__:
        setattr(spec, slot, getattr(own, slot))
    spec.result = cast("Codec", _StartResult(codec))
    return spec


class _StartResult:
    """The codec of a start function's result. It keeps an `Answer`, and discards anything else."""

    __slots__ = ("_codec",)

    def __init__(self, codec: Codec) -> None:
        self._codec = codec

    def roundtrip(self, result: object) -> tuple[bytes, Answer[Any] | None]:
        """See `Codec`."""
        if not isinstance(result, Answer):
            return b"", None
        payload, value = self._codec.roundtrip(cast("Answer[Any]", result).value)
        return with_answer(payload), Answer(value)

    def encode(self, result: object) -> bytes:
        """See `Codec`."""
        return self.roundtrip(result)[0]

    def decode_stored(self, data: bytes) -> Answer[Any] | None:
        """See `Codec`."""
        payload = answer_in(data)
        return None if payload is None else Answer(self._codec.decode_stored(payload))
