"""From format level 8 on, the patch of a model is in proportion to what pydantic's JSON lacks."""

import enum
from collections import defaultdict
from decimal import Decimal
from typing import Any

import pydantic
import pytest

from fusee.base.run_rules import RULES, call_at_level
from fusee.values.codec.exact import is_same_payload
from fusee.values.codec.payload import codec_for

TEXT = "x" * 50_000


class Origin(enum.StrEnum):
    MANUAL = "manual"


class Call(pydantic.BaseModel):
    context: dict[str, Any]


@pytest.mark.parametrize(
    "context",
    [
        {"alerts": [TEXT], "origin": Origin.MANUAL},
        {"alerts": [TEXT, Decimal("1.10"), Origin.MANUAL]},
        {"alerts": (TEXT, (1, Decimal(2)))},
        {"alerts": {1: TEXT, 2: (TEXT,)}},
        {"alerts": defaultdict(list, first=[TEXT])},
    ],
)
def test_a_large_value_is_stored_once_and_comes_back_as_below_level_8(context):
    codec, call = codec_for(Call, where="result"), Call(context=context)

    payload, copy = codec.roundtrip(call)
    earlier, earlier_copy = call_at_level(7, codec.roundtrip, call)

    assert len(payload) < len(call.model_dump_json()) + 300
    assert earlier.count(TEXT.encode()) == 2 * payload.count(TEXT.encode())
    assert repr(copy) == repr(earlier_copy)
    assert is_same_payload(earlier, payload, RULES[7]), "a start may be repeated across the upgrade"
    assert not is_same_payload(earlier, payload.replace(b"xx", b"y", 1), RULES[7])
