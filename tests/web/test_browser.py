"""The web UI in a real Chromium."""

from __future__ import annotations

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

import fusee
from tests.support.aio import in_loop
from tests.support.apps import ui_shop as shop
from tests.support.browser import chromium, find_chromium
from tests.support.web_token import authorization
from tests.web import long_content
from tests.web.screenshots import PAGES

playwright = pytest.importorskip("playwright.sync_api")
pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium"),
]
expect = playwright.expect
HANG_MS = 300_000


@pytest.fixture
def visit(tmp_path):
    """Yield an engine, a browser's page and the UI's URL. The page must keep to the CSP.

    Playwright occupies the thread's event loop, so the engine must open first.
    """
    expect.set_options(timeout=HANG_MS)
    with shop.filled_shop(tmp_path) as (engine, port), chromium() as browser:
        page, url, problems = (
            browser.new_page(extra_http_headers=authorization()),
            f"http://127.0.0.1:{port}/",
            [],
        )
        page.set_default_timeout(HANG_MS)
        page.on("pageerror", problems.append)
        page.on("console", lambda line: "Content Security" in line.text and problems.append(line))
        page.on("request", lambda sent: sent.url.startswith(url) or problems.append(sent.url))
        yield in_thread(engine), page, url
        assert problems == []


def in_thread(engine):
    """Return a function that calls `function(engine)` outside Playwright's event loop."""

    def call(function):
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(function, engine).result()

    return call


def test_an_operator_finds_a_run_and_signals_it_by_keyboard(visit):
    with_engine, page, url = visit
    workflow_id = "../<img src=x onerror=alert(1)> \"a'&b=?#%2F+é"
    with_engine(lambda engine: shop.start_waiting(engine, workflow_id))
    page.goto(url)

    page.keyboard.press("/")
    page.keyboard.type("id STARTS WITH '../'\n")
    expect(page.locator("tbody tr")).to_have_count(1)
    page.get_by_role("link", name=workflow_id).press("Enter")
    expect(page.locator("h1 .id")).to_have_text(workflow_id)
    page.get_by_role("link", name="Signal").press("Enter")
    expect(page.get_by_label("Name")).to_be_focused()
    for key in (*"approved", "Tab", *"true", "Tab", "Tab", "Tab", "Enter"):
        page.keyboard.press(key)

    expect(page.locator("#result")).to_contain_text("parcel-7731")
    expect(page.locator("main img")).to_have_count(0)
    page.get_by_role("link", name="Reset").click()
    page.get_by_label("Position or name").fill("send_receipt")
    page.get_by_role("button", name="Show what runs again").click()
    expect(page.locator("#plan")).to_contain_text("send_receipt")
    page.get_by_role("button", name="Reset the run").click()
    expect(page.locator(".facts")).to_contain_text("Reset of")


def test_live_updates_keep_what_the_user_has_opened_and_report_failures(visit):
    with_engine, page, url = visit
    page.goto(f"{url}run?id=order-1043")
    page.locator("#operation-2 summary").press("Enter")

    page.route("**/run?*", lambda route: route.abort())
    expect(page.locator("#stale")).to_contain_text("does not answer")
    page.unroute("**/run?*")
    with_engine(lambda one: one.sync.get(shop.checkout, "order-1043").signal(shop.approved, True))

    expect(page.locator("#status")).to_have_text("Completed")
    expect(page.locator("#stale")).to_be_hidden()
    expect(page.locator("#live")).to_be_hidden()
    expect(page.locator("#operation-2 .detail")).to_be_visible()
    expect(page.locator("#operation-2 summary")).to_be_focused()
    updated = page.locator("main").inner_text()
    page.reload()
    page.locator("#operation-2 summary").click()
    assert page.locator("main").inner_text() == updated


