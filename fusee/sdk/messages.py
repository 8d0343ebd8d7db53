"""Typed signals, queries and updates, such as `Signal[bool]("review")`.

The sender and the workflow share one module-level object, so they agree on the name, and a type
checker can reject a wrong value. The type argument is read when the first value is encoded.

Methods take the protocols of this module instead of the classes. The sending side is contravariant,
so that a wrong value is rejected instead of being widened to `object`. The receiving side is
covariant, so that `print(await ctx.wait_for(review))` is accepted.
"""

from functools import cached_property
from typing import Any, Generic, Protocol, TypeVar, get_args

from fusee.base.names import check_name
from fusee.base.run_rules import WRITER
from fusee.values.codec.payload import Codec, codec_for

T = TypeVar("T")
I = TypeVar("I")  # noqa: E741 - input, as in the documentation
O = TypeVar("O")  # noqa: E741 - output

T_co = TypeVar("T_co", covariant=True)
T_contra = TypeVar("T_contra", contravariant=True)


class SignalSender(Protocol[T_contra]):
    """A signal, as its sender uses it."""

    name: str

    def encode(self, value: T_contra, /) -> bytes:
        """Return the payload of a value."""
        ...


class SignalReceiver(Protocol[T_co]):
    """A signal, as the workflow that waits for it uses it."""

    name: str

    def decode(self, payload: bytes, /) -> T_co:
        """Return the value of a payload."""
        ...


class QueryCaller(Protocol[T_contra, T_co]):
    """A query, as its caller uses it."""

    name: str

    def encode(self, value: T_contra, /) -> bytes:
        """Return the payload of an input."""
        ...

    def decode(self, payload: bytes, /) -> T_co:
        """Return the answer of a payload."""
        ...


class UpdateSender(Protocol[T_contra, T_co]):
    """An update, as its caller uses it."""

    name: str

    def encode_input(self, value: T_contra, /) -> bytes:
        """Return the payload of an input."""
        ...

    def decode_result(self, payload: bytes, /) -> T_co:
        """Return the result of a payload."""
        ...


def type_arguments(message: object, count: int) -> tuple[Any, ...]:
    """Return the type arguments of `Signal[bool]("review")`, with `Any` for missing ones."""
    alias = getattr(message, "__orig_class__", None)
    found = get_args(alias) if alias is not None else ()
    return tuple(Any if isinstance(a, TypeVar) else a for a in found) or (Any,) * count


class Signal(Generic[T]):
    """The name and the value type of a signal, which is a durable message to a run.

    Define it at module level, as in `review = fusee.Signal[bool]("review")`. Send it with
    `run.signal(review, True)`, and receive it with `ctx.wait_for(review)`. The journal identifies a
    signal by its name alone.

    Args:
        name: The signal's name.
    """

    def __init__(self, name: str) -> None:
        self.name = check_name(name, what="signal name")

    @cached_property
    def codec(self) -> Codec:
        """The codec of the signal's value type."""
        (annotation,) = type_arguments(self, 1)
        return codec_for(annotation, where=f"signal '{self.name}'")

    def encode(self, value: T, /) -> bytes:
        """Return the payload of a value. Raises `EncodeError`, `PayloadTooLarge`."""
        if not WRITER.rules.accepts_wider_types:
            self.codec.check_basic()
        return self.codec.encode(value)

    def decode(self, payload: bytes, /) -> T:
        """Return the value of a payload. Raises `DecodeError`."""
        value: T = self.codec.decode(payload)
        return value

    def __repr__(self) -> str:
        return f"Signal({self.name!r})"


class Query(Generic[I, O]):
    """The name and the types of a query, which reads a run's state without changing it.

    Define it at module level, as in `cart = fusee.Query[None, Cart]("cart")`. The type arguments
    are those of the input and of the answer. Handle it with `@ctx.on_query(cart)`, and call it with
    `run.query(cart)`.

    Args:
        name: The query's name.
    """

    def __init__(self, name: str) -> None:
        self.name = check_name(name, what="query name")

    @cached_property
    def codecs(self) -> tuple[Codec, Codec]:
        """The codecs of the query's input and of its answer."""
        given, answer = type_arguments(self, 2)
        where = f"query '{self.name}'"
        return codec_for(given, where=where), codec_for(answer, where=where, is_result=True)

    def encode(self, value: I, /) -> bytes:
        """Return the payload of an input. Raises `EncodeError`, `PayloadTooLarge`."""
        return self.codecs[0].encode(value)

    def decode(self, payload: bytes, /) -> O:
        """Return the answer of a payload. Raises `DecodeError`."""
        answer: O = self.codecs[1].decode_stored(payload)
        return answer

    def __repr__(self) -> str:
        return f"Query({self.name!r})"


class Update(Generic[I, O]):
    """The name and the types of an update, which changes a run's state and returns a result.

    Define it at module level, as in `add_item = fusee.Update[Item, int]("addItem")`. The type
    arguments are those of the input and of the result. Handle it with `@ctx.on_update(add_item)`,
    and call it with `run.update(add_item, item)`.

    Args:
        name: The update's name.
    """

    def __init__(self, name: str) -> None:
        self.name = check_name(name, what="update name")

    @cached_property
    def codecs(self) -> tuple[Codec, Codec]:
        """The codecs of the update's input and of its result."""
        given, result = type_arguments(self, 2)
        where = f"update '{self.name}'"
        return codec_for(given, where=where), codec_for(
            result, where=f"result of {where}", is_result=True
        )

    def encode_input(self, value: I, /) -> bytes:
        """Return the payload of an input. Raises `EncodeError`, `PayloadTooLarge`."""
        return self.codecs[0].encode(value)

    def decode_result(self, payload: bytes, /) -> O:
        """Return the result of a payload. Raises `DecodeError`."""
        result: O = self.codecs[1].decode_stored(payload)
        return result

    def __repr__(self) -> str:
        return f"Update({self.name!r})"


def signal_of(signal: SignalSender[Any] | SignalReceiver[Any] | str) -> Signal[Any]:
    """Return a `Signal` unchanged, or an untyped one for a name."""
    if isinstance(signal, Signal):
        return signal
    if isinstance(signal, str):
        return Signal[Any](signal)
    raise TypeError(f"{signal!r} is no signal: pass a fusee.Signal or its name")


def query_of(query: QueryCaller[Any, Any] | str) -> Query[Any, Any]:
    """Return a `Query` unchanged, or an untyped one for a name."""
    if isinstance(query, Query):
        return query
    if isinstance(query, str):
        return Query[Any, Any](query)
    raise TypeError(f"{query!r} is no query: pass a fusee.Query or its name")


def update_of(update: UpdateSender[Any, Any] | str) -> Update[Any, Any]:
    """Return an `Update` unchanged, or an untyped one for a name."""
    if isinstance(update, Update):
        return update
    if isinstance(update, str):
        return Update[Any, Any](update)
    raise TypeError(f"{update!r} is no update: pass a fusee.Update or its name")
