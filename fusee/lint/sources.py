"""Find and parse source files, and resolve the names that they import or define."""

import ast
import os
import re
import warnings
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from importlib.util import decode_source
from pathlib import Path
from typing import NamedTuple

Function = ast.FunctionDef | ast.AsyncFunctionDef
Scope = Function | ast.Lambda

UNREADABLE = OSError, SyntaxError, ValueError, RecursionError, MemoryError
"""What reading and parsing a file may raise."""
_SKIPPED_DIRECTORIES = frozenset({"__pycache__", "node_modules", "site-packages"})
_IGNORE_COMMENT = re.compile(r"#\s*fusee:\s*ignore\s*(?:\[([^\]]*)\])?", re.IGNORECASE)
_REEXPORTS_MAX = 8


def python_files(paths: Iterable[Path]) -> list[Path]:
    """Return the given files, and the Python files below the given directories, each once."""
    found: dict[Path, Path] = {}
    for path in paths:
        for file in _files_below(path) if path.is_dir() else [path]:
            found.setdefault(file.resolve(), file)
    return list(found.values())


def _files_below(root: Path) -> Iterator[Path]:
    """Yield the Python files, except those in hidden directories and virtual environments."""
    for directory, subdirectories, files in os.walk(root):
        subdirectories[:] = sorted(
            name
            for name in subdirectories
            if not name.startswith(".")
            and name not in _SKIPPED_DIRECTORIES
            and not os.path.exists(os.path.join(directory, name, "pyvenv.cfg"))
        )
        for name in sorted(files):
            if name.endswith(".py") and not name.startswith("."):
                yield Path(directory, name)


def is_ignored_in(line: str, rule: str) -> bool:
    """Return whether a line has a comment that turns a rule off."""
    if (comment := _IGNORE_COMMENT.search(line)) is None:
        return False
    return not comment[1] or rule in re.split(r"[,\s]+", comment[1].lower())


class Module:
    """One parsed file.

    Raises:
        OSError: The file cannot be read.
        SyntaxError, ValueError, RecursionError: The file is not valid Python.
    """

    def __init__(self, path: Path, text: str | None = None) -> None:
        """Without a `text`, this reads the file."""
        self.path = path
        self.parts = Path(os.path.abspath(path)).with_suffix("").parts
        """The absolute path without its suffix. An import name matches the end of it."""
        self._package = self.parts[:-1]
        if self.parts[-1] == "__init__":
            self.parts = self._package
        text = decode_source(path.read_bytes()) if text is None else text
        self.lines = text.split("\n")
        with warnings.catch_warnings(action="ignore"):  # For example, invalid escape sequences.
            self.tree = ast.parse(text, str(path))
        self.parents: dict[ast.AST, ast.AST] = {}
        self.imports: dict[str, str] = {}
        """The dotted name that each imported name stands for."""
        self._functions: dict[int, list[Scope]] = {}
        for node in ast.walk(self.tree):
            self.parents.update(dict.fromkeys(ast.iter_child_nodes(node), node))
            if isinstance(node, ast.Import | ast.ImportFrom):
                self._add_import(node)
            elif isinstance(node, Scope):
                first = (*getattr(node, "decorator_list", ()), node)[0]
                self._functions.setdefault(first.lineno, []).append(node)

    def _add_import(self, node: ast.Import | ast.ImportFrom) -> None:
        for alias in node.names:
            if isinstance(node, ast.Import):
                top = alias.name.partition(".")[0]
                self.imports[alias.asname or top] = alias.name if alias.asname else top
            else:
                package = self._package[: len(self._package) + 1 - node.level][-1:]
                names = (*(package if node.level else ()), node.module, alias.name)
                self.imports[alias.asname or alias.name] = ".".join(filter(None, names))

    def functions_at(self, line: int) -> list[Scope]:
        """Return the functions and lambdas whose code objects have this first line."""
        return self._functions.get(line, [])

    def ancestors(self, node: ast.AST) -> Iterator[ast.AST]:
        """Yield the nodes that contain a node, innermost first."""
        while (parent := self.parents.get(node)) is not None:
            yield parent
            node = parent

    def scopes(self, node: ast.AST) -> Iterator[Scope]:
        """Yield the functions and lambdas that contain a node, innermost first."""
        return (one for one in self.ancestors(node) if isinstance(one, Scope))

    def is_ignored(self, node: ast.expr, rule: str) -> bool:
        """Return whether a comment on the node's first or last line turns a rule off."""
        lines = (node.lineno, node.end_lineno or node.lineno)
        return any(is_ignored_in(self.lines[line - 1], rule) for line in lines)

    def column_of(self, node: ast.expr) -> int:
        """Return the node's column in characters. The syntax tree counts UTF-8 bytes."""
        return len(self.lines[node.lineno - 1].encode()[: node.col_offset].decode()) + 1


