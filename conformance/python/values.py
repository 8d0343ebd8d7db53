"""The types that cross languages, and the steps with which Python makes and shows their values."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta, timezone
from decimal import Decimal
from typing import TYPE_CHECKING, Any

import fusee

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

POOL = "python"
EPOCH = datetime.fromtimestamp(0, UTC)
MS = timedelta(milliseconds=1)
_ZONE = timezone(timedelta(hours=5, minutes=30))


@dataclass(frozen=True)
class NativeType:
    """A type of Python, and the conversions between its values and the texts of a scenario."""

    annotation: Any
    parse: Callable[[str], Any]
    show: Callable[[Any], str]


def _time_of(text: str) -> datetime:
    """Give a time with a fraction an offset too, so that an SDK must read both forms."""
    time = EPOCH + int(text) * MS
    return time.astimezone(_ZONE) if time.microsecond else time


TYPES = {
    "int64": NativeType(int, int, str),
    "float": NativeType(float, float, str),
    "decimal": NativeType(Decimal, Decimal, str),
    "time": NativeType(datetime, _time_of, lambda time: str((time - EPOCH) // MS)),
    "duration": NativeType(timedelta, lambda text: int(text) * MS, lambda span: str(span // MS)),
    "bytes": NativeType(bytes, bytes.fromhex, bytes.hex),
    "list": NativeType(list[str], str.split, " ".join),
}


def typed_steps() -> Iterator[Callable[..., Any]]:
    """Yield the steps `make TYPE` and `show TYPE` of each type."""
    for name, native in TYPES.items():
        yield _step(f"make {name}", native.parse, str, native.annotation)
        yield _step(f"show {name}", native.show, native.annotation, str)


def _step(name: str, convert: Callable[[Any], Any], takes: Any, gives: Any) -> Callable[..., Any]:
    def run(input: Any) -> Any:
        return convert(input)

    run.__annotations__ = {"input": takes, "return": gives}
    return fusee.step(name=name, pool=POOL)(run)
