"""Find a wait for a lock, an event, a queue or a future that all runs of a process share."""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.origins import last_name
lazy from fusee.lint.sources import Definition, Module, Project
lazy from fusee.lint.workflow_code import WorkflowFunction

_SOURCES = frozenset({
    "Barrier", "BoundedSemaphore", "CapacityLimiter", "Condition", "Event", "Future", "LifoQueue",
    "Lock", "PriorityQueue", "Queue", "Semaphore", "Task", "create_task", "ensure_future",
})  # fmt: skip
"""The names in asyncio and anyio that create or annotate such an object."""
_WAITING_METHODS = ("acquire", "get", "join", "put", "wait", "wait_for")
_WAITING_FUNCTIONS = ("asyncio.gather", "asyncio.shield", "asyncio.wait", "asyncio.wait_for")
_TASK_FUNCTIONS = ("asyncio.create_task", "asyncio.ensure_future")
_ALIASES_MAX = 4


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield each shared object that the function awaits, or enters with `async with`."""
    for node in function.nodes:
        for awaited in _awaited_by(function, node):
            match awaited:
                case ast.Call(func=ast.Attribute(value=target, attr=name)) if (
                    name in _WAITING_METHODS
                ):
                    if name == "put" and not _is_bounded(function, target):
                        continue
                case _:
                    target = awaited
            if _is_shared(function, target, _ALIASES_MAX):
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


def _is_bounded(function: WorkflowFunction, queue: ast.expr) -> bool:
    """Return whether a queue is created with a size. Otherwise `put` never waits."""
    return any(
        isinstance(one, ast.Call)
        and last_name(one.func).endswith("Queue")
        and bool(one.args or one.keywords)
        for home, binding in _bindings(function, _container_of(queue))
        for one in ast.walk(home.parents[binding])
    )


def _container_of(node: ast.expr) -> ast.expr:
    """Return the outermost container from which an expression takes an item, or the expression."""
    match node:
        case (
            ast.Subscript(value=owner)
            | ast.Call(func=ast.Attribute(value=owner, attr="get" | "setdefault"), args=[_, *_])
        ):
            return _container_of(owner)
        case _:
            return node


def _bindings(function: WorkflowFunction, node: ast.expr) -> list[Definition]:
    found = function.project.definitions(function.module, node)
    if not found and isinstance(node, ast.Attribute):
        return function.project.members(function.module, node)
    return found


def _is_global_instance(function: WorkflowFunction, node: ast.expr) -> bool:
    return any(
        isinstance(binding, ast.Name) and not any(home.scopes(binding))
        for home, binding in function.project.definitions(function.module, node)
    )


def _is_shared(function: WorkflowFunction, node: ast.expr, depth: int) -> bool:
    """Return whether a module or a class keeps the object, directly or inside another."""
    project, container = function.project, _container_of(node)
    if (
        isinstance(node, ast.Call)
        and _is_global_instance(function, container)
        and _names_source(project, function.module, node)
    ):
        return True  # `setdefault` shows what the container has.
    is_of_global = isinstance(container, ast.Attribute) and _is_global_instance(
        function, container.value
    )
    for home, binding in _bindings(function, container):
        if any(home.scopes(binding)) and not is_of_global:
            match home.parents[binding]:
                case ast.Assign(value=value) | ast.AnnAssign(value=ast.expr() as value) if (
                    depth and home is function.module and _is_shared(function, value, depth - 1)
                ):
                    return True
                case _:
                    continue
        match statement := home.parents[binding]:
            case ast.Assign() | ast.AnnAssign() if is_of_global or not isinstance(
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
