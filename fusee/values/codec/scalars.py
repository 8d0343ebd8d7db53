"""The plans of scalars: numbers, strings, times, enums, paths and IP addresses.

The annotation decides the type that is read back. An IntEnum in an `int`, or a numpy scalar in a
`float`, is stored as the plain value that equals it. A value that would lose data is refused before
anything is written.
"""

import math
from collections.abc import Callable
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
)
from pathlib import Path, PurePath, PurePosixPath, PureWindowsPath
from typing import Any, cast
from uuid import UUID

import msgspec

from fusee.base.run_rules import WRITER
from fusee.values.codec.converters import SAFE_STRINGS, from_numpy, restore_safe_string
from fusee.values.codec.equivalents import public_attributes
from fusee.values.codec.exact import SENTINEL, require_ordinary_values, split_details, with_details
from fusee.values.codec.layouts import is_numbered, member_named, stored_member, with_member
from fusee.values.codec.losses import report_subclass
from fusee.values.codec.plan import (
    NOTHING,
    Plan,
    PlanError,
    TypeMismatch,
    class_name,
    class_of,
    describe,
)
from fusee.values.codec.zones import restore_zone, zone_details

INT: frozenset[str] = frozenset(("int",))
NULL: frozenset[str] = frozenset(("null",))
TEXT: frozenset[str] = frozenset(("str",))
NUMBER: frozenset[str] = frozenset(("int", "float"))

IP_CLASSES = (IPv4Address, IPv6Address, IPv4Network, IPv6Network, IPv4Interface, IPv6Interface)
PATH_CLASSES = (Path, PurePath, PurePosixPath, PureWindowsPath, type(Path()))

NAIVE = (
    "a datetime without a timezone means another instant on another machine; "
    "use datetime.now(UTC) or .replace(tzinfo=...)"
)
NOT_FINITE = "NaN and infinity have no JSON form; return None or a string for them"
"""These two are the refusals below format level 7."""
_NON_FINITE_TEXTS = {"nan": "NaN", "inf": "Infinity", "-inf": "-Infinity"}


def non_finite_text(number: float) -> str:
    """Return the plain form of NaN or an infinity, as Protobuf's JSON and Jackson write it."""
    require_ordinary_values(NOT_FINITE)
    return _NON_FINITE_TEXTS[float.__repr__(number)]


def is_non_finite_text(raw: Any) -> bool:
    """Return whether decoded JSON is such a plain form."""
    return type(raw) is str and raw in _NON_FINITE_TEXTS.values()


def may_have_non_finite(payload: bytes) -> bool:
    """Return whether a payload may contain such a plain form."""
    return b'"NaN"' in payload or b'Infinity"' in payload


def _write_text_form(value: Any) -> str:
    if isinstance(value, (PurePath, *IP_CLASSES)):
        return str(value)
    raise TypeError(f"a {type(value).__qualname__} cannot be stored")


write = msgspec.json.Encoder(enc_hook=_write_text_form).encode
"""Return the JSON of a lowered value."""


def as_builtin(value: Any) -> Any:
    """Return a numpy scalar as its builtin value, from format level 3 on; else `value` itself."""
    plain = from_numpy(value)
    return value if plain is value or not WRITER.rules.stores_exact_values else plain


def check_no_attributes(value: Any, label: str, kept: type | None = None) -> None:
    """Refuse an instance of a builtin's subclass whose public attributes the builtin would lose.

    Report what else it loses, unless it has exactly the class `kept`.
    """
    names = public_attributes(value)
    if names and not isinstance(value, Enum) and WRITER.rules.stores_exact_values:
        raise PlanError(
            f"a {describe(value)} would come back as a plain {label}, without its attribute "
            f"{names[0]!r}; convert it first, or annotate its class and use fusee.register_type"
        )
    if type(value) is not kept:
        report_subclass(value)


