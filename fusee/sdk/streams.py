"""`Stream`, the name and the value type of the items that a run sends to its readers."""

from __future__ import annotations

from functools import cached_property
from typing import Any, Generic, Protocol, TypeVar

from fusee.base.limits import MIB
from fusee.base.names import check_name
from fusee.record.codec.payload import Codec, codec_for
from fusee.sdk.messages import type_arguments

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)

ITEM_BYTES_MAX = 1 * MIB


class StreamSource(Protocol[T_co]):
    """A stream, as its reader uses it."""

    name: str

    def decode(self, payload: bytes, /) -> T_co:
        """Return the value of a payload."""
        ...


class Stream(Generic[T]):
    """The name and the value type of a stream, which carries items from a run to its readers.

    Define it at module level, as in `tokens = fusee.Stream[str]("tokens")`. Steps and workflow code
    write to it, and `run.read(tokens)` reads it. A run identifies a stream by its name alone.

    Args:
        name: The stream's name.
    """

    def __init__(self, name: str) -> None:
        self.name = check_name(name, what="stream name")

    @cached_property
    def codec(self) -> Codec:
        """The codec of the stream's value type."""
        (annotation,) = type_arguments(self, 1)
        return codec_for(annotation, where=f"item of stream '{self.name}'", limit=ITEM_BYTES_MAX)

    def decode(self, payload: bytes, /) -> T:
        """Return the value of a payload. Raises `DecodeError`."""
        value: T = self.codec.decode(payload)
        return value

    def __repr__(self) -> str:
        return f"Stream({self.name!r})"


def stream_of(stream: StreamSource[Any] | str) -> Stream[Any]:
    """Return a `Stream` unchanged, or an untyped one for a name."""
    if isinstance(stream, Stream):
        return stream
    if isinstance(stream, str):
        return Stream[Any](stream)
    raise TypeError(f"{stream!r} is no stream: pass a fusee.Stream or its name")
