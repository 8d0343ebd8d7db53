"""Find a recorded class again when its file was run as a script once and imported another time.

Journals name classes as "module:qualname". Python names the module of `shop.py` after the way it
was loaded: "__main__" for `python shop.py`, "__mp_main__" in a worker process, and "shop" or
"app.shop" when it is imported. All of these are the same code.

Names are recorded as Python gives them, and only the reader translates. A name that exists as it
was recorded always wins, and nothing is imported.
"""

from __future__ import annotations

import sys
from contextvars import ContextVar
from typing import TYPE_CHECKING, TypeVar

if TYPE_CHECKING:
    from collections.abc import Callable

T = TypeVar("T")

MAIN_NAMES = ("__main__", "__mp_main__")

workflow_modules: set[str] = set()
"""The modules that define workflows. Any of them may have been the script of an earlier process."""

replayed_module: ContextVar[str] = ContextVar("fusee.replayed_module", default="")
"""The module of the workflow whose journal is being read, if that is known."""

exact_names: ContextVar[bool] = ContextVar("fusee.exact_names", default=False)
"""Set while a failure of version 1 is read, whose run may have handled a class as missing."""


def find_recorded(name: str, find: Callable[[str], T | None]) -> T | None:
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
