"""Asking replicas over the network: one question to one, or how everybody stands.

    seeds ──AskStanding──> whoever answers names the other members ──AskStanding──> those too

A replica has a second, everybody together three. Who does not answer is an answer as well: at
which address, for how long, and what to look at.
"""

from __future__ import annotations

import asyncio
import socket
import ssl
import time
from concurrent.futures import Future
from contextlib import suppress
from ipaddress import ip_address
from threading import Thread
from typing import TYPE_CHECKING, TypeVar

import msgspec

from fusee.admin.status.replies import Asked, NoReply, PollFailure, Reply
from fusee.base.addresses import split_address
from fusee.base.limits import ADMIN_ANSWER_BYTES_MAX
from fusee.io.net.tls import is_out_of_date
from fusee.wire.admin_messages import (
    Answer,
    GetStatus,
    Question,
    RequestRefusal,
    StatusReply,
    decode_answer,
    encode,
)
from fusee.wire.body import Body, body_decoder
from fusee.wire.frame import BadFrame, FrameDecoder, WireFrameFault, WireFrameKind, encode_frame
from fusee.wire.hello import ADMIN_FORMAT, AdminHello, AdminWelcome, HandshakeRefusal, RefusalReason

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from fusee.io.net.tls import Tls

A = TypeVar("A", bound=Answer)

MEMBER_S = 1.0
"""How long one replica may take."""
_ROUNDS = 3
"""All together may take as long as so many, one after the other."""
_READ_BYTES = 64 * 1024
_encode_hello = msgspec.msgpack.Encoder().encode
_decode_welcome: Callable[[Body], AdminWelcome | HandshakeRefusal] = body_decoder(
    AdminWelcome | HandshakeRefusal
)


class NoAnswer(Exception):
    """A replica did not answer. `was_sent`: it may have done what was asked."""

    def __init__(self, trouble: PollFailure, text: str, *, was_sent: bool) -> None:
        super().__init__(text)
        self.trouble = trouble
        self.was_sent = was_sent


async def ask(
    address: str, question: Question, tls: Tls | None = None, timeout_s: float = MEMBER_S
) -> Answer:
    """Ask the replica that listens at an address. Raises `NoAnswer`."""
    call = _Call(address, tls)
    try:
        async with asyncio.timeout(timeout_s):
            return await call.ask(question)
    except TimeoutError:
        text = f"no answer from {address} within {timeout_s:g} s"
        raise NoAnswer(PollFailure.NO_ANSWER, text, was_sent=call.was_sent) from None
    except BadFrame as bad:
        text = f"what listens at {address} is no replica that this release understands ({bad})"
        raise NoAnswer(PollFailure.NOT_UNDERSTOOD, text, was_sent=call.was_sent) from None
    except OSError as error:
        trouble, text = _told(error, address, tls)
        raise NoAnswer(trouble, text, was_sent=call.was_sent) from None
    except ValueError as error:  # An address that another replica's table has.
        raise NoAnswer(PollFailure.NO_ROUTE, str(error), was_sent=False) from None
    finally:
        call.close()


async def ask_group(
    seeds: Sequence[str], tls: Tls | None = None, member_s: float = MEMBER_S
) -> list[Asked]:
    """Ask how everybody stands that the seeds know, or that somebody they know knows.

    Return what came of each address, in the order in which it came.
    """
    loop = asyncio.get_running_loop()
    deadline = loop.time() + _ROUNDS * member_s
    known: set[str] = set()
    calls: set[asyncio.Task[Asked]] = set()
    found: list[Asked] = []

    def call(addresses: Iterable[str]) -> None:
        for address in addresses:
            if address not in known:
                known.add(address)
                timeout_s = min(member_s, max(0.0, deadline - loop.time()))
                calls.add(asyncio.create_task(_standing_of(address, tls, timeout_s)))

    call(seeds)
    while calls:
        done, calls = await asyncio.wait(calls, return_when=asyncio.FIRST_COMPLETED)
        for asked in [task.result() for task in done]:
            found.append(asked)
            if isinstance(asked, Reply):
                standing = asked.standing
                call([*(member.address for member in standing.members), *standing.named])
    return found


