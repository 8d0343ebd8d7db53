"""Writes and reads the arguments and attributes of an exception, from format level 3 on.

A payload is refused if it cannot be stored exactly. An exception cannot be refused, so each value
gets the best form that fits it: itself, an instance rebuilt from its fields, or a `Snapshot`.
docs/internals/failures.md lists the tags.

Reading imports nothing and runs no constructor, validator or property of a class that the stored
data names. It calls only registered converters, and the default factories of new fields.
"""

import math
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Iterable, Sequence, Set
from contextlib import suppress
from datetime import datetime
from enum import Enum, Flag
from importlib import import_module
from types import SimpleNamespace
from typing import Any, cast

import msgspec

from fusee.base.exits import pass_on_exit
from fusee.base.limits import ERROR_TEXT_BYTES_MAX, KIB, MIB
from fusee.base.run_rules import WRITER
from fusee.values.codec.converters import converter_for
from fusee.values.codec.plan import class_of
from fusee.values.codec.scalars import write
from fusee.values.codec.tags import ANY, EXACT_ANY, KEY
from fusee.values.failure.credentials import MASK, Redactor, is_credential, is_credential_parameter
from fusee.values.failure.libraries import LibraryValue, inspect_object, is_lazy_text
from fusee.values.failure.new_fields import new_defaults, warn_of_rename
from fusee.values.failure.recorded import (
    FAILURE_TAG,
    clean,
    cut,
    find_object,
    first_builtin,
    name_of_class,
    repr_of,
    slots_of,
    stored_attributes,
)
from fusee.values.failure.snapshot import Snapshot, SnapshotContents, contents_of, make_snapshot

_VALUE_BYTES_MAX = 256 * KIB
_SOFT_BYTES_MAX = 1 * MIB
"""Once a failure is this large, its further texts and values must be short."""
_HARD_BYTES_MAX = 2 * MIB
"""Once a failure is this large, its further values are left out."""
_SHORT_TEXT_BYTES = 256
_SHORT_VALUE_BYTES = 512
_ITEM_BYTES = 8
"""What each value counts beside its text, which bounds the time that recording takes."""
_REPR_BYTES_MAX = 4 * KIB
_ATTRIBUTES_MAX = 100
_NESTING_MAX = 50
_SNAPSHOT_NESTING_MAX = 4
_DECIMAL_BITS_MAX = 2000
"""Python may refuse to convert a longer int to decimal text."""

_SEQUENCES: dict[str, Any] = {"tuple": tuple, "set": set, "frozenset": frozenset}
_DICTS: dict[str, Any] = {
    "dict": dict,
    "frozendict": frozendict,
    "ordereddict": OrderedDict,
    "counter": Counter,
}
_FACTORIES: dict[str, Any] = {cls.__name__: cls for cls in (list, set, dict, int, float, str)}
_NUMBERS: dict[str, tuple[Any, tuple[str, ...]]] = {
    "complex": (complex, ("real", "imag")),
    "range": (range, ("start", "stop", "step")),
}
_TAGS: dict[type, str] = {
    **{cls: tag for tag, cls in (_SEQUENCES | _DICTS).items()},
    **{cls: tag for tag, (cls, _) in _NUMBERS.items()},
}
_PLAIN_VALUE: dict[type, Callable[[Any], Any]] = {
    str: str.__str__,
    int: int.__int__,
    float: float.__float__,
    bytes: bytes.__bytes__,
    tuple: lambda value: cast("Any", tuple).__getitem__(value, slice(None)),
}
"""For each built-in base, how to get the plain value out of an instance of a subclass."""
_RECORD_MARKS = ("__dataclass_fields__", "__attrs_attrs__", "__pydantic_validator__")


class _TooLarge(Exception):
    """A value exceeds its limit of size or nesting, or contains itself."""


def _tag(*parts: Any) -> dict[str, Any]:
    return {KEY: parts}


