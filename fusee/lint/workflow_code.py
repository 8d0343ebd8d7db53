"""Find the functions that run as workflow code, and the calls that they make on `ctx`.

Workflow code is a function with `@workflow`, a function with a parameter of the type `Context`, and
every function that one of them calls or defines. A function that is only passed to a step is not.
"""

import ast
from collections.abc import Callable, Iterable, Iterator, Sequence

from fusee.lint.finding import Finding, Violation
from fusee.lint.sources import Definition, Function, Module, Project, Scope, own_nodes, parameters

_STEP_METHODS = frozenset({"step", "await_completion"})
"""The methods of `ctx` whose function argument runs outside the workflow."""
_PARTIAL = "functools.partial"


class WorkflowFunction:
    """A function or lambda that runs as workflow code."""

    counts_metrics_as_logs = False
    """A replay records a metric again, which is worth a finding but not a hold."""

    def __init__(self, project: Project, module: Module, scope: Scope) -> None:
        self.project = project
        self.module = module
        self.scope = scope
        self.nodes = list(own_nodes(scope))
        self.calls = [node for node in self.nodes if isinstance(node, ast.Call)]

    def parent(self, node: ast.AST) -> ast.AST:
        """Return the node that directly contains a node."""
        return self.module.parents[node]

    def dotted_name(self, node: ast.expr) -> str:
        """Return the full name of an imported or built-in object, or ""."""
        return self.project.dotted_name(self.module, node)

    def context_method(self, node: ast.AST) -> str:
        """Return the method's name if the node calls a method of `ctx`, or ""."""
        if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
            return ""
        return node.func.attr if self._is_context(node.func.value) else ""

    def _is_context(self, node: ast.expr) -> bool:
        if isinstance(node, ast.Call):
            return self.context_method(node) == "options"
        if isinstance(node, ast.Attribute):
            return node.attr in ("ctx", "_ctx")
        if not isinstance(node, ast.Name):
            return False
        if node.id == "ctx":
            return True
        for binding in self.project.local_bindings(self.module, node):
            match binding, self.parent(binding):
                case ast.arg() as parameter, _:
                    if _is_context_parameter(self.project, self.module, parameter):
                        return True
                case _, ast.Assign(value=ast.Call(func=ast.Attribute(attr="options"))):
                    return True
                case _:
                    pass
        return False

    def step_call_of(self, node: ast.AST) -> ast.Call | None:
        """Return the step or completion that receives the node as an argument, if any."""
        call = self.parent(node)
        if isinstance(call, ast.keyword):
            call = self.parent(call)
        if not isinstance(call, ast.Call) or call.func is node:
            return None
        if self.dotted_name(call.func) == _PARTIAL:
            return self.step_call_of(call)
        return call if self.context_method(call) in _STEP_METHODS else None

    def step_calls_with(self, nested: Scope) -> list[ast.Call]:
        """Return the steps and completions that receive a lambda or function defined here."""
        if isinstance(nested, Function):
            names = {nested.name}
        elif isinstance(assignment := self.parent(nested), ast.Assign):
            names = {one.id for one in assignment.targets if isinstance(one, ast.Name)}
        else:
            return list(filter(None, [self.step_call_of(nested)]))
        uses = [n for n in ast.walk(self.scope) if isinstance(n, ast.Name) and n.id in names]
        return list(filter(None, map(self.step_call_of, uses)))

    def callees(self, call: ast.Call) -> list[tuple[Module, Function]]:
        """Return the functions in the checked files that a call may run."""
        found = self.project.definitions(self.module, call.func)
        if not found and isinstance(call.func, ast.Attribute):
            found = self.project.members(self.module, call.func)
        for home, owner in list(found):
            if isinstance(owner, ast.ClassDef):
                members = self.project.bindings(owner)
                constructors = members.get("__init__", []) + members.get("__post_init__", [])
                found += [Definition(home, one) for one in constructors]
        return [(home, node) for home, node in found if isinstance(node, Function)]

    def reached(self) -> Iterator[tuple[Module, Scope]]:
        """Yield the functions that are workflow code because this one calls or defines them."""
        for node in self.nodes:
            if isinstance(node, Scope) and not self.step_calls_with(node):
                yield self.module, node
        for call in self.calls:
            yield from self.callees(call)

    def certainly_reached(self) -> Iterator[tuple[Module, Scope]]:
        """Like `reached`, without the nested functions that a helper may run as its steps."""
        for node in self.nodes:
            if isinstance(node, Function) and any(map(self.context_method, node.decorator_list)):
                yield self.module, node  # It is a handler.
        for call in self.calls:
            yield from self.callees(call)


def has_decorator(project: Project, module: Module, scope: Scope, name: str) -> bool:
    """Return whether a function has Fusee's decorator of this name, with or without arguments."""
    decorators = scope.decorator_list if isinstance(scope, Function) else []
    named = [one.func if isinstance(one, ast.Call) else one for one in decorators]
    return any(_is_fusee_name(project, module, one, name) for one in named)


def _is_fusee_name(project: Project, module: Module, node: ast.expr, name: str) -> bool:
    dotted = project.dotted_name(module, node)
    if dotted == f"builtins.{name}":
        return module.imports.get("*") == "fusee.*"
    return dotted.startswith("fusee.") and dotted.endswith(f".{name}")


def _is_context_parameter(project: Project, module: Module, parameter: ast.arg) -> bool:
    annotation = parameter.annotation
    if isinstance(annotation, ast.Constant) and isinstance(annotation.value, str):
        if module.imports.get(annotation.value, annotation.value) == "fusee.Context":
            return True
    elif annotation and _is_fusee_name(project, module, annotation, "Context"):
        return True
    scope = next(module.scopes(parameter))
    return parameter is parameters(scope)[0] and has_decorator(project, module, scope, "workflow")


def workflow_functions(project: Project) -> list[WorkflowFunction]:
    """Return every function of the project that runs as workflow code."""
    entries = [
        (module, node)
        for module in project.modules
        for node in module.parents
        if isinstance(node, Function)
        and any(_is_context_parameter(project, module, one) for one in parameters(node))
    ]
    return reachable(project, entries, WorkflowFunction.reached)


def reachable(
    project: Project,
    entries: Iterable[tuple[Module, Scope]],
    reached: Callable[[WorkflowFunction], Iterable[tuple[Module, Scope]]],
) -> list[WorkflowFunction]:
    """Return some functions and all that `reached` leads to from there, except steps."""
    pending, found = list(entries), dict[Scope, WorkflowFunction]()
    while pending:
        module, scope = pending.pop()
        if scope not in found and not has_decorator(project, module, scope, "step"):
            function = found[scope] = WorkflowFunction(project, module, scope)
            pending += reached(function)
    return list(found.values())


def findings_in(
    functions: Iterable[WorkflowFunction],
    checks: Sequence[Callable[[WorkflowFunction], Iterable[Violation]]],
) -> set[Finding]:
    """Apply rules to some functions, except where a comment turns it off."""
    findings: set[Finding] = set()
    for function in functions:
        module = function.module
        findings.update(
            Finding(str(module.path), node.lineno, module.column_of(node), rule, message)
            for check in checks
            for node, rule, message in check(function)
            if not module.is_ignored(node, rule)
        )
    return findings
