"""The base class of plans. A plan converts the values of one annotation to JSON and back.

msgspec alone is fast, but it changes values silently: NaN becomes null, a set is written in hash
order, and a subclass is read back as its base. So `Plan.lower` inspects a value before msgspec
writes it, and refuses one that would change. Reading uses msgspec's typed decoder if every plan is
`native`. Otherwise `Plan.lift` reads the same JSON in Python. It also finds the field to name when
msgspec fails.

`Plan.plain` keeps this cheap. It lists the exact types whose values need no inspection and no copy,
so a scalar costs one type test, and a list of scalars one set comparison.
"""

import io
import types
from collections.abc import Awaitable
from contextlib import suppress
from contextvars import ContextVar
from enum import Enum, auto
from typing import Any, cast

from fusee.values.codec.equivalents import equivalents, is_converting
from fusee.values.main_module import RECORDED_MODULES

NOTHING: frozenset[type] = frozenset()
SCALARS: frozenset[type] = frozenset((str, int, bool, type(None)))
"""The types that JSON holds unchanged."""


class JsonSource(Enum):
    """Where the JSON that is being read comes from, which decides how strictly it is checked."""

    PAYLOAD = auto()
    """Any payload. Unknown fields are ignored, because a class may have lost a field."""
    OPERATOR = auto()
    """JSON that a person has typed. Unknown fields are refused."""
    DELIVERED_SIGNAL = auto()
    """A signal that its run has accepted before. Pydantic's constraints are not checked again."""


json_source: ContextVar[JsonSource] = ContextVar("fusee.json_source", default=JsonSource.PAYLOAD)


class PlanError(Exception):
    """A value cannot be stored, or JSON does not match its annotation.

    Each enclosing plan adds its field or index to `path` while the exception propagates.
    """

    def __init__(self, text: str) -> None:
        super().__init__(text)
        self.text = text
        self.path: list[str] = []
        self.is_final = False
        """A nested model has tried every form, so the models around it need not try theirs."""

    def at(self, step: str) -> PlanError:
        """Add the enclosing field or index to the path, and return this exception."""
        self.path.append(step)
        return self

    def __str__(self) -> str:
        where = "".join(reversed(self.path))
        return f"{self.text} (at {where.lstrip('.')})" if where else self.text


class TypeMismatch(PlanError):
    """A value has a different type than its annotation."""


class Plan:
    """Converts the values of one annotation. There is a subclass for each kind of annotation."""

    __slots__ = ("constrained", "hooked", "kinds", "label", "native", "open", "plain")

    def __init__(
        self,
        label: str,
        kinds: frozenset[str],
        plain: frozenset[type] = NOTHING,
        *,
        native: bool = True,
    ) -> None:
        self.label = label
        self.kinds = kinds
        self.plain = plain
        self.native = native
        """Whether msgspec's decoder can read this type, by itself or through our `dec_hook`."""
        self.open = False
        """Whether the JSON may contain type tags, which only `lift` understands."""
        self.constrained = False
        """Whether the annotation has `msgspec.Meta` constraints, which only msgspec checks."""
        self.hooked = False
        """Whether `lift` must read the value after msgspec has checked it, for example to undo
        what a `__post_init__` does."""

    def children(self) -> tuple[Plan, ...]:
        """Return the plans inside this one."""
        return ()

    def accepts(self, value: Any) -> bool:
        """Return whether a union should hand `value` to this plan."""
        raise NotImplementedError

    def lower(self, value: Any) -> Any:
        """Check a value, and return the object for msgspec to write. Raises `PlanError`."""
        raise NotImplementedError

    def lift(self, raw: Any) -> Any:
        """Return the value for `raw`, which is JSON decoded without types. Raises `PlanError`."""
        raise NotImplementedError

    def cannot_lift(self, plain: Any) -> bool:
        """Return True if a glance at the plain form shows that `lift` would fail."""
        return False

    def converted(self, value: Any) -> Any:
        """Return the equivalent of a result of another type (PV-5), or raise `TypeMismatch`."""
        if is_converting.get():
            for other in equivalents(value):
                if self.accepts(other):
                    return other
            if type(value) in (str, int):  # It may be the JSON of an enum, a UUID or a date.
                with suppress(PlanError):
                    read = self.lift(value)
                    if not isinstance(read, bytes | bytearray):  # A text is rarely base64.
                        return read
        raise self.mismatch(value)

    def mismatch(self, value: Any) -> TypeMismatch:
        """Return the error for a value of another type."""
        return TypeMismatch(f"expected {self.label}, got {describe(value)}")


