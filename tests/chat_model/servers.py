"""llama.cpp's server on loopback, and a proxy that lists its requests and can stall an answer."""

import http.client
import json
import os
import subprocess
import threading
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from cluster.local.ports import free_ports
from tests.support.waiting import HANG_S, wait_until

HOST = "127.0.0.1"
WORDS = 12
_GRAMMAR = f'root ::= [A-Z] [a-z]{{0,7}} (" " [a-z]{{1,8}}){{{WORDS - 1}}} "."'
"""Each answer is one sentence of that many words, so it is neither too short to kill nor slow."""


@contextmanager
def llama_server(log):
    """Serve the model that `.ci/chat-model` has downloaded, on one thread, and yield the port."""
    assert "CHAT_MODEL" in os.environ, "run these tests with `.ci/run chat-model`"
    (port,) = free_ports(1)
    command = [
        *(os.environ["LLAMA_SERVER"], "--model", os.environ["CHAT_MODEL"], "--grammar", _GRAMMAR),
        *("--host", HOST, "--port", str(port), "--offline", "--no-ui"),
        *("--threads", "1", "--parallel", "1", "--ctx-size", "1024", "--cache-ram", "0"),
    ]

    def status():
        with closing(http.client.HTTPConnection(HOST, port, timeout=HANG_S)) as connection:
            connection.request("GET", "/health")
            with connection.getresponse() as response:
                return response.status

    with (
        log.open("wb") as output,
        subprocess.Popen(command, stdout=output, stderr=output) as process,
    ):
        try:
            wait_until(
                status,
                lambda code: code == 200,
                every_s=0.1,
                retry_on=OSError,
                process=process,
                details=log.read_text,
            )
            yield port
        finally:
            process.kill()


@dataclass
class Exchange:
    """A request, and the pieces of text that the proxy has passed on from its streamed answer."""

    body: dict
    pieces: list[str] = field(default_factory=list)

    @property
    def text(self):
        return "".join(self.pieces)


class Proxy(ThreadingHTTPServer):
    """Passes requests and answers on unchanged, as a context manager.

    The answer to request number `stall_in` stops after `stall_after` pieces of text, and its
    connection stays open. A kill then falls within that answer, however slow the test is.
    """

    daemon_threads = False

    def __init__(self, upstream, *, stall_in=None, stall_after=0):
        super().__init__((HOST, 0), _Handler)
        self.upstream, self.stall_in, self.stall_after = upstream, stall_in, stall_after
        self.url = f"http://{HOST}:{self.server_port}/v1"
        self.exchanges = []
        self.closing = threading.Event()
        self._thread = threading.Thread(target=self.serve_forever, args=(0.01,))

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *error):
        self.closing.set()
        self.shutdown()
        self._thread.join()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    """Answers with HTTP/1.0, whose body ends with the connection."""

    disable_nagle_algorithm = True
    timeout = HANG_S

    def log_message(self, format, *args):
        pass

    def do_POST(self):
        proxy, body = self.server, self.rfile.read(int(self.headers["Content-Length"]))
        exchange = Exchange(json.loads(body))
        proxy.exchanges.append(exchange)
        stall_after = proxy.stall_after if len(proxy.exchanges) == proxy.stall_in else None
        with closing(http.client.HTTPConnection(HOST, proxy.upstream, timeout=HANG_S)) as upstream:
            upstream.request("POST", self.path, body, {"Content-Type": "application/json"})
            with upstream.getresponse() as response, suppress(ConnectionError):
                self._pass_on(response, exchange, stall_after)
        if len(exchange.pieces) == stall_after:
            proxy.closing.wait()

    def _pass_on(self, response, exchange, stall_after):
        self.send_response(response.status)
        self.send_header("Content-Type", response.headers["Content-Type"])
        self.end_headers()
        for line in response:
            if piece := _text_in(line):
                exchange.pieces.append(piece)
            self.wfile.write(line)
            if len(exchange.pieces) == stall_after and not line.strip():  # The event is complete.
                return


def _text_in(line):
    """Return the text in a line of a stream of either API."""
    if not line.startswith(b"data: {"):
        return None
    event = json.loads(line.removeprefix(b"data: "))
    if event.get("type") == "response.output_text.delta":
        return event["delta"]
    return "".join(choice["delta"].get("content") or "" for choice in event.get("choices", ()))
