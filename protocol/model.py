"""What an SDK needs to know of the schemas, in terms that belong to no language.

Names of fields are those on the wire. Each emitter chooses its own spelling and types.
"""

from __future__ import annotations

from dataclasses import dataclass
from enum import Enum, auto


class Scalar(Enum):
    """A type without parts."""

    NULL = auto()
    BOOLEAN = auto()
    INTEGER = auto()
    NUMBER = auto()
    STRING = auto()
    VALUE = auto()
    """Any JSON. An SDK must keep its numbers exact."""
    DURATION = auto()
    """Seconds, or a text such as "10m"."""
    MICROSECONDS = auto()
    """A time, as an integer since 1970."""
    TIMESTAMP = auto()
    """A time, as a text of RFC 3339."""


@dataclass(frozen=True)
class Choice:
    """One of some texts."""

    texts: tuple[str, ...]


@dataclass(frozen=True)
class ListOf:
    """An array of any length."""

    item: Type


@dataclass(frozen=True)
class TupleOf:
    """An array with one type for each position."""

    items: tuple[Type, ...]


@dataclass(frozen=True)
class MapOf:
    """An object whose keys are the application's, so an SDK must not change their spelling."""

    value: Type


@dataclass(frozen=True)
class Union:
    """One of several types. If they are all records, each has a tag."""

    members: tuple[Type, ...]


@dataclass(frozen=True)
class Named:
    """A definition in the same part of the model."""

    name: str


Type = Scalar | Choice | ListOf | TupleOf | MapOf | Union | Named


@dataclass(frozen=True)
class Field:
    """A field of a record.

    The type of an optional field has `NULL` only if null means something else than its absence.
    """

    name: str
    type: Type
    is_optional: bool
    description: str
    default: str | None
    """The JSON that its absence stands for, if the schema says."""


@dataclass(frozen=True)
class Record:
    """An object with known fields."""

    name: str
    description: str
    fields: tuple[Field, ...]
    tag: str | None
    """The value of the field `type`, if that tells the members of a union apart."""


@dataclass(frozen=True)
class Alias:
    """A name for another type."""

    name: str
    description: str
    type: Type


Definition = Record | Alias


@dataclass(frozen=True)
class ErrorKind:
    """One of the engine's errors."""

    name: str
    base: str | None
    description: str


@dataclass(frozen=True)
class Model:
    """Everything that an emitter writes. Each part has all definitions that it names."""

    protocol: int
    features: list[str]
    """Those that the host of this release offers."""
    messages: tuple[Definition, ...]
    """The host protocol, from the unions `HostMessage` and `ProgramMessage` down."""
    options: tuple[Definition, ...]
    """What users may set in a call."""
    reports: tuple[Definition, ...]
    """What the HTTP API says about runs, schedules, queues and limits."""
    errors: tuple[ErrorKind, ...]
