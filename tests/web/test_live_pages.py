"""Live updates and the browser's history, in a real Chromium."""

import time

import pytest

import fusee
from fusee import Context, Engine, workflow
from tests.support.browser import chromium, find_chromium
from tests.support.waiting import wait_until
from tests.support.web_token import authorization
from tests.web.test_browser import HANG_MS, expect, in_thread

pytestmark = [
    pytest.mark.real,
    pytest.mark.slow,
    pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium"),
]
HOLD_REQUESTS = """() => {
  const send = fetch;
  window.held = [];
  window.fetch = async (url) => {
    const more = await new Promise((release) => held.push(release));
    return new Response((await (await send(url)).text()).replace("</main>", `${more}</main>`));
  };
}"""


@workflow
async def ticker(ctx: Context) -> None:
    while True:
        for _ in range(await ctx.wait_for(fusee.Signal[int]("steps"))):
            await ctx.step("tick", time.monotonic)


@pytest.fixture(scope="module")
def site():
    expect.set_options(timeout=HANG_MS)
    with Engine.open(":memory:", workflows=[ticker]) as engine, chromium() as browser:
        port = engine.frontend.serve_ui(("127.0.0.1", 0)).rpartition(":")[2]
        yield in_thread(engine), browser, f"http://127.0.0.1:{port}/"


@pytest.fixture
def visit(site):
    """Yield a page whose timers fire only when the test lets time pass."""
    with_engine, browser, url = site
    with browser.new_page(extra_http_headers=authorization()) as page:
        page.set_default_timeout(HANG_MS)
        page.clock.install(time=0)
        page.clock.pause_at(3600)
        yield with_engine, page, url


def load(page, url):
    """Open a page whose updates get no answer until `finish` gives one."""
    page.goto(url)
    page.evaluate(HOLD_REQUESTS)


def begin_update(page):
    page.clock.run_for(2000)
    assert page.evaluate("held.length") == 1


def finish(page, more=""):
    """Answer an update, and wait until the page has taken it."""
    mark = f"update-{time.monotonic_ns()}"
    page.evaluate("more => held.pop()(more)", f'<p id="{mark}">{more}</p>')
    expect(page.locator(f"#{mark}")).to_have_count(1)


def test_live_says_when_updates_are_on_hold_or_late(visit):
    _, page, url = visit
    load(page, url)
    live = page.locator("#live")

    page.locator("h1").select_text()
    page.clock.run_for(2000)
    assert live.inner_text() == "On hold"
    page.evaluate("getSelection().removeAllRanges()")
    begin_update(page)
    assert live.inner_text() == "Live"
    page.clock.run_for(7000)
    assert live.inner_text() == "Late"
    finish(page)
    page.clock.run_for(500)
    assert live.inner_text() == "Live"


def test_answers_that_have_waited_for_a_hung_replica_do_not_delay_the_next_update(visit):
    _, page, url = visit
    load(page, url)

    for more in ("", *2 * ['<span data-code="replica_unreachable"></span>']):
        begin_update(page)
        page.clock.run_for(1000)
        finish(page, more)

    begin_update(page)


def test_an_open_row_stays_open_while_the_run_goes_on(visit):
    with_engine, page, url = visit

    def advance(engine, operations):
        run = engine.sync.get(ticker, "t")
        run.signal("steps", 60)
        wait_until(run.describe, lambda info: info.journal_operations >= operations)

    with_engine(lambda engine: engine.sync.start(ticker, "t"))
    with_engine(lambda engine: advance(engine, 62))
    load(page, f"{url}run?id=t&from=last")
    page.locator("#operation-20 summary").press("Enter")
    with_engine(lambda engine: advance(engine, 123))

    begin_update(page)
    finish(page)

    assert "of 123" in page.inner_text(".pager")
    assert page.locator("#operation-20 .detail").is_visible()


def test_after_back_the_menus_agree_with_the_list(visit):
    _, page, url = visit
    page.goto(url)
    with page.expect_navigation():
        page.locator("[name=state]").select_option("failed")

    page.go_back()

    assert (page.url, page.input_value("[name=state]")) == (url, "")