class Scalar(Plan):
    """A type whose values can all be stored. A subclass is stored as the value that equals it."""

    __slots__ = ("base", "to_plain")

    def __init__(self, base: type, kinds: frozenset[str], to_plain: Callable[[Any], Any]) -> None:
        super().__init__(base.__name__, kinds, frozenset((base,)))
        self.base = base
        self.to_plain = to_plain

    def accepts(self, value: Any) -> bool:
        return isinstance(value, self.base) and not isinstance(value, bool)

    def lower(self, value: Any) -> Any:
        if type(value) is self.base:
            return value
        value = as_builtin(value)
        if not self.accepts(value):
            return self.lower(self.converted(value))
        plain = self.to_plain(value)
        if plain != value:
            raise PlanError(f"a {type(value).__qualname__} would come back as another {self.label}")
        check_no_attributes(value, self.label)
        name = class_name(class_of(value))
        if name in SAFE_STRINGS and WRITER.rules.stores_exact_values:
            return with_details(plain, {"text": name})
        return plain

    def lift(self, raw: Any) -> Any:
        if type(raw) is self.base:
            return raw
        plain, details = split_details(raw)
        try:
            value: Any = msgspec.convert(plain, cast("Any", self.base))
        except msgspec.ValidationError as exc:
            raise PlanError(f"expected {self.label}, got {kind_of(raw)}: {exc}") from None
        if not details:
            return value
        if self.base is datetime:
            return restore_zone(value, details)
        if self.base is time:
            return value.replace(fold=details.get("fold", 0))
        return restore_safe_string(value, details["text"]) if "text" in details else value


class NoneScalar(Scalar):
    """None."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(type(None), NULL, lambda value: value)
        self.label = "None"


class BoolScalar(Scalar):
    """True and False; an int is not a bool."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(bool, frozenset(("bool",)), bool)

    def accepts(self, value: Any) -> bool:
        return type(value) is bool


class FloatScalar(Scalar):
    """Floats, and ints that a float can represent exactly."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(float, NUMBER, float.__float__)
        self.plain = NOTHING

    def accepts(self, value: Any) -> bool:
        return isinstance(value, (float, int)) and not isinstance(value, bool)

    def lower(self, value: Any) -> Any:
        if type(value) is not float:
            value = as_builtin(value)
            if not self.accepts(value):
                value = self.converted(value)
            check_no_attributes(value, self.label, kept=int)
        number = exact_float(value)
        if math.isfinite(number):
            return number
        return with_details(non_finite_text(number), {"float": True})

    def lift(self, raw: Any) -> Any:
        if type(raw) is float:
            return raw
        plain = split_details(raw)[0]
        return float(plain) if is_non_finite_text(plain) else super().lift(raw)


def exact_float(value: float) -> float:
    """Return the float that equals `value`. Raises `PlanError` if none does."""
    if type(value) is float:
        return value
    try:
        number = float(value)
    except OverflowError:
        number = math.nan
    if number != value and value == value:  # noqa: PLR0124 - NaN equals nothing
        raise PlanError("the int is not exactly a float; annotate it as int")
    return number


class DateScalar(Scalar):
    """Dates that are not datetimes."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(date, TEXT, lambda value: date(value.year, value.month, value.day))

    def accepts(self, value: Any) -> bool:
        return isinstance(value, date) and not isinstance(value, datetime)


