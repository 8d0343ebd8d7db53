"""Find a wait for a lock, an event, a queue or a future that all runs of a process share."""

from __future__ import annotations

import ast
from typing import TYPE_CHECKING

from fusee.lint.finding import Rule, Violation

if TYPE_CHECKING:
    from collections.abc import Iterator

    from fusee.lint.sources import Module, Project
    from fusee.lint.workflow_code import WorkflowFunction

_SOURCES = frozenset({
    "Barrier", "BoundedSemaphore", "CapacityLimiter", "Condition", "Event", "Future", "LifoQueue",
    "Lock", "PriorityQueue", "Queue", "Semaphore", "Task", "create_task", "ensure_future",
})  # fmt: skip
"""The names in asyncio and anyio that create or annotate such an object."""
_WAITING_METHODS = ("acquire", "get", "join", "wait", "wait_for")
_WAITING_FUNCTIONS = ("asyncio.gather", "asyncio.shield", "asyncio.wait", "asyncio.wait_for")
_TASK_FUNCTIONS = ("asyncio.create_task", "asyncio.ensure_future")


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield each shared object that the function awaits, or enters with `async with`."""
    for node in function.nodes:
        for awaited in _awaited_by(function, node):
            match awaited:
                case ast.Call(func=ast.Attribute(value=target, attr=name)) if (
                    name in _WAITING_METHODS
                ):
                    pass
                case _:
                    target = awaited
            if _is_shared(function, target):
                yield Violation(
                    target,
                    Rule.SHARED_OBJECT,
                    f"all runs share {ast.unparse(target)}, so a run that must wait for it is held;"
                    " create it in the workflow or use it in a step, or use a fusee.Limit or"
                    " a signal",
                )


def _awaited_by(function: WorkflowFunction, node: ast.AST) -> Iterator[ast.expr]:
    if isinstance(node, ast.AsyncWith):
        yield from (item.context_expr for item in node.items)
    elif isinstance(node, ast.Await):
        yield node.value
    elif (
        isinstance(node, ast.Call)
        and function.dotted_name(node.func) in _WAITING_FUNCTIONS + _TASK_FUNCTIONS
    ):
        for given in node.args:
            yield from given.elts if isinstance(given, ast.List | ast.Set | ast.Tuple) else [given]


def _is_shared(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether a module or a class keeps the object, directly or in a container."""
    project, module = function.project, function.module
    while isinstance(node, ast.Subscript):
        node = node.value
    found = project.definitions(module, node)
    if not found and isinstance(node, ast.Attribute):
        found = project.members(module, node)
    for home, binding in found:
        if any(home.scopes(binding)):
            continue
        match statement := home.parents[binding]:
            case ast.Assign() | ast.AnnAssign() if not isinstance(
                home.parents[statement], ast.ClassDef
            ):
                parts = list(ast.iter_child_nodes(statement))
            case (
                ast.Assign(value=ast.Call(func=called)) | ast.AnnAssign(value=ast.Call(func=called))
            ):
                parts = [called]  # In a class, an annotation or a factory is for each instance.
            case _:
                continue
        if any(_names_source(project, home, part) for part in parts):
            return True
    return False


def _names_source(project: Project, module: Module, tree: ast.AST) -> bool:
    names = (
        project.dotted_name(module, one) for one in ast.walk(tree) if isinstance(one, ast.expr)
    )
    return any(
        name.startswith(("asyncio.", "anyio.")) and name.rpartition(".")[2] in _SOURCES
        for name in names
    )
