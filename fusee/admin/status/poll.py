"""Send admin requests to replicas: one request to one replica, or a status poll of the group.

A poll asks the seeds for their status, and then every member that a reply lists. It waits long
for a member that its peers still hear, and only briefly for one that they have lost too (AD-26). An
address that does not answer yields a `NoReply` with the cause.
"""

import asyncio
import socket
import ssl
import threading
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from concurrent.futures import Future
from contextlib import closing, suppress
from ipaddress import ip_address

import msgspec

from fusee.admin.status.peer_reports import awaited_addresses
from fusee.admin.status.replies import NoReply, PollFailure, PollResult, Reply
from fusee.base.addresses import split_address
from fusee.base.limits import ADMIN_ANSWER_BYTES_MAX
from fusee.io.net.tls import Tls, is_out_of_date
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

MEMBER_S = 5.0
"""How long one replica may take by default, including the name look-up and the connection."""
BRIEF_S = 1.0
"""The least time for an address that the poll can do without, and the pause between requests."""
_SLOWER_MAX = 2
"""Such an address may also take this many times as long as the slowest reply."""
_ROUNDS = 3
"""A whole poll may take this many times as long as one replica."""
_READ_BYTES = 64 * 1024
_encode_hello = msgspec.msgpack.Encoder().encode
_decode_welcome: Callable[[Body], AdminWelcome | HandshakeRefusal] = body_decoder(
    AdminWelcome | HandshakeRefusal
)


class NoAnswer(Exception):
    """A replica did not answer. If `was_sent` is true, it may have executed the request."""

    def __init__(
        self, trouble: PollFailure, text: str, *, was_sent: bool, is_expired: bool = False
    ) -> None:
        super().__init__(text)
        self.is_expired = is_expired
        self.trouble = trouble
        self.was_sent = was_sent


async def ask(
    address: str, question: Question, tls: Tls | None = None, timeout_s: float = MEMBER_S
) -> Answer:
    """Ask the replica that listens at an address. Raises `NoAnswer`."""
    with closing(ReplicaConnection(address, tls)) as connection:
        return await connection.ask(question, timeout_s)


async def poll_group(
    seeds: Sequence[str],
    tls: Tls | None = None,
    member_s: float = MEMBER_S,
    *,
    needed: Collection[str] = (),
    needs_backups: bool = True,
    brief_s: float = BRIEF_S,
) -> list[PollResult]:
    """Get the status of the seeds and, transitively, of every replica that a reply lists.

    Return one result per address, in order of arrival. The addresses in `needed` are also asked,
    and get all of `member_s` whatever the members say of them. Without `needs_backups`, the poll
    waits for the others only for `brief_s` once a primary has answered.
    """
    async with asyncio.TaskGroup() as tasks:
        poll = _Poll(tasks, tls, member_s, brief_s)
        poll.add([*seeds, *needed])
        await poll.wait(needed, needs_backups=needs_backups)
        return poll.end()


class _Poll:
    """The requests of one poll, and the newest result from each address."""

    def __init__(
        self, group: asyncio.TaskGroup, tls: Tls | None, member_s: float, brief_s: float
    ) -> None:
        self._group, self._tls, self._member_s = group, tls, member_s
        self._now = asyncio.get_running_loop().time
        self._deadline = self._now() + _ROUNDS * member_s
        self._brief_s = brief_s
        self._tasks: list[asyncio.Task[None]] = []
        self._pending: dict[str, float] = {}
        """When each address that has no result yet was asked."""
        self._found: dict[str, PollResult] = {}
        self._changed = asyncio.Event()

    def add(self, addresses: Iterable[str]) -> None:
        for address in addresses:
            if address not in self._pending and address not in self._found:
                self._pending[address] = self._now()
                self._tasks.append(self._group.create_task(self._follow(address)))

    async def wait(self, needed: Collection[str], *, needs_backups: bool) -> None:
        """Return when every address has a result, or those without one are not worth the wait."""
        while self._pending:
            reports = [one.report for one in self._found.values() if isinstance(one, Reply)]
            awaited = awaited_addresses(reports, needs_backups=needs_backups)
            may_end = awaited is not None and awaited.union(needed).isdisjoint(self._pending)
            end = max(self._pending.values()) + self._brief_s if may_end else None
            self._changed.clear()
            try:
                async with asyncio.timeout_at(end):
                    await self._changed.wait()
            except TimeoutError:
                return

    def end(self) -> list[PollResult]:
        for task in self._tasks:
            task.cancel()
        for address, asked_at in self._pending.items():
            took_s = self._now() - asked_at
            text = f"no answer from {address} within {took_s:.0f} s"
            self._found[address] = NoReply(address, PollFailure.NO_ANSWER, text, int(took_s * 1000))
        return list(self._found.values())

    async def _follow(self, address: str) -> None:
        """Ask a replica repeatedly, so that its reply is current however long the others take."""
        timeout_s = min(self._member_s, max(0.0, self._deadline - self._now()))
        while True:
            result = self._found[address] = await poll_replica(address, self._tls, timeout_s)
            took_s = self._now() - self._pending.pop(address, self._now())
            self._changed.set()
            if not isinstance(result, Reply):
                return
            self._brief_s = max(self._brief_s, _SLOWER_MAX * took_s)
            self.add([*(member.address for member in result.report.members), *result.report.named])
            await asyncio.sleep(BRIEF_S)


