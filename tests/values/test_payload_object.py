"""`object` inside an annotation means the same as `Any`."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from fusee.base.errors import EncodeError
from fusee.base.run_rules import call_at_level
from fusee.values.codec.payload import codec_for


@dataclass
class Event:
    detail: object


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (list[object], [1, "a", None, [2.0], {"k": True}]),
        (dict[str, object], {"a": 1}),
        (Event, Event({"a": [1]})),
    ],
)
def test_a_nested_object_comes_back_except_in_runs_of_earlier_levels(annotation, value):
    codec = codec_for(annotation, where="the value")

    assert repr(codec.roundtrip(value)[1]) == repr(value)
    with pytest.raises(EncodeError, match="would not come back"):
        call_at_level(2, codec.roundtrip, value)
