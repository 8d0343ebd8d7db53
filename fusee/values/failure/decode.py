"""Rebuilds a recorded failure as an exception of the same class.

A class is taken only from a module that this process has already imported, and only if it is an
`Exception`: bytes from a log must not import code or stop the process with a `SystemExit`. The
constructor is not called. Live code also gets the rebuilt object, so live and replayed code see
the same.

If the class is missing, a `StepFailed` takes its place. That happens on replay when only the step
imported the module. The `StepFailed` then also inherits from those bases of the class that exist,
so `except OSError` catches it live and on replay.

A failure is read by the rules of the version that recorded it. Do not improve what version 1
gives: a recorded run must take the branches that it took before.
"""

from collections import deque
from collections.abc import Iterable
from contextlib import suppress
from functools import lru_cache
from typing import Any, cast

import msgspec

from fusee.base.errors import DecodeError, StepFailed
from fusee.base.exceptions import add_note, assign
from fusee.base.exits import pass_on_exit
from fusee.base.limits import ERROR_TEXT_BYTES_MAX
from fusee.base.run_rules import WRITER
from fusee.values.codec.plan import class_name
from fusee.values.codec.tags import ANY, KEY
from fusee.values.failure.libraries import validation_error
from fusee.values.failure.new_fields import new_defaults, warn_of_rename
from fusee.values.failure.old_names import aliased_class
from fusee.values.failure.recorded import (
    BASES_ATTRIBUTE,
    EXACT_VERSION,
    FAILURE_TAG,
    TEXT_MARK,
    TRACEBACK_MARK,
    ExceptionRecord,
    cut,
    find_object,
    first_builtin,
    layout_base,
    members_of,
    name_of_class,
    text_of,
)
from fusee.values.failure.runtime_classes import TEXT_ATTRIBUTE, stand_in_for
from fusee.values.failure.values import ValueReader
from fusee.values.main_module import exact_names, find_exactly, find_recorded

_read = msgspec.json.Decoder(ExceptionRecord).decode


def decode_failure(data: bytes | memoryview) -> Exception:
    """Rebuild a recorded exception. Raises `DecodeError` if the bytes are not a failure."""
    try:
        recorded = _read(data)
    except Exception as exc:
        raise DecodeError(f"not a recorded failure: {exc}") from exc
    token = exact_names.set(recorded.version < EXACT_VERSION)
    try:
        if recorded.version >= EXACT_VERSION:
            return _ExactRebuilder(recorded).rebuild()
        return _Version1Rebuilder().rebuild(recorded)
    except BaseException as raised:  # Treat a class that raises here as missing.
        pass_on_exit(raised)
        return _step_failed(recorded)
    finally:
        exact_names.reset(token)


