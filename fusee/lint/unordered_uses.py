"""Recognize the loops and the values whose effect is the same in any order of their items."""

import ast
from collections.abc import Iterator

from fusee.lint.origins import last_name
from fusee.lint.uses import (
    is_log_call,
    is_only_logged,
    may_call_operation,
    reads_of,
    reads_of_variable,
)
lazy from fusee.lint.workflow_code import WorkflowFunction

_IGNORE_ORDER = frozenset(
    f"builtins.{name}"
    for name in ("sorted", "set", "frozenset", "sum", "min", "max", "any", "all", "len")
)
_SET_CHANGES = ("add", "discard")


def ignores_order(function: WorkflowFunction, result: ast.AST) -> bool:
    """Return whether no use of a list, a dictionary or a generator depends on its order."""
    if isinstance(result, ast.SetComp | ast.Set):
        return True
    is_dictionary = isinstance(result, ast.DictComp) and _has_own_keys(result)
    reads: list[ast.AST] = [*(reads_of(function, function.parent(result)) or ())]
    uses = reads or [result]
    return all(_is_unordered_use(function, one, is_dictionary=is_dictionary) for one in uses)


def _has_own_keys(comprehension: ast.DictComp) -> bool:
    """Of two items with one key, the later would win."""
    targets = [last_name(one.target) for one in comprehension.generators]
    return isinstance(comprehension.key, ast.Name) and targets == [comprehension.key.id]


def _is_unordered_use(function: WorkflowFunction, node: ast.AST, *, is_dictionary: bool) -> bool:
    match function.parent(node):
        case ast.Call(func=callee) as call if function.dotted_name(callee) in _IGNORE_ORDER:
            return not may_tie(function, call)
        case ast.Compare(ops=[ast.In() | ast.NotIn()], comparators=[items]) if items is node:
            return True
        case ast.Subscript(value=items) if items is node and is_dictionary:
            return True
        case ast.Attribute(attr="get") if is_dictionary:
            return True
        case ast.Attribute(attr="keys" | "values" | "items") as view if is_dictionary:
            return _is_unordered_use(function, function.parent(view), is_dictionary=False)
        case _:
            return is_only_logged(function, node)


def may_tie(function: WorkflowFunction, call: ast.Call) -> bool:
    """Return whether a call ranks by a length or a count. Ties keep the order of the set.

    Any other key may be unique, such as an ID.
    """
    ranks = function.dotted_name(call.func) in ("builtins.sorted", "builtins.min", "builtins.max")
    for key in (
        one.value for one in call.keywords if ranks and len(call.args) == 1 and one.arg == "key"
    ):
        match key:
            case ast.Lambda(body=ast.Call(func=measure)) | measure:
                return last_name(measure) in ("len", "count")
    return False


def is_commutative(function: WorkflowFunction, loop: ast.For) -> bool:
    """Return whether a loop only logs, counts, or fills sets and tables that it does not read."""
    inside = [one for statement in loop.body for one in ast.walk(statement)]
    if loop.orelse or any(may_call_operation(function, one) for one in inside):
        return False
    changed: list[ast.Name] = []
    for statement in _simple_statements(loop.body):
        if (names := _changed_by(function, loop, statement)) is None:
            return False
        changed += names
    names_read = {one.id for one in inside if isinstance(one, ast.Name) and one not in changed}
    items = {one.id for one in ast.walk(loop.target) if isinstance(one, ast.Name)}
    reads = (one for item in items for one in reads_of_variable(function, item) or ())
    is_last_item_read = any(_reads_after(function, loop, one) for one in reads)
    return names_read.isdisjoint(one.id for one in changed) and not is_last_item_read


def _reads_after(function: WorkflowFunction, loop: ast.For, read: ast.Name) -> bool:
    """Return whether a read follows a loop, and is in no other that binds its name again."""
    node: ast.AST = read
    while (node := function.parent(node)) is not function.scope:
        for clause in getattr(node, "generators", [node]):
            if isinstance(clause, ast.For | ast.comprehension) and any(
                isinstance(one, ast.Name) and one.id == read.id for one in ast.walk(clause.target)
            ):
                return False
    return read.lineno > loop.lineno


def _simple_statements(body: list[ast.stmt]) -> Iterator[ast.stmt]:
    for statement in body:
        if isinstance(statement, ast.If):
            yield from _simple_statements(statement.body + statement.orelse)
        else:
            yield statement


def _changed_by(
    function: WorkflowFunction, loop: ast.For, statement: ast.stmt
) -> list[ast.Name] | None:
    """Return the names that a statement changes, or None if its order may matter."""
    match statement:
        case ast.Continue():
            return []
        case ast.Expr(value=call) if is_log_call(function, call):
            return []
        case ast.Expr(value=ast.Call(func=ast.Attribute(value=ast.Name() as name, attr=method))):
            return [name] if method in _SET_CHANGES else None
        case ast.AugAssign(target=ast.Name() as name, op=ast.Add() | ast.Sub()):
            return [name] if _is_counter(function, name.id) else None
        case ast.Assign(targets=[ast.Subscript(value=ast.Name() as name, slice=ast.Name() as key)]):
            reads = reads_of_variable(function, name.id) or []
            is_table = all(_is_unordered_use(function, one, is_dictionary=True) for one in reads)
            return [name] if reads and is_table and key.id == last_name(loop.target) else None
        case _:
            return None


def _is_counter(function: WorkflowFunction, name: str) -> bool:
    """Return whether a variable begins as a number. A sum of strings or lists has an order."""
    values = [value for one in function.nodes for to, value in _assigned(one) if to == name]
    return bool(values) and all(
        (isinstance(one, ast.Constant) and isinstance(one.value, int | float))
        or (isinstance(one, ast.Call) and last_name(one.func) == "Decimal")
        for one in values
    )


def _assigned(node: ast.AST) -> list[tuple[str, ast.expr | None]]:
    """Return the names and the values of an assignment, also of one such as `a, b = 0, 0`."""
    match node:
        case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
            return list(zip(map(last_name, targets), values, strict=False))
        case ast.Assign(targets=targets, value=value):
            return [(last_name(one), value) for one in targets]
        case ast.AnnAssign(target=target, value=value):
            return [(last_name(target), value)]
        case _:
            return []
