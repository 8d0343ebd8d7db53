"""Classes that applications put into the attributes of their exceptions."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from typing import Any, NamedTuple

import attrs
import msgspec
import pydantic


class Reason(enum.Enum):
    FUNDS = "funds"
    POSITION = (1, 2)


class Word(enum.StrEnum):
    FRAUD = "fraud"


class Access(enum.Flag):
    READ = 1
    WRITE = 2


@dataclass(frozen=True)
class Detail:
    value: Any


@dataclass(slots=True)
class Doubled:
    """Its hook would double the amount again if reading ran it."""

    amount: int

    def __post_init__(self):
        self.amount *= 2


@dataclass
class Login:
    user: str
    password: str = field(repr=False)


@attrs.frozen
class Attributed:
    value: Any


class Structured(msgspec.Struct, frozen=True):
    value: Any


class Model(pydantic.BaseModel):
    value: Any
    unset: int = 0


class Pair(NamedTuple):
    left: Any
    right: int


class Coded(str):
    """Text with a code, like the error details of Django REST framework."""

    code = ""


class Declined(Exception):
    def __init__(self, *args, **fields):
        super().__init__(*args)
        vars(self).update(fields)


class Slotted(LookupError):
    __slots__ = ("reason",)

    def __init__(self, *, reason):
        super().__init__("slotted")
        self.reason = reason


@dataclass(frozen=True)
class Frozen(Exception):
    reason: Any
