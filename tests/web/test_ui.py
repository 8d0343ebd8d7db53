"""The web UI as an HTTP client sees it."""

from __future__ import annotations

import asyncio
import html
import re
import tempfile
from pathlib import Path
from urllib.parse import urlencode

import pytest
from starlette.applications import Starlette
from starlette.routing import Mount

from cluster.local.ports import free_ports
from fusee import Engine, EngineConfig, WebConfig
from fusee.server import Server
from fusee.web.access import AccessPolicy
from fusee.web.server import WebServer
from tests.support.apps import ui_shop as shop
from tests.support.groups.clusters import replicas
from tests.support.waiting import until, wait_until
from tests.support.web import Client


class Browser(Client):
    def __init__(self, port, prefix="/"):
        super().__init__(port, prefix)

    def text(self, page="", expect=200, **parameters):
        reply = self.get(f"{page}?{urlencode(parameters)}")
        assert reply.status == expect, reply.data.decode().partition("<main")[2]
        return reply.data.decode()

    def ids(self, **parameters):
        return re.findall(r'<a class="id"[^>]*>(.*?)</a>', self.text(**parameters))

    def form(self, path="action", /, **parameters):
        """Open a confirmation, and return a function that sends it."""
        reply = self.get(f"{path}?{urlencode(parameters, doseq=True)}")
        assert reply.status == 200, reply.data.decode().partition("<main")[2]
        page, own_cookie = reply.data.decode(), reply.headers["set-cookie"].partition(";")[0]
        path = html.unescape(re.search(r'method="post" action="\./(.*?)"', page)[1])
        hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="(.*?)"', page))

        def send(cookie=own_cookie, origin=None, through=self, **fields):
            headers = {"Cookie": cookie, **({"Origin": origin} if origin else {})}
            return through.send("POST", path, urlencode(hidden | fields).encode(), **headers)

        send.page = page
        return send


@pytest.fixture(scope="module")
def filled(tmp_path_factory):
    with shop.filled_shop(tmp_path_factory.mktemp("shop")) as (_, port):
        yield Browser(port)


@pytest.fixture
def served():
    with shop.served_ui() as (engine, port):
        yield engine, Browser(port)


@pytest.mark.parametrize(
    ("parameters", "ids"),
    [
        ({"status": "failed"}, ["order-1041"]),
        ({"held": "nondeterminism"}, ["refund-311"]),
        ({"q": "order-1042"}, ["order-1042", "order-1042-shipment"]),
        ({"q": "ORDER BY started ASC", "status": "running"}, ["refund-311", "order-1043"]),
        (
            {
                "q": "workflow = 'checkout' OR id = 'order by' order by started",
                "status": "completed",
            },
            ["order-1040", "order-1042"],
        ),
    ],
)
def test_the_list_combines_the_search_with_the_selection(filled, parameters, ids):
    assert filled.ids(**parameters) == ids


def test_the_list_counts_statuses_and_holds_without_the_runs_of_schedules(filled):
    page = filled.text()

    counts = {name: int(n) for n, name in re.findall(r"<b>(\d+)</b> <span>(.*?)<", page) if int(n)}
    assert counts == {"All": 8, "Running": 2, "Completed": 5, "Failed": 1}
    assert ">1 nondeterminism</a>" in page


def test_a_mismatch_shows_both_operations(filled):
    page = html.unescape(filled.text("run", id="refund-311"))

    assert "<pre id=\"recorded\">step 'reverse_charge'</pre>" in page
    assert "<pre id=\"called\">step 'notify_customer'</pre>" in page


