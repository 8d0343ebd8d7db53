"""Stand-ins for exception classes that are made at run time, and so cannot be found by name.

botocore makes a class `NoSuchKey` for each session, when code first reads `client.exceptions`. An
`except` clause matches by inheritance alone, so the stand-in inherits from every class in this
process that has the recorded name and bases.

After a restart the class may not exist until the `except` clause itself is evaluated, which is
after the error was rebuilt. Fusee therefore adds an `__init_subclass__` hook to the nearest base
class. The hook makes a matching class a base of the stand-in as soon as that class is created.

A stand-in is also a `StepFailed`, for code that tells these errors apart by `StepFailed.type`.
"""

from contextlib import suppress
from typing import Any, cast
from weakref import WeakSet, WeakValueDictionary

from fusee.base.errors import StepFailed
from fusee.values.failure.libraries import is_abandoned
from fusee.values.failure.recorded import find_object, name_of_class

TEXT_ATTRIBUTE = "_fusee_text"
"""Where an instance of a stand-in keeps the recorded message."""
_NAMES_ATTRIBUTE = "_fusee_class_names"
"""Marks a class made here. A stand-in keeps the recorded class and its bases in it."""
_MATCHES_MAX = 256
_ALWAYS_BASES = frozenset(map(name_of_class, Exception.__mro__))

_stand_ins: WeakValueDictionary[tuple[Any, ...], type[StepFailed]] = WeakValueDictionary()
_hooked: WeakSet[type] = WeakSet()


def is_made_at_run_time(cls: type) -> bool:
    """Return whether importing the module of an exception class is not enough to find the class."""
    if not issubclass(cls, Exception):
        return False
    name = name_of_class(cls)
    outer, is_local, _ = name.partition(".<locals>.")
    if is_local:
        # Each run of a workflow would make its own class, and a stand-in cannot match them all.
        return not type(find_object(outer)).__module__.startswith("fusee.")
    while isinstance(find_object(name), type):
        if "." not in name.partition(":")[2]:
            return False
        name = name.rpartition(".")[0]
    return True


def recorded_bases(cls: type) -> list[str] | None:
    """Return the bases of the class that `cls` stands in for; None if it is not a stand-in."""
    names: tuple[str, ...] = vars(cls).get(_NAMES_ATTRIBUTE, ())
    return list(names[1:]) if names else None


def stand_in_for(names: tuple[str, ...], bases: tuple[type[Exception], ...]) -> type[StepFailed]:
    """Return the class to raise in place of a run-time class.

    `names` has the recorded class and then its bases. `bases` are those that exist in this process.
    """
    stand_in = _stand_ins.get((names, bases))
    if stand_in is None:
        # Python lets a class change its bases only between classes of the same memory layout.
        # This one gives the stand-in the layout of a class that is defined in Python.
        parents = cast("tuple[Any, ...]", (*bases, StepFailed))
        anchor = type("RecordedError", parents, {_NAMES_ATTRIBUTE: ()})
        stand_in = _stand_ins[names, bases] = _make_class(names, (anchor,))
        if bases:
            _watch_subclasses(bases[0])
    matches = _find_matches(names, bases or (Exception,))
    try:
        _add_bases(stand_in, matches)
    except TypeError:  # A match has slots, so its layout differs.
        with suppress(TypeError):
            return _make_class(names, (*matches[-1:], stand_in.__bases__[-1]))
    return stand_in


def _make_class(names: tuple[str, ...], bases: tuple[type, ...]) -> type[StepFailed]:
    module, _, qualname = names[0].partition(":")

    def recorded_text(error: Exception) -> str:
        return str(vars(error).get(TEXT_ATTRIBUTE, ""))

    def missing_attribute(error: Exception, name: str) -> Any:
        # The fields of StepFailed must not hide attributes of the same name on the real class.
        if name in ("type", "message"):
            return names[0] if name == "type" else recorded_text(error)
        inherited = getattr(cast("Any", super(made, error)), "__getattr__", error.__getattribute__)
        return inherited(name)

    members = {
        "__module__": module,
        "__qualname__": qualname,
        "__str__": recorded_text,
        "__getattr__": missing_attribute,
        _NAMES_ATTRIBUTE: names,
    }
    made: Any = type(qualname.rpartition(".")[2], bases, members)
    return cast("type[StepFailed]", made)


def _is_match(cls: type, names: tuple[str, ...]) -> bool:
    if _NAMES_ATTRIBUTE in vars(cls) or name_of_class(cls) not in names:
        return False
    return {*map(name_of_class, cls.__mro__)} <= {*names, *_ALWAYS_BASES}


def _find_matches(names: tuple[str, ...], bases: tuple[type, ...]) -> list[type]:
    """Return the classes that have the name of the recorded class or of one of its bases."""
    qualnames = {name.partition(":")[2] for name in names}
    matches: dict[type, None] = {}
    parents = [*bases, Exception]
    while parents:
        children: list[type] = type.__subclasses__(parents.pop())
        for cls in children:
            if cls.__qualname__ in qualnames and cls not in matches and _is_match(cls, names):
                matches[cls] = None
                parents.append(cls)
    return list(matches)


def _add_bases(stand_in: type, matches: list[type]) -> None:
    new = [cls for cls in matches if cls not in stand_in.__mro__]
    if not new:
        return
    *bases, anchor = stand_in.__bases__
    inherited = {parent for cls in new for parent in cls.__mro__[1:]}
    bases = [cls for cls in (*bases, *new) if cls not in inherited]
    if len(bases) > _MATCHES_MAX:
        bases = [cls for cls in bases[:-1] if not is_abandoned(cls)] + bases[-1:]
        # Keep the oldest, which modules made at import, and the newest, which steps still use.
        del bases[_MATCHES_MAX // 2 : -_MATCHES_MAX // 2]
    stand_in.__bases__ = (*bases, anchor)


def _watch_subclasses(base: Any) -> None:
    """Have each later subclass of `base` added to the stand-ins that it matches."""
    if base in _hooked:
        return
    original = base.__dict__.get("__init_subclass__")

    def on_subclass(cls: Any, /, **options: Any) -> None:
        if original is None:
            cast("Any", super(base, cls)).__init_subclass__(**options)
        else:
            original.__get__(None, cls)(**options)
        # This runs in any thread. `valuerefs` copies the references in one atomic step.
        for reference in _stand_ins.valuerefs():
            stand_in = reference()
            if stand_in is not None and _is_match(cls, vars(stand_in)[_NAMES_ATTRIBUTE]):
                with suppress(TypeError):
                    _add_bases(stand_in, [cls])

    with suppress(TypeError, AttributeError):  # A built-in class cannot be changed.
        base.__init_subclass__ = classmethod(on_subclass)
        _hooked.add(base)
