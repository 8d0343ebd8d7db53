"""The plan of a type variable that is bound to a class.

The variable stands for any subclass of its bound, so the payload names the subclass. A reader
accepts only a subclass of the bound, from a module that its process has already imported.
"""

from collections.abc import Callable
from typing import Any

from fusee.values.codec.exact import split_details, with_details
from fusee.values.codec.plan import Plan, PlanError, class_name, class_of
from fusee.values.main_module import find_exactly, find_recorded


class SubclassPlan(Plan):
    """An instance of `base` or of one of its subclasses."""

    __slots__ = ("base", "base_plan", "plan_of")

    def __init__(self, base: Any, base_plan: Plan, plan_of: Callable[[Any], Plan]) -> None:
        super().__init__(base_plan.label, base_plan.kinds - {"null"})
        self.base = base
        self.base_plan = base_plan
        self.plan_of = plan_of

    def children(self) -> tuple[Plan, ...]:
        return (self.base_plan,)

    def accepts(self, value: Any) -> bool:
        return self.base_plan.accepts(value) or self.base in class_of(value).__mro__

    def lower(self, value: Any) -> Any:
        cls = class_of(value)
        if self.base not in cls.__mro__[1:]:
            return self.base_plan.lower(value)
        name = class_name(cls)
        if self._subclass(name) is not cls:
            raise PlanError(
                f"the subclass {cls.__qualname__} cannot be found by its name; define it at the "
                "top level of its module"
            )
        plain, details = split_details(self.plan_of(cls).lower(value))
        return with_details(plain, {**(details or {}), "class": name})

    def lift(self, raw: Any) -> Any:
        name = (split_details(raw)[1] or {}).get("class")
        if name is None:
            return self.base_plan.lift(raw)
        cls = find_recorded(str(name), self._subclass)
        if cls is None:
            raise PlanError(f"the subclass {name!r:.80} is not known; import its module at startup")
        return self.plan_of(cls).lift(raw)

    def _subclass(self, name: str) -> type | None:
        found = find_exactly(name)
        return found if isinstance(found, type) and self.base in found.__mro__ else None