class Definition(NamedTuple):
    """A node that binds a name, with the file that contains it."""

    module: Module
    node: ast.AST


def own_nodes(scope: ast.AST) -> Iterator[ast.AST]:
    """Yield the nodes that run in a scope. A nested function is yielded, but its body is not."""
    body: list[ast.AST] | ast.AST = getattr(scope, "body", [])
    pending = body[::-1] if isinstance(body, list) else [body]
    while pending:
        node = pending.pop()
        yield node
        if isinstance(node, Scope):
            pending += [*node.args.defaults, *filter(None, node.args.kw_defaults)]
        elif not isinstance(node, ast.ClassDef):
            pending += list(ast.iter_child_nodes(node))[::-1]


def parameters(scope: Scope) -> list[ast.arg]:
    """Return the parameters of a function, the positional ones first."""
    given = scope.args
    rest = filter(None, (given.vararg, given.kwarg))
    return [*given.posonlyargs, *given.args, *given.kwonlyargs, *rest]


def _name_of(path: Path) -> str:
    """Return the last part of the name under which a file is imported."""
    return path.parent.name if path.stem == "__init__" else path.stem


class Project:
    """All files under check. It resolves a name to its definitions, also across files."""

    def __init__(self, modules: list[Module], others: Iterable[Path] = ()) -> None:
        """`others` are parsed only if a name may lead to them, and skipped if that fails."""
        self.modules = modules
        self._by_name: defaultdict[str, list[Module]] = defaultdict(list)
        for module in modules:
            self._by_name[module.parts[-1]].append(module)
        self._unparsed: defaultdict[str, list[Path]] = defaultdict(list)
        for path in sorted(others):
            self._unparsed[_name_of(path)].append(path)
        self._bindings: dict[ast.AST, dict[str, list[ast.AST]]] = {}

    def module_at(self, path: Path) -> Module | None:
        """Return the parsed file at a path, or None if it cannot be read."""
        return next((one for one in self._named(_name_of(path)) if one.path == path), None)

    def _named(self, name: str) -> list[Module]:
        for path in self._unparsed.pop(name, ()):
            with suppress(*UNREADABLE):
                self._by_name[name].append(Module(path))
        return self._by_name.get(name, [])

    def bindings(self, scope: ast.AST) -> dict[str, list[ast.AST]]:
        """Return the parameters, assignment targets, functions and classes of a scope, by name."""
        if scope not in self._bindings:
            found: defaultdict[str, list[ast.AST]] = defaultdict(list)
            for parameter in parameters(scope) if isinstance(scope, Scope) else ():
                found[parameter.arg].append(parameter)
            outer: set[str] = set()
            for node in own_nodes(scope):
                if isinstance(node, Function | ast.ClassDef):
                    found[node.name].append(node)
                elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                    found[node.id].append(node)
                elif isinstance(node, ast.Nonlocal | ast.Global):
                    outer.update(node.names)
            self._bindings[scope] = {n: nodes for n, nodes in found.items() if n not in outer}
        return self._bindings[scope]

    def local_bindings(self, module: Module, name: ast.Name) -> list[ast.AST]:
        """Return the nodes of the same file that bind a name, in the nearest scope that has any."""
        for scope in (*module.scopes(name), module.tree):
            if found := self.bindings(scope).get(name.id):
                return found
        return []

    def dotted_name(self, module: Module, node: ast.expr) -> str:
        """Return the full name of an imported or built-in object, such as "datetime.date.today".

        Return "" for any other expression, and for a name that the file itself binds.
        """
        if isinstance(node, ast.Attribute):
            owner = self.dotted_name(module, node.value)
            return owner and f"{owner}.{node.attr}"
        if not isinstance(node, ast.Name) or self.local_bindings(module, node):
            return ""
        return module.imports.get(node.id, f"builtins.{node.id}")

    def definitions(self, module: Module, node: ast.expr) -> list[Definition]:
        """Return what binds a name or a module's attribute, if that is in a checked file."""
        if isinstance(node, ast.Name) and (found := self.local_bindings(module, node)):
            return [Definition(module, one) for one in found]
        dotted = self.dotted_name(module, node)
        for _ in range(_REEXPORTS_MAX):
            module_name, _, name = dotted.rpartition(".")
            home = self._imported(module, module_name)
            if home is None:
                break
            if exported := self.bindings(home.tree).get(name):
                return [Definition(home, one) for one in exported]
            module, dotted = home, home.imports.get(name, "")
        return []

    def _imported(self, importer: Module, name: str) -> Module | None:
        """Return the file that an import means. Of several, take the one nearest the importer."""
        wanted, nearby = tuple(name.split(".")), set(importer.path.parents)
        matches = [m for m in self._named(wanted[-1]) if m.parts[-len(wanted) :] == wanted]
        return max(matches, key=lambda m: len(set(m.path.parents) & nearby), default=None)

    def declared(self, module: Module, node: ast.expr) -> Iterator[tuple[Module, ast.expr]]:
        """Yield the annotations of a variable or a field, and the values assigned to it."""
        found = self.definitions(module, node)
        if not found and isinstance(node, ast.Attribute):
            found = self.members(module, node)
        return self.declarations(found)

    def declarations(self, found: list[Definition]) -> Iterator[tuple[Module, ast.expr]]:
        """Yield the annotation or the assigned value of each binding."""
        for home, binding in found:
            if isinstance(binding, ast.arg) and binding.annotation:
                yield home, unquoted(binding.annotation)
            match home.parents[binding]:
                case ast.AnnAssign(annotation=annotation):
                    yield home, unquoted(annotation)
                case (
                    ast.Assign(value=value)
                    | ast.NamedExpr(value=value)
                    | ast.withitem(context_expr=value)
                ):
                    yield home, value
                case _:
                    pass

    def members(self, module: Module, node: ast.Attribute) -> list[Definition]:
        """Return the field or method that an attribute names, if its owner's class is known."""
        return self._members(self._classes_of(module, node.value), node.attr)

    def _classes_of(self, module: Module, node: ast.expr) -> list[Definition]:
        """Return definitions among which are the classes that an expression may be or have."""
        match node:
            case ast.Name(id="self" | "cls"):
                return [Definition(module, one) for one in module.ancestors(node)]
            case ast.Await(value=inner):
                return self._classes_of(module, inner)
            case ast.Call(func=ast.Name(id="super")):
                owners = (one for one in module.ancestors(node) if isinstance(one, ast.ClassDef))
                bases = [base for owner in owners for base in owner.bases]
                return [one for base in bases for one in self.definitions(module, base)]
            case ast.Call(func=callee):
                return self._result_classes(module, callee)
            case _:
                classes = self.definitions(module, node)
                for home, declared in self.declared(module, node):
                    named = declared.func if isinstance(declared, ast.Call) else declared
                    classes += self.definitions(home, named)
                return classes

    def _result_classes(self, module: Module, callee: ast.expr) -> list[Definition]:
        """Return the class that is called, or the one that a function is declared to return."""
        if isinstance(callee, ast.Subscript):  # as in `Flow[Order](ctx)`
            callee = callee.value
        found = self.definitions(module, callee)
        if not found and isinstance(callee, ast.Attribute):
            found = self.members(module, callee)
        for home, defined in list(found):
            if isinstance(defined, Function) and defined.returns:
                returned = unquoted(defined.returns)
                if ast.unparse(returned).rpartition(".")[2] == "Self":
                    found.append(Definition(home, home.parents[defined]))
                else:
                    found += self.definitions(home, returned)
        return found

    def members_of(self, module: Module, owner: ast.expr, name: str) -> list[Definition]:
        """Return a field or method of the class that an expression names or calls."""
        named = owner.func if isinstance(owner, ast.Call) else owner
        return self._members(self.definitions(module, named), name)

    def lineage(self, found: list[Definition]) -> list[tuple[Module, ast.ClassDef]]:
        """Return the classes among some definitions, and then their bases in the checked files."""
        classes: list[tuple[Module, ast.ClassDef]] = []
        left = list(found)
        while left:
            home, node = left.pop(0)
            if isinstance(node, ast.ClassDef) and (home, node) not in classes:
                classes.append((home, node))
                left += [one for base in node.bases for one in self.definitions(home, base)]
        return classes

    def _members(self, classes: list[Definition], name: str) -> list[Definition]:
        found: list[Definition] = []
        for one in classes:
            for home, owner in self.lineage([one]):
                if members := self.bindings(owner).get(name) or self._initialized(owner, name):
                    found += [Definition(home, member) for member in members]
                    break
        return found

    def _initialized(self, owner: ast.ClassDef, name: str) -> list[ast.AST]:
        """Return the targets with which `__init__` assigns an attribute."""
        return [
            node
            for constructor in self.bindings(owner).get("__init__", ())
            for node in own_nodes(constructor)
            if isinstance(node, ast.Attribute)
            and isinstance(node.ctx, ast.Store)
            and ast.unparse(node) == f"self.{name}"
        ]


def unquoted(annotation: ast.expr) -> ast.expr:
    """Return the expression inside an annotation that is written as a string."""
    if isinstance(annotation, ast.Constant) and isinstance(annotation.value, str):
        try:
            return ast.parse(annotation.value.strip(), mode="eval").body
        except SyntaxError, ValueError:
            pass  # The string is not a type, so it says nothing about the variable.
    return annotation