def test_an_operator_goes_from_the_overview_to_the_runs_of_a_problem(visit):
    with_engine, page, url = visit
    page.goto(f"{url}overview?period=1h")
    problem = page.locator("#problems tr", has_text="ConnectionError")
    bars = page.locator(".workflow", has_text="checkout").locator(".chart.bad a")
    expect(problem).to_contain_text("1 run")

    with_engine(lambda engine: shop.run_failing(engine, "order-1044"))
    expect(problem).to_contain_text("2 runs")
    bars.last.click()
    expect(page.locator("tbody .id").first).to_have_text("order-1044")
    page.go_back()
    problem.get_by_role("link", name="2 runs").click()
    expect(page.locator("tbody .id")).to_have_text(["order-1044", "order-1041"])
    expect(page.locator(".last-error").first).to_contain_text("answered with 503")

    page.get_by_role("link", name="Clear").click()
    page.locator("[name=state]").select_option("waiting")
    expect(page.locator("tbody .id")).to_have_text(["order-1043"])


def test_an_operator_dismisses_a_problem_and_still_finds_it_by_its_error(visit):
    _, page, url = visit
    page.goto(f"{url}overview")
    problem = page.locator("#problems tr", has_text="ConnectionError")

    problem.get_by_role("link", name="Dismiss").click()
    page.get_by_role("button", name="Dismiss 1 run").click()
    expect(page.locator("#state")).to_have_text("Dismiss: finished")

    page.goto(f"{url}overview")
    expect(page.locator("#dismissed")).to_contain_text("1 dismissed failure")
    expect(problem).to_have_count(0)
    page.goto(url)
    page.locator("#search").fill("Payment gateway")
    page.locator("#search").press("Enter")
    expect(page.locator("tbody .id")).to_have_text(["order-1041"])
    expect(page.locator("tbody .tag")).to_have_text("dismissed")


def test_pages_fit_a_narrow_window_and_remember_the_theme(visit):
    with_engine, page, url = visit
    with_engine(lambda engine: engine.sync.run(shop.counting, "long" * 40, 120))
    page.set_viewport_size({"width": 360, "height": 700})
    page.goto(url)
    light = page.evaluate("getComputedStyle(document.body).backgroundColor")
    page.locator("#theme").click()

    for path in (*PAGES.values(), f"run?id={'long' * 40}"):
        page.goto(url + path)
        assert page.evaluate("document.documentElement.scrollWidth") <= 360, path
        assert page.evaluate("getComputedStyle(document.body).backgroundColor") != light

    expect(page.locator(".pager")).to_contain_text("71–120 of 120")
    page.get_by_role("link", name="Earlier").click()
    expect(page.locator(".operation .name").first).to_have_text("count-21")


LAYOUT_FAULTS = """isWide => {
  const faults = [], all = selector => [...document.querySelectorAll(selector)];
  const overflows = one => one.scrollWidth > one.clientWidth + 1;
  const report = (what, list) => faults.push(...list.map(one => `${what}: ${one.innerText}`));
  report("too wide", all(`html, .card, ${isWide ? "" : ".stacks"} .scroll`).filter(overflows));
  report("too tall", all("tbody tr").filter(row => isWide && row.offsetHeight > 170));
  report("split", all("td.fit .name").filter(code => code.getClientRects().length > 1));
  return faults;
}"""


def test_long_content_is_neither_cut_off_nor_squeezed(tmp_path):
    with long_content.served(tmp_path) as port, chromium() as browser:
        page = browser.new_page(extra_http_headers=authorization())
        page.set_default_timeout(HANG_MS)
        for path in long_content.PAGES.values():
            page.goto(f"http://127.0.0.1:{port}/{path}")
            for width in (1300, 390):
                page.set_viewport_size({"width": width, "height": 700})
                assert page.evaluate(LAYOUT_FAULTS, width > 390) == [], (path, width)


