"""A hook that raises stops the reading of a value, unless the record holds the whole instance."""

import json
import threading
from dataclasses import dataclass, field, make_dataclass
from pathlib import Path
from typing import Annotated, Any

import attrs
import msgspec
import pytest

import fusee
from fusee.base.run_rules import RULES, call_at_level
from fusee.testing import Replayer
from fusee.values.codec.exact import is_same_payload
from fusee.values.codec.payload import codec_for
from fusee.values.codec.plan import JsonSource
from fusee.values.codec.signature import step_signature


@dataclass
class Upload:
    path: Path
    size: int = field(init=False, default=0)

    def __post_init__(self) -> None:
        self.size = -1
        self.size = self.path.stat().st_size
        self.suffix = self.path.suffix


@dataclass
class LockedUpload(Upload):
    def __post_init__(self) -> None:
        super().__post_init__()
        self.lock = threading.Lock()


@attrs.define
class Checked:
    path: Path
    copies: int = attrs.field(default=1, validator=attrs.validators.gt(0))

    def __attrs_post_init__(self) -> None:
        self.path.stat()


@pytest.fixture
def scan(tmp_path):
    (tmp_path / "scan.pdf").write_text("12345")
    return tmp_path / "scan.pdf"


async def look_at(upload: Upload) -> Upload:
    return upload


async def store(upload: Upload) -> None:
    upload.path.unlink(missing_ok=True)


async def store_and_return(upload: Upload) -> Upload:
    await store(upload)
    return upload


@fusee.workflow
async def consume(ctx: fusee.Context, upload: Upload) -> str:
    stored = await ctx.step(look_at, upload)
    await ctx.step(store, upload)
    await ctx.step(store, stored)
    return f"{upload.size} {stored.size} {stored.suffix}"


def test_a_run_goes_on_with_the_stored_fields_and_a_warning(scan, tmp_path, caplog):
    with fusee.Engine.open(tmp_path / "data", workflows=[consume], strict=True) as engine:
        assert engine.sync.run(consume, "a", Upload(scan)) == "5 5 .pdf"

    assert "FileNotFoundError" in caplog.text
    assert "[hook-fails-on-read]" in caplog.text
    assert Replayer([consume]).replay_dir(tmp_path / "data").same == 1


@pytest.mark.parametrize("pool", [None, "p"])
def test_a_new_result_that_its_hook_rejects_fails_the_step(scan, pool):
    @fusee.workflow
    async def returns(ctx: fusee.Context, upload: Upload) -> None:
        await ctx.options(pool=pool).step(store_and_return, upload)

    with fusee.Engine.open(":memory:", workflows=[returns], strict=False) as engine:
        engine.serve("p", steps=[store_and_return])
        with pytest.raises(fusee.WorkflowFailed, match="No such file"):
            engine.sync.run(returns, "a", Upload(scan))


@pytest.mark.parametrize("cls", [Upload, Checked])
def test_validators_and_constraints_do_not_keep_such_a_value_from_being_read(scan, cls):
    codec = codec_for(Annotated[list[cls], msgspec.Meta(max_length=1)], where="result")
    value = [cls(scan)]
    payload = codec.encode(value)
    with pytest.raises(fusee.EncodeError):
        codec.roundtrip(value * 2)

    scan.unlink()

    assert codec.decode(payload) == value


def test_the_validators_of_attrs_still_check_input(scan):
    codec, value = codec_for(Checked, where="signal"), Checked(scan)
    object.__setattr__(value, "copies", 0)

    with pytest.raises(fusee.DecodeError, match="copies"):
        codec.decode(codec.encode(value))
    assert codec.decode_stored(codec.encode(value)) == value


def test_json_from_outside_and_older_records_are_validated(scan):
    codec = codec_for(Upload, where="signal")
    own, older = codec.encode(Upload(scan)), call_at_level(7, codec.encode, Upload(scan))
    scan.unlink()

    for payload in (older, json.dumps({"path": str(scan), "size": 5}).encode()):
        with pytest.raises(fusee.DecodeError, match="No such file"):
            codec.decode_stored(payload)
    with pytest.raises(fusee.DecodeError, match="No such file"):
        codec.decode_from(JsonSource.OPERATOR, own)
    assert is_same_payload(older, own, RULES[7]), "a start may be repeated across the upgrade"


@pytest.mark.parametrize("fields", [[], [("size", int, 0), ("pages", int, 0)], [("bytes", int, 0)]])
def test_a_class_with_other_fields_needs_its_hook(scan, fields):
    hook = {"__post_init__": lambda self: self.path.stat()}
    changed = make_dataclass("Upload", [("path", Path), *fields], namespace=hook)
    payload = codec_for(Upload, where="result").encode(Upload(scan))
    scan.unlink()

    with pytest.raises(fusee.DecodeError, match="No such file"):
        codec_for(changed, where="result").decode_stored(payload)


def test_an_attribute_that_was_not_stored_needs_the_hook(scan):
    codec = codec_for(LockedUpload, where="result")
    payload = codec.encode(LockedUpload(scan))
    scan.unlink()

    with pytest.raises(fusee.DecodeError, match="No such file"):
        codec.decode_stored(payload)


def test_the_marks_are_left_out_of_a_value_that_fits_only_without_them(scan):
    async def count(uploads: list[Upload]) -> Any: ...

    value = [Upload(scan)] * 3
    older = call_at_level(7, codec_for(list[Upload], where="result").encode, value)
    codec = codec_for(list[Upload], where="result", limit=len(older))
    assert codec.encode(value) == older
    assert codec.roundtrip(value) == (older, value)

    call = call_at_level(7, step_signature(count).encode_call, (value,), {})
    signature = type(step_signature(count))(count, skip_first=False, limit=len(call))
    assert signature.encode_call((value,), {}) == call