async def poll_replica(address: str, tls: Tls | None, timeout_s: float) -> PollResult:
    """Get the status of one replica."""
    with closing(ReplicaConnection(address, tls)) as connection:
        return await connection.poll(timeout_s)


class ReplicaConnection:
    """A connection to a replica, for one request at a time. The first request opens it."""

    def __init__(self, address: str, tls: Tls | None) -> None:
        self.address = address
        self._tls = tls
        self._was_sent = False
        self._streams: tuple[asyncio.StreamReader, asyncio.StreamWriter] | None = None
        self._decoder = FrameDecoder()

    async def ask(self, question: Question, timeout_s: float) -> Answer:
        """Return the replica's answer. Raises `NoAnswer`, after which only `close` may follow."""
        address, self._was_sent = self.address, False
        now = asyncio.get_running_loop().time
        deadline = now() + timeout_s
        try:
            async with asyncio.timeout_at(deadline):
                return await self._exchange(question)
        except TimeoutError:
            text = f"no answer from {address} within {timeout_s:g} s"
            raise NoAnswer(PollFailure.NO_ANSWER, text, was_sent=self._was_sent) from None
        except BadFrame as bad:
            text = (
                f"the process at {address} is not a replica, or runs an incompatible release"
                f" ({bad})"
            )
            raise NoAnswer(PollFailure.NOT_UNDERSTOOD, text, was_sent=self._was_sent) from None
        except OSError as error:
            trouble, text = _classify_error(error, address, self._tls)
            # A replica that requires TLS hangs up at the hello, but so does one that dies.
            may_need_tls = trouble is PollFailure.HUNG_UP and not (self._tls or self._was_sent)
            if may_need_tls and await _presents_certificate(address, deadline - now()):
                text += ", but presents a certificate; if it requires TLS, give --tls-cert"
            is_expired = is_out_of_date(error)
            raise NoAnswer(trouble, text, was_sent=self._was_sent, is_expired=is_expired) from None
        except ValueError as error:  # A malformed address from another replica's member table.
            raise NoAnswer(PollFailure.NO_ROUTE, str(error), was_sent=False) from None

    async def poll(self, timeout_s: float) -> PollResult:
        """Get the replica's status."""
        address, start_ns = self.address, time.monotonic_ns()
        try:
            answer = await self.ask(GetStatus(), timeout_s)
        except NoAnswer as error:
            took_ms = (time.monotonic_ns() - start_ns) // 1_000_000
            return NoReply(address, error.trouble, str(error), took_ms, error.is_expired)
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

    def close(self) -> None:
        """Close the connection without waiting for TLS to shut down. Idempotent."""
        streams, self._streams = self._streams, None
        if streams is not None:
            streams[1].transport.abort()

    async def _exchange(self, question: Question) -> Answer:
        if self._streams is None:
            context = None if self._tls is None else self._tls.calling
            self._streams = reader, writer = await _connect(self.address, context)
            self._decoder = FrameDecoder()
            writer.write(encode_frame(WireFrameKind.HELLO, _encode_hello(AdminHello(ADMIN_FORMAT))))
            _, body = await self._frame(reader, (WireFrameKind.HELLO,))
            self._check_welcome(body)
        reader, writer = self._streams
        self._was_sent = True
        writer.write(encode_frame(WireFrameKind.REQUEST, encode(question)))
        answer = bytearray()
        kind = WireFrameKind.PART
        while kind is WireFrameKind.PART:
            kind, body = await self._frame(reader, (WireFrameKind.PART, WireFrameKind.LAST))
            answer += body
            if len(answer) > ADMIN_ANSWER_BYTES_MAX:
                raise BadFrame(WireFrameFault.TOO_LARGE)
        return decode_answer(answer)

    def _check_welcome(self, body: bytes) -> None:
        said = _decode_welcome(body)
        if isinstance(said, HandshakeRefusal):
            is_stranger = said.reason is RefusalReason.INDEX_MISMATCH
            trouble = PollFailure.NOT_AUTHORISED if is_stranger else PollFailure.NOT_UNDERSTOOD
            raise NoAnswer(trouble, f"{self.address}: {said.text}", was_sent=False)

    async def _frame(
        self, reader: asyncio.StreamReader, kinds: tuple[WireFrameKind, ...]
    ) -> tuple[WireFrameKind, bytes]:
        while (frame := self._decoder.take()) is None:
            data = await reader.read(_READ_BYTES)
            if not data:  # Even in mid-frame, this means a dead peer rather than another release.
                raise ConnectionResetError("it hung up without an answer")
            self._decoder.feed(data)
        if frame.kind not in kinds:
            raise BadFrame(WireFrameFault.UNEXPECTED_KIND, frame.kind.name)
        return frame.kind, frame.body


