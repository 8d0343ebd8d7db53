"""Search keys: which names and which values runs can be found by."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from fusee import SearchKey
from fusee.base.limits import ATTRIBUTES_MAX
from fusee.record.attributes import Attribute, AttributeKind
from fusee.sdk.ops.search import check_count


@pytest.mark.parametrize("name", ["status", "Held", "run", "parent", "NOT", "", "a b", "é", "1a"])
def test_names_that_a_query_could_not_say_are_refused(name: str) -> None:
    with pytest.raises(ValueError):
        SearchKey[str](name)


@pytest.mark.parametrize(
    ("key", "value", "kind", "kept"),
    [
        (SearchKey[str]("k"), "anna", AttributeKind.TEXT, "anna"),
        (SearchKey[list[str]]("k"), ["a", "b"], AttributeKind.LIST, ("a", "b")),
        (SearchKey[int]("k"), -(2**63), AttributeKind.NUMBER, -(2**63)),
        (SearchKey[float]("k"), 2, AttributeKind.NUMBER, 2.0),
        (SearchKey[bool]("k"), True, AttributeKind.BOOL, True),
        (
            SearchKey[datetime]("k"),
            datetime(1970, 1, 2, tzinfo=UTC),
            AttributeKind.TIME,
            86400 * 10**6,
        ),
    ],
)
def test_a_value_is_kept_with_its_kind(key: Any, value: Any, kind: int, kept: Any) -> None:
    attribute = key.set(value).attribute

    assert attribute == Attribute(kind, kept)
    assert type(attribute.value) is type(kept)
    assert attribute.shown == (value if not isinstance(value, list) else tuple(value))


@pytest.mark.parametrize(
    ("key", "value", "says"),
    [
        (SearchKey[str]("k"), 3, "takes str, not 3"),
        (SearchKey[str]("k"), "x" * 2049, "2049 bytes are over the limit"),
        (SearchKey[str]("k"), "a\0", "NUL"),
        (SearchKey[str]("k"), "\ud800", "surrogate"),
        (SearchKey[list[str]]("k"), ["x" * 1025, "y" * 1024], "over the limit"),
        (SearchKey[list[str]]("k"), [1], "takes str"),
        (SearchKey[int]("k"), True, "takes int"),
        (SearchKey[int]("k"), 2**63, "64 bits"),
        (SearchKey[float]("k"), float("nan"), "no number"),
        (SearchKey[float]("k"), 10**400, "64 bits"),
        (SearchKey[list[str]]("k"), [""] * 2049, "over the limit"),
        (SearchKey[bool]("k"), 1, "takes bool"),
        (SearchKey[datetime]("k"), datetime(2026, 1, 1), "no timezone"),
        (SearchKey("k"), "x", "has no type; write SearchKey"),
    ],
)
def test_a_value_that_cannot_be_found_again_is_refused(key: Any, value: Any, says: str) -> None:
    with pytest.raises((TypeError, ValueError), match=says):
        key.set(value)


def test_a_run_has_64_attributes_at_most() -> None:
    one = Attribute(AttributeKind.BOOL, True)

    check_count({str(n): one for n in range(ATTRIBUTES_MAX)})
    with pytest.raises(ValueError, match="at most 64"):
        check_count({str(n): one for n in range(ATTRIBUTES_MAX + 1)})
