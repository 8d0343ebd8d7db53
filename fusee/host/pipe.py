"""The pipes to the program.

A turn is synchronous, so `answer` blocks the loop, and keeps other messages for later. It writes
while it reads, so neither side can wait for the other for ever.

If the program is gone or breaks the protocol, the process ends at once, as in a crash. Any orderly
close could record something that the program has not decided.
"""

import asyncio
import fcntl
import os
import select
import sys
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from contextvars import Context
from functools import partial
from io import BytesIO
from typing import NoReturn

import msgspec

from fusee.base.limits import MIB
from fusee.base.logging import logger
from fusee.host.messages import outgoing
from fusee.host.messages.incoming import AnyMessage, Commands
from fusee.host.messages.terms import Error
from fusee.io.host.busy_poll import BusyPoller
from fusee.web.values import has_half_pair
lazy from fusee.host.look_ahead import Offer

LOGGER = logger("fusee")
LINE_BYTES_MAX = 64 * MIB
_UNREAD_BYTES_MAX = 1024 * MIB
"""The most that the program may send while a turn waits for its answer."""
_UNSENT_BYTES_ENOUGH = MIB
"""Above this, the events of streams wait for the program to read."""
_READ_BYTES = 256 * 1024
"""The size of a read, and of the input pipe. A pipe of the usual 64 KiB has room for few large
results, so the program would wait for the host, and few results would share a write to the log."""
_LAST_WORDS_S = 1.0
_BLOCKED = (
    "the program has been blocked in a turn for %g s, and no run can go on meanwhile; move long"
    " computations to another thread or process"
)

_encode = msgspec.json.Encoder().encode
_decode: Callable[[bytes], AnyMessage] = msgspec.json.Decoder(AnyMessage).decode


def fault_in(line: bytes, error: Exception) -> str:
    """Return what is wrong with a line that cannot be decoded."""
    if isinstance(error, RecursionError):
        return "it is nested too deeply"
    return "a string has half of a surrogate pair" if has_half_pair(line) else str(error)


def _enlarge(pipe_fd: int) -> None:
    """Let a pipe hold a whole read, if it is a pipe and the system allows it."""
    if sys.platform == "linux":
        with suppress(OSError):
            if fcntl.fcntl(pipe_fd, fcntl.F_GETPIPE_SZ) < _READ_BYTES:
                fcntl.fcntl(pipe_fd, fcntl.F_SETPIPE_SZ, _READ_BYTES)


