"""A loopback HTTP server that answers every request with an error."""

from __future__ import annotations

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer

SECRET = "s3cr3t-0123456789abcdef"
COOKIE = "c00k1e-0123456789abcdef"


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path.startswith("/bucket/"):
            code = self.path.rpartition("/")[2]
            token = self.headers["X-Amz-Security-Token"]
            echo = f"<Token-0>{token}</Token-0>" if code == "ExpiredToken" else ""
            body = f"<Error><Code>{code}</Code><Message>no</Message><Key>a</Key>{echo}</Error>"
        elif self.path.startswith("/html"):
            body = "<p>no</p>"
        else:
            body = json.dumps({"why": "zu spät", "sent": self.headers["X-Api-Key"]})
        self.send_response(404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body.encode())))
        self.send_header("Retry-After", "7")
        self.send_header("Set-Cookie", f"sid={COOKIE}; Path=/")
        self.end_headers()
        self.wfile.write(body.encode())

    def do_POST(self):
        self.do_GET()

    def log_message(self, format, *args):
        pass


@contextmanager
def serving() -> Iterator[str]:
    """Run the server, and yield its "host:port"."""
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
