"""The recipe for a broker starts one run for each message of a real Redis."""

import json
import os
import signal
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
import redis

from cluster.local.ports import free_ports
from tests.support import children
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.manual, pytest.mark.real, pytest.mark.slow]

TEA = {"json": '{"sku": "tea"}'}


@contextmanager
def running(command, **options):
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def serving(folder):
    socket = Path(folder, "server.sock")
    socket.unlink(missing_ok=True)
    command = children.command("fusee.cli", "server", "--dir", folder)
    with running(command, env=children.environment()) as server:
        wait_until(socket.exists, process=server)
        yield server


@pytest.fixture
def broker(tmp_path):
    program = os.environ.get("REDIS_SERVER")
    if not program:
        pytest.skip("`.ci/run manual-recipes` runs it, with redis-server named in REDIS_SERVER")
    (port,) = free_ports(1)
    command = [program, "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
    url = f"redis://127.0.0.1:{port}"
    with (
        running(command, cwd=tmp_path) as server,
        redis.Redis.from_url(url, socket_timeout=None, socket_connect_timeout=None) as client,
    ):
        wait_until(client.ping, every_s=0.05, retry_on=redis.ConnectionError, process=server)
        client.execute_command("XGROUP CREATE orders fusee 0 MKSTREAM")
        client.url = url
        yield client


def count_pending(broker):
    return broker.xpending("orders", "fusee")["pending"]


def is_drained(broker):
    (group,) = broker.xinfo_groups("orders")
    return group["pending"] == 0 and group["lag"] == 0


def runs(shop):
    return sorted((run["id"], run["ordinal"]) for run in shop.runs())


def finish_a_run_without_acknowledgement(shop, broker):
    """Return the ID of a run that has completed, and whose message Redis will deliver again."""
    broker.execute_command("ACL SETUSER default -xack")
    id = f"order-{broker.xadd('orders', TEA).decode()}"
    shop.restart()
    shop.until(lambda: "the consumer has failed: NoPermissionError" in shop.log())
    assert (shop.end_of(id)["result"], count_pending(broker)) == ("tea", 1)
    broker.execute_command("ACL SETUSER default +xack")
    return id


@pytest.mark.parametrize(("new_field", "bad"), [("", 0), ("    count: int = 1\n", 1)])
def test_a_message_that_returns_after_its_run_starts_no_other(deploy, broker, new_field, bad):
    shop = deploy("fulfil", BROKER_URL=broker.url)
    id = finish_a_run_without_acknowledgement(shop, broker)
    code = shop.folder / "recipes.py"
    code.write_text(code.read_text().replace("    sku: str\n", f"    sku: str\n{new_field}"))

    shop.restart()
    shop.until(lambda: is_drained(broker))

    assert (shop.get(id)["ordinal"], broker.xlen("bad-orders")) == (1, bad)


def test_bad_messages_are_set_aside_and_the_next_one_gets_its_run(deploy, broker):
    shop = deploy("fulfil", BROKER_URL=broker.url)
    deleted = broker.xadd("orders", TEA)
    broker.xreadgroup("fusee", "shop", {"orders": ">"})
    broker.xdel("orders", deleted)
    texts = ["{", b"\xff", '{"sku": 7}', "[" * 100_000, json.dumps({"sku": "x" * 5_000_000})]
    bad = [broker.xadd("orders", one) for one in [{"other": 1}, *({"json": t} for t in texts)]]
    good = f"order-{broker.xadd('orders', TEA).decode()}"

    shop.restart()
    shop.until(lambda: is_drained(broker))

    assert shop.end_of(good)["result"] == "tea"
    assert shop.until(lambda: runs(shop)) == [(good, 1)]
    assert [fields[b"id"] for _, fields in broker.xrange("bad-orders")] == [deleted, *bad]


def test_a_message_is_not_acknowledged_before_the_server_has_its_start(deploy, broker):
    with tempfile.TemporaryDirectory() as folder:  # The path of a socket must be short.
        url = f"fusee+unix://{folder}/server.sock"
        shop = deploy("fulfil", BROKER_URL=broker.url, FUSEE_DIR=url)
        with serving(folder) as server:
            ids = [broker.xadd("orders", TEA)]
            shop.restart()
            shop.until(lambda: is_drained(broker))

            server.send_signal(signal.SIGSTOP)
            os.waitpid(server.pid, os.WUNTRACED)
            ids.append(broker.xadd("orders", TEA))
            shop.until(lambda: count_pending(broker))
            time.sleep(0.3)  # A wrong consumer would acknowledge the message now.
            shop.kill()
        pending = count_pending(broker)
        with serving(folder):
            shop.restart()
            shop.until(lambda: is_drained(broker))
            results = [shop.end_of(f"order-{id.decode()}")["result"] for id in ids]
            ordinals = [shop.get(f"order-{id.decode()}")["ordinal"] for id in ids]

    assert (pending, results, ordinals) == (1, ["tea", "tea"], [1, 1])
