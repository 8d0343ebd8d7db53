"""A stored value that lacks a field gets a warning, if each replay would fill it differently."""

import dataclasses
from datetime import date, datetime
from typing import Any
from uuid import uuid4

import attrs
import msgspec
import pydantic
import pytest

from fusee.loop.install import install_run_semantics
from fusee.values.codec import varying_defaults
from fusee.values.codec.payload import codec_for

CLASSES = {
    "model": lambda f: pydantic.create_model("Order", ref=(Any, pydantic.Field(default_factory=f))),
    "dataclass": lambda f: dataclasses.make_dataclass(
        "Order", [("ref", Any, dataclasses.field(default_factory=f))]
    ),
    "Struct": lambda f: msgspec.defstruct(
        "Order", [("ref", Any, msgspec.field(default_factory=f))]
    ),
    "attrs": lambda f: attrs.make_class("Order", {"ref": attrs.field(factory=f, type=Any)}),
}
VARYING = [uuid4, datetime.now, date.today, lambda: uuid4().hex]


@pytest.mark.parametrize("make", CLASSES.values(), ids=CLASSES)
@pytest.mark.parametrize("factory", [*VARYING, list, dict[str, int], lambda: ["new"]])
def test_only_a_missing_field_that_varies_gets_one_warning(make, factory, caplog, monkeypatch):
    monkeypatch.setattr(varying_defaults, "_varies", {})
    install_run_semantics()
    codec = codec_for(dict[int, list[make(factory) | None]], where="a test")

    def replay(data):
        codec.review(codec.decode(data), data)

    replay(b'{"1":[{"ref":1},null]}')
    assert not caplog.text

    for _ in range(2):
        replay(b'{"1":[{},null]}')
    assert caplog.text.count("a test: the stored value lacks Order.ref") == (factory in VARYING)
