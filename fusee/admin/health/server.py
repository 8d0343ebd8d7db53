"""The port where a replica's health is asked: plain HTTP on a thread of its own.

The thread goes on while the application's loop is blocked, or its node's disk hangs, which is when
orchestrators ask. It reads numbers that others publish, and never waits for anybody.
"""

from __future__ import annotations

import asyncio
import socket
from threading import Thread
from typing import TYPE_CHECKING

from msgspec.structs import replace

from fusee.admin.health.http import HEAD_BYTES_MAX, HEAD_END, BadHead, read_head, write_answer
from fusee.admin.health.pages import page_of, text_page
from fusee.base.addresses import join_address
from fusee.base.limits import HEALTH_CONNECTIONS_MAX
from fusee.io.host import fork
from fusee.io.host.wakeup import wake_loop
from fusee.io.net.refusal_counter import RefusalCounter

if TYPE_CHECKING:
    from collections.abc import Callable

    from fusee.admin.health.checks import Vitals

LOOK_S = 1.0
"""So often the engine is looked at though nobody asks: a lag and a silence have a beginning."""
PATIENCE_S = 5.0
"""How long a connection may take to ask, and then to take its answer."""
CLOSE_S = 2.0


class HealthServer:
    """Answers until it is closed. `look` is called on its thread only."""

    def __init__(self, look: Callable[[], Vitals]) -> None:
        self._look = look
        self._loop = asyncio.new_event_loop()
        self._is_over = asyncio.Event()
        self._open: dict[asyncio.StreamWriter, bool] = {}  # Whether it has asked; oldest first.
        self._answering: dict[asyncio.Task[None], asyncio.StreamWriter] = {}
        self._refused = RefusalCounter()
        self._thread: Thread | None = None

    def open(self, host: str, port: int) -> None:
        """Begin to answer. Raises OSError where the address cannot be had."""
        assert self._thread is None, "a server is opened once"
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        try:
            listener = socket.create_server((host, port), family=family)
        except OSError as error:
            self._loop.close()
            text = f"health cannot be told at {join_address(host, port)}: {error.strerror}"
            raise OSError(error.errno, text) from None
        # By descriptor, because uvloop detaches the socket object that it is given.
        fork.keep_from_children(listener.fileno())
        self._thread = Thread(target=self._run, args=(listener,), name="fusee-health", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """End all connections and the thread. Idempotent, and takes a moment."""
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
        self._look_on()
        server = await asyncio.start_server(self._take, sock=listener, limit=HEAD_BYTES_MAX)
        await self._is_over.wait()
        server.close()  # The runner cancels what still goes on.

    def _look_on(self) -> None:
        self._loop.call_later(LOOK_S, self._look_on)
        self._look()

    def _take(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # A task of our own: some Pythons log an error when one that the server made is cancelled.
        task = self._loop.create_task(self._answer(reader, writer))
        self._answering[task] = writer
        task.add_done_callback(lambda ended: self._answering.pop(ended).close())

    async def _answer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._let_in(writer)
        try:
            async with asyncio.timeout(PATIENCE_S):
                self._say(writer, await self._answer_to(reader))
                await writer.drain()
        except BadHead as bad:
            self._say(writer, write_answer(text_page(bad.code, str(bad))))
            self._refuse(writer, "not a probe")
        except asyncio.IncompleteReadError as error:
            if error.partial:  # Some balancers only look whether the port is open.
                self._refuse(writer, "cut off")
        except TimeoutError:
            self._refuse(writer, "too slow")
        except OSError:
            pass  # It has left.
        finally:
            self._open.pop(writer, None)

    def _let_in(self, writer: asyncio.StreamWriter) -> None:
        self._open[writer] = False
        if len(self._open) > HEALTH_CONNECTIONS_MAX:
            # The oldest goes: a probe asks at once, and must not be kept out by others.
            oldest = next(one for one, has_asked in self._open.items() if not has_asked)
            self._refuse(oldest, "too many")
            oldest.transport.abort()

    def _say(self, writer: asyncio.StreamWriter, answer: bytes) -> None:
        if writer in self._open:
            self._open[writer] = True
            writer.write(answer)

    def _refuse(self, writer: asyncio.StreamWriter, reason: str) -> None:
        if self._open.pop(writer, None) is None:
            return  # It has given way, and was counted then.
        who = writer.get_extra_info("peername") or ("?", 0)
        self._refused.note(join_address(who[0], who[1]), reason, "at the health port")

    async def _answer_to(self, reader: asyncio.StreamReader) -> bytes:
        try:
            request = read_head(await reader.readuntil(HEAD_END))
        except asyncio.LimitOverrunError:
            raise BadHead(431, f"more than {HEAD_BYTES_MAX} bytes of headers") from None
        vitals = replace(self._look(), refused=dict(self._refused))
        page = page_of(request.name, request.query, vitals)
        return write_answer(page, is_head=request.is_head)
