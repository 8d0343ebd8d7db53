"""A step gets a caught error, or an object in a model's `Any` field, alike live and on replay."""

import enum
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import pydantic
import pytest

import fusee
from fusee.base.run_rules import call_at_level
from fusee.testing import Replayer
from fusee.values.codec.payload import codec_for
from fusee.values.codec.signature import step_signature


class Refused(Exception):
    def __init__(self, *, code: int) -> None:
        super().__init__(f"code {code}")
        self.code = code


class Kind(enum.Enum):
    FINAL = 1


@dataclass
class Problem:
    cost: Any


class Detail(pydantic.BaseModel):
    cost: Any = None


class Outcome(pydantic.BaseModel):
    error: Any = None
    detail: Detail | None = None


@fusee.step(retry=fusee.Retry(2, initial="1ms"))
async def publish() -> None:
    raise Refused(code=7)


async def typed(error: Exception | None) -> int:
    return error.__cause__.code


async def listed(errors: list[Exception]) -> int:
    return sum(error.code for error in errors)


async def untyped(fields) -> int:
    return fields["error"].code


async def in_model(outcome: Outcome) -> int:
    return outcome.error.code


@fusee.workflow
async def post(ctx: fusee.Context) -> list[int]:
    try:
        await ctx.step(publish)
    except fusee.RetriesExhausted as error:
        codes = [await ctx.step(typed, error), await ctx.step(listed, [error.__cause__])]
    try:
        raise Refused(code=8)
    except Refused as error:
        codes.append(await ctx.step(untyped, {"error": error}))
        codes.append(await ctx.step(in_model, Outcome(error=error)))
    return [*codes, await ctx.step(listed, [])]


def test_a_step_gets_a_caught_error_and_a_replay_passes_the_same(tmp_path):
    with fusee.Engine.open(tmp_path, workflows=[post], strict=True) as engine:
        assert engine.sync.run(post, "a") == [7, 7, 8, 8, 0]

    report = Replayer([post]).replay_dir(tmp_path)
    assert (report.same, report.different, report.changed_inputs) == (1, {}, {})


def test_the_record_of_an_error_does_not_depend_on_the_lines_of_the_workflow():
    signature, error = step_signature(untyped), Refused(code=1)
    payload, copied, _ = signature.snapshot_call((error,), {})

    with pytest.raises(Refused):
        raise error

    assert signature.encode_call((error,), {}) == payload
    recorded, _ = signature.decode_step_call(payload, {"fields": True})
    for (one,) in (copied, recorded, signature.copy_call(copied, {})[0]):
        assert (type(one), str(one), one.code) == (Refused, "code 1", 1)
        assert one is not error
        assert signature.encode_call((one,), {}) == payload


@pytest.mark.parametrize("function", [typed, untyped])
def test_a_run_below_level_8_still_has_an_error_refused(function):
    with pytest.raises(fusee.EncodeError, match="exception"):
        call_at_level(7, step_signature(function).snapshot_call, (ValueError(),), {})


def test_only_the_arguments_of_a_step_may_hold_an_error():
    codec = codec_for(Any, where="signal")
    with pytest.raises(fusee.EncodeError, match="raise it"):
        codec.encode(ValueError())
    with pytest.raises(fusee.DecodeError):
        codec.decode(step_signature(untyped).encode_call((ValueError(),), {}))


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        (Problem(Decimal("1.10")), {"cost": Decimal("1.10")}),
        ((Problem(Kind.FINAL), 2), ({"cost": 1}, 2)),
        ({"first": [Detail(cost=Problem(1))]}, {"first": [{"cost": {"cost": 1}}]}),
    ],
)
def test_an_unknown_class_in_an_any_field_arrives_as_plain_data(given, expected):
    codec, outcome = codec_for(Outcome, where="result"), Outcome(error=given)

    assert codec.roundtrip(outcome)[1].error == expected
    assert step_signature(in_model).snapshot_call((outcome,), {})[1][0].error == expected
    with pytest.raises(fusee.EncodeError):
        call_at_level(7, codec.encode, outcome)


def test_a_secret_and_a_subclass_in_a_typed_field_are_still_refused():
    class Wider(Detail):
        more: int = 0

    codec = codec_for(Outcome, where="result")
    for outcome in Outcome(error=Problem(pydantic.SecretStr("key"))), Outcome(detail=Wider()):
        with pytest.raises(fusee.EncodeError):
            codec.encode(outcome)
