"""Find a recorded class again, also when its module has had another name.

Journals name classes as "module:qualname". Python names the module of `shop.py` after the way it
was loaded: "__main__" for `python shop.py`, "__mp_main__" in a step process, and "shop" or
"app.shop" when it is imported. All of these are the same code.

Such names are recorded as Python gives them, and only the reader translates. A name that exists as
it was recorded always wins, and nothing is imported.
"""

import sys
from collections.abc import Callable
from contextvars import ContextVar
from types import MappingProxyType
from typing import Any

MAIN_NAMES = ("__main__", "__mp_main__")

RECORDED_MODULES = {
    **{
        f"fusee.engine.reports.{name}": f"fusee.engine.{name}"
        for name in ("control_info", "describe", "link_info", "list_types", "tree")
    },
    **{
        f"fusee.values.{name}": f"fusee.record.{name}"
        for name in ("codec.plan", "failure.recorded", "failure.report", "failure.snapshot")
    },
    "fusee.engine.steps.permits": "fusee.engine.permits",
}
"""The permanent names of those modules of Fusee that have moved.

A user's value or error can hold what a call returned, such as a `RunStatus`. Every release must
record its class under the same name, so that each can read the journals of the others.
"""
_CURRENT_MODULES = {recorded: current for current, recorded in RECORDED_MODULES.items()}

workflow_modules: set[str] = set()
"""The modules that define workflows. Any of them may have been the script of an earlier process."""

replayed_module: ContextVar[str] = ContextVar("fusee.replayed_module", default="")
"""The module of the workflow whose journal is being read, if that is known."""

exact_names: ContextVar[bool] = ContextVar("fusee.exact_names", default=False)
"""Set while a failure of version 1 is read, whose run may have handled a class as missing."""


def find_exactly(name: str) -> Any:
    """Return the object with a recorded name from a module that is already imported, or None."""
    module, _, qualname = name.partition(":")
    # Through __dict__ only: a module's __getattr__ may import what was not imported yet.
    found: Any = sys.modules.get(_CURRENT_MODULES.get(module, module))
    for part in qualname.split("."):
        members: Any = getattr(found, "__dict__", None)
        found = members.get(part) if type(members) in (dict, MappingProxyType) else None
    return found


def find_recorded[T](name: str, find: Callable[[str], T | None]) -> T | None:
    """Return what `find` has under a recorded "module:qualname", or under its current name.

    For a class of an earlier script, this tries the module of the replayed workflow, and then all
    modules that define workflows. If several of those have different classes of that name, the
    result is None.
    """
    if (found := find(name)) is not None:
        return found
    if exact_names.get():
        return None
    module, _, qualname = name.partition(":")
    if module not in MAIN_NAMES and not _names_the_script(module):
        return None
    for main in MAIN_NAMES:
        if (found := find(f"{main}:{qualname}")) is not None:
            return found
    if module not in MAIN_NAMES:
        return None
    if (found := find(f"{replayed_module.get()}:{qualname}")) is not None:
        return found
    results = (find(f"{candidate}:{qualname}") for candidate in tuple(workflow_modules))
    distinct = {id(result): result for result in results if result is not None}
    return distinct.popitem()[1] if len(distinct) == 1 else None


def _names_the_script(module: str) -> bool:
    """Return whether importing `module` would load the file that this process runs as a script."""
    path: str = getattr(sys.modules.get("__main__"), "__file__", None) or ""
    stem = "/" + path.replace("\\", "/").rpartition(".")[0]
    return bool(module) and stem.endswith("/" + module.replace(".", "/"))
