"""Find a patch ID that one function asks about at two places, itself or through its callees.

Each call of `ctx.patched` is decided on its own. A run that waits between two places during the
deploy takes the old branch at the first, and the new branch at the second.
"""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.sources import Function, Scope
from fusee.lint.workflow_code import WorkflowFunction

_Question = tuple[str, str, ast.Call]
"""A patch ID as source text, the method of `ctx`, and the call whose answer chooses a branch."""


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield each call that asks about a patch again."""
    first: dict[str, tuple[str, ast.Call, ast.Call]] = {}
    for call in function.calls:
        for patch_id, method, place in _questions(function, call, {function.scope}):
            first_method, first_place, first_call = first.setdefault(
                patch_id, (method, place, call)
            )
            # A run that has passed `patch_retired` gets no False any more.
            if first_call is not call and first_place is not place and first_method == "patched":
                yield Violation(
                    call,
                    Rule.REPEATED_PATCH,
                    f"patch {patch_id} is also asked about at line {first_call.lineno}, and an open"
                    " run may get both answers; ask once, and keep the answer in a variable",
                )


def _questions(function: WorkflowFunction, call: ast.Call, seen: set[Scope]) -> Iterator[_Question]:
    method = function.context_method(call)
    if method in ("patched", "patch_retired"):
        for argument in (*call.args, *(keyword.value for keyword in call.keywords)):
            if patch_id := _constant(function, argument):
                yield patch_id, method, call
        return
    for module, scope in function.callees(call):
        if scope not in seen:
            seen.add(scope)
            callee = WorkflowFunction(function.project, module, scope)
            for inner in callee.calls:
                is_returned = isinstance(callee.parent(inner), ast.Return)
                for patch_id, method, place in _questions(callee, inner, seen):
                    passes_answer = is_returned and isinstance(scope, ast.FunctionDef)
                    yield patch_id, method, call if passes_answer and place is inner else place


def _constant(function: WorkflowFunction, node: ast.expr) -> str:
    """Return the source text of a string, or of the only string that a name is set to; else ""."""
    found = function.project.definitions(function.module, node)
    if len(found) == 1 and not isinstance(found[0].node, Function):
        assignment = found[0].module.parents.get(found[0].node)
        if isinstance(assignment, ast.Assign | ast.AnnAssign) and assignment.value is not None:
            node = assignment.value
    return repr(node.value) if isinstance(node, ast.Constant) else ""
