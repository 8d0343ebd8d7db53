"""Follow an expression to the annotations and the values that show its type."""

import ast
from collections.abc import Iterator

from fusee.lint.sources import Function, Module, unquoted
lazy from fusee.lint.workflow_code import WorkflowFunction

type Origin = tuple[Module, ast.expr]

_MAPPINGS = ("dict", "Dict", "defaultdict", "DefaultDict", "Mapping", "MutableMapping")
_SEQUENCES = ("list", "List", "Sequence", "Iterable", "deque")
_TUPLES = ("tuple", "Tuple")
_WRAPPERS = ("Optional", "Annotated", "Final", "ClassVar", "Required", "NotRequired")
_STEPS_MAX = 200
"""How many expressions one search visits. Assignments may refer to each other."""


def origins(function: WorkflowFunction, module: Module, node: ast.expr) -> list[Origin]:
    """Return the expressions that cannot be followed further, one for each alternative.

    An alternative that is None, or an empty list after `or`, is left out.
    """
    return _Search(function).origins(module, node)


def last_name(node: ast.expr) -> str:
    """Return the name of a type without its module and its arguments."""
    return ast.unparse(node).partition("[")[0].rpartition(".")[2]


class _Search:
    def __init__(self, function: WorkflowFunction) -> None:
        self._function = function
        self._project = function.project
        self._steps_left = _STEPS_MAX

    def origins(self, module: Module, node: ast.expr) -> list[Origin]:
        if isinstance(node, ast.Constant) and node.value is None:
            return []
        self._steps_left -= 1
        found = list(self._follow(module, node)) if self._steps_left > 0 else []
        return [end for one in found for end in self.origins(*one)] if found else [(module, node)]

    def _follow(self, module: Module, node: ast.expr) -> Iterator[Origin]:
        match node:
            case ast.Await(value=inner) | ast.NamedExpr(value=inner):
                yield module, inner
            case ast.BinOp(left=inner, op=ast.BitOr(), right=ast.Constant(value=None)):
                yield module, inner
            case ast.BoolOp(values=values):
                yield from ((module, one) for one in values if getattr(one, "elts", None) != [])
            case ast.IfExp(body=first, orelse=second):
                yield from ((module, first), (module, second))
            case ast.Subscript() if last_name(node) in _WRAPPERS:
                yield from ((module, inner) for inner in _arguments(node)[:1])
            case ast.Subscript(value=owner, slice=key) if not isinstance(key, ast.Slice):
                yield from self._items(module, owner, key)
            case ast.Call():
                yield from self._results(module, node)
            case ast.Name() | ast.Attribute():
                yield from self._variable(module, node)
            case _:
                pass

    def _variable(self, module: Module, node: ast.expr) -> Iterator[Origin]:
        found = self._project.definitions(module, node)
        if not found and isinstance(node, ast.Attribute):
            found = self._project.members(module, node) or [
                member
                for home, owner in self.origins(module, node.value)
                for member in self._project.members_of(home, owner, node.attr)
            ]
        yield from self._project.declarations(found)
        for home, binding in found:
            yield from self._unpacked(home, binding)

    def _unpacked(self, module: Module, binding: ast.AST) -> Iterator[Origin]:
        """Yield the type of a variable that a loop or the unpacking of a tuple binds."""
        parent, index = module.parents[binding], None
        found: list[Origin] = []
        if isinstance(parent, ast.Tuple) and isinstance(binding, ast.expr):
            index = parent.elts.index(binding)
            parent = module.parents[parent]
        elif not isinstance(parent, ast.For | ast.comprehension):
            return
        match getattr(parent, "iter", parent), index:
            case ast.Assign(value=owner), _:
                found = list(self._items(module, owner, ast.Constant(index)))
            case (ast.Call(func=ast.Attribute(value=owner, attr="values")), None) | (
                ast.Call(func=ast.Attribute(value=owner, attr="items")),
                1,
            ):
                found = list(self._items(module, owner, None))
            case ast.expr() as owner, None:
                found = list(self._items(module, owner, None, kinds=_SEQUENCES))
            case _:
                pass
        yield from found or [(module, ast.Constant(...))]  # Another assignment must not decide.

    def _items(
        self,
        module: Module,
        owner: ast.expr,
        key: ast.expr | None,
        kinds: tuple[str, ...] = _MAPPINGS + _SEQUENCES,
    ) -> Iterator[Origin]:
        """Yield the type of what a container has under a key."""
        for home, origin in self.origins(module, owner):
            match origin, key:
                case ast.Subscript() as generic, _ if last_name(generic) in kinds:
                    yield from ((home, item) for item in _arguments(generic)[-1:])
                case ast.Subscript() as generic, ast.Constant(value=int(index)):
                    if last_name(generic) in _TUPLES:
                        yield from ((home, item) for item in _arguments(generic)[index : index + 1])
                case ast.Call(func=called, args=[factory]), _ if last_name(called) == "defaultdict":
                    if "defaultdict" in kinds:
                        yield home, factory
                case _, ast.Constant(value=str(name)):  # a TypedDict
                    yield from self._project.declarations(
                        self._project.members_of(home, origin, name)
                    )
                case _:
                    pass

    def _results(self, module: Module, call: ast.Call) -> Iterator[Origin]:
        """Yield the type that a function, a step, a child or a wait for a signal returns."""
        method = self._function.context_method(call) if module is self._function.module else ""
        callee = call.args[0] if method in ("step", "child") and call.args else call.func
        if method == "wait_for" and call.args:
            for home, signal in self.origins(module, call.args[0]):
                named = signal.func if isinstance(signal, ast.Call) else signal
                if isinstance(named, ast.Subscript) and last_name(named) == "Signal":
                    yield home, unquoted(named.slice)
        found = self._project.definitions(module, callee)
        if not found and isinstance(callee, ast.Attribute):
            found = self._project.members(module, callee)
            if callee.attr in ("get", "pop", "setdefault"):
                yield from self._items(module, callee.value, next(iter(call.args), None))
        for home, defined in found:
            if isinstance(defined, Function) and defined.returns:
                yield home, unquoted(defined.returns)


def _arguments(generic: ast.Subscript) -> list[ast.expr]:
    given = generic.slice.elts if isinstance(generic.slice, ast.Tuple) else [generic.slice]
    return [unquoted(one) for one in given]