class Pipe:
    """Reads and writes the lines of the protocol."""

    def __init__(self, input_fd: int, output_fd: int, loop: asyncio.AbstractEventLoop) -> None:
        self._input, self._output, self.loop = input_fd, output_fd, loop
        os.set_blocking(input_fd, False)
        os.set_blocking(output_fd, False)
        _enlarge(input_fd)
        self._buffer = memoryview(bytearray(_READ_BYTES))
        """`os.read` would map and unmap so much memory for each read."""
        self._partial = bytearray()
        self._unread: list[bytes] = []
        self._messages: deque[AnyMessage] = deque()
        self._asked: deque[tuple[outgoing.Turn, list[Commands]]] = deque()
        """For each turn without an answer: the turn, and the place for its answers."""
        self.offered: dict[int, Offer] = {}
        """The offers of early turns that the program may still take, by run."""
        self._unsent = bytearray()
        self._has_room = asyncio.Event()
        self._is_listening = self._is_scheduled = self._awaits_room = False
        self._context = Context()
        """Callbacks must not inherit the variables of the run whose turn has scheduled them."""
        self.warns_after_s: float | None = None
        """How long the program may be silent in a turn before the log says so."""
        self._on_message: Callable[[AnyMessage], None]
        self._poller: BusyPoller | None = None

    def poll_in_chains(self) -> None:
        """Stay awake for the end of a lone attempt, if the latest ones were quick (SV-15)."""
        poll = select.poll()
        poll.register(self._input, select.POLLIN)
        self._poller = BusyPoller(
            self.loop, time.monotonic, partial(poll.poll, 0), self._on_readable
        )

    # ------------------------------------------------------------ writing

    def send(self, message: outgoing.AnyMessage) -> None:
        """Send a message, in one write with all others of this iteration of the loop."""
        self._add(message)
        if not self._is_scheduled:
            self._schedule()

    def send_now(self, message: outgoing.AnyMessage) -> None:
        """Send a message without waiting for the end of this iteration."""
        self._add(message)
        self._write()
        if self._unsent:
            self._schedule()
        elif self._poller is not None:
            self._poller.on_write()

    def send_log(self, message: outgoing.Log) -> None:
        """Send a line of the log at once. The pipe need not be listening yet."""
        self._add(message)
        self._write()
        if self._unsent and self._is_listening:
            self._schedule()

    @property
    def is_congested(self) -> bool:
        """Whether the program is far behind with its reading."""
        return len(self._unsent) > _UNSENT_BYTES_ENOUGH

    def _add(self, message: outgoing.AnyMessage) -> None:
        # A payload may have white space.
        self._unsent += _encode(message).replace(b"\n", b" ") + b"\n"

    def _schedule(self) -> None:
        if not self._is_scheduled:
            self._is_scheduled = True
            self.loop.call_soon(self._work, context=self._context)

    def _write(self) -> None:
        try:
            del self._unsent[: os.write(self._output, self._unsent)]
        except BlockingIOError:
            pass
        except OSError:
            os._exit(1)

    async def wait_for_room(self) -> None:
        """Wait until the program has read most of what was sent."""
        while self.is_congested:
            self._has_room.clear()
            await self._has_room.wait()

    def send_last(self, message: outgoing.AnyMessage) -> None:
        """Send a message before the process ends. Give up if the program does not read."""
        self._add(message)
        until_s = time.monotonic() + _LAST_WORDS_S
        while self._unsent and select.select((), (self._output,), (), _LAST_WORDS_S)[1]:
            self._write()
            if time.monotonic() > until_s:
                break

    def fail(self, kind: str, text: str) -> NoReturn:
        """Tell the program and the log why the host cannot go on, and end the process."""
        with suppress(OSError):
            os.write(2, f"fusee host: {text}\n".encode(errors="backslashreplace"))
        self.send_last(outgoing.Fatal(Error(kind, text)))
        os._exit(1)

    def refuse(self, what: str) -> NoReturn:
        """End the process, because the program has broken the protocol."""
        self.fail(
            "ProtocolError", f"the program has sent {what}; see docs/contribute/host-protocol.md"
        )

    # ------------------------------------------------------------ reading

    def greet(self, hello: outgoing.Hello) -> bytes:
        """Send the first message, and return the program's undecoded: its protocol may differ."""
        self._add(hello)
        while not self._unread:
            self._wait()
        return self._unread.pop(0)

    def listen(self, on_message: Callable[[AnyMessage], None]) -> None:
        """Pass on each message that answers no turn."""
        self._on_message, self._is_listening = on_message, True
        self.loop.add_reader(self._input, self._on_readable)
        self._schedule()

    def ask(self, turn: outgoing.Turn) -> list[Commands]:
        """Send a turn at the next wait, and return the list that will get its answer."""
        self._add(turn)
        place: list[Commands] = []
        self._asked.append((turn, place))
        return place

    def answer(self, place: list[Commands], index: int = 0) -> Commands:
        """Block until the program has answered a turn, or so many of the results after it."""
        read_bytes, silence_s = 0, self.warns_after_s
        while len(place) <= index:
            if (size := self._wait(silence_s)) is None:
                LOGGER.diagnose("blocked-program", _BLOCKED, silence_s)
                silence_s = None
            read_bytes += size or 0
            self._parse()
            if read_bytes > _UNREAD_BYTES_MAX:
                self.refuse(f"over {_UNREAD_BYTES_MAX // MIB} MiB without answering a turn")
        if self._messages or self._unsent:
            self._schedule()
        return place[index]

    def _wait(self, timeout_s: float | None = None) -> int | None:
        """Write and read a part. Return how many bytes were read, or None after the timeout."""
        if self._unsent:
            self._write()
        writers = (self._output,) if self._unsent else ()
        can_read, can_write, _ = select.select((self._input,), writers, (), timeout_s)
        if can_read:
            return self._read()
        return 0 if can_write else None

    def _read(self) -> int:
        try:
            data = bytes(self._buffer[: os.readv(self._input, (self._buffer,))])
        except BlockingIOError:
            return 0
        except OSError:
            data = b""
        if not data:
            os._exit(1)
        lines = BytesIO(data).readlines()  # For long lines, this is ten times as fast as `split`.
        if self._partial:
            is_whole = lines[0].endswith(b"\n")
            if len(self._partial) + len(lines[0]) - is_whole > LINE_BYTES_MAX:
                self.refuse(f"a message of over {LINE_BYTES_MAX // MIB} MiB")
            if is_whole:
                lines[0], self._partial = b"".join((self._partial, lines[0])), bytearray()
        if not data.endswith(b"\n"):
            self._partial += lines.pop()
        self._unread += lines
        return len(data)

    def _parse(self) -> None:
        lines, self._unread = self._unread, []
        for line in lines:
            try:
                message = _decode(line)
            except (msgspec.DecodeError, UnicodeError, RecursionError) as error:
                self.refuse(f"a malformed message ({fault_in(line, error)})")
            except Exception as error:  # The lost lines may have the answer that a turn awaits.
                self.fail(type(error).__name__, f"a message could not be handled: {error}")
            if type(message) is not Commands:
                self._messages.append(message)
            elif message.early:
                if (offer := self.offered.pop(message.run, None)) is not None:
                    offer.answer = message  # Otherwise the run has been evicted meanwhile.
            elif self._asked and self._asked[0][0].run == message.run:
                turn, place = self._asked[0] if message.more else self._asked.popleft()
                place.append(message)
                if message.more and len(place) > len(turn.next):
                    self.refuse(f"commands for run {message.run} with `more`, but no event is left")
            else:
                self.refuse(f"commands for run {message.run}, whose turn it is not")

    def _on_readable(self) -> None:
        if (size := self._read()) and self._poller is not None:
            self._poller.on_read(size)
        self._work()

    def _work(self) -> None:
        self._is_scheduled = True  # What a message causes is written below.
        self._parse()
        try:
            while self._messages:
                self._on_message(self._messages.popleft())
        except Exception as error:
            self.fail(type(error).__name__, f"a message could not be handled: {error}")
        self._is_scheduled = False
        if self._unsent:
            self._write()
        if self._awaits_room != bool(self._unsent):
            self._awaits_room = not self._awaits_room
            if self._awaits_room:
                self.loop.add_writer(self._output, self._work)
            else:
                self.loop.remove_writer(self._output)
        self._has_room.set()
