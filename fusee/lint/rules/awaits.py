"""An operation that lacks its `await`, and a `continue_as_new` that lacks its `return`."""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.workflow_code import WorkflowFunction, has_decorator

_OPERATIONS = frozenset(
    {"step", "sleep", "sleep_until", "wait_for", "condition", "await_completion", "map"}
)
"""A child is missing here, because a run may start one and never await it."""
_COROUTINES = frozenset({"asyncio.sleep", "asyncio.wait", "asyncio.wait_for", "asyncio.gather"})
_HANDLE_ATTRIBUTES = frozenset(
    {
        *("add_done_callback", "remove_done_callback", "cancel", "cancelled", "done", "exception"),
        *("result", "outcome", "key", "name", "position", "kind", "close"),
    }
)


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield the operations and coroutines that are dropped, or used as if they were results."""
    for call in function.calls:
        name = f"{ast.unparse(call.func)}(...)"
        if function.context_method(call) == "continue_as_new":
            if isinstance(function.parent(call), ast.Expr | ast.Await):
                text = f"the result of continue_as_new must be returned; write `return {name}`"
                yield Violation(call, Rule.MISSING_RETURN, text)
        elif _is_awaitable(function, call) and _lacks_await(function, call):
            text = f"the workflow does not wait for this call's result; write `await {name}`"
            yield Violation(call, Rule.MISSING_AWAIT, text)


def _is_awaitable(function: WorkflowFunction, call: ast.Call) -> bool:
    if function.context_method(call) in _OPERATIONS:
        return True
    if function.dotted_name(call.func) in _COROUTINES:
        return True
    callees = function.callees(call)
    return bool(callees) and all(
        isinstance(callee, ast.AsyncFunctionDef)
        and not callee.decorator_list
        and not any(isinstance(node, ast.Yield) for node in ast.walk(callee))
        for _, callee in callees
    )


def _lacks_await(function: WorkflowFunction, call: ast.Call) -> bool:
    match function.parent(call):
        case ast.Expr():
            return True
        case ast.Assign(targets=[ast.Name(id=name) as target]) if not name.startswith("_"):
            if name not in function.project.bindings(function.scope):
                return False  # The variable belongs to an outer function, which may await it.
            uses = [
                node
                for node in ast.walk(function.scope)
                if isinstance(node, ast.Name) and node.id == name and node is not target
            ]
            reads = [node for node in uses if isinstance(node.ctx, ast.Load)]
            return all(_needs_result(function, node) for node in reads)
        case _:
            return _needs_result(function, call)


def _needs_result(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether the code around an expression makes sense only for a result, not a handle."""
    match function.parent(node):
        case ast.If() | ast.While() | ast.Assert() | ast.Match() | ast.For():
            return True
        case ast.BinOp() | ast.UnaryOp() | ast.AugAssign() | ast.FormattedValue():
            return True
        case ast.IfExp(test=test) | ast.Subscript(value=test):
            return test is node
        case ast.BoolOp() as whole:
            return _needs_result(function, whole)
        case ast.Compare(ops=operators):
            return any(
                isinstance(one, ast.Lt | ast.LtE | ast.Gt | ast.GtE) for one in operators
            ) or any(
                isinstance(one, ast.Constant) and one.value is not None
                for one in ast.iter_child_nodes(function.parent(node))
            )
        case ast.Attribute(attr=attribute):
            return attribute not in _HANDLE_ATTRIBUTES
        case ast.Return():
            return has_decorator(function.project, function.module, function.scope, "workflow")
        case _:
            return function.step_call_of(node) is not None