@pytest.mark.parametrize(
    ("path", "status", "text"),
    [
        ("run?id=order-1042", 200, "Attempt 2 failed"),
        ("run?id=order-1042-shipment", 200, 'href="./run?id=order-1042&amp;run=1"'),
        ("run?id=order-1043", 200, '<td>coupon</td><td data-label="count">1</td>'),
        ("run?id=order-1041", 200, "the payment gateway answered with 503"),
        ("run?id=order-1041&from=999", 200, "charge_card"),
        ("overview", 200, "the payment gateway answered with 503"),
        ("overview?period=2h", 400, "choose one of"),
        ("schedules", 200, "nightly-count"),
        ("schedule?name=nightly-count", 200, "02-29 02:30:00"),
        ("limits", 200, "8 at a time"),
        ("cluster", 200, "standalone"),
        ("?q=nothing", 200, "No runs match"),
        ("?q=status+%3D", 400, "The query is not valid"),
        ("?q=GROUP+BY+status", 400, "cannot use GROUP BY"),
        ("?status=done", 400, "The query is not valid"),
        ("?cursor=x", 400, "cursor"),
        ("run", 400, "workflow ID"),
        ("run?id=order-1042&run=0", 400, "whole number"),
        ("run?id=order-1042&from=" + "9" * 5000, 400, "whole number"),
        ("run?id=order-1042&run=7", 404, "no run 7"),
        ("schedule?name=nothing", 404, "no schedule"),
        ("action?id=order-1042&do=delete", 400, "no such action"),
        ("action?id=order-1042&do=reset&to=0", 400, "whole number"),
        ("static/../app.py", 404, 'href="../../static/ui.css'),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_page_has_its_facts_or_says_what_is_wrong(filled, path, status, text):
    reply = filled.get(path)

    assert reply.status == status
    assert text in reply.data.decode()
    assert not re.search(r"<style|\sstyle=|<script>|https?://", reply.data.decode())


def test_the_pages_of_a_list_have_every_run_once(served):
    engine, browser = served
    for number in range(60):
        engine.sync.run(shop.counting, f"run-{number}", 0)

    cursor = html.unescape(re.search(r'rel="next" href="\./\?cursor=(.*?)"', browser.text())[1])

    assert browser.ids() + browser.ids(cursor=cursor) == [f"run-{n}" for n in range(59, -1, -1)]


def test_actions_are_off_by_default():
    with shop.served_ui(web=WebConfig()) as (engine, port):
        run, browser = shop.start_waiting(engine, "a"), Browser(port)
        token = "0" * 64

        form = f"csrf={token}&request=1".encode()
        sent = browser.send("POST", "action?id=a&do=terminate", form, Cookie=f"fusee_csrf={token}")

        assert sent.status == 403
        assert b"web.actions" in sent.data
        assert "./action" not in browser.text("run", id="a")
        assert run.describe().status == "running"


def test_a_form_needs_its_token_and_its_origin(served):
    engine, browser = served
    run = shop.start_waiting(engine, "a")
    send = browser.form(id="a", do="terminate")

    refused = [send(cookie=""), send(csrf=""), send(csrf="é"), send(origin="http://127.0.0.1:1")]

    assert [reply.status for reply in refused] == [403] * 4
    assert run.describe().status == "running"
    assert send(reason="a duplicate").status == 303
    assert run.describe().close_reason == "a duplicate"


def test_a_form_that_is_sent_twice_takes_effect_once(served):
    engine, browser = served
    run = shop.start_waiting(engine, "a")
    send = browser.form(id="a", do="signal")

    assert send(name="coupon", value="{").status == 400
    assert [send(name="coupon", value="1").status for _ in range(2)] == [303, 303]
    assert send(name="coupon", value="2").status == 400
    assert run.describe().unread_signals == {"coupon": 1}


def test_cancel_and_retry_reach_the_run(served):
    engine, browser = served
    waiting = shop.start_waiting(engine, "a")
    shop.run_failing(engine, "b")

    browser.form(id="a", do="cancel")()
    retried = browser.form(id="b", do="retry")()

    wait_until(lambda: waiting.describe().status == "cancelled")
    assert retried.headers["location"] == "./run?id=b&run=2&done=retry"
    assert engine.sync.get(shop.checkout, "b").result()["amount"] == "14"


def test_a_reset_is_refused_if_it_would_repeat_more_than_was_shown(served):
    engine, browser = served
    run = shop.start_waiting(engine, "a")
    send = browser.form(id="a", do="reset", to="score_risk")
    run.signal(shop.approved, True)
    run.result()

    refused = send()

    assert 400 <= refused.status < 500
    assert b"charge_card" in refused.data
    assert run.describe().status == "completed"


@pytest.mark.parametrize("decrypt", [False, True])
def test_encrypted_values_are_shown_only_if_the_setting_allows_it(tmp_path, decrypt):
    web = WebConfig(actions=True, decrypt=decrypt)
    with shop.served_ui(tmp_path, web=web, key=bytes(range(32))) as (engine, port):
        shop.run_failing(engine, "a")
        run, browser = shop.start_waiting(engine, "b"), Browser(port)
        engine.sync.schedules.put("s", [], shop.shipment, "secret-sku")
        assert browser.form(id="b", do="terminate")(reason="fraud").status == 303

        pages = browser.text("run", id="a") + browser.text("run", id="b")
        pages += browser.text("schedule", name="s")

        secrets = ["mug", "answered with 503", "espresso", "fraud", "secret-sku"]
        assert [secret in pages for secret in secrets] == [decrypt] * len(secrets)
        assert "charge_card" in pages
        assert run.describe().close_reason == "fraud"


def test_the_ui_and_the_api_share_an_address():
    (port,) = free_ports(1)
    address = f"127.0.0.1:{port}"

    with Engine.open(":memory:", workflows=[], ui=address, api=address):
        assert "No runs yet" in Browser(port).text()
        assert Client(port).get("/runs").json["runs"] == []


def test_a_mounted_ui_works_below_its_prefix_once_the_engine_is_open():
    engine, config = Engine.open(":memory:", workflows=shop.WORKFLOWS), WebConfig()
    app = Starlette(routes=[Mount("/ops/fusee", engine.ui)])
    server = WebServer(app, ("127.0.0.1", 0), config, AccessPolicy(config, is_mounted=False))
    browser = Browser(int(server.url.rpartition(":")[2]), "/ops/fusee/")
    try:
        assert "not open yet" in browser.text(expect=503)
        with engine:
            engine.sync.run(shop.counting, "a", 1)

            assert 'href="./static/ui.css' in browser.text("run", id="a")
            assert browser.get("static/ui.css").status == 200
    finally:
        server.close()
        asyncio.run(server.wait_closed())


def test_a_backup_shows_the_runs_and_the_group(tmp_path):
    async def main():
        async with replicas(tmp_path, *shop.WORKFLOWS) as group:
            primary = await group.primary()
            await group.engines[primary].run(shop.checkout, "a", shop.SMALL)
            backup = next(one for name, one in group.engines.items() if name != primary)
            port = int(backup.frontend.serve_ui(("127.0.0.1", 0)).rpartition(":")[2])
            text = Browser(port).text

            assert "<b>2</b> <span>Completed" in await asyncio.to_thread(text)
            assert "parcel-7731" in await asyncio.to_thread(text, "run", id="a")
            # A poll gives each replica only a second.
            page = await until(
                lambda: group_page(port), lambda page: 'id="views"' in page, every_s=0.05
            )
            assert all(address in page for address in group.addresses.values())

    async def group_page(port):
        reply = await asyncio.to_thread(Browser(port).get, "cluster")
        assert reply.status in (200, 503)
        return reply.data.decode()

    asyncio.run(main())


def test_a_server_and_its_worker_show_runs_and_take_actions(tmp_path):
    config = EngineConfig(web=WebConfig(actions=True))

    async def main():
        async with (
            Server.open(tmp_path, config=config, socket=Path(sockets, "s"), lease=600) as server,
            Engine.open(server.url, workflows=shop.WORKFLOWS) as worker,
        ):
            run = await worker.start(shop.checkout, "a", shop.LARGE)
            urls = [one.frontend.serve_ui(("127.0.0.1", 0)) for one in (server.engine, worker)]
            browsers = [Browser(int(url.rpartition(":")[2])) for url in urls]
            send = await asyncio.to_thread(browsers[0].form, id="a", do="signal")
            await asyncio.to_thread(send, name="approved", value="true")
            await run.result()

            for browser in browsers:
                assert "<b>2</b> <span>Completed" in await asyncio.to_thread(browser.text)
                assert "parcel-7731" in await asyncio.to_thread(browser.text, "run", id="a")
                assert "parcel-7731" in await asyncio.to_thread(browser.text, "run", id="a", run=1)
            of_server, of_worker = [await asyncio.to_thread(b.text, "cluster") for b in browsers]
            assert "64 leased" in of_server
            assert "checkout@1" in of_server
            assert server.url in of_worker
            assert "standalone" not in of_worker

            await worker.close()
            page = await until(
                lambda: asyncio.to_thread(browsers[0].text, "cluster"),
                lambda page: "No worker" in page,
                every_s=0.01,
            )
            assert "Unavailable" in page

    with tempfile.TemporaryDirectory() as sockets:
        asyncio.run(main())


def test_a_server_refers_encrypted_calls_to_workers(tmp_path):
    pytest.importorskip("cryptography", reason="cryptography is not for this platform")
    config = EngineConfig(web=WebConfig(actions=True))

    async def main():
        async with (
            Server.open(tmp_path, config=config, socket=Path(sockets, "s"), lease=600) as server,
            Engine.open(server.url, workflows=shop.WORKFLOWS, key=bytes(range(32))) as worker,
        ):
            await worker.start(shop.checkout, "a", shop.LARGE)
            url = server.engine.frontend.serve_ui(("127.0.0.1", 0))
            browser = Browser(int(url.rpartition(":")[2]))

            assert "checkout" in await asyncio.to_thread(browser.text, "run", id="a")
            send = await asyncio.to_thread(browser.form, id="a", do="signal")
            reply = await asyncio.to_thread(send, name="approved", value="true")
            assert "which a server never has" in reply.data.decode()

    with tempfile.TemporaryDirectory() as sockets:
        asyncio.run(main())
