"""`Stream`, the name and the value type of the items that a run sends to its readers."""

from collections.abc import Coroutine
from functools import cached_property
from typing import Any, Generic, Protocol, TypeVar

from fusee.base.errors import FuseeError
from fusee.base.limits import ITEM_BYTES_MAX
from fusee.base.names import check_name
from fusee.base.run_rules import call_at_level
from fusee.sdk.context import current_context
from fusee.sdk.current import CURRENT, FullBuffer
from fusee.sdk.messages import type_arguments
from fusee.values.codec.payload import Codec, codec_for
lazy from fusee.sdk.activation import Activation

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)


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

    def write(self, value: T, /) -> Coroutine[Any, Any, None]:
        """Write an item from an async step or from workflow code: `await stream.write(value)`.

        The call copies and writes the value. In a step, the `await` then waits while the log is
        behind. If the items pass a bound of the run's streams, the step fails with
        `StreamLimitExceeded`. Workflow code never suspends here, and a value that cannot be written
        holds the run.

        Raises:
            EncodeError: In a step, if the value cannot be stored.
            PayloadTooLarge: In a step, if it has more than 1 MiB.
            StepCancelled: If the step's attempt has ended.
            ReadOnlyViolation: In a query handler, a validator or a condition's predicate.
            RuntimeError: Outside any step and workflow.
        """
        # In an `async def`, a forgotten `await` would lose the item, and the run would succeed.
        return _wait_after_write(self._write(value))

    def write_sync(self, value: T, /) -> None:
        """Like `write`, for a plain function. In a step it blocks while the log is behind."""
        if (full := self._write(value)) is not None:
            full.wait_sync()

    def _write(self, value: T) -> FullBuffer | None:
        """Write an item, and return its buffer if the writer should wait."""
        if (context := current_context()) is not None:
            _write_in_turn(context._activation, self, value)  # pyright: ignore[reportPrivateUsage]
            return None
        if (step := CURRENT.get(None)) is None:
            raise RuntimeError(
                f"only a step or workflow code can write to stream '{self.name}'. In a step, run a"
                " thread or callback with `contextvars.copy_context().run` or `asyncio.to_thread`."
                " From the application, send the run a signal, and let its code write"
            )
        return step.write_item(self.name, self.codec.encode(value))

    def decode(self, payload: bytes, /) -> T:
        """Return the value of a payload. Raises `DecodeError`."""
        value: T = self.codec.decode_stored(payload)
        return value

    def __repr__(self) -> str:
        return f"Stream({self.name!r})"


async def _wait_after_write(full: FullBuffer | None) -> None:
    if full is not None:
        await full.wait()


def _write_in_turn[T](activation: Activation, stream: Stream[T], value: T) -> None:
    """Add an item to the present turn, unless an earlier execution has written it (SW-6)."""
    machine = activation.machine
    history = machine.history
    is_old = history and history.turn < history.last_turn
    if is_old and not activation.queries.answering:
        return
    # A `finally` block that writes must run to its end when its run leaves memory.
    if activation.loop.evicting or not activation.check_may_record("a write to a stream"):
        return
    run = activation.run_state
    if activation.items is None:
        if run.viewing:
            return
        recorded = None
        if history and history.written is not None and history.written[0] >= history.last_turn:
            recorded = history.written[1]
        activation.items = activation.services.begin_items(run, recorded)
    try:
        level = activation.services.group_level()
        activation.items.add(stream.name, call_at_level(level, stream.codec.encode, value))
    except FuseeError as error:
        # The code must not catch it: a replay of the turn would not raise it again.
        site = machine.locate()
        error.args = (f"the write{site and f' at {site}'} holds run {run.key}: {error}",)
        machine.mismatch = error.with_traceback(None)


def stream_of(stream: StreamSource[Any] | str) -> Stream[Any]:
    """Return a `Stream` unchanged, or an untyped one for a name."""
    if isinstance(stream, Stream):
        return stream
    if isinstance(stream, str):
        return Stream[Any](stream)
    raise TypeError(f"{stream!r} is no stream: pass a fusee.Stream or its name")
