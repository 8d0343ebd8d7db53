"""Notices when the application's code gets JSON data in place of the objects that a tool gave."""

# pyright: reportPrivateUsage=false

import dis
from collections.abc import Callable
from types import CodeType, FunctionType
from typing import Any

from pydantic_ai import RunContext, ToolReturn
from pydantic_ai.capabilities import Hooks, ProcessHistory
from pydantic_ai.messages import is_multi_modal_content

_HOOKS = (
    *("after_tool_execute", "wrap_tool_execute", "before_model_request", "wrap_model_request"),
    "call_tool",
)
"""The methods of capabilities and toolsets that get a result before the model does."""
_SELECTING_NAMES = frozenset({
    "len", "isinstance", "any", "all", "min", "max", "next", "range", "enumerate", "reversed",
    "list", "set", "add", "append", "extend", "insert", "pop", "parts", "kind", "part_kind",
    "tool_name", "tool_call_id", "timestamp", "usage", "total_tokens", "input_tokens",
})  # fmt: skip
"""The builtins and attributes with which code can select messages, but cannot reach a result."""
_class_of: Callable[[object], Any] = type


def _lost_class(value: Any) -> str | None:
    """Return the name of a class in a value that JSON does not keep, if there is one."""
    cls = _class_of(value)
    if cls is dict:
        if any(_class_of(key) is not str for key in value):
            return "dict with keys that are not strings"
        return _lost_class(list(value.values()))
    if cls is list:
        return next(filter(None, map(_lost_class, value)), None)
    if cls is ToolReturn:
        return _lost_class([value.return_value, value.metadata])
    is_kept = value is None or cls in (str, int, float, bool) or is_multi_modal_content(value)
    return None if is_kept else cls.__name__


def _only_selects(value: Any, seen: set[int]) -> bool:
    """Return whether the code of a history processor, and all it refers to, reads no result."""
    if id(value) in seen or value is None or _class_of(value) in (bool, int, float, str):
        return True
    if not isinstance(value, FunctionType):
        return isinstance(value, type) and value.__module__ == "pydantic_ai.messages"
    seen.add(id(value))
    used = [*(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values()]
    try:
        used += [cell.cell_contents for cell in value.__closure__ or ()]
    except ValueError:  # The variable has no value yet.
        return False
    codes = [value.__code__]
    for code in codes:
        codes += [one for one in code.co_consts if isinstance(one, CodeType)]
        for one in dis.get_instructions(code):
            if one.opname == "LOAD_GLOBAL" and one.argval in value.__globals__:
                used.append(value.__globals__[one.argval])
            elif one.opname == "MATCH_CLASS" or (
                one.opcode in dis.hasname and one.argval not in _SELECTING_NAMES
            ):
                return False
    return all(_only_selects(one, seen) for one in used)


def _has_hook(part: Any) -> bool:
    """Return whether a capability or a toolset passes results to the application's code."""
    cls = _class_of(part)
    if issubclass(cls, ProcessHistory):
        return cls is not ProcessHistory or not _only_selects(part.processor, set())
    if Hooks in cls.__mro__ and any(map(part._registry.get, _HOOKS)):
        return True
    methods = [getattr(cls, name) for name in _HOOKS if hasattr(cls, name)]
    if any(not method.__module__.startswith("pydantic_ai.") for method in methods):
        return True
    return hasattr(part, "wrapped") and _has_hook(part.wrapped)


def lost_type(outcome: Any, run: RunContext[Any]) -> str | None:
    """Describe what the journal loses of a tool's outcome, if code is about to read that."""
    if lost := _lost_class(getattr(outcome, "metadata", None)):
        return f"has a {lost} in the metadata of a deferred call, but workflow code"
    if lost := _lost_class(getattr(outcome, "result", None)):
        parts: list[Any] = [t for t in getattr(run.agent, "toolsets", ()) if hasattr(t, "wrapped")]
        if run.root_capability is not None:
            run.root_capability.apply(parts.append)
        if reader := next(filter(_has_hook, parts), None):
            return f"has a {lost} in its result, but {_class_of(reader).__name__}"
    return None