class ValueWriter:
    """Turns the values of one failure into JSON data, within the size limits of the failure.

    `number_of` adds an exception to the failure and returns its number, or 0 if there is no room.
    """

    def __init__(self, redactor: Redactor, number_of: Callable[[BaseException], int]) -> None:
        self._redactor = redactor
        self._number_of = number_of
        self._spent = 0
        self._limit = 0
        self._open: set[int] = set()
        self._too_large: dict[int, Any] = {}
        self._snapshot_depth = 0
        self.masks_strings = True
        """If False, strings and bytes outside snapshots and headers lose only what messages do."""

    @property
    def is_full(self) -> bool:
        """Whether the failure has no room for more values."""
        return self._spent > _HARD_BYTES_MAX

    def text(self, text: str, limit: int = ERROR_TEXT_BYTES_MAX, *, mask: bool = True) -> str:
        """Return a text, cut to the room that is left. With `mask`, it keeps no credential."""
        if self._spent > _SOFT_BYTES_MAX:
            limit = min(limit, _SHORT_TEXT_BYTES)
        text = cut(self._masked(text, mask), limit)
        self._spent += len(write(text))
        return text

    def _masked(self, text: str, masks_all: bool) -> str:
        text = self._redactor.mask_as_messages(text) if self._redactor.in_messages else text
        return self._redactor.mask(text) if masks_all else text

    def value(self, value: Any, name: str = "", *, redact: bool = False) -> Any:
        """Return the form of an argument or attribute, or a placeholder if it cannot be recorded.

        With `redact`, entries with the name of a credential are left out at every depth.
        """
        outer_room = self._limit - self._spent
        is_roomy = self._spent <= _SOFT_BYTES_MAX
        self._limit = self._spent + (_VALUE_BYTES_MAX if is_roomy else _SHORT_VALUE_BYTES)
        try:
            if id(value) not in self._too_large:
                return self._member(name, value, redact)
            return self._placeholder(value, "too large")
        except _TooLarge:
            self._too_large[id(value)] = value
            return self._placeholder(value, "too large")
        except BaseException as error:  # Reading the value ran the user's code.
            pass_on_exit(error)
            return self._placeholder(value, f"reading it raised {type(error).__name__}")
        finally:
            self._limit = self._spent + outer_room

    def converted(self, error: BaseException) -> Any:
        """Return what the converter of an exception's class makes of it; None if that fails."""
        self._limit = self._spent + _VALUE_BYTES_MAX
        try:
            return self._payload(error)
        except Exception:
            return None

    def _placeholder(self, value: Any, reason: str) -> Any:
        name = name_of_class(class_of(value))
        self._spent += 2 * len(name) + 100
        return _tag(
            "snapshot", SnapshotContents(name, repr_text=f"<{name}, not recorded: {reason}>")
        )

    def _member(self, name: Any, value: Any, redact: bool) -> Any:
        """Write a value whose name may say that it holds headers, cookies or a URL's authority."""
        if type(name) is str:
            is_parameter = type(value) is str and value in self._redactor.parameters
            if is_parameter and is_credential_parameter(name):
                return MASK
            name = name.lower()
            is_frozen = class_of(value) is frozendict and WRITER.rules.stores_newer_values
            if name.endswith("cookies") and (is_frozen or class_of(value) is dict):
                self._redactor.remember(dict(cast("Any", value)))
                return {}
            is_masked = redact or self.masks_strings
            if is_masked and name == "netloc" and type(value) is str and "@" in value:
                user_info, _, host = value.rpartition("@")
                self._redactor.remember(user_info)
                value = f"{MASK}@{host}"
            redact = redact or name.endswith(("headers", "environ"))
        return self._write(value, redact)

    def _write(self, value: Any, redact: bool) -> Any:
        self._spent += _ITEM_BYTES
        if self._spent > self._limit or self.is_full:
            raise _TooLarge
        cls = class_of(value)
        if value is None or cls is bool:
            return value
        if cls is str:
            return self.text(value, mask=redact or self.masks_strings)
        if cls is int:
            self._spent += value.bit_length() // 3
            if self._spent > self._limit:
                raise _TooLarge
            return value if value.bit_length() <= _DECIMAL_BITS_MAX else _tag("int", hex(value))
        if cls is float:
            self._spent += _ITEM_BYTES
            return value if math.isfinite(value) else _tag("float", repr(value))
        if issubclass(cls, BaseException):
            number = self._number_of(value)
            return _tag(FAILURE_TAG, number) if number else self._placeholder(value, "too many")
        if id(value) in self._open:
            return self._placeholder(value, "it contains itself")
        if len(self._open) >= _NESTING_MAX:
            raise _TooLarge
        self._open.add(id(value))
        try:
            self._spent += 2 * _ITEM_BYTES
            written = self._builtin(value, cls, redact)
            return self._object(value, cls, redact) if written is None else written
        finally:
            self._open.remove(id(value))

    def _builtin(self, value: Any, cls: type, redact: bool) -> Any:
        """Return the form of a container or a number of the standard library; None for others."""
        tag = _TAGS.get(cls) if cls is not frozendict or WRITER.rules.stores_newer_values else None
        if cls is list:
            return self._items(value, redact)
        if tag in _SEQUENCES:
            items = self._items(value, redact)
            return _tag(tag, items if cls is tuple else sorted(items, key=write))
        if tag in _DICTS:
            pairs = self._pairs(value.items(), redact)
            is_object = cls is dict and all(type(key) is str and key != KEY for key, _ in pairs)
            return dict(pairs) if is_object else _tag(tag, pairs)
        if tag is not None:
            return _tag(tag, *(self._write(getattr(value, one), False) for one in _NUMBERS[tag][1]))
        if cls is getattr(sys.modules.get("fractions"), "Fraction", None):  # Slow to import.
            return _tag("fraction", *self._items((value.numerator, value.denominator), False))
        if cls is deque:
            return _tag("deque", self._items(value, redact), value.maxlen)
        if cls is defaultdict:
            factory = next((k for k, v in _FACTORIES.items() if v is value.default_factory), None)
            return _tag("defaultdict", self._pairs(value.items(), redact), factory)
        if cls is bytes or cls is bytearray:
            return self._payload(cls(self._bytes(value, redact or self.masks_strings)))
        if cls is datetime and value.tzinfo is None:
            return _tag("naive", value.isoformat(), value.fold)
        return None

    def _bytes(self, data: bytes | bytearray, mask: bool) -> bytes:
        limit = ERROR_TEXT_BYTES_MAX if self._spent <= _SOFT_BYTES_MAX else _SHORT_TEXT_BYTES
        # Mask beyond the limit, so that cutting does not leave half of a credential.
        text = data[: 2 * limit].decode("latin-1")
        text = self._masked(text, mask)
        if len(data) > limit:
            note = f" ... (cut: it had {len(data)} bytes)"
            text = text[: limit - len(note)] + note
        return text.encode("latin-1")

    def _items(self, items: Iterable[Any], redact: bool) -> list[Any]:
        return [
            self._write(item, redact)
            for item in items
            # Headers often come as a list of pairs.
            if not (redact and type(item) in (tuple, list) and len(item) == 2 and self._drop(*item))
        ]

    def _pairs(self, pairs: Iterable[tuple[Any, Any]], redact: bool) -> list[tuple[Any, Any]]:
        return [
            (self._write(key, False), self._member(key, item, redact))
            for key, item in pairs
            if not (redact and self._drop(key, item))
        ]

    def _drop(self, name: Any, value: Any) -> bool:
        """Return whether a named value is a credential, which is then masked elsewhere too."""
        if value is None or type(value) is bool or not is_credential(name):
            return False
        self._spent += _ITEM_BYTES
        self._redactor.remember(value)
        return True

    def _object(self, value: Any, cls: type[Any], redact: bool) -> Any:
        if cls is LibraryValue:
            return self.value(value.value, redact=True)
        if issubclass(cls, Snapshot):
            return self._snapshot(contents_of(value))
        if converter_for(cls) is not None and (converted := self._try_payload(value)):
            return converted
        # Not `is cls`: the class may come from an earlier import of its module.
        is_named = isinstance(find_object(name_of_class(cls)), type)
        if is_named and issubclass(cls, Enum):
            return self._enum(value)
        base = first_builtin(cls)
        plain = _PLAIN_VALUE[base](value) if base in _PLAIN_VALUE else None
        is_text = base is str and not issubclass(cls, Enum)
        if is_text and repr(plain)[1:-1] not in repr_of(value):
            self._redactor.remember(plain)  # Its repr hides the text, so the text is a secret.
            return self._inspect(value)
        if is_named and _is_rebuildable(cls):
            with suppress(TypeError):  # A class written in C may need its own allocator.
                if not issubclass(cls, msgspec.Struct):
                    _allocate(cls, plain)
                return self._instance(value, plain, redact)
        if stored := self._try_payload(value):
            return stored
        if issubclass(cls, Enum):
            return self._enum(value)
        if plain is not None and not hasattr(cls, "_fields"):
            return self._write(plain, redact)
        if is_lazy_text(value):
            return self.text(str(value))
        if issubclass(cls, (Sequence, Set)) and plain is None and cls is not memoryview:
            return self._items(value, redact)
        return self._inspect(value)

    def _payload(self, value: Any) -> Any:
        data = write(EXACT_ANY.lower(value))
        self._spent += len(data)
        if self._spent > self._limit:
            raise _TooLarge
        return _tag("payload", name_of_class(class_of(value)), msgspec.Raw(data))

    def _try_payload(self, value: Any) -> Any:
        try:
            return self._payload(value)
        except _TooLarge:
            raise
        except Exception:
            return None

    def _enum(self, member: Enum) -> Any:
        value = self._write(member.value, False)
        contents = SnapshotContents(
            name_of_class(type(member)),
            attributes={"name": member.name, "value": value},
            equals=value if isinstance(member, (str, int, float)) else None,
        )
        self._add_texts(member, contents)
        self._spent += len(contents.class_name) + len(member.name or "")
        return _tag("enum", contents)

    def _instance(self, value: Any, plain: Any, redact: bool) -> Any:
        state: dict[str, Any] = {}
        for name, item in stored_attributes(value):
            state[name] = self._field(value, name, item, redact or name == "__pydantic_private__")
        fields = getattr(class_of(value), "_fields", None)
        if class_of(plain) is tuple and fields is not None:
            named = zip(fields, value, strict=True)
            written = _tag("tuple", [self._field(value, *one, redact) for one in named])
        else:
            written = self._write(plain, redact)
        name = name_of_class(class_of(value))
        self._spent += len(name)
        return _tag("instance", name, written, state, fields if class_of(plain) is tuple else None)

    def _field(self, owner: Any, name: str, item: Any, redact: bool) -> Any:
        """Write a field of an instance. Mask a credential that the class keeps out of its repr."""
        self._spent += len(name)
        is_hidden = is_credential(name) and (redact or repr_of(item) not in repr_of(owner))
        return MASK if is_hidden and self._drop(name, item) else self._member(name, item, redact)

    def _inspect(self, value: Any) -> Any:
        contents = inspect_object(value)
        if self._snapshot_depth >= _SNAPSHOT_NESTING_MAX and not contents.items:
            contents.attributes = {}
        self._snapshot_depth += 1
        try:
            return self._snapshot(contents, value)
        finally:
            self._snapshot_depth -= 1

    def _snapshot(self, contents: SnapshotContents, value: Any = None) -> Any:
        """Write a snapshot of `value`, or one that an earlier recording made."""
        written = msgspec.structs.replace(
            contents,
            attributes={},
            items=self._pairs(contents.items, True),
            equals=self._write(contents.equals, True),
        )
        for name, item in list(contents.attributes.items())[:_ATTRIBUTES_MAX]:
            if not self._drop(name, item):
                self._spent += len(name)
                written.attributes[name] = self.value(item, name, redact=True)
        self._spent += len(contents.class_name)
        if value is not None and contents.kind not in ("mapping", "headers"):
            self._add_texts(value, written)
        else:
            self._spent += len(contents.repr_text or "") + len(contents.text or "")
        return _tag("snapshot", written)

    def _add_texts(self, value: Any, contents: SnapshotContents) -> None:
        if contents.repr_text is not None:
            return
        shown = repr_of(value)
        contents.repr_text = self._shown(shown)
        has_own_str = any("__str__" in vars(base) for base in class_of(value).__mro__[:-1])
        if has_own_str and not _hides_text(value):
            with suppress(Exception):
                if (text := clean(str(value))) != shown:
                    contents.text = self._shown(text)

    def _shown(self, text: str) -> str:
        return self.text(self._redactor.mask_repr(text[: 4 * _REPR_BYTES_MAX]), _REPR_BYTES_MAX)


