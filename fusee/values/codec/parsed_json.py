"""Check and write JSON from outside, without a Python call or a list for each item (PV-4).

Four megabytes can hold a million arrays. A plan would block the event loop for seconds, and so
would the garbage collector, which visits each list again and again. It soon stops tracking a tuple
of scalars, so JSON that is only checked and written again is parsed into tuples.
"""

from collections.abc import Callable
from functools import lru_cache, reduce
from gc import get_referents
from types import GenericAlias, NoneType
from typing import Any, Final

import msgspec

from fusee.base.limits import KIB, WEB_NESTING_MAX
from fusee.values.codec.containers import DictPlan, ListPlan, UnionPlan
from fusee.values.codec.exact import may_have_tag
from fusee.values.codec.scalars import SCALAR_PLANS, write
from fusee.values.codec.source import NotSimple, require
from fusee.values.codec.tags import ANY
lazy from fusee.values.codec.plan import Plan

WIDE_BYTES_MIN: Final = 64 * KIB
"""Smaller JSON is not worth building a decoder."""
_TUPLE_DEPTH: Final = 7
"""Deeper arrays become lists. msgspec has no recursive unions, so each level doubles the type."""
_SCALARS: dict[Plan, Any] = {SCALAR_PLANS[cls]: cls for cls in (NoneType, bool, int, float, str)}


def parse(data: bytes) -> Any:
    """Like `msgspec.json.decode`, but the arrays of a large text may be tuples."""
    decode = _decoder_of(ANY) if len(data) >= WIDE_BYTES_MIN else None
    return msgspec.json.decode(data) if decode is None else decode(data)


def is_too_deep(value: Any) -> bool:
    """Return whether a parsed value has an item inside more than `WEB_NESTING_MAX` containers."""
    level = [value]
    for _ in range(WEB_NESTING_MAX + 1):
        level = get_referents(*level)  # The items of all containers.
        if not level:
            return False
    return True


def rewrite_wide(plan: Plan, data: bytes) -> bytes | None:
    """Return the payload of the value that a large JSON text stands for.

    Return None if the plan must decide: for a text that is small, has a tag or does not fit, and
    for a plan with other types than JSON's own.
    """
    if len(data) < WIDE_BYTES_MIN or (decode := _decoder_of(plan)) is None:
        return None
    try:
        value = decode(data)
        if is_too_deep(value):
            return None
        payload = write(value)
    except msgspec.MsgspecError, ValueError, RecursionError:
        return None
    return None if may_have_tag(payload) else payload


@lru_cache(maxsize=64)
def _decoder_of(plan: Plan) -> Callable[[bytes], Any] | None:
    try:
        return msgspec.json.Decoder(_type_of(plan, _TUPLE_DEPTH)).decode
    except NotSimple, TypeError:
        return None


def _type_of(plan: Plan, depth: int) -> Any:
    """Return the annotation of a plan with tuples in place of lists. Raises `NotSimple`."""
    require(plan.native and not plan.constrained)
    if plan is ANY:
        if depth <= 0:
            return Any
        item = _type_of(ANY, depth - 1)
        containers = GenericAlias(tuple, (item, ...)), GenericAlias(dict, (str, item))
        return reduce(_union, (*_SCALARS.values(), *containers))
    if isinstance(plan, ListPlan):
        return GenericAlias(tuple, (_type_of(plan.item, depth - 1), ...))
    if type(plan) is DictPlan:
        require(plan.takes_any_text)
        return GenericAlias(dict, (str, _type_of(plan.value, depth - 1)))
    if isinstance(plan, UnionPlan):
        return reduce(_union, (_type_of(member, depth) for member in plan.members))
    require(plan in _SCALARS)
    return _SCALARS[plan]


def _union(one: Any, other: Any) -> Any:
    return one | other
