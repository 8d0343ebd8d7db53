"""Recognize the empty values that a new field usually has as its default, in every language."""

from __future__ import annotations

from typing import Any

from fusee.record.codec.plan import class_of

_GO_ZERO_TIME = "0001-01-01T00:00:00Z"


def is_empty(value: Any) -> bool:
    """Return whether decoded JSON is null, false, zero or empty, or an object of such values."""
    if class_of(value) is dict:
        return all(map(is_empty, value.values()))
    return not value or value == _GO_ZERO_TIME


def adds_only_empty_fields(old: Any, new: Any) -> bool:
    """Return whether decoded JSON has an older value in its order, and else only empty fields."""
    kind = class_of(old)
    if kind is not class_of(new):
        return False
    if kind is list:
        return len(old) == len(new) and all(map(adds_only_empty_fields, old, new))
    if kind is not dict:
        return bool(old == new)
    return list(old) == [key for key in new if key in old] and all(
        adds_only_empty_fields(old[key], value) if key in old else is_empty(value)
        for key, value in new.items()
    )