class _ExactRebuilder:
    """Rebuilds `EXACT_VERSION`. Each exception is created first and filled later, for cycles."""

    def __init__(self, recorded: ExceptionRecord) -> None:
        self._nodes = dict(enumerate((recorded, *recorded.related), 1))
        self._created: dict[int, Exception] = {}
        self._unfilled: deque[int] = deque()
        self._values = ValueReader(self._exception)

    def rebuild(self) -> Exception:
        """Return the outermost exception."""
        first = self._exception(1)
        while self._unfilled:
            number = self._unfilled.popleft()
            self._fill(self._created[number], self._nodes[number])
        for number, exc in self._created.items():  # A message may be made of the other exceptions.
            _add_notes(exc, self._nodes[number])
        return first

    def _exception(self, number: int) -> Exception:
        if number not in self._created:
            node = self._nodes[number]
            self._created[number] = StepFailed(node.text, node.type)  # for a reference from within
            self._created[number] = self._create(node)
            self._unfilled.append(number)
        return self._created[number]

    def _create(self, node: ExceptionRecord) -> Exception:
        if node.converted is not None:
            converted = self._values.value(node.converted)
            return converted if isinstance(converted, Exception) else _step_failed(node)
        cls = self._class_of(node)
        if node.group:
            children = [self._exception(child.same_as) for child in node.group]
            if cls is not None and issubclass(cls, ExceptionGroup):
                with suppress(TypeError):
                    create: Any = cast("Any", ExceptionGroup).__new__
                    return cast("Exception", create(cls, node.args[0], children))
            return _plain_group(node, node.args[0], children)
        if cls is StepFailed and BASES_ATTRIBUTE in node.state:  # Its class was missing before.
            return _step_failed(node, self._values.value(node.state[BASES_ATTRIBUTE]))
        exc = None if cls is None else self._instance(cls, node)
        if exc is None:
            exc = _step_failed(node)
            if "type" in node.state:  # That attribute replaces the name, which `is_error` needs.
                exc.__dict__[BASES_ATTRIBUTE] = (node.type, *node.bases)
        return exc

    def _class_of(self, node: ExceptionRecord) -> type[Exception] | None:
        if not node.run_time_class:
            cls = find_class(node.type)
            is_both = cls is not None and node.is_step_failed
            return _with_step_failed(cast("Any", cls)) if is_both else cls
        try:
            return stand_in_for((node.type, *node.bases), _existing_bases(node.bases))
        except Exception:  # The bases are incompatible, or one of them allows no subclass.
            return None

    def _instance(self, cls: type[Exception], node: ExceptionRecord) -> Exception | None:
        if node.details is not None:
            with suppress(Exception):
                return validation_error(cls, self._values.value(node.details))
        with suppress(TypeError):
            builtin: Any = _allocator(cls, node)
            return cast("Exception", builtin.__new__(cls))
        # A class of an extension module can only be created by its own `__new__`.
        return _allocate(cls, tuple(map(self._values.value, node.args)), node)

    def _fill(self, exc: Exception, node: ExceptionRecord) -> None:
        is_lost = BASES_ATTRIBUTE in exc.__dict__
        if node.run_time_class:
            exc.__dict__[TEXT_ATTRIBUTE] = node.text
        if not (is_lost or node.group or node.converted is not None):
            assign(exc, "args", tuple(map(self._values.value, node.args)))
        if node.cause is not None:
            assign(exc, "__cause__", self._exception(node.cause.same_as))
        if node.context is not None:
            assign(exc, "__context__", self._exception(node.context.same_as))
        assign(exc, "__suppress_context__", node.suppress)
        for name, item in node.state.items():
            if not _is_reserved(exc, name):
                _set_attribute(exc, name, self._values.value(item))
        if node.converted is None:
            warn_of_rename(type(exc), tuple(node.state))
            for name, default in new_defaults(type(exc), node.state).items():
                if not _is_reserved(exc, name):
                    _set_attribute(exc, name, default)


class _Version1Rebuilder:
    """Rebuilds what the first release recorded, exactly as that release did."""

    def __init__(self) -> None:
        self._done: dict[int, Exception] = {}

    def rebuild(self, node: ExceptionRecord) -> Exception:
        """Return the exception of one node and all it refers to."""
        if node.same_as:
            return self._done.get(node.same_as) or StepFailed("recorded elsewhere")
        args = tuple(self._item(item) for item in node.args)
        exc = self._instance(node, args)
        self._done[node.number] = exc
        if node.cause is not None:
            assign(exc, "__cause__", self.rebuild(node.cause))
        if node.context is not None:
            assign(exc, "__context__", self.rebuild(node.context))
        assign(exc, "__suppress_context__", node.suppress)
        for name, item in node.state.items():
            if not _is_reserved(exc, name):
                _set_attribute(exc, name, self._item(item))
        _add_notes(exc, node)
        return exc

    def _instance(self, node: ExceptionRecord, args: tuple[Any, ...]) -> Exception:
        cls = find_class(node.type)
        if node.group:
            return self._group(cls, node, args)
        if cls is StepFailed and BASES_ATTRIBUTE in node.state:  # Its class was missing before.
            return _step_failed(node, self._item(node.state[BASES_ATTRIBUTE]))
        if cls is not None:
            exc = _allocate(cls, args, node)
            if exc is not None:
                return exc
        return _step_failed(node)

    def _group(
        self, cls: type[Exception] | None, node: ExceptionRecord, args: tuple[Any, ...]
    ) -> Exception:
        children = [self.rebuild(child) for child in node.group or ()]
        message = args[0] if args and isinstance(args[0], str) else node.text
        maker: Any = cls
        if cls is not None and issubclass(cls, ExceptionGroup):
            try:
                made = maker.__new__(maker, message, children)
                if isinstance(made, Exception) and type(made) is maker:
                    return made
            except BaseException:
                pass
        return _plain_group(node, message, children)

    def _item(self, item: Any) -> Any:
        if isinstance(item, dict):
            tag: Any = cast("dict[str, Any]", item).get(KEY)
            if isinstance(tag, list) and tag[:1] == [FAILURE_TAG]:
                try:
                    return self.rebuild(msgspec.convert(tag[-1], ExceptionRecord))  # pyright: ignore[reportUnknownArgumentType]
                except msgspec.ValidationError:
                    return None
        try:
            return ANY.lift(item)
        except Exception:  # The class is missing, so return the plain JSON.
            return cast("Any", item)