def reachable(plan: Plan) -> list[Plan]:
    """Return a plan and all plans inside it. Each appears once, even if it is recursive."""
    seen: dict[int, Plan] = {}
    todo = [plan]
    while todo:
        node = todo.pop()
        if id(node) not in seen:
            seen[id(node)] = node
            todo.extend(node.children())
    return list(seen.values())


_FIXES: tuple[tuple[type | tuple[type, ...], str], ...] = (
    (types.GeneratorType, "a generator; return a list"),
    (types.AsyncGeneratorType, "an async generator; return a list"),
    (types.CoroutineType, "a coroutine; await it"),
    (Awaitable, "a future; await it"),
    (io.IOBase, "an open file; return its content or its path"),
    (types.ModuleType, "a module; return what you need from it"),
    (
        (types.FunctionType, types.BuiltinFunctionType, types.MethodType),
        "a function; return the data it works on",
    ),
    (type, "a class; return an instance or its name"),
    (BaseException, "an exception; raise it"),
    ((map, filter, zip, enumerate, reversed), "an iterator; return a list"),
    (memoryview, "a memoryview; return bytes"),
    (complex, "a complex number; return two floats"),
    (range, "a range; return a list"),
)
_LIBRARY_FIXES = {
    "django.utils.functional:Promise": "a lazy string of Django; call str() on it",
    "django.utils.functional:LazyObject": "a lazy object of Django; pass the data you need from it",
    "django.db.models.base:Model": "a Django model; pass its primary key, or a dataclass",
    "django.db.models.query:QuerySet": "a QuerySet; return list(queryset.values(...))",
    "numpy:ndarray": "a numpy array; return .tolist(), or use fusee.register_type",
}
_CONTEXT = "fusee.sdk.context"
CONTEXT_REFUSAL = "the workflow's ctx, which no step can use; hand over values"
_LOCKS = ("_thread", "threading", "_multiprocessing", "multiprocessing.synchronize")


def usual_fix(value: Any) -> str | None:
    """Return a description and a fix for a value that is often returned by mistake, or None."""
    for base in class_of(value).__mro__:
        if class_name(base) in _LIBRARY_FIXES:
            return _LIBRARY_FIXES[class_name(base)]
    for cls, text in _FIXES:
        if isinstance(value, cls):
            return text
    cls = class_of(value)
    if cls.__module__ in _LOCKS:
        return f"a {cls.__name__}, which only means something in this process; leave it out"
    return CONTEXT_REFUSAL if is_context(cls) else None


def is_context(cls: type) -> bool:
    """Return whether `cls` is the workflow `Context`, which this layer must not import."""
    return cls.__module__ == _CONTEXT


def describe(value: Any) -> str:
    """Return a value's type for an error message, with the usual fix if there is one."""
    cls = class_of(value)
    name = cls.__qualname__ if cls.__module__ == "builtins" else class_name(cls).replace(":", ".")
    return "None" if value is None else usual_fix(value) or name


def class_of(value: Any) -> type[Any]:
    """Return `type(value)`, typed so that strict type checkers accept any use of it."""
    return cast("type[Any]", type(value))


def frozen(items: Any) -> Any:
    """Return a `frozendict`. Type checkers do not know the arguments of its constructor yet."""
    return cast("Any", frozendict)(items)


def class_name(cls: type) -> str:
    """Return the name under which a class is recorded: "module:qualname"."""
    module = cls.__module__
    return f"{RECORDED_MODULES.get(module, module)}:{cls.__qualname__}"
