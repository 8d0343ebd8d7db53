"""Check and write values that a JSON parser has made, without a Python call for each item (PV-4).

Such a value has only JSON's own types, no NaN and no cycle. Four megabytes can hold two million
items, for which the plans would block the event loop for seconds.
"""

from __future__ import annotations

from gc import get_referents
from types import NoneType
from typing import TYPE_CHECKING, Any

from fusee.record.codec.containers import DictPlan, ListPlan, UnionPlan
from fusee.record.codec.exact import may_have_tag
from fusee.record.codec.plan import reachable
from fusee.record.codec.scalars import SCALAR_PLANS, write
from fusee.record.codec.tags import ANY

if TYPE_CHECKING:
    from fusee.record.codec.plan import Plan

_LEAVES = (ANY, *(SCALAR_PLANS[cls] for cls in (NoneType, bool, int, float, str)))


def is_deeper(value: Any, depth_max: int) -> bool:
    """Return whether a parsed value has an item inside more than `depth_max` containers."""
    level = [value]
    for _ in range(depth_max + 1):
        level = get_referents(*level)  # The items of all lists and dicts.
        if not level:
            return False
    return True


def write_parsed(value: Any) -> bytes | None:
    """Return the JSON of a parsed value, or None if it may have a key that a plan must escape."""
    data = write(value)
    return None if may_have_tag(data) else data


def has_only_json_types(plan: Plan) -> bool:
    """Return whether a plan reads JSON without tags as a value that `write_parsed` can write."""
    return all(map(_is_json_type, reachable(plan)))


def _is_json_type(plan: Plan) -> bool:
    if isinstance(plan, DictPlan):
        return plan.key_type is None
    return isinstance(plan, (ListPlan, UnionPlan)) or plan in _LEAVES
