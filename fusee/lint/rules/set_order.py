"""Code that depends on the order of a set. Each process orders a set of strings differently."""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.origins import last_name, origins
from fusee.lint.unordered_uses import ignores_order, is_commutative, may_tie
from fusee.lint.uses import is_only_logged
lazy from fusee.lint.sources import Module
lazy from fusee.lint.workflow_code import WorkflowFunction

_SET_TYPES = frozenset(
    {
        "builtins.set",
        "builtins.frozenset",
        "typing.Set",
        "typing.FrozenSet",
        "typing.AbstractSet",
        "collections.abc.Set",
        "collections.abc.MutableSet",
    }
)
_SET_METHODS = frozenset({"union", "intersection", "difference", "symmetric_difference", "copy"})
_SET_OPERATORS = (ast.BitOr, ast.BitAnd, ast.Sub, ast.BitXor)
_STABLE_ELEMENTS = frozenset({"int", "bool", "float", "Task", "Future", "Op", "Child"})
"""Types whose hashes are the same in every process. Fusee numbers the tasks of a run."""
_NUMBERS = frozenset(f"builtins.{name}" for name in ("int", "bool", "float", "len"))
"""The types of numbers, and the functions that return one."""
_COLLECTIONS = frozenset(
    {
        *("list", "List", "tuple", "Tuple", "deque", "Sequence", "Collection", "Iterable"),
        *("set", "Set", "frozenset", "FrozenSet", "dict", "Dict", "defaultdict", "Mapping"),
    }
)
_KEEP_ORDER = frozenset(
    f"builtins.{name}" for name in ("list", "tuple", "enumerate", "zip", "iter", "map", "filter")
)
_DEPTH_MAX = 6
"""How many set operations are followed to find the type of their result."""


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield the sets whose order reaches the code."""
    for node in function.nodes:
        if (
            isinstance(node, ast.expr)
            and _exposes_order(function, node)
            and _is_set(function, function.module, node, _DEPTH_MAX)
            and not _holds_tasks(function, node)
            and not _is_only_shown(function, node)
        ):
            text = "this depends on the order of a set, which differs between processes"
            yield Violation(node, Rule.SET_ORDER, f"{text}; wrap the set in sorted(...)")


def _exposes_order(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether the code around an expression iterates over it and keeps the order."""
    match function.parent(node):
        case ast.For(iter=items) as loop:
            return items is node and not is_commutative(function, loop)
        case ast.comprehension(iter=items) as clause if items is node:
            whole = function.parent(clause)
            has_operations = any(
                isinstance(one, ast.Await) or function.context_method(one)
                for one in ast.walk(whole)
            )
            return has_operations or not ignores_order(function, whole)
        case ast.Starred() as starred:
            return not ignores_order(function, function.parent(starred))
        case ast.Attribute(attr="pop"):
            return True
        case ast.Call(func=callee) as call if callee is not node:
            is_join = isinstance(callee, ast.Attribute) and callee.attr == "join"
            if is_join or function.context_method(call) == "map" or may_tie(function, call):
                return True
            return function.dotted_name(callee) in _KEEP_ORDER and not ignores_order(function, call)
        case _:
            return False


