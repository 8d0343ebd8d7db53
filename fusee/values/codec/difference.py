"""Compare the input of a repeated call with the recorded one.

Callers often repeat a call across a deploy, which may have added a field. In every language, the
default of a new field is usually empty.
"""

from enum import IntEnum
from typing import Any

import msgspec

from fusee.base.language import is_host
from fusee.base.run_rules import RunRules
from fusee.values.codec.exact import is_same_payload, plain_payload
from fusee.values.codec.plan import class_of

_GO_ZERO_TIME = "0001-01-01T00:00:00Z"


class Difference(IntEnum):
    """How the inputs of two calls with the same ID differ. Only `NONE` is false."""

    NONE = 0
    UNPROVEN = 1
    """One has further fields, which may be new defaults, or its items in another order. JSON tells
    neither a field from the key of a map nor a set from a list, so the engine reports this. It
    proves no mistake, so the engine refuses nothing."""
    OTHER = 2


def difference_of(
    recorded: bytes,
    given: bytes,
    rules: RunRules,
    *,
    has_arguments: bool = False,
    spans_deploy: bool = False,
) -> Difference:
    """Compare two inputs. An argument is no field, because the caller has chosen to pass it.

    With `spans_deploy`, further fields need not be empty.
    """
    if is_same_payload(recorded, given, rules):
        return Difference.NONE
    try:
        if not rules.stores_exact_values:
            given = plain_payload(given)
        old, new = msgspec.json.decode(recorded), msgspec.json.decode(given)
        if has_arguments and len(old) != len(new):
            return Difference.OTHER
        if is_host():  # Java and Rust order a set or a map differently in each process.
            old, new = _sorted(old), _sorted(new)
        if _only_adds_fields(old, new, spans_deploy) or _only_adds_fields(new, old, spans_deploy):
            return Difference.UNPROVEN
    except TypeError, ValueError, RecursionError:
        pass
    return Difference.OTHER


def is_empty(value: Any) -> bool:
    """Return whether decoded JSON is null, false, zero or empty, or an object of such values."""
    if class_of(value) is dict:
        return all(map(is_empty, value.values()))
    return not value or value == _GO_ZERO_TIME


def _sorted(value: Any) -> Any:
    if class_of(value) is dict:
        return {key: _sorted(value[key]) for key in sorted(value)}
    return sorted(map(_sorted, value), key=repr) if class_of(value) is list else value


def _only_adds_fields(old: Any, new: Any, allows_any: bool) -> bool:
    """Return whether decoded JSON has an older value in its order, and else only further fields."""
    kind = class_of(old)
    if kind is not class_of(new):
        return False
    if kind is list:
        pairs = zip(old, new, strict=False)
        return len(old) == len(new) and all(_only_adds_fields(*two, allows_any) for two in pairs)
    if kind is not dict:
        return bool(old == new)
    return list(old) == [key for key in new if key in old] and all(
        _only_adds_fields(old[key], item, allows_any)
        if key in old
        else allows_any or is_empty(item)
        for key, item in new.items()
    )
