"""Backups, metrics, the web UI and the HTTP API's port on a hosted engine, with encryption."""

import pytest

from cluster.local.ports import free_ports
from tests.host.driver import Failure
from tests.host.test_groups import command, wait_until_it_waits
from tests.support.groups.probes import probe
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.real, pytest.mark.slow]


def test_the_tools_show_hosted_runs_and_a_restored_run_goes_on(open_host, tmp_path):
    charged = []

    def charge(value, _attempt):
        charged.append(value)
        if value == "declined":
            raise Failure({"type": "Declined", "message": "no funds", "stack": "at pay (a.ts:7)"})
        return value

    async def order(ctx, value):
        return [await ctx.step("charge", charge, value), await ctx.op("wait", name="go")]

    health, web = (f"127.0.0.1:{port}" for port in free_ports(2))
    key, store, restored = tmp_path / "key", tmp_path / "store", tmp_path / "restored"
    key.touch(0o600)
    key.write_text("ab" * 32)
    store.mkdir()
    encrypted = {"encryption_key_file": str(key)}
    served = {"health": health, "ui": web, "api": web, "web": {"decrypt": True}}
    settings = {**encrypted, **served, "backup": {"url": str(store)}}
    program = open_host([order], dir=str(tmp_path / "data"), settings=settings)
    program.start(order, "open", "CANARY")
    program.start(order, "failed", "declined")
    wait_until_it_waits(program, "open")
    program.end("failed")

    counts = (
        'fusee_runs_started_total{workflow="order"} 2',
        'fusee_runs_finished_total{outcome="failed",workflow="order"} 1',
    )
    # The engine counts its commits in the background, shortly after it has answered.
    wait_until(lambda: all(count in probe(health, "/metrics")[1] for count in counts))
    pages = {
        "/": "order",
        "/overview": "order",
        "/cluster": "Cluster",
        "/run?id=open": "CANARY",
        "/run?id=failed": "at pay (a.ts:7)",
        "/api/v1/runs/open/journal": "CANARY",
        "/api/v1/openapi.json": "/workflows/order/runs",
    }
    for path, words in pages.items():
        status, text = probe(web, path)
        assert (status, words in text) == (200, True), (path, text[-3000:])

    command("backup", "now", "--dir", tmp_path / "data")
    assert program.close() == 0
    assert not any(b"CANARY" in one.read_bytes() for one in store.rglob("*") if one.is_file())
    command("backup", "restore", restored, "--url", store)
    program = open_host([order], dir=str(restored), settings=encrypted)
    program.call("POST", "/runs/open/signals/go", "later")
    assert not program.runs
    command("backup", "resume", "--dir", restored)

    assert program.result("open") == ["CANARY", "later"]
    assert sorted(charged) == ["CANARY", "declined"]
