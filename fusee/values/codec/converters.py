"""Converters, which store a class as a value of another type.

Users add their own with `fusee.register_type`. A few classes of common libraries have built-in
ones. Those classes are recognised by name, so that Fusee does not import the libraries.
"""

from collections.abc import Callable
from importlib import import_module
from typing import Any

from fusee.base.run_rules import WRITER
from fusee.values.codec.plan import Plan, PlanError, class_name, class_of

SAFE_STRINGS = ("django.utils.safestring:SafeString", "markupsafe:Markup")
"""Text that templates do not escape. As a plain `str` it would render differently."""
_NUMPY_KINDS: dict[str, type] = {"b": bool, "i": int, "u": int, "f": float, "U": str, "S": bytes}


class Converter(Plan):
    """The plan of a class that two functions convert to and from a storable value."""

    __slots__ = ("cls", "decode", "encode", "stored")

    def __init__(
        self, cls: type, encode: Callable[[Any], Any], decode: Callable[[Any], Any], stored: Plan
    ) -> None:
        super().__init__(cls.__qualname__, stored.kinds, native=False)
        self.cls = cls
        self.encode = encode
        self.decode = decode
        self.stored = stored

    def children(self) -> tuple[Plan, ...]:
        return (self.stored,)

    def accepts(self, value: Any) -> bool:
        return type(value) is self.cls

    def lower(self, value: Any) -> Any:
        if type(value) is not self.cls:
            raise self.mismatch(value)
        try:
            return self.stored.lower(self.encode(value))
        except PlanError as error:
            raise PlanError(
                f"the converter of {self.label} returned a wrong value: {error}"
            ) from None
        except Exception as exc:
            raise PlanError(f"the converter of {self.label} could not encode it: {exc!r}") from exc

    def lift(self, raw: Any) -> Any:
        stored = self.stored.lift(raw)
        try:
            value = self.decode(stored)
        except Exception as exc:
            raise PlanError(f"the converter of {self.label} could not decode it: {exc!r}") from exc
        if type(value) is not self.cls:
            raise PlanError(f"the converter of {self.label} decoded a {type(value).__qualname__}")
        return value


_registered: dict[type, Converter] = {}


def add_converter(converter: Converter) -> None:
    """Use a converter for its class from now on, in place of any earlier one."""
    _registered[converter.cls] = converter


def converter_for(cls: type) -> Converter | None:
    """Return the converter that a user has registered for exactly this class."""
    return _registered.get(cls)


def plain_class(cls: Any) -> type | None:
    """Return the builtin that stands for a numpy scalar class or a safe string class."""
    if class_name(cls) in SAFE_STRINGS:
        return str
    if cls.__module__ != "numpy" or not any(base.__name__ == "generic" for base in cls.__mro__):
        return None
    try:
        return _NUMPY_KINDS.get(cls().dtype.kind)
    except TypeError:  # an abstract class, such as numpy.floating
        return None


def from_numpy(value: Any) -> Any:
    """Return the builtin value that equals a numpy scalar. Any other value is returned as it is."""
    cls = class_of(value)
    if cls.__module__ != "numpy":
        return value
    if cls.__name__ in ("datetime64", "timedelta64") and WRITER.rules.stores_ordinary_values:
        return _from_numpy_time(value)
    if (builtin := plain_class(cls)) is None:
        return value
    item = value.item()
    return item if type(item) is builtin else value  # A longdouble has no equal float.


def _from_numpy_time(value: Any) -> Any:
    """Return a date, a naive datetime, a timedelta, or None for NaT."""
    item = value.item()
    if type(item) is int and value.dtype.str.endswith("[ns]"):  # Python has only microseconds.
        coarse = value.astype(f"{type(value).__name__}[us]")
        item = coarse.item() if coarse == value else item
    return value if type(item) is int else item


def restore_safe_string(text: str, name: Any) -> Any:
    """Return text as the safe string class that `name` stands for. Raises `PlanError`."""
    if name not in SAFE_STRINGS:
        raise PlanError(
            f"the stored string has the class {name!r:.80}, which Fusee cannot restore; the value"
            " is damaged, or a newer release wrote it"
        )
    module, _, qualname = name.partition(":")
    try:
        return getattr(import_module(module), qualname)(text)
    except ImportError:
        raise PlanError(f"the text is a {qualname}, but {module} is not installed") from None