async def _standing_of(address: str, tls: Tls | None, timeout_s: float) -> Asked:
    start_ns = time.monotonic_ns()
    try:
        answer = await ask(address, GetStatus(), tls, timeout_s)
    except NoAnswer as error:
        took_ms = (time.monotonic_ns() - start_ns) // 1_000_000
        return NoReply(address, error.trouble, str(error), took_ms)
    if isinstance(answer, StatusReply):
        took_us = (time.monotonic_ns() - start_ns) // 1000
        return Reply(address, answer, took_us, time.time_ns() // 1000)
    text = (
        answer.text
        if isinstance(answer, RequestRefusal)
        else f"it answered with {type(answer).__name__}"
    )
    took_ms = (time.monotonic_ns() - start_ns) // 1_000_000
    return NoReply(address, PollFailure.NOT_UNDERSTOOD, f"{address}: {text}", took_ms)


class _Call:
    """One connection to a replica, for one question."""

    def __init__(self, address: str, tls: Tls | None) -> None:
        self.was_sent = False
        self._address = address
        self._tls = tls
        self._writer: asyncio.StreamWriter | None = None

    async def ask(self, question: Question) -> Answer:
        reader, self._writer = await self._connect(*split_address(self._address))
        decoder = FrameDecoder()
        hello = AdminHello(ADMIN_FORMAT)
        self._writer.write(encode_frame(WireFrameKind.HELLO, _encode_hello(hello)))
        _, body = await self._frame(reader, decoder, (WireFrameKind.HELLO,))
        self._check_welcome(body)
        self.was_sent = True
        self._writer.write(encode_frame(WireFrameKind.REQUEST, encode(question)))
        answer = bytearray()
        kind = WireFrameKind.PART
        while kind is WireFrameKind.PART:
            kind, body = await self._frame(
                reader, decoder, (WireFrameKind.PART, WireFrameKind.LAST)
            )
            answer += body
            if len(answer) > ADMIN_ANSWER_BYTES_MAX:
                raise BadFrame(WireFrameFault.TOO_LARGE)
        return decode_answer(answer)

    def close(self) -> None:
        if self._writer is not None:
            self._writer.transport.abort()  # Everything was said; TLS would wait for a goodbye.

    async def _connect(
        self, name: str, port: int
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        errors: list[OSError] = []
        for host in await _hosts_of(name):
            try:
                return await asyncio.open_connection(
                    host,
                    port,
                    ssl=self._tls.calling if self._tls is not None else None,
                    server_hostname="" if self._tls is not None else None,
                )
            except (ssl.SSLError, ConnectionResetError):
                raise  # Somebody is there.
            except OSError as error:
                errors.append(error)
        raise next((one for one in errors if isinstance(one, ConnectionRefusedError)), errors[0])

    def _check_welcome(self, body: bytes) -> None:
        said = _decode_welcome(body)
        if isinstance(said, HandshakeRefusal):
            is_stranger = said.reason is RefusalReason.INDEX_MISMATCH
            trouble = PollFailure.NOT_AUTHORISED if is_stranger else PollFailure.NOT_UNDERSTOOD
            raise NoAnswer(trouble, f"{self._address}: {said.text}", was_sent=False)

    async def _frame(
        self, reader: asyncio.StreamReader, decoder: FrameDecoder, kinds: tuple[WireFrameKind, ...]
    ) -> tuple[WireFrameKind, bytes]:
        while (frame := decoder.take()) is None:
            data = await reader.read(_READ_BYTES)
            if not data:  # Also within a frame: who dies there is no other release.
                raise ConnectionResetError("it hung up without an answer")
            decoder.feed(data)
        if frame.kind not in kinds:
            raise BadFrame(WireFrameFault.UNEXPECTED_KIND, frame.kind.name)
        return frame.kind, frame.body


async def _hosts_of(name: str) -> list[str]:
    """Return the addresses of a name.

    Not by the loop's own threads: it waits for them when it ends, as long as a name server likes.
    """
    with suppress(ValueError):
        return [str(ip_address(name))]
    found: Future[list[str]] = Future()
    found.set_running_or_notify_cancel()

    def look_up() -> None:
        try:
            places = socket.getaddrinfo(name, None, type=socket.SOCK_STREAM)
            found.set_result([str(place[4][0]) for place in places])
        except (OSError, ValueError) as error:
            found.set_exception(error)

    Thread(target=look_up, name="fusee-name", daemon=True).start()
    return await asyncio.wrap_future(found)


def _told(error: OSError, address: str, tls: Tls | None) -> tuple[PollFailure, str]:
    """Say what an error of a connection means for whoever looks after the replica."""
    match error:
        case ssl.SSLCertVerificationError():
            what = "that is out of date" if is_out_of_date(error) else "of another authority"
            text = f"{address} shows a certificate {what}: {error.verify_message}"
            return PollFailure.NOT_AUTHORISED, text
        case ssl.SSLError() if "ALERT" in (error.reason or ""):
            text = f"{address} does not take our certificate: {error.reason}"
            return PollFailure.NOT_AUTHORISED, text
        case ssl.SSLError():
            return PollFailure.NOT_UNDERSTOOD, f"{address} does not speak TLS ({error.reason})"
        case ConnectionRefusedError():
            return PollFailure.CONNECTION_REFUSED, f"connection refused at {address}"
        case socket.gaierror():
            return PollFailure.NO_ROUTE, f"{address}: no such host ({error.strerror})"
        case ConnectionError() if tls is None:
            text = f"{address} hung up without an answer; if it wants TLS, give --tls-cert"
            return PollFailure.HUNG_UP, text
        case ConnectionError():
            return PollFailure.HUNG_UP, f"{address} hung up without an answer"
        case _:
            return PollFailure.NO_ROUTE, f"{address}: {error.strerror or error}"