def test_a_long_stream_says_who_has_written_it_and_what_is_left_out(tmp_path):
    with long_content.served(tmp_path) as port, chromium() as browser:
        page = browser.new_page(extra_http_headers=authorization())
        page.set_default_timeout(HANG_MS)
        for width in (1300, 390):
            page.set_viewport_size({"width": width, "height": 700})
            page.goto(f"http://127.0.0.1:{port}/{long_content.PAGES['streams']}")
            top = "one => one.getBoundingClientRect().top"
            assert page.eval_on_selector(".items dt", top) >= page.eval_on_selector(".items", top)
        assert "are left out. This is its end" in page.inner_text(".stream header")


@in_loop
async def test_the_table_of_workers_shows_all_columns_of_long_content(tmp_path):
    def look(port):
        with chromium() as browser:
            page = browser.new_page(extra_http_headers=authorization())
            page.set_default_timeout(HANG_MS)
            page.goto(f"http://127.0.0.1:{port}/cluster")
            for width in (1300, 390):
                page.set_viewport_size({"width": width, "height": 700})
                assert page.evaluate(LAYOUT_FAULTS, width > 390) == [], width
                hidden = "one => one.scrollWidth - one.clientWidth"
                assert page.eval_on_selector("#workers .scroll", hidden) == 0, width

    async with long_content.served_with_workers(tmp_path) as port:
        await asyncio.to_thread(look, port)


def test_an_operator_acts_on_ticked_runs_and_on_all_that_match(visit):
    with_engine, page, url = visit
    page.goto(url)
    expect(page.locator("#bulk-scope")).to_have_text("All runs that match:")

    page.get_by_label("Select the runs of this page").check()
    page.get_by_label("Select the runs of this page").uncheck()
    for name in ("order-1040", "order-1043"):
        page.get_by_label(f"Select {name}, run 1").check()
    expect(page.locator("#bulk-scope")).to_have_text("2 selected:")
    page.get_by_role("button", name="Delete").click()
    page.get_by_label("Reason").fill("a test order")
    page.get_by_role("button", name="Delete 2 runs").click()
    expect(page.locator("#state")).to_have_text("Delete: finished")
    expect(page.locator("#failures")).to_contain_text("run order-1043/1 is open")

    page.goto(f"{url}?status=failed")
    page.get_by_role("button", name="Retry").click()
    expect(page.locator("#count")).to_have_text("Retry 1 run?")
    page.get_by_label("Reason").press("Enter")
    expect(page.locator("#state")).to_have_text("Retry: finished")
    assert with_engine(lambda engine: engine.sync.count("id = 'order-1041'")) == 2


def test_an_operator_starts_a_run_and_pauses_a_schedule(visit):
    _, page, url = visit
    page.goto(url)

    page.get_by_role("link", name="Start a run").click()
    page.get_by_label("Workflow").select_option("checkout")
    page.get_by_role("button", name="Next").click()
    for label, text in (("Workflow ID", "order-7"), ("order.sku", "mug"), ("order.total", "14.50")):
        page.get_by_label(label).fill(text)
    page.keyboard.press("Enter")
    expect(page.locator("#result")).to_contain_text("14.50")

    page.goto(f"{url}schedule?name=nightly-count")
    page.get_by_role("link", name="Pause").click()
    page.get_by_label("Reason").press("Enter")
    expect(page.locator("h1")).to_contain_text("Paused")


def test_a_phone_shows_who_acted_and_why_without_scrolling_sideways(visit):
    with_engine, page, url = visit

    def act(engine):
        with fusee.acting_as("anna.with.a.long.name@payments.example.com", reason="INC-42 " * 30):
            engine.sync.limits.set("payment-gateway", 1)
            engine.sync.queues.set("invoices", concurrency=5, concurrency_per_key=2)
            engine.sync.schedules.pause("nightly-count")
            engine.sync.get(shop.checkout, "order-1043").pause()

    with_engine(act)
    page.set_viewport_size({"width": 360, "height": 700})

    for name in ("limits", "queues", "schedule", "waiting"):
        page.goto(url + PAGES[name])
        table = page.locator("#changes .scroll, #requests .scroll")
        expect(table).to_contain_text("anna.with")
        assert table.evaluate("one => one.scrollWidth - one.clientWidth") == 0, name
