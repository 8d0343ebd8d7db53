"""Test whether this process could connect to each of its servers again (SV-22).

A test is a second connection, on which the process introduces itself as a client with an ID of its
own. Servers of every release answer that, and the session of the worker is not affected.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.wire.frame import BadFrame
from fusee.wire.hello import TEXT_MAX
from fusee.wire.packets import encode_hello, worker_decoder
from fusee.wire.worker_messages import CertificatesChecked, EndReason, SessionEnd
from fusee.worker.transport import ConnectFailed

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.io.net.tls import Tls
    from fusee.wire.worker_messages import WorkerHello, WorkerWelcome
    from fusee.worker.transport import Connector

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


class CertificateCheck:
    """Answers the server's `CheckCertificates`. Use it on the application's loop."""

    def __init__(self, connector: Connector, tls: Tls, hello: WorkerHello, test_id: bytes) -> None:
        """`hello` is that of the sessions, and `test_id` replaces its worker ID."""
        self._connector = connector
        self._tls = tls
        as_client = replace(hello, takes_shards=False, workflows=[], retentions_s=[])
        self._hello = encode_hello(replace(as_client, worker_id=test_id, checks_certificates=False))
        self._task: asyncio.Task[None] | None = None

    def start(self, send: Callable[[CertificatesChecked], None]) -> None:
        """Begin a check. One that is under way may have seen older files, so it is dropped."""
        self.cancel()
        loop = asyncio.get_running_loop()
        self._task = loop.create_task(self._check(send), name="fusee-certificate-check")

    def cancel(self) -> None:
        """Drop the check that is under way, if any."""
        if self._task is not None:
            self._task.cancel()

    async def wait_closed(self) -> None:
        """Wait until a cancelled check has closed its connections."""
        if self._task is not None:
            await asyncio.wait((self._task,))

    async def _check(self, send: Callable[[CertificatesChecked], None]) -> None:
        refusals = await asyncio.gather(*map(self._refusal_at, self._connector.addresses))
        refusal = next(filter(None, refusals), "")
        end, rejection = self._tls.end, self._tls.rejection  # Connecting has reloaded the files.
        send(
            CertificatesChecked(
                int(end.expires_at_s),
                int(end.soon_s),
                end.issuer_name[:TEXT_MAX],
                rejection[:TEXT_MAX],
                refusal[:TEXT_MAX],
            )
        )

    async def _refusal_at(self, address: str) -> str:
        """Return why certificates prevent a session at an address, or "" if that is not known."""
        with suppress(TimeoutError, BadFrame):
            async with asyncio.timeout(ANSWER_S):
                # A server that is stopping also closes a connection, but accepts no second one.
                if await self._try(address) and (refusal := await self._try(address)):
                    return f"{address}: {refusal}"
        return ""

    async def _try(self, address: str) -> str:
        receiver = _FirstAnswer()
        try:
            connection = await self._connector.connect(address, receiver)
        except ConnectFailed as failure:
            return str(failure) if failure.is_final else ""
        try:
            connection.write(self._hello)
            answer = await receiver.wait()
        finally:
            connection.abort()
        if answer is None:  # In TLS 1.3, the client's handshake ends before the server's check.
            return _CLOSED
        if isinstance(answer, SessionEnd) and answer.reason == EndReason.CERTIFICATE:
            return answer.text
        return ""
