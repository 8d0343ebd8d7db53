"""Test whether this process could connect to each of its servers again (SV-22).

A test is a second connection, on which the process introduces itself as a client with an ID of its
own. Servers of every release answer that, and the session of the worker is not affected.
"""

import asyncio
from collections.abc import Callable
from typing import NamedTuple

from msgspec.structs import replace

from fusee.wire.frame import BadFrame
from fusee.wire.hello import TEXT_MAX
from fusee.wire.packets import encode_hello, worker_decoder
from fusee.wire.worker_messages import (
    CertificatesChecked,
    EndReason,
    ServersReached,
    SessionEnd,
    ToServer,
    WorkerHello,
    WorkerWelcome,
)
from fusee.worker.transport import ConnectFailed, Connector
lazy from fusee.io.net.tls import Tls

ANSWER_S = 5.0
"""A server that takes longer counts as unreachable, which says nothing about certificates."""
_CLOSED = "the server closes the connection, so it does not accept this certificate or its issuer"


class _FirstAnswer:
    """A `Receiver` that waits for the server's hello."""

    def __init__(self) -> None:
        self._decoder = worker_decoder()
        self._changed = asyncio.Event()
        self._is_closed = False

    def data_received(self, data: bytes) -> None:
        self._decoder.feed(data)
        self._changed.set()

    def connection_lost(self, exc: Exception | None) -> None:
        self._is_closed = True
        self._changed.set()

    async def wait(self) -> WorkerWelcome | SessionEnd | None:
        """Return the hello, or None if the connection ends without one. Raises `BadFrame`."""
        while (answer := self._decoder.take_hello()) is None and not self._is_closed:
            self._changed.clear()
            await self._changed.wait()
        return answer


class _Outcome(NamedTuple):
    """The result of one test. At most one of its texts is set."""

    refusal: str = ""
    """Why certificates prevent a session."""
    failure: str = ""
    """Why no server answers."""


class ConnectionCheck:
    """Answers the server's `CheckConnections`. Use it on the application's loop."""

    def __init__(self, connector: Connector, tls: Tls | None, hello: WorkerHello) -> None:
        """`hello` is that of the sessions."""
        self._connector = connector
        self._tls = tls
        test_id = bytes(byte ^ 0xFF for byte in hello.worker_id)
        as_client = replace(hello, takes_shards=False, workflows=[], retentions_s=[])
        self._hello = encode_hello(replace(as_client, worker_id=test_id, checks_connections=False))
        self._task: asyncio.Task[None] | None = None

    def start(self, current: str, send: Callable[[ToServer], None]) -> None:
        """Begin a check. One that is under way may have seen older files, so it is dropped.

        `current` is the address of the session.
        """
        self.cancel()
        loop = asyncio.get_running_loop()
        self._task = loop.create_task(self._check(current, send), name="fusee-connection-check")

    def cancel(self) -> None:
        """Drop the check that is under way, if any."""
        if self._task is not None:
            self._task.cancel()

    async def wait_closed(self) -> None:
        """Wait until a cancelled check has closed its connections."""
        if self._task is not None:
            await asyncio.wait((self._task,))

    async def _check(self, current: str, send: Callable[[ToServer], None]) -> None:
        addresses, tls = self._connector.addresses, self._tls
        # Without TLS, the session itself is the test of its address.
        tested = [one for one in addresses if tls is not None or one != current]
        found = list(zip(tested, await asyncio.gather(*map(self._test, tested)), strict=True))
        failures = [f"{at}: {one.failure}" for at, one in found if one.failure and at != current]
        send(ServersReached(len(addresses) - len(failures), "; ".join(failures)[:TEXT_MAX]))
        if tls is None:
            return
        refusal = next((f"{at}: {one.refusal}" for at, one in found if one.refusal), "")
        end, rejection = tls.end, tls.rejection  # Connecting has reloaded the files.
        send(
            CertificatesChecked(
                int(end.expires_at_s),
                int(end.soon_s),
                end.issuer_name[:TEXT_MAX],
                rejection[:TEXT_MAX],
                refusal[:TEXT_MAX],
            )
        )

    async def _test(self, address: str) -> _Outcome:
        try:
            async with asyncio.timeout(ANSWER_S):
                first = await self._try(address)
                # A server that is stopping also closes a connection, but accepts no second one.
                return await self._try(address) if first.refusal else first
        except TimeoutError:
            return _Outcome(failure=f"no answer within {ANSWER_S:g} s")
        except BadFrame:
            return _Outcome(failure="this is not a server's port for workers")

    async def _try(self, address: str) -> _Outcome:
        receiver, has_tls = _FirstAnswer(), self._tls is not None
        try:
            connection = await self._connector.connect(address, receiver)
        except ConnectFailed as error:
            return _Outcome(refusal=str(error)) if error.is_final else _Outcome(failure=str(error))
        try:
            connection.write(self._hello)
            answer = await receiver.wait()
        finally:
            connection.abort()
        if answer is None:  # In TLS 1.3, the client's handshake ends before the server's check.
            return _Outcome(refusal=_CLOSED) if has_tls else _Outcome(failure="closed at once")
        if isinstance(answer, SessionEnd) and answer.reason == EndReason.CERTIFICATE:
            return _Outcome(refusal=answer.text)
        return _Outcome()
