"""Customers behind a load balancer, and the payment service that witnesses their orders."""

from __future__ import annotations

import http.client
import itertools
import json
import secrets
import threading
from collections import Counter
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from cluster.lab.hosts import CONTROLLER_ADDRESS
from cluster.lab.shell import require, wait_until

APP_PORT, HEALTH_PORT, PAYMENTS_PORT = 8000, 7003, 9000
ORDER = {"product": "tea", "quantity": 2}
_ORDER_EVERY_S = 0.1
_PROBE_EVERY_S = 0.25
_READERS = 8
_ERRORS = (OSError, http.client.HTTPException)


def request(
    address: str, port: int, method: str, path: str, body: object = None, timeout_s: float = 40
) -> tuple[int, bytes]:
    """Return the status and body of a response."""
    with closing(http.client.HTTPConnection(address, port, timeout=timeout_s)) as connection:
        content = None if body is None else json.dumps(body)
        connection.request(method, path, content, {"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, response.read()


class Payments(ThreadingHTTPServer):
    """Accepts every payment, and remembers its idempotency key."""

    def __init__(self, address: tuple[str, int] = (CONTROLLER_ADDRESS, PAYMENTS_PORT)) -> None:
        self.keys: set[str] = set()
        keys = self.keys

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                self.rfile.read(int(self.headers["Content-Length"]))
                keys.add(key := self.headers["Idempotency-Key"])
                self.send_response(200)
                self.end_headers()
                self.wfile.write(json.dumps({"id": key}).encode())

            def log_message(self, format: str, *args: Any) -> None:
                """Keep the demo's output short."""

        super().__init__(address, Handler)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def require_one_each(self, orders: Sequence[str]) -> None:
        """Check that each order was charged under exactly one key."""
        charges = Counter(key.partition("/")[0] for key in list(self.keys))
        wrong = [order for order in orders if charges[order] != 1]
        require(not wrong, f"these orders were not charged exactly once: {wrong[:5]}")


class Load:
    """Places orders, one after another, at the replicas whose `/readyz` passes.

    An order is sent once, so that any failed request shows. With `retries`, a customer repeats a
    failed request, as is necessary when a host dies without warning.
    """

    def __init__(self, addresses: Sequence[str], *, retries: bool = False) -> None:
        self.accepted: list[str] = []
        self.failures: list[str] = []
        self._addresses = addresses
        self._retries = retries
        self._is_ready = dict.fromkeys(addresses, True)
        self._stop = threading.Event()
        self._threads = [threading.Thread(target=self._order)]
        probed = addresses if len(addresses) > 1 else ()  # One address leaves no choice.
        self._threads += [threading.Thread(target=self._probe, args=(one,)) for one in probed]

    def __enter__(self) -> Self:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join()

    def verify(self, payments: Payments) -> Counter[str]:
        """Check that every order completed with one payment. Returns the orders by version."""
        require(self.accepted, "no order was accepted")
        require(self._retries or not self.failures, f"requests failed: {self.failures[:5]}")
        with ThreadPoolExecutor(_READERS) as readers:
            versions = Counter(readers.map(self._version_when_paid, self.accepted))
        payments.require_one_each(self.accepted)
        return versions

    def _version_when_paid(self, order: str) -> str:
        state: dict[str, Any] = {}

        def is_paid() -> bool:
            status, body = request(self._addresses[0], APP_PORT, "GET", f"/orders/{order}")
            require(status == 200, f"{status} {body!r}")
            state.update(json.loads(body))
            return bool(state["receipt"]) and state["receipt"]["outcome"] == "paid"

        wait_until(is_paid, f"the accepted order {order} is paid", 60)
        return str(state["version"])

    def _probe(self, address: str) -> None:
        while not self._stop.wait(_PROBE_EVERY_S):
            try:
                is_ready = request(address, HEALTH_PORT, "GET", "/readyz", timeout_s=1)[0] == 200
                if is_ready and not self._is_ready[address]:
                    # The engine can be ready just before the web server has bound its port.
                    request(address, APP_PORT, "GET", "/", timeout_s=1)
            except _ERRORS:
                is_ready = False
            self._is_ready[address] = is_ready

    def _order(self) -> None:
        order, address = secrets.token_hex(8), self._addresses[0]
        for turn in itertools.count():
            if self._stop.wait(_ORDER_EVERY_S):
                return
            # No replica is ready for a moment during a failover. The last choice then stands.
            if ready := [one for one in self._addresses if self._is_ready[one]]:
                address = ready[turn % len(ready)]
            try:
                status, body = request(address, APP_PORT, "PUT", f"/orders/{order}", ORDER)
            except _ERRORS as error:
                status, body = 0, repr(error).encode()
            if status == 202:
                self.accepted.append(order)
            else:
                self.failures.append(f"{address}: {status} {body.decode()}")
            if status == 202 or not self._retries:
                order = secrets.token_hex(8)
