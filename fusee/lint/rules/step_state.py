"""Find a step that changes the workflow's state: a variable, a local object or a global.

A replay does not call the step, so the change is lost. State that no workflow code reads is left
alone, such as a client that a step opens on first use. A replay does not call the validator of an
update either, so the same rule applies to it.
"""

import ast
from collections.abc import Iterator

from fusee.lint.finding import Rule, Violation
from fusee.lint.origins import last_name, origins
from fusee.lint.sources import Function, Module, Scope, own_nodes, parameters
from fusee.lint.uses import is_only_logged
from fusee.lint.workflow_code import WorkflowFunction, has_decorator

_CHANGING_METHODS = frozenset({
    "add", "append", "appendleft", "clear", "discard", "extend", "insert", "pop", "popitem",
    "popleft", "remove", "reverse", "setdefault", "sort", "update",
})  # fmt: skip
_CONTAINERS = ("counter", "defaultdict", "deque", "dict", "list", "ordereddict", "set")
_DISPLAYS = ast.List | ast.Dict | ast.Set | ast.ListComp | ast.DictComp | ast.SetComp


def check(function: WorkflowFunction) -> Iterator[Violation]:
    """Yield each step or validator of the function that changes state which other code reads."""
    for node in function.nodes:
        if isinstance(node, Scope):
            for call in function.step_calls_with(node):
                yield from _report(call, _changed_by_closure(function, node))
            for use in _uses_as_validator(function, node):
                if name := next(_changed_by_closure(function, node), None):
                    text = (
                        f"this validator changes {name}, but a replay does not call the validator;"
                        " make the change in the handler"
                    )
                    yield Violation(use, Rule.STEP_STATE, text)
        elif isinstance(node, ast.Name | ast.Attribute) and (step := function.step_call_of(node)):
            if isinstance(node, ast.Attribute):
                yield from _report(step, _changed_by_method(function, node))
            yield from _report(step, _changed_globals(function, node))


def _uses_as_validator(function: WorkflowFunction, nested: Scope) -> Iterator[ast.expr]:
    """Yield each `handler.validator` that decorates or is called with a nested function."""
    name = nested.name if isinstance(nested, Function) else ""
    uses = [c.func for c in function.calls if any(a is nested or _reads(a, name) for a in c.args)]
    for use in uses + (nested.decorator_list if isinstance(nested, Function) else []):
        match use:
            case ast.Attribute(value=owner, attr="validator") if _is_handler(function, owner):
                yield use
            case _:
                pass


def _is_handler(function: WorkflowFunction, node: ast.expr) -> bool:
    """Return whether an expression is what the decorator of `ctx.on_update` has returned."""
    found = [one for _, one in origins(function, function.module, node)]
    decorators = [one.func for one in found if isinstance(one, ast.Call)]
    for _, defined in function.project.definitions(function.module, node):
        decorators += defined.decorator_list if isinstance(defined, Function) else []
    return any(function.context_method(one) == "on_update" for one in decorators)


def _report(call: ast.Call, changed: Iterator[str]) -> Iterator[Violation]:
    if name := next(changed, None):
        yield Violation(
            call,
            Rule.STEP_STATE,
            f"this step changes {name}, but a replay does not call the step; return the value, and"
            " make the change in the workflow",
        )


def _changed_by_closure(function: WorkflowFunction, closure: Scope) -> Iterator[str]:
    inside = set(ast.walk(closure))
    for variable in _changed_variables(function, function.module, closure):
        bindings = _workflow_bindings(function, variable)
        if bindings and inside.isdisjoint(bindings):
            uses = ast.walk(next(function.module.scopes(bindings[0])))
            if any(_reads(one, variable.id) for one in uses if one not in inside):
                yield variable.id
    for node in own_nodes(closure):
        match node:
            case ast.Call(func=ast.Attribute(value=ast.Name() as owner) as method):
                if inside.isdisjoint(_workflow_bindings(function, owner)):
                    yield from _changed_by_method(function, method)
            case _:
                pass


def _changed_by_method(function: WorkflowFunction, method: ast.Attribute) -> Iterator[str]:
    owner = method.value
    if not isinstance(owner, ast.Name) or not _workflow_bindings(function, owner):
        return
    for home, defined in function.project.members(function.module, method):
        if isinstance(defined, Function) and parameters(defined):
            for variable in _changed_variables(function, home, defined):
                field = home.parents[variable]
                if (
                    variable.id == parameters(defined)[0].arg
                    and isinstance(field, ast.Attribute)
                    and _is_field_read(function, method, field.attr)
                ):
                    yield f"{owner.id}.{field.attr}"