def _plain_group(node: ExceptionRecord, message: str, children: list[Exception]) -> Exception:
    group = ExceptionGroup(message, children)
    if node.type not in ("builtins:ExceptionGroup", "builtins:BaseExceptionGroup"):
        add_note(group, f"Recorded class: {node.type}")
    return group


def _is_reserved(exc: Exception, name: str) -> bool:
    """Return whether an attribute of a lost class would hide a method of its `StepFailed`."""
    return isinstance(exc, StepFailed) and hasattr(StepFailed, name)


def _set_attribute(exc: Exception, name: str, value: Any) -> None:
    member = members_of(type(exc)).get(name)
    try:
        if member is not None:
            member.__set__(exc, value)
        else:
            exc.__dict__[name] = value
    except BaseException:  # read-only, or a type that C refuses
        return


def _add_notes(exc: Exception, node: ExceptionRecord) -> None:
    for note in node.notes:
        add_note(exc, note)
    said = text_of(exc)
    if said != node.text and cut(said, ERROR_TEXT_BYTES_MAX) != node.text:
        add_note(exc, TEXT_MARK + node.text)
    if node.traceback:
        add_note(exc, TRACEBACK_MARK + node.traceback)


def _existing_bases(names: Iterable[str]) -> tuple[type[Exception], ...]:
    """Return the named classes that exist here, without those that `StepFailed` or another has."""
    found: list[type[Exception]] = []
    for base in map(find_class, names):
        known: tuple[type[Exception], ...] = (StepFailed, *found)
        if base is not None and not any(issubclass(one, base) for one in known):
            found.append(base)
    return tuple(found)


def _step_failed(node: ExceptionRecord, bases: Iterable[str] = ()) -> StepFailed:
    cls = _stand_in(_existing_bases(bases or node.bases))  # type: ignore[arg-type]
    lost = _allocate(cls, (node.text,), node)
    if not isinstance(lost, StepFailed):
        lost = StepFailed(node.text)
    assign(lost, "type", node.type)
    assign(lost, "message", node.text)
    lost.__dict__[BASES_ATTRIBUTE] = tuple(node.bases)
    return lost


def _message(error: StepFailed) -> str:
    return error.message


@lru_cache(maxsize=256)
def _stand_in(bases: tuple[type[Exception], ...]) -> type[StepFailed]:
    """Return a StepFailed that `except` clauses for these classes catch too."""
    if not bases:
        return StepFailed
    members: dict[str, Any] = {
        "__module__": StepFailed.__module__,
        "__qualname__": StepFailed.__qualname__,
        "__str__": _message,
    }
    try:
        made: Any = type(StepFailed.__name__, (StepFailed, *bases), members)
    except Exception:  # The bases are incompatible, or one of them allows no subclass.
        return StepFailed
    stand_in: type[StepFailed] = made
    return stand_in


