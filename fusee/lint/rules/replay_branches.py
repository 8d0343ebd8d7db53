"""Find an operation that depends on `ctx.is_replaying`. A replay would take the other branch."""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
lazy from fusee.lint.workflow_code import WorkflowFunction

_UNRECORDED = ("", "journal_size", "options", "set_status_text")
"""The methods of `ctx` that a replay does not compare. The empty name is that of no method."""


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield each condition with `is_replaying` whose branches have an operation, or skip one."""
    for node in function.nodes:
        if not isinstance(node, ast.If | ast.IfExp | ast.While) or not any(
            isinstance(part, ast.Attribute) and part.attr == "is_replaying"
            for part in ast.walk(node.test)
        ):
            continue
        decided = list(ast.walk(node))
        if any(isinstance(part, ast.Return | ast.Raise) for part in decided):
            decided += (one for one in function.nodes if getattr(one, "lineno", 0) > node.lineno)
        if any(
            isinstance(part, ast.Await) or function.context_method(part) not in _UNRECORDED
            for part in decided
        ):
            yield Violation(
                node.test,
                Rule.REPLAY_BRANCH,
                "an operation depends on is_replaying, so a replay differs from the recorded run;"
                " call it in either case, and use is_replaying only to mute logs and metrics",
            )
