"""Calls of a step's function without `ctx.step`."""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.workflow_code import WorkflowFunction, has_decorator


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield the calls of functions that have `@step`."""
    for call in function.calls:
        callees = function.callees(call)
        if any(has_decorator(function.project, home, callee, "step") for home, callee in callees):
            name = ast.unparse(call.func)
            advice = f"write `await ctx.step({name}, ...)`"
            text = f"the step {name} is called directly, so it runs again on every replay; {advice}"
            yield Violation(call, Rule.DIRECT_STEP, text)
