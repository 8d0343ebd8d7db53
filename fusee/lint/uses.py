"""Follow a value to its uses within one function, to find out whether a replay depends on it."""

import ast
import re

from fusee.lint.origins import last_name
lazy from fusee.lint.workflow_code import WorkflowFunction

_LOG_METHODS = frozenset({"debug", "info", "warning", "error", "exception", "critical", "log"})
_LOGGER = re.compile(r"(.*_)?(log|logger|logging|getlogger)", re.IGNORECASE)
_MEASURES = re.compile(r"observe|record(_.*)?|timing|histogram|distribution|gauge")
_METER = re.compile(
    r"(.*_)?(metrics?|statsd?|meter|histogram|labels|seconds|duration|latency)", re.IGNORECASE
)
_VARIABLES_MAX = 4
"""Through how many variables a value is followed."""


def is_log_call(function: WorkflowFunction, node: ast.AST) -> bool:
    """Return whether a node calls `print`, or a method of a logger or of a metric."""
    match node:
        case ast.Call(func=ast.Attribute(value=ast.Call(func=owner) | owner, attr=method)):
            if function.counts_metrics_as_logs and _MEASURES.fullmatch(method):
                is_dropped = isinstance(function.parent(node), ast.Expr)
                return is_dropped and bool(_METER.fullmatch(last_name(owner)))
            return method in _LOG_METHODS and bool(_LOGGER.fullmatch(last_name(owner)))
        case ast.Call(func=callee):
            return function.dotted_name(callee) == "builtins.print"
        case _:
            return False


def may_call_operation(function: WorkflowFunction, node: ast.AST) -> bool:
    """Return whether a node itself awaits, or calls `ctx` or a function of the checked files."""
    if isinstance(node, ast.Call):
        has_context = any(last_name(one) == "ctx" for one in node.args)
        return has_context or bool(function.context_method(node) or function.callees(node))
    return isinstance(node, ast.Await | ast.Yield | ast.YieldFrom | ast.NamedExpr)


def reads_of(function: WorkflowFunction, statement: ast.AST) -> list[ast.Name] | None:
    """Return the reads of the local variable that a statement assigns, or None."""
    match statement:
        case (
            ast.Assign(targets=[ast.Name(id=name)])
            | ast.AnnAssign(target=ast.Name(id=name))
            | ast.AugAssign(target=ast.Name(id=name))
        ):
            return reads_of_variable(function, name)
        case _:
            return None


def reads_of_variable(function: WorkflowFunction, name: str) -> list[ast.Name] | None:
    """Return the reads of a local variable, also in nested functions. None if it is not local."""
    if any(
        isinstance(one, ast.Global | ast.Nonlocal) and name in one.names for one in function.nodes
    ):
        return None
    names = (one for one in ast.walk(function.scope) if isinstance(one, ast.Name))
    return [one for one in names if one.id == name and isinstance(one.ctx, ast.Load)]


def is_only_logged(
    function: WorkflowFunction,
    node: ast.AST,
    depth: int = _VARIABLES_MAX,
    *,
    may_return: bool = False,
) -> bool:
    """Return whether a value reaches nothing but the log, or a call that a replay skips.

    With `may_return`, the function may also return it.
    """
    is_passed_on = False
    while not isinstance(node, ast.stmt):
        inner, node = node, function.parent(node)
        if is_log_call(function, node):
            return True
        if may_return and (isinstance(node, ast.Return) or node is function.scope):
            return True
        if isinstance(node, ast.stmt):
            break
        if any(may_call_operation(function, one) for one in ast.walk(node)):
            return False
        if isinstance(node, ast.Call) and node.func is not inner:
            is_passed_on |= not function.dotted_name(node.func).startswith("builtins.")
    if isinstance(node, ast.Expr):
        return _is_live_only(function, node)
    if isinstance(node, ast.If):
        return not is_passed_on and _only_logs(function, node)
    reads = None if is_passed_on or not depth else reads_of(function, node)
    return bool(reads) and all(
        is_only_logged(function, one, depth - 1, may_return=may_return) for one in reads or ()
    )


def _only_logs(function: WorkflowFunction, branch: ast.If) -> bool:
    """Return whether a condition decides only what is logged."""
    return all(
        isinstance(one, ast.Expr)
        and is_log_call(function, one.value)
        and not any(isinstance(part, ast.Await) for part in ast.walk(one))
        for one in (*branch.body, *branch.orelse)
    )


def _is_live_only(function: WorkflowFunction, statement: ast.Expr) -> bool:
    """Return whether a statement reports to an object of the module under `if not is_replaying`."""
    match function.parent(statement), statement.value:
        case (
            ast.If(
                test=ast.UnaryOp(op=ast.Not(), operand=ast.Attribute(attr="is_replaying"))
            ) as at,
            ast.Call(func=callee),
        ):
            names = (one for one in ast.walk(callee) if isinstance(one, ast.Name))
            is_local = any(function.project.local_bindings(function.module, one) for one in names)
            return statement in at.body and not is_local
        case _:
            return False
