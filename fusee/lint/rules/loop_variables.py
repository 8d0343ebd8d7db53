"""A step function that captures a variable of the loop around it.

A step's function starts only after its record is durable. If the loop continues meanwhile, every
function sees the variable's last value.
"""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.sources import Scope
lazy from fusee.lint.workflow_code import WorkflowFunction

_LOOPS = (
    *(ast.For, ast.AsyncFor, ast.While),
    *(ast.ListComp, ast.SetComp, ast.DictComp, ast.GeneratorExp),
)


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield the captured loop variables of the steps that the loop does not await."""
    for nested in function.nodes:
        if not isinstance(nested, Scope):
            continue
        calls = function.step_calls_with(nested)
        if all(_is_awaited_at_once(function, call) for call in calls):
            continue
        assigned = _loop_variables(function, nested)
        for node in _free_names(function, nested):
            if node.id in assigned:
                assigned.remove(node.id)
                yield Violation(
                    node,
                    Rule.LOOP_VARIABLE,
                    f"the step runs later, when the loop has changed `{node.id}`; pass it as an"
                    f" argument: ctx.step(function, {node.id})",
                )


def _is_awaited_at_once(function: WorkflowFunction, call: ast.Call) -> bool:
    """Return whether the statement that calls a step awaits it before any loop continues."""
    for ancestor in function.module.ancestors(call):
        if isinstance(ancestor, (ast.Await, ast.stmt, *_LOOPS)):
            return isinstance(ancestor, ast.Await)
    return False


def _loop_variables(function: WorkflowFunction, nested: Scope) -> set[str]:
    """Return the names that the loops around a nested function assign."""
    own = set(function.nodes)
    return {
        node.id
        for loop in function.module.ancestors(nested)
        if isinstance(loop, _LOOPS) and loop in own
        for node in ast.walk(loop)
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store) and node in own
    }


def _free_names(function: WorkflowFunction, nested: Scope) -> Iterator[ast.Name]:
    """Yield the names that a nested function's body reads from outside."""
    bound = function.project.bindings(nested)
    for part in nested.body if isinstance(nested.body, list) else [nested.body]:
        for node in ast.walk(part):
            if isinstance(node, ast.Name) and node.id not in bound:
                yield node