def _changed_globals(function: WorkflowFunction, step: ast.expr) -> Iterator[str]:
    """Yield each variable of a module that a step changes, and whose value the function uses."""
    project = function.project
    for home, defined in project.definitions(function.module, step):
        if not isinstance(defined, Function):
            continue
        for variable in _changed_variables(function, home, defined):
            bindings = project.local_bindings(home, variable)
            if bindings is project.bindings(home.tree).get(variable.id):
                part = _part_of(home, variable)
                if any(_uses_value(function, one, bindings, part) for one in function.nodes):
                    yield variable.id


def _uses_value(
    function: WorkflowFunction, node: ast.AST, bindings: list[ast.AST], part: str
) -> bool:
    """Return whether a node reads a global, or its `part`, for more than a change or the log."""
    if not isinstance(node, ast.Name | ast.Attribute):
        return False
    if [one for _, one in function.project.definitions(function.module, node)] != bindings:
        return False
    if len({part, _part_of(function.module, node)} - {""}) > 1:
        return False
    whole: ast.Name | ast.Attribute | ast.Subscript = node
    while isinstance(outer := function.parent(whole), ast.Attribute | ast.Subscript):
        if outer.value is not whole:
            break
        whole = outer
    if isinstance(whole.ctx, ast.Store | ast.Del):
        return False
    is_change = isinstance(whole, ast.Attribute) and whole.attr in _CHANGING_METHODS
    if is_change and isinstance(function.parent(outer), ast.Expr):
        return False
    step = function.step_call_of(whole)
    is_step_function = step is not None and step.args[:1] == [whole]
    return not (is_step_function or is_only_logged(function, node))


def _part_of(module: Module, variable: ast.expr) -> str:
    """Return the field or the constant key that follows a variable, or "" for all of it."""
    match use := module.parents[variable]:
        case ast.Subscript(slice=ast.Constant(value=key)):
            return repr(key)
        case ast.Attribute(attr=name):
            call = module.parents[use]
            return "" if isinstance(call, ast.Call) and call.func is use else name
        case _:
            return ""


def _is_field_read(function: WorkflowFunction, step: ast.Attribute, field: str) -> bool:
    """Return whether the function reads a field of a step's object, or hands the object on."""
    for node in ast.walk(function.scope):
        if _reads(node, ast.unparse(step.value)):
            use = function.parent(node)
            if not isinstance(use, ast.Attribute) or use.attr == field:
                return True
            for _, method in function.project.members(function.module, use):
                contexts = {
                    type(one.ctx)
                    for one in ast.walk(method)
                    if isinstance(one, ast.Attribute) and one.attr == field
                }
                if use.attr != step.attr and contexts == {ast.Load}:
                    return True
    return False


def _reads(node: ast.AST, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name and isinstance(node.ctx, ast.Load)


def _workflow_bindings(function: WorkflowFunction, name: ast.Name) -> list[ast.AST]:
    """Return the bindings of a name that are in the function or in a workflow around it."""
    project, module = function.project, function.module
    return [
        binding
        for binding in project.local_bindings(module, name)
        if any(
            scope is function.scope or has_decorator(project, module, scope, "workflow")
            for scope in module.scopes(binding)
        )
    ]


def _changed_variables(
    function: WorkflowFunction, module: Module, scope: Scope
) -> Iterator[ast.Name]:
    """Yield the variable at the start of each expression that a scope assigns or changes."""
    for node in own_nodes(scope):
        target: ast.AST = node
        if isinstance(node, ast.Attribute) and node.attr in _CHANGING_METHODS:
            # The client of a database has such methods too.
            if not any(_is_container(one) for _, one in origins(function, module, node.value)):
                continue
        elif not isinstance(getattr(node, "ctx", None), ast.Store | ast.Del):
            continue
        while isinstance(target, ast.Attribute | ast.Subscript):
            target = target.value
        if isinstance(target, ast.Name):
            yield target


def _is_container(origin: ast.expr) -> bool:
    named = origin.func if isinstance(origin, ast.Call) else origin
    return isinstance(origin, _DISPLAYS) or last_name(named).lower() in _CONTAINERS
