"""Models and unions as applications write them, and a comparison that sees what `==` does not."""

import dataclasses
import threading
from datetime import datetime, time
from decimal import Decimal
from typing import Annotated, Any, Generic, Literal, TypeVar
from zoneinfo import ZoneInfo

import attrs
from pydantic import BaseModel, ConfigDict, Field, PrivateAttr

BERLIN = ZoneInfo("Europe/Berlin")
BEFORE_SUMMER = datetime(2027, 3, 27, 9, tzinfo=BERLIN)
"""The clocks go forward in the following night."""
T = TypeVar("T")


class Patch(BaseModel):
    nickname: str | None = None
    phone: str | None = None


class Account(BaseModel):
    name: str
    _tenant: str = "public"


class Guarded(BaseModel):
    name: str
    _lock: Any = PrivateAttr(default_factory=threading.Lock)


class Job(BaseModel):
    target: str
    dry_run: bool = Field(default=False, exclude=True)


class Loose(BaseModel):
    model_config = ConfigDict(extra="allow")
    anything: Any = None


class Box(BaseModel, Generic[T]):
    item: T


class Approved(BaseModel):
    kind: Literal["approved"] = "approved"
    by: str


class Rejected(BaseModel):
    kind: Literal["rejected"] = "rejected"
    by: str


Decision = Annotated[Approved | Rejected, Field(discriminator="kind")]


@attrs.define
class Meter:
    _reading: int = 0


def visible(value: Any) -> Any:
    """Return everything that code can see of a value, in a form that `==` compares in full."""
    cls = type(value)
    if isinstance(value, BaseModel):
        fields = {name: getattr(value, name) for name in cls.model_fields}
        hidden = [value.model_extra, getattr(value, "__pydantic_private__", None)]
        return cls, visible(fields), sorted(value.model_fields_set), visible(hidden)
    if dataclasses.is_dataclass(cls):
        return cls, [visible(getattr(value, field.name)) for field in dataclasses.fields(cls)]
    if isinstance(value, dict):
        return cls, [(visible(key), visible(item)) for key, item in value.items()]
    if isinstance(value, (list, tuple, set, frozenset)):
        items = [visible(item) for item in value]
        return cls, items if isinstance(value, (list, tuple)) else sorted(items, key=repr)
    if isinstance(value, (datetime, time)):
        return cls, value.isoformat(), value.fold, getattr(value.tzinfo, "key", None)
    return cls, repr(value) if isinstance(value, (float, Decimal)) else value


def kept(annotation: Any, value: Any) -> Any:
    """Check that nothing of a value changes, live or on replay, and return the replayed one."""
    # The release imports this module too, and has its codec elsewhere.
    from fusee.values.codec.payload import codec_for

    codec = codec_for(annotation, where="value")
    before = visible(value)
    data, live = codec.roundtrip(value)
    replayed = codec.decode(memoryview(data))
    assert visible(live) == visible(replayed) == visible(value) == before
    return replayed