def _hides_text(value: Any) -> bool:
    """Return whether the value is a `str` that gets a snapshot because its repr hides it."""
    return isinstance(value, str) and not isinstance(value, Enum)


def _is_rebuildable(cls: type[Any]) -> bool:
    """Return whether a class only holds data, so that setting its fields restores an instance."""
    members = {name for base in cls.__mro__ for name in vars(base)}
    # A finalizer would act on the stored fields, and a mapped row needs its database session.
    if issubclass(cls, Enum) or not members.isdisjoint(("__del__", "_sa_class_manager")):
        return False
    if issubclass(cls, msgspec.Struct):
        return type(cls) is type(msgspec.Struct) and "__post_init__" not in members
    base = first_builtin(cls)
    if base is object:
        return not members.isdisjoint(_RECORD_MARKS)
    return base in _PLAIN_VALUE or cls is SimpleNamespace


def _allocate(cls: type, plain: Any) -> Any:
    base: Any = first_builtin(cls)
    return base.__new__(cls, plain) if base in _PLAIN_VALUE else base.__new__(cls)


class ValueReader:
    """Reads what `ValueWriter` wrote. `exception_of` returns the exception with a given number."""

    def __init__(self, exception_of: Callable[[int], Exception]) -> None:
        self._exception_of = exception_of

    def value(self, data: Any) -> Any:
        """Return the value of an argument or attribute, or a placeholder if it cannot be read."""
        try:
            return self._read(data)
        except Exception as error:
            text = f"<a recorded value that cannot be read here: {type(error).__name__}>"
            return make_snapshot(SnapshotContents("builtins:object", repr_text=text))

    def _read(self, data: Any) -> Any:
        cls = class_of(data)
        if cls is list:
            return self._items(data)
        if cls is not dict:
            return data
        if KEY not in data:
            return {key: self._read(item) for key, item in data.items()}
        tag, *body = cast("list[Any]", data[KEY])
        if tag in _SEQUENCES:
            return _SEQUENCES[tag](self._items(*body))
        if tag in _DICTS:
            return _DICTS[tag](dict(self._pairs(*body)))
        if tag in _NUMBERS:
            return _NUMBERS[tag][0](*self._items(body))
        if tag == "fraction":
            return import_module("fractions").Fraction(*self._items(body))
        return self._read_tag(tag, body)

    def _read_tag(self, tag: str, body: list[Any]) -> Any:
        match tag, body:
            case "failure", [int(number)]:
                return self._exception_of(number)
            case "int", [str(digits)]:
                return int(digits, 16)
            case "float", [str(text)]:
                return float(text)
            case "naive", [str(text), int(fold)]:
                return datetime.fromisoformat(text).replace(fold=fold)
            case "deque", [items, maxlen]:
                return deque(self._items(items), maxlen)
            case "defaultdict", [pairs, factory]:
                return defaultdict(_FACTORIES.get(factory), self._pairs(pairs))
            case "payload", [str(name), data]:
                return self._payload(name, data)
            case "enum", [contents]:
                return self._enum(self._contents(contents))
            case "instance", [str(name), plain, state, fields]:
                return self._instance(name, self._read(plain), self._members(state), fields)
            case "snapshot", [contents]:
                return make_snapshot(self._contents(contents))
            case _:
                raise ValueError(f"unknown tag {tag!r:.80}")

    def _items(self, items: list[Any]) -> list[Any]:
        return [self._read(item) for item in items]

    def _pairs(self, pairs: Iterable[tuple[Any, Any]]) -> list[tuple[Any, Any]]:
        return [(self._read(key), self._read(item)) for key, item in pairs]

    def _members(self, members: dict[str, Any]) -> dict[str, Any]:
        return {name: self.value(item) for name, item in members.items()}

    def _contents(self, data: Any) -> SnapshotContents:
        contents = msgspec.convert(data, SnapshotContents)
        contents.attributes = self._members(contents.attributes)
        contents.items = self._pairs(contents.items)
        contents.equals = self._read(contents.equals)
        return contents

    def _payload(self, name: str, data: Any) -> Any:
        try:
            return ANY.lift(data)
        except Exception:
            text = f"<{name}, which this process has not registered or cannot read>"
            return make_snapshot(SnapshotContents(name, repr_text=text))

    def _enum(self, contents: SnapshotContents) -> Any:
        cls = find_object(contents.class_name)
        if isinstance(cls, type) and issubclass(cls, Enum):
            name, value = contents.attributes["name"], contents.attributes["value"]
            members: dict[str, Enum] = vars(cls)["_member_map_"]
            if name in members:
                return members[name]
            for member in members.values():  # A deploy has renamed the member.
                if member._value_ == value:
                    return member
            if issubclass(cls, Flag):
                with suppress(ValueError):  # Flag's own method, not an override in the class.
                    combined = vars(cls)["_value2member_map_"].get(value)
                    combine = vars(Flag)["_missing_"].__func__
                    return combine(cls, value) if combined is None else combined
        return make_snapshot(contents)

    def _instance(self, name: str, plain: Any, state: dict[str, Any], fields: Any) -> Any:
        cls = find_object(name)
        if isinstance(cls, type) and _is_rebuildable(cls):
            with suppress(TypeError, AttributeError):  # A deploy has changed the class.
                warn_of_rename(cls, tuple(fields or state))
                if fields is None or tuple(fields) == cast("Any", cls)._fields:
                    return _restore(cls, plain, state)
                if (items := _by_name(cls, dict(zip(fields, plain, strict=True)))) is not None:
                    return _restore(cls, items, state)
        if fields is not None:
            return make_snapshot(
                SnapshotContents(
                    name, attributes=dict(zip(fields, plain, strict=True)), equals=plain
                )
            )
        return make_snapshot(SnapshotContents(name, attributes=state)) if plain is None else plain


def _by_name(cls: Any, recorded: dict[str, Any]) -> tuple[Any, ...] | None:
    """Return the items of a named tuple that has changed, or None if a field has no value."""
    known = cls._field_defaults | recorded
    return tuple(known[name] for name in cls._fields) if known.keys() >= {*cls._fields} else None


def _restore(cls: type[Any], plain: Any, state: dict[str, Any]) -> Any:
    if issubclass(cls, msgspec.Struct):
        # It has no `__post_init__`, and a Struct cannot have an `__init__`.
        if cls.__dictoffset__:  # The state may have attributes that never were fields.
            return cls(**state)
        return cls(**{name: state[name] for name in cls.__struct_fields__ if name in state})
    value = _allocate(cls, plain)
    slots = slots_of(cls)
    for name, item in (state | new_defaults(cls, state)).items():
        if name in slots:
            slots[name].__set__(value, item)
        elif cls.__dictoffset__:  # Otherwise a deploy has removed the field.
            object.__getattribute__(value, "__dict__")[name] = item
    return value
