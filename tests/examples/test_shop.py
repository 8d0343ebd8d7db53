"""The FastAPI shop, run by a real uvicorn and configured through the environment."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import threading
from contextlib import ExitStack, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cluster.lab.load import request
from cluster.local.ports import free_ports
from tests.server.supervised import balanced, pid_of
from tests.server.supervised import status as cluster_status
from tests.support.children import ROOT, begin, command, environment
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real
TEA, KETTLES = {"product": "tea", "quantity": 2}, {"product": "kettle", "quantity": 10}
DECLINED_CENTS, FLAKY_CENTS = 1200, 6900


class Shop:
    def __init__(self, port, process):
        self.port, self.process = port, process

    def ask(self, method, path, body=None):
        status, content = request("127.0.0.1", self.port, method, path, body)
        return status, json.loads(content or b"null")

    def receipt(self, order):
        wait_until(
            lambda: self.ask("GET", f"/orders/{order}")[1]["receipt"], every_s=0.1, retry_on=OSError
        )
        return self.ask("GET", f"/orders/{order}")[1]["receipt"]


@contextmanager
def running_shop(directory, *options, **variables):
    (port,) = free_ports(1)
    with subprocess.Popen(
        command("uvicorn", "examples.shop.app:app", "--port", str(port), "--ws", "none", *options),
        env=environment(FUSEE_DIR=str(directory), **variables),
        cwd=ROOT,
        start_new_session=True,
    ) as process:
        try:
            shop = Shop(port, process)
            wait_until(lambda: shop.ask("GET", "/"), every_s=0.1, retry_on=OSError, process=process)
            yield shop
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)  # With uvicorn's workers.


@pytest.fixture(scope="module")
def payments():
    """A payment service that declines one amount and fails once for another."""
    keys = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            cents = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["cents"]
            key = self.headers["Idempotency-Key"]
            fails = cents == FLAKY_CENTS and key not in keys
            keys.append(key)
            self.send_response(402 if cents == DECLINED_CENTS else 500 if fails else 200)
            self.end_headers()
            self.wfile.write(b'{"id": "pay-1"}')

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/", keys
        server.shutdown()
        thread.join()


@pytest.fixture(scope="module")
def shop(tmp_path_factory, payments):
    with running_shop(tmp_path_factory.mktemp("shop"), SHOP_PAYMENTS_URL=payments[0]) as running:
        yield running


def keys_of(order, payments):
    return [key for key in payments[1] if key.startswith(f"{order}/")]


def test_an_order_that_is_sent_again_is_paid_once(shop, payments):
    assert shop.ask("PUT", "/orders/again", TEA) == (202, {"id": "again"})
    assert shop.ask("PUT", "/orders/again", TEA)[0] == 202
    assert shop.receipt("again") == {"outcome": "paid", "total_cents": 900, "payment": "pay-1"}
    assert shop.ask("PUT", "/orders/again", KETTLES)[0] == 202

    assert shop.receipt("again")["total_cents"] == 900
    assert len(keys_of("again", payments)) == 1


def test_a_failed_payment_is_retried_with_the_same_key(shop, payments):
    shop.ask("PUT", "/orders/flaky", {"product": "kettle", "quantity": 1})

    assert shop.receipt("flaky")["outcome"] == "paid"
    first, second = keys_of("flaky", payments)
    assert first == second


def test_a_declined_payment_is_not_retried(shop, payments):
    shop.ask("PUT", "/orders/declined", {"product": "cup", "quantity": 1})

    assert shop.receipt("declined")["outcome"] == "declined"
    assert len(keys_of("declined", payments)) == 1


def test_a_rejected_order_is_not_charged(shop, payments):
    shop.ask("PUT", "/orders/large", KETTLES)

    assert shop.ask("PUT", "/orders/large/approval", {"approved": False})[0] == 204
    assert shop.receipt("large")["outcome"] == "rejected"
    assert keys_of("large", payments) == []


def test_a_decision_about_a_finished_order_is_a_conflict(shop):
    shop.ask("PUT", "/orders/small", TEA)
    shop.receipt("small")

    assert shop.ask("PUT", "/orders/small/approval", {"approved": False})[0] == 409


@pytest.mark.parametrize(
    ("method", "path", "body", "status"),
    [
        ("GET", "/orders/unknown", None, 404),
        ("PUT", "/orders/unknown/approval", {"approved": True}, 404),
        ("PUT", "/orders/bad", {"product": "coffee", "quantity": 1}, 422),
        ("PUT", "/orders/bad", {"product": "tea", "quantity": 0}, 422),
        ("PUT", "/orders/" + "x" * 65, TEA, 422),
    ],
)
def test_a_bad_request_is_the_clients_error(shop, method, path, body, status):
    assert shop.ask(method, path, body)[0] == status


@pytest.mark.slow
def test_an_order_that_waits_for_approval_survives_a_kill(tmp_path):
    with running_shop(tmp_path) as first:
        assert first.ask("PUT", "/orders/big", KETTLES)[0] == 202
    with running_shop(tmp_path) as second:
        assert second.ask("GET", "/orders/big")[1]["status"] == "running"
        assert second.ask("PUT", "/orders/big/approval", {"approved": True})[0] == 204
        receipt = second.receipt("big")

    assert (receipt["outcome"], receipt["total_cents"]) == ("paid", 69_000)
    assert receipt["payment"].startswith("invoice big/1/")


@pytest.mark.slow
def test_four_uvicorn_workers_share_a_server_and_survive_the_loss_of_one(tmp_path, payments):
    data, orders = tmp_path / "data", [f"large-{number}" for number in range(24)]
    url = f"fusee+unix://{data}/server.sock"
    with (
        begin("fusee.cli", "server", "--dir", str(data), "--log-level=error") as server,
        ExitStack() as stack,
    ):
        stack.callback(server.kill)
        # On a busy machine, uvicorn would take a worker that is still importing for a hung one.
        # If it pings the killed worker as that dies, it waits this long before it replaces it.
        options = "--workers=4", "--timeout-worker-healthcheck=40"
        shop = stack.enter_context(running_shop(url, *options, SHOP_PAYMENTS_URL=payments[0]))
        lost = next(iter(balanced(data, 4).values()))
        for order in orders:
            assert shop.ask("PUT", f"/orders/{order}", KETTLES)[0] == 202

        os.kill(pid_of(lost), signal.SIGKILL)
        wait_until(lambda: lost not in balanced(data, 4).values(), every_s=0.1)
        for order in orders:
            assert shop.ask("PUT", f"/orders/{order}/approval", {"approved": True})[0] == 204

        assert {shop.receipt(order)["outcome"] for order in orders} == {"paid"}
        assert {len(set(keys_of(order, payments))) for order in orders} == {1}
        shop.process.terminate()
        shop.process.wait()
        assert cluster_status(data)["server"]["shards"]["free"] == 64