async def _connect(
    address: str, context: ssl.SSLContext | None
) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    name, port = split_address(address)
    errors: list[OSError] = []
    for host in await _hosts_of(name):
        try:
            return await asyncio.open_connection(
                host, port, ssl=context, server_hostname=None if context is None else ""
            )
        except ssl.SSLError, ConnectionResetError:
            raise  # A process is listening here, so do not try other addresses.
        except OSError as error:
            errors.append(error)
    raise next((one for one in errors if isinstance(one, ConnectionRefusedError)), errors[0])


async def _presents_certificate(address: str, timeout_s: float) -> bool:
    """Return whether an address answers a TLS handshake with a certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # It has no authority, so it rejects each.
    context.check_hostname = False
    try:
        async with asyncio.timeout(min(timeout_s, MEMBER_S)):
            _, writer = await _connect(address, context)
    except OSError as error:
        return isinstance(error, ssl.SSLCertVerificationError)
    writer.transport.abort()  # Only a simulated network, which has no TLS, gets here.
    return False


async def _hosts_of(name: str) -> list[str]:
    """Resolve a host name on a daemon thread.

    The loop's default executor will not do: the loop waits for it on exit, however slow DNS is.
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

    threading.Thread(target=look_up, name="fusee-name", daemon=True).start()
    return await asyncio.wrap_future(found)


def _classify_error(error: OSError, address: str, tls: Tls | None) -> tuple[PollFailure, str]:
    """Classify a connection error, and describe it for the operator."""
    match error:
        case ssl.SSLCertVerificationError():
            what = "that is out of date" if is_out_of_date(error) else "from another authority"
            text = f"{address} presents a certificate {what}: {error.verify_message}"
            return PollFailure.NOT_AUTHORISED, text
        case ssl.SSLError() | ConnectionResetError() if tls and tls.expires_at_s <= time.time():
            text = f"{address} hung up, because the certificate of this process has expired"
            return PollFailure.NOT_AUTHORISED, text
        case ssl.SSLError() if "ALERT" in (error.reason or ""):
            text = f"{address} rejected our certificate: {error.reason}"
            return PollFailure.NOT_AUTHORISED, text
        case ssl.SSLError():
            return PollFailure.NOT_UNDERSTOOD, f"{address} does not speak TLS ({error.reason})"
        case ConnectionRefusedError():
            return PollFailure.CONNECTION_REFUSED, f"connection refused at {address}"
        case socket.gaierror():
            return PollFailure.NO_ROUTE, f"{address}: no such host ({error.strerror})"
        case ConnectionError():
            return PollFailure.HUNG_UP, f"{address} hung up without an answer"
        case _:
            return PollFailure.NO_ROUTE, f"{address}: {error.strerror or error}"