def _is_only_shown(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether the order reaches only the log. A `pop` also changes the set."""
    return not isinstance(function.parent(node), ast.Attribute) and is_only_logged(function, node)


def _is_set(function: WorkflowFunction, module: Module, node: ast.expr, depth: int) -> bool:
    """Return whether a value or an annotation is a set whose order may vary."""
    found = origins(function, module, node) if depth else []
    return bool(found) and all(_makes_set(function, home, one, depth - 1) for home, one in found)


def _makes_set(function: WorkflowFunction, module: Module, node: ast.expr, depth: int) -> bool:
    project = function.project
    match node:
        case ast.Set(elts=elements):
            return len(elements) > 1 and not _are_stable(function, module, elements)
        case ast.SetComp(elt=element):
            return not _are_stable(function, module, [element])
        case ast.Subscript(value=generic, slice=element):
            is_set_type = project.dotted_name(module, generic) in _SET_TYPES
            return is_set_type and last_name(element) not in _STABLE_ELEMENTS
        case ast.Call(func=ast.Attribute(value=owner, attr=method)) if method in _SET_METHODS:
            return _is_set(function, module, owner, depth)
        case ast.Call(func=callee, args=given):
            is_set_type = project.dotted_name(module, callee) in _SET_TYPES
            return is_set_type and not (given and _has_numbers(function, module, given[0], depth))
        case ast.BinOp(left=left, op=operator, right=right) if isinstance(operator, _SET_OPERATORS):
            return any(
                not _has_numbers(function, module, side, depth)
                if _is_dict_keys(side)
                else _is_set(function, module, side, depth)
                for side in (left, right)
            )
        case _:
            return project.dotted_name(module, node) in _SET_TYPES


def _has_numbers(function: WorkflowFunction, module: Module, node: ast.expr, depth: int) -> bool:
    """Return whether a loop over a value evidently yields only numbers or tasks."""
    found = origins(function, module, node) if depth > 0 else []
    return bool(found) and all(_yields_numbers(function, *one, depth - 1) for one in found)


def _yields_numbers(function: WorkflowFunction, module: Module, node: ast.expr, depth: int) -> bool:
    match node:
        case ast.Subscript(slice=ast.Tuple(elts=types)) if last_name(node) in _COLLECTIONS:
            items = types if last_name(node).lower() == "tuple" else types[:1]
            return all(ast.unparse(one) in (*_STABLE_ELEMENTS, "...") for one in items)
        case ast.Subscript(slice=element) if last_name(node) in _COLLECTIONS:
            return last_name(element) in _STABLE_ELEMENTS
        case ast.List(elts=elements) | ast.Tuple(elts=elements) | ast.Set(elts=elements):
            return bool(elements) and _are_stable(function, module, elements)
        case ast.ListComp(elt=element) | ast.SetComp(elt=element) | ast.GeneratorExp(elt=element):
            return _are_stable(function, module, [element])
        case ast.Call(func=ast.Name(id="range")):
            return True
        case (
            ast.Call(func=ast.Attribute(value=inner, attr="keys"), args=[])
            | ast.Call(
                func=ast.Name(id="sorted" | "list" | "tuple" | "set" | "frozenset"), args=[inner]
            )
        ):
            return _has_numbers(function, module, inner, depth)
        case _:
            return False


def _are_stable(function: WorkflowFunction, module: Module, elements: list[ast.expr]) -> bool:
    """Return whether each element is stable as it is written, or is declared as a number."""
    return all(_is_stable(function, one) or _is_number(function, module, one) for one in elements)


def _is_number(function: WorkflowFunction, module: Module, node: ast.expr) -> bool:
    found = origins(function, module, node)
    named = [(home, one.func if isinstance(one, ast.Call) else one) for home, one in found]
    return bool(named) and all(function.project.dotted_name(*one) in _NUMBERS for one in named)


def _is_dict_keys(node: ast.expr) -> bool:
    match node:
        case ast.Call(func=ast.Attribute(attr="keys"), args=[]):
            return True
        case _:
            return False


def _is_stable(function: WorkflowFunction, element: ast.expr) -> bool:
    """Return whether an element is evidently a number, a task or an operation."""
    match element:
        case ast.Constant(value=int() | float()):
            return True
        case ast.Call(func=ast.Attribute(attr="create_task" | "ensure_future")):
            return True
        case _:
            return function.context_method(element) in ("step", "child", "sleep", "wait_for")


def _holds_tasks(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether the function adds tasks to a set variable, or waits for its elements."""
    if not isinstance(node, ast.Name):
        return False
    for call in function.calls:
        match call:
            case ast.Call(func=ast.Attribute(value=ast.Name(id=node.id), attr="add"), args=[added]):
                values = [value for _, value in function.project.declared(function.module, added)]
                if any(_is_stable(function, one) for one in (added, *values)):
                    return True
            case ast.Call(func=callee, args=[ast.Name(id=node.id), *_]):
                if function.dotted_name(callee) == "asyncio.wait":
                    return True
            case _:
                pass
    return False
