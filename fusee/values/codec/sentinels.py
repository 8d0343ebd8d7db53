"""The plan of a `sentinel`, which is stored as null with its name as a detail.

    {"$fusee": ["exact", null, {"sentinel": "shop.orders:MISSING"}]}

A reader without an annotation takes only a sentinel of a module that is already imported.
"""

from typing import Any, Final

from fusee.base.format_levels import level_needed
from fusee.base.run_rules import FIRST_LEVELS, WRITER
from fusee.values.codec.exact import SENTINEL, split_details, with_details
from fusee.values.codec.plan import Plan, PlanError, TypeMismatch
from fusee.values.main_module import find_exactly, find_recorded

KINDS: Final = frozenset((SENTINEL,))


class SentinelPlan(Plan):
    """One sentinel as an annotation, as in `int | MISSING`."""

    __slots__ = ("value",)

    def __init__(self, value: sentinel) -> None:
        super().__init__(value.__name__, KINDS, native=False)
        self.value = value

    def accepts(self, value: Any) -> bool:
        return value is self.value

    def lower(self, value: Any) -> Any:
        if value is not self.value:
            raise self.mismatch(value)
        if not WRITER.rules.stores_newer_values:
            raise PlanError(level_needed("a sentinel", FIRST_LEVELS["stores_newer_values"]))
        return with_details(None, {SENTINEL: _name_of(value)})

    def lift(self, raw: Any) -> Any:
        name = str((split_details(raw)[1] or {}).get(SENTINEL, ""))
        if name.partition(":")[2] != self.label:  # It may have moved to another module.
            raise TypeMismatch(f"expected the sentinel {self.label}")
        return self.value


def lower_untyped(value: sentinel) -> Any:
    """Lower a sentinel that a reader must find by its name. Raises `PlanError` if it could not."""
    if find_exactly(_name_of(value)) is not value:
        raise PlanError(
            f"the sentinel {value.__name__} cannot be found by its name; assign it to that name at"
            " the top level of its module, or annotate it"
        )
    return SentinelPlan(value).lower(value)


def lift_untyped(name: str) -> sentinel:
    """Return the sentinel with a stored name. Raises `PlanError`."""
    found = find_recorded(name, find_exactly)
    if type(found) is not sentinel:
        raise PlanError(f"the sentinel {name!r:.80} is not known; import its module at startup")
    return found


def _name_of(value: sentinel) -> str:
    return f"{value.__module__}:{value.__name__}"
