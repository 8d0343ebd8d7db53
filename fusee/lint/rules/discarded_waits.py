"""Find a wait that is cancelled and then awaited for nothing, before `continue_as_new`.

If the wait already has its signal, the `await` reads it, and the next run does not get it (CN-8).
"""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
lazy from fusee.lint.workflow_code import WorkflowFunction


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield each wait whose signal an `await` or a `gather` may read and drop."""
    if not any(function.context_method(call) == "continue_as_new" for call in function.calls):
        return
    for node in function.nodes:
        match node:
            case ast.Expr(value=ast.Await(value=ast.Call(func=called, args=arguments))):
                awaited = arguments if function.dotted_name(called) == "asyncio.gather" else []
            case ast.Expr(value=ast.Await(value=value)):
                awaited = [value]
            case _:
                continue
        for one in awaited:
            if isinstance(one, ast.Name) and _is_wait(function, one) and _is_unread(function, one):
                text = (
                    f"this drops a signal that {one.id} has already received, so the next run does"
                    " not get it; cancel the wait without awaiting it, or use its result"
                )
                yield Violation(one, Rule.MISSING_AWAIT, text)


def _is_wait(function: WorkflowFunction, name: ast.Name) -> bool:
    bindings = function.project.bindings(function.scope).get(name.id, [])
    values = [getattr(function.parent(one), "value", one) or one for one in bindings]
    return bool(values) and all(function.context_method(one) == "wait_for" for one in values)


def _is_unread(function: WorkflowFunction, name: ast.Name) -> bool:
    """Return whether the code has only cancelled a wait since a signal could last reach it."""
    nodes = function.nodes
    uses = [one for one in nodes if isinstance(one, ast.Name) and one.id == name.id]
    match uses:
        case [*_, earlier, cancelled, last] if last is name:
            call = function.parent(function.parent(cancelled))
            between = nodes[nodes.index(earlier) : nodes.index(cancelled)]
            is_cancelled = ast.unparse(function.parent(call)) == f"{name.id}.cancel()"
            return is_cancelled and any(isinstance(one, ast.Await) for one in between)
        case _:
            return False