class DateTimeScalar(Scalar):
    """Datetimes. Below format level 3 only the offset is stored, not the zone."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(datetime, TEXT, lambda value: value)
        self.plain = NOTHING

    def lower(self, value: Any) -> Any:
        if not isinstance(value, datetime):
            value = as_builtin(value)
            return self.lower(value if isinstance(value, datetime) else self.converted(value))
        offset = value.utcoffset()
        if offset is None:
            require_ordinary_values(NAIVE)
        if type(value) is not datetime:
            check_no_attributes(value, self.label)
            value = self._plain(value)
        if value.tzinfo is UTC and not value.fold:
            return value
        details = zone_details(value) if WRITER.rules.stores_exact_values else None
        if offset and (offset.seconds % 60 or offset.microseconds):
            # RFC 3339 has whole minutes; msgspec would cut the rest and move the instant.
            try:
                value = value.astimezone(UTC)
            except OverflowError:
                raise PlanError("the datetime has no UTC form in years 1 to 9999") from None
        return with_details(value, details) if details else value

    @staticmethod
    def _plain(value: datetime) -> datetime:
        plain = datetime.combine(
            date(value.year, value.month, value.day),
            time(
                value.hour,
                value.minute,
                value.second,
                value.microsecond,
                value.tzinfo,
                fold=value.fold,
            ),
        )
        if plain != value:
            raise PlanError(f"a {type(value).__qualname__} holds more than a datetime can")
        return plain


class TimeScalar(Scalar):
    """Times of day, naive or with a fixed offset of whole minutes."""

    __slots__ = ()

    def __init__(self) -> None:
        super().__init__(time, TEXT, lambda value: value)
        self.plain = NOTHING

    def lower(self, value: Any) -> Any:
        if not isinstance(value, time):
            return self.lower(self.converted(value))
        if type(value) is not time:
            if not WRITER.rules.stores_ordinary_values:
                raise self.mismatch(value)
            check_no_attributes(value, self.label)
            value = datetime.combine(date.min, value).timetz()
        if value.tzinfo is not None:
            offset = value.utcoffset()
            if offset is None or offset.seconds % 60 or offset.microseconds:
                raise PlanError(
                    "the zone of a time is lost without its date; "
                    "store the zone's name beside a naive time"
                )
        return (
            with_details(value, {"fold": 1})
            if value.fold and WRITER.rules.stores_exact_values
            else value
        )


class TextForm(Plan):
    """A class that is written as `str(value)` and read by its constructor."""

    __slots__ = ("base",)

    def __init__(self, base: type) -> None:
        read_as: type[Any] = base if base in IP_CLASSES else class_of(base())
        super().__init__(base.__name__, TEXT, frozenset((read_as,)))
        self.base = base

    def accepts(self, value: Any) -> bool:
        if self.base in IP_CLASSES:
            # IPv4Interface is a subclass of IPv4Address and writes itself differently.
            return type(value) is self.base
        return isinstance(value, self.base)

    def lower(self, value: Any) -> Any:
        if not self.accepts(value):
            value = self.converted(value)
        if type(value) in self.plain:
            return value
        if self.base(str(value)) != value and WRITER.rules.stores_exact_values:
            raise PlanError(
                f"a {describe(value)} would come back as another path; annotate its class"
            )
        report_subclass(value)
        return str(value)

    def lift(self, raw: Any) -> Any:
        return read_text_form(self.base, split_details(raw)[0])


def read_text_form(base: Any, raw: Any) -> Any:
    """Return the path or address that `raw` names. Raises `PlanError`."""
    if type(raw) is not str:
        raise PlanError(f"expected {base.__name__} as text, got {kind_of(raw)}")
    try:
        return base(raw)
    except ValueError as exc:
        raise PlanError(f"{raw[:80]!r} is not a {base.__name__}: {exc}") from None


def is_detached(value: Any) -> bool:
    """Return whether this is an enum member that msgspec would not write as its value.

    msgspec writes the `str` or `int` that a member is, which its own `__new__` may leave empty.
    """
    return isinstance(value, Enum) and write(value) != write(value._value_)


class Choice(Plan):
    """A `Literal`. `written` holds each choice as JSON, which for an enum member is its value."""

    __slots__ = ("is_numbered", "values", "written")

    def __init__(self, values: tuple[Any, ...]) -> None:
        label = f"Literal[{', '.join(map(repr, values))}]"
        self.values = values
        self.is_numbered = any(map(is_numbered, values))
        self.written = tuple(v.value if isinstance(v, Enum) else v for v in values)
        if not all(type(value) in (str, int, bool, type(None)) for value in self.written):
            raise PlanError(f"{label} may hold only str, int, bool, None and enum members of those")
        if len({*map(write, self.written)}) < len(values):
            raise PlanError(f"{label} is ambiguous: two of its values look alike in JSON")
        is_native = not any(isinstance(value, Enum) for value in values)
        super().__init__(label, frozenset(map(kind_of, self.written)), native=is_native)

    def accepts(self, value: Any) -> bool:
        return any(type(value) is type(v) and value == v for v in self.values)

    def lower(self, value: Any) -> Any:
        if self.accepts(value):
            return with_member(value._value_ if is_detached(value) else value, value)
        if type(value) in (str, int, bool):
            raise PlanError(f"expected {self.label}, got {value!r:.80}")
        return self.lower(self.converted(value))

    def lift(self, raw: Any) -> Any:
        raw, name = stored_member(raw)
        if name is not None and self.is_numbered:
            for value in filter(is_numbered, self.values):
                if class_of(value).__members__.get(name) is value or value._name_ == name:
                    return value
            raise PlanError(f"expected {self.label}, got the member {name:.80}")
        for value, written in zip(self.values, self.written, strict=True):
            if type(raw) is type(written) and raw == written:
                return value
        raise PlanError(f"expected {self.label}, got {raw!r:.80}")


class EnumScalar(Plan):
    """An Enum whose values are all text or all ints, which msgspec reads by itself."""

    __slots__ = ("base", "is_numbered")

    def __init__(self, base: type[Enum]) -> None:
        self.is_numbered = any(map(is_numbered, base))
        kind = "str" if all(type(m.value) is str for m in base) else "int"
        plain = NOTHING if self.is_numbered or any(map(is_detached, base)) else frozenset((base,))
        super().__init__(base.__qualname__, frozenset((kind,)), plain)
        self.base = base

    def accepts(self, value: Any) -> bool:
        return isinstance(value, self.base)

    def lower(self, value: Any) -> Any:
        if not isinstance(value, self.base):
            value = self.converted(value)
        return with_member(value._value_ if is_detached(value) else value, value)

    def lift(self, raw: Any) -> Any:
        raw, name = stored_member(raw)
        if name is not None:
            return member_named(self.base, name)
        if kind_of(raw) not in self.kinds:
            raise PlanError(f"{raw!r:.80} is not a value of enum {self.label}")
        try:
            return self.base(raw)
        except ValueError:
            raise PlanError(f"{raw!r:.80} is not a value of enum {self.label}") from None


_KINDS: dict[type, str] = {
    type(None): "null",
    bool: "bool",
    int: "int",
    float: "float",
    str: "str",
    list: "array",
    dict: "object",
}


def kind_of(raw: Any) -> str:
    """Return the kind of a decoded JSON value, such as "int" or "array"."""
    plain, details = split_details(raw)
    if details and SENTINEL in details:
        return SENTINEL
    return "float" if details and "float" in details else _KINDS.get(class_of(plain), "object")


def as_array(raw: Any, label: str) -> list[Any]:
    """Return `raw` as a JSON array. Raises `TypeMismatch` if it is not one."""
    raw = split_details(raw)[0]
    if type(raw) is not list:
        raise TypeMismatch(f"expected {label}, got {kind_of(raw)}")
    return cast("list[Any]", raw)


def as_object(raw: Any, label: str) -> dict[str, Any]:
    """Return `raw` as a JSON object. Raises `TypeMismatch` if it is not one."""
    raw = split_details(raw)[0]
    if type(raw) is not dict:
        raise TypeMismatch(f"expected {label}, got {kind_of(raw)}")
    return cast("dict[str, Any]", raw)


SCALAR_PLANS: dict[Any, Plan] = {
    type(None): NoneScalar(),
    bool: BoolScalar(),
    int: Scalar(int, INT, int.__int__),
    float: FloatScalar(),
    str: Scalar(str, TEXT, str.__str__),
    bytes: Scalar(bytes, TEXT, lambda value: bytes(bytearray(value))),
    bytearray: Scalar(bytearray, TEXT, bytearray),
    Decimal: Scalar(Decimal, TEXT, Decimal),
    UUID: Scalar(UUID, TEXT, lambda value: UUID(int=value.int)),
    date: DateScalar(),
    datetime: DateTimeScalar(),
    time: TimeScalar(),
    timedelta: Scalar(
        timedelta, TEXT, lambda value: timedelta(value.days, value.seconds, value.microseconds)
    ),
    **{cls: TextForm(cls) for cls in (*IP_CLASSES, *PATH_CLASSES)},
}
SCALAR_PLANS[bytearray].plain = NOTHING
"""A bytearray is the only mutable scalar, so it is always copied."""
