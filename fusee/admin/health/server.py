"""The health port: a plain HTTP server on its own thread.

The thread keeps answering while the application's loop is blocked or the disk is stalled, which is
when the probes matter. It only reads values that other threads publish, and never waits for them.
"""

import asyncio
import socket
import threading
from collections.abc import Callable

from msgspec.structs import replace

from fusee.admin.health.http import HEAD_BYTES_MAX, HEAD_END, BadHead, read_head, write_answer
from fusee.admin.health.pages import page_of, text_page
from fusee.base.addresses import join_address
from fusee.base.limits import HEALTH_CONNECTIONS_MAX
from fusee.io.host import fork
from fusee.io.host.wakeup import wake_loop
from fusee.io.net.acceptor import ProtocolServer
from fusee.io.net.refusal_counter import RefusalCounter
from fusee.loop.host_support import new_thread_loop
lazy from fusee.admin.health.checks import Vitals

SAMPLE_S = 1.0
"""How often the engine is sampled without a request, to learn when a lag or a stall began."""
REQUEST_TIMEOUT_S = 5.0
"""How long a client may take to send its request and read the response."""
CLOSE_S = 2.0


class HealthServer:
    """Serves the health pages until it is closed. The callback runs only on its thread."""

    def __init__(self, read_vitals: Callable[[], Vitals]) -> None:
        self._read_vitals = read_vitals
        self._loop = new_thread_loop()
        self._is_over = asyncio.Event()
        # True once it has been answered; oldest first.
        self._open: dict[asyncio.StreamWriter, bool] = {}
        self._answering: dict[asyncio.Task[None], asyncio.StreamWriter] = {}
        self._refused = RefusalCounter()
        self._thread: threading.Thread | None = None

    def open(self, host: str, port: int) -> None:
        """Start serving. Raises `OSError` if the address cannot be bound."""
        assert self._thread is None, "a server is opened once"
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            listener = socket.create_server((host, port), family=family)
        except OSError as error:
            self._loop.close()
            text = f"cannot open the health port at {join_address(host, port)}: {error.strerror}"
            raise OSError(error.errno, text) from None
        fork.keep_from_children(listener.fileno())
        self._thread = threading.Thread(
            target=self._run, args=(listener,), name="fusee-health", daemon=True
        )
        self._thread.start()

    def close(self) -> None:
        """Close all connections and stop the thread. Idempotent; blocks briefly."""
        if self._thread is not None:
            wake_loop(self._loop)(self._is_over.set)
            self._thread.join(CLOSE_S)

    # ------------------------------------------------------------ the server's thread

    def _run(self, listener: socket.socket) -> None:
        try:
            with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
                runner.run(self._serve(listener))
        finally:
            listener.close()

    async def _serve(self, listener: socket.socket) -> None:
        self._sample_periodically()
        server = ProtocolServer(listener, "the health port", self._make_protocol)
        await self._is_over.wait()
        server.close()
        await server.wait_closed()  # The runner cancels the remaining tasks.

    def _make_protocol(self) -> asyncio.StreamReaderProtocol:
        return asyncio.StreamReaderProtocol(asyncio.StreamReader(HEAD_BYTES_MAX), self._take)

    def _sample_periodically(self) -> None:
        self._loop.call_later(SAMPLE_S, self._sample_periodically)
        self._read_vitals()

    def _take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Create the task here: some Python versions log an error when a task that the server
        # created is cancelled.
        task = self._loop.create_task(self._answer(reader, writer))
        self._answering[task] = writer
        task.add_done_callback(lambda ended: self._answering.pop(ended).close())

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._admit(writer)
        try:
            async with asyncio.timeout(REQUEST_TIMEOUT_S):
                self._say(writer, await self._answer_to(reader))
                await writer.drain()
        except BadHead as bad:
            self._say(writer, write_answer(text_page(bad.code, str(bad))))
            self._refuse(writer, "not a probe")
        except asyncio.IncompleteReadError as error:
            if error.partial:  # Some load balancers only test whether the port is open.
                self._refuse(writer, "cut off")
        except TimeoutError:
            self._refuse(writer, "too slow")
        except OSError:
            pass  # The client has disconnected.
        finally:
            self._open.pop(writer, None)

    def _admit(self, writer: asyncio.StreamWriter) -> None:
        self._open[writer] = False
        if len(self._open) > HEALTH_CONNECTIONS_MAX:
            # Drop the oldest idle connection. A probe sends its request at once, and idle clients
            # must not lock it out.
            oldest = next(one for one, has_asked in self._open.items() if not has_asked)
            self._refuse(oldest, "too many")
            oldest.transport.abort()

    def _say(self, writer: asyncio.StreamWriter, answer: bytes) -> None:
        if writer in self._open:
            self._open[writer] = True
            writer.write(answer)

    def _refuse(self, writer: asyncio.StreamWriter, reason: str) -> None:
        if self._open.pop(writer, None) is None:
            return  # It was already dropped and counted.
        who = writer.get_extra_info("peername") or ("?", 0)
        self._refused.note(join_address(who[0], who[1]), reason, "at the health port")

    async def _answer_to(self, reader: asyncio.StreamReader) -> bytes:
        try:
            request = read_head(await reader.readuntil(HEAD_END))
        except asyncio.LimitOverrunError:
            raise BadHead(431, f"more than {HEAD_BYTES_MAX} bytes of headers") from None
        vitals = replace(self._read_vitals(), refused=dict(self._refused))
        page = page_of(request.name, request.query, vitals)
        return write_answer(page, is_head=request.is_head)