@lru_cache(maxsize=256)
def _with_step_failed(cls: type[Exception]) -> type[Exception]:
    """Return a class of the same name that `except` clauses for `StepFailed` catch too.

    Below format level 6, an error with mixed bases arrived as a bare `StepFailed`, so programs
    catch it in either way.
    """

    def missing_attribute(error: Exception, name: str) -> Any:
        # The fields of StepFailed must not hide attributes of the same name on the real class.
        if name in ("type", "message"):
            return name_of_class(cls) if name == "type" else text_of(error)
        inherited = getattr(cast("Any", super(made, error)), "__getattr__", error.__getattribute__)
        return inherited(name)

    members = {
        "__module__": cls.__module__,
        "__qualname__": cls.__qualname__,
        "__getattr__": missing_attribute,
    }
    bases: tuple[Any, ...] = (cls, StepFailed)
    try:
        made: Any = type(cls.__name__, cast("Any", bases), members)
    except Exception:  # The class allows no subclass.
        return cls
    return cast("type[Exception]", made)


def _allocator(cls: type, node: ExceptionRecord) -> type:
    return layout_base(cls) if node.mixed_bases else first_builtin(cls)


def _allocate(
    cls: type[Exception], args: tuple[Any, ...], node: ExceptionRecord
) -> Exception | None:
    """Return an instance created without its constructor, or None if the class does not allow
    that."""
    for maker in (cls, _allocator(cls, node)):
        try:
            exc: Any = cast("Any", maker).__new__(cls, *args)
            if type(exc) is cls:
                assign(exc, "args", args)
                return exc
        except BaseException:
            continue
    return None


def find_class(name: str) -> type[Exception] | None:
    """Return the exception class "module:qualname" of a module imported already, or None."""
    return aliased_class(name) or find_recorded(name, _find_class_exactly)


def _find_class_exactly(name: str) -> type[Exception] | None:
    found = find_exactly(name)
    return found if isinstance(found, type) and issubclass(found, Exception) else None


# ---------------------------------------------------------------- is_error


def is_error(exc: BaseException, name: str) -> bool:
    """Return whether an exception is of a class that is given by its name.

    Use this when the workflow's module does not import the class. As in an `except` clause,
    subclasses match. So does a `StepFailed` whose recorded class, or one of its bases, has the
    name.

    Args:
        exc: The exception to test.
        name: The class as "pkg.CardError" or "pkg:CardError". A package's public name also matches
            a class in one of its private modules: "stripe.CardError" matches
            "stripe._error:CardError".

    Returns:
        True if the class or one of its bases has the name.
    """
    names = [name_of_class(cls) for cls in type(exc).__mro__]
    if isinstance(exc, StepFailed):
        names += [str(exc.type), *exc.__dict__.get(BASES_ATTRIBUTE, ())]
    wanted = _spellings(name)
    return any(_matches(known, wanted) for known in names)


def _spellings(name: str) -> list[tuple[str, str]]:
    """Return the (module, qualname) pairs the name can mean."""
    if ":" in name:
        module, _, qualname = name.partition(":")
        pairs = [(module, qualname)]
    else:
        parts = name.split(".")
        pairs = [(".".join(parts[:i]), ".".join(parts[i:])) for i in range(1, len(parts))]
        if len(parts) == 1:
            pairs = [("builtins", name)]
    find = find_object if WRITER.rules.stores_exact_failures else find_exactly
    for module, qualname in list(pairs):
        found = aliased_class(f"{module}:{qualname}") or find(f"{module}:{qualname}")
        if isinstance(found, type):
            real, _, real_qualname = class_name(found).partition(":")
            pairs.append((real, real_qualname))
    return pairs


def _matches(known: str, wanted: list[tuple[str, str]]) -> bool:
    module, _, qualname = known.partition(":")
    for asked, asked_qualname in wanted:
        if qualname != asked_qualname:
            continue
        if module == asked:
            return True
        inner = module.removeprefix(f"{asked}.")
        if inner != module and all(part.startswith("_") for part in inner.split(".")):
            return True
    return False
