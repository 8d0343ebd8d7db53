"""Find out whether a run has handed one of its objects to the application.

The method is that of the garbage collector. It counts the references among the objects that the run
reaches. An object that has more references than those is also kept by something else, and so is
everything inside it. The answer only decides whether a run stays in memory, so replays may differ.
"""

import asyncio
import gc
import sys
from collections import Counter
from types import FunctionType, ModuleType

lazy from fusee.loop.workflow_loop import WorkflowLoop

OBJECTS_MAX = 2_000
"""How many objects are searched, the nearest first. References from others count as outside."""
PARTS_MAX = 200
"""How many new objects one container adds, so that a long list does not use up the search."""
_RUN_PACKAGES = ("fusee.loop.", "fusee.sdk.", "fusee.integrations.")


def has_escaped(loop: WorkflowLoop, wanted: set[int]) -> bool:
    """Return whether code outside the run can reach an object with one of these IDs.

    The caller must not refer to those objects, or to the coroutines that use them.
    """
    objects, parts = _search(loop)
    inside = Counter(part for found in parts.values() for part in found)
    objects.append(object())  # Its count shows how many references this function adds.
    counts = list(map(sys.getrefcount, objects))
    left = [id(o) for o, n in zip(objects, counts, strict=True) if n - counts[-1] > inside[id(o)]]
    # The engine keeps these, and they lead to everything in the run.
    seen = {id(one) for one in objects if _is_machinery(type(one))}
    # A traceback can keep the frame that created a task's coroutine.
    seen.update(id(task.get_coro()) for task in loop.tasks)
    while left:
        if (key := left.pop()) in wanted:
            return True
        if key not in seen:
            seen.add(key)
            left += parts.get(key, ())
    return False


def _search(loop: WorkflowLoop) -> tuple[list[object], dict[int, list[int]]]:
    """Return the objects that a run reaches, and for the ID of each the IDs that it refers to."""
    objects: list[object] = [loop, *loop.tasks]
    seen = set(map(id, objects))
    parts: dict[int, list[int]] = {}
    while len(parts) < min(len(objects), OBJECTS_MAX):
        current = objects[len(parts)]
        found = list(filter(gc.is_tracked, _referents(current)))
        parts[id(current)] = list(map(id, found))
        for part in found[:PARTS_MAX]:
            if id(part) not in seen and _may_belong_to_run(type(part)):
                seen.add(id(part))
                objects.append(part)
    return objects, parts


def _referents(value: object) -> list[object]:
    if type(value) is FunctionType:  # Its globals belong to the application.
        return [value.__closure__, value.__defaults__, value.__kwdefaults__, vars(value)]
    return gc.get_referents(value)


def _may_belong_to_run(kind: type) -> bool:
    module = _module_of(kind)
    if issubclass(kind, type | ModuleType | asyncio.AbstractEventLoop):
        return False
    return module.startswith(_RUN_PACKAGES) or not module.startswith("fusee.")


def _is_machinery(kind: type) -> bool:
    return _module_of(kind).startswith(_RUN_PACKAGES)


def _module_of(kind: type) -> str:
    return str(getattr(kind, "__module__", ""))
