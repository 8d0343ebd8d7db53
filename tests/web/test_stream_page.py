"""The page of a run shows its streams."""

from __future__ import annotations

import asyncio
import html
import re
from contextlib import contextmanager
from types import SimpleNamespace

import pytest

from cluster.local.ports import free_ports
from fusee import Context, Engine, WebConfig, workflow
from fusee.web.ui.streams import SHOWN_CHARS_MAX, streams_of
from tests.encryption.canaries import KEY
from tests.support.aio import in_loop
from tests.support.apps import talk
from tests.support.apps.talk import DONE, FAIL, new_id, say
from tests.support.browser import chromium, find_chromium
from tests.support.web_token import authorization
from tests.web.test_ui import Browser


@workflow
async def duet(ctx: Context, first: str, second: str) -> None:
    await asyncio.gather(ctx.step(talk.speak, first), ctx.step(talk.speak, second))


@contextmanager
def serving(directory=":memory:", **settings):
    """The UI is read-only."""
    (port,) = free_ports(1)
    workflows, address = [*talk.WORKFLOWS, duet], f"127.0.0.1:{port}"
    with Engine.open(directory, workflows=workflows, ui=address, drain=0, **settings) as engine:
        yield engine.sync, Browser(port)


@pytest.fixture(scope="module")
def served():
    with serving() as both:
        yield both


def parts_in(page):
    found = re.findall(r'<dd class="(?:text|json)"[^>]*>(.*?)</dd>', page, re.DOTALL)
    return list(map(html.unescape, found))


def test_each_step_keeps_its_text_and_a_restart_drops_only_its_own(served):
    engine, ui = served
    first, second = new_id(), new_id()
    run = engine.start(duet, new_id(), first, second)
    reader = run.read(talk.words)
    script = [(first, "a"), (second, "x"), (first, "<b>"), (second, FAIL), (second, "y")]
    for speaker, value in [*script, (first, 1), (first, {"n": 2})]:
        say(speaker, value)
        next(reader)

    page = ui.text("run", id=run.id)

    assert parts_in(page) == ["a<b>", '1\n{"n":2}', "y"]
    assert "a<b>" not in page
    assert "1 restart;" in page


def test_a_page_has_the_streams_of_its_own_run_and_links_to_further_ones(served):
    engine, ui = served
    many = {name: [name] for name in "abcdef"}
    engine.start(talk.recite, "chain", {"a": ["old"]}, {}, many).latest("f")

    assert parts_in(ui.text("run", id="chain", run=1)) == ["old"]
    assert 'class="card stream"' not in ui.text("run", id="chain", run=2)
    assert parts_in(page := ui.text("run", id="chain")) == ["a", "b", "c", "d"]
    assert "run=3&amp;stream=f" in page
    assert parts_in(ui.text("run", id="chain", stream="f")) == ["f", "a", "b", "c"]


@pytest.mark.parametrize(("count", "size"), [(20_000, 10), (300, 10_000), (4, 900_000)])
@in_loop
async def test_a_long_stream_shows_its_end_and_is_not_read_whole(count, size):
    values, read_bytes = [f"{number:0{size}}" for number in range(count)], []

    async def call(request):
        page = await engine.runtime.client.call(request)
        read_bytes.extend(len(entry.value) for entry in page.entries)
        return page

    async with Engine.open(":memory:", workflows=talk.WORKFLOWS) as engine:
        run = await engine.start(talk.talk, new_id(*values, DONE))
        await run.result()
        page_call = SimpleNamespace(target=SimpleNamespace(call=call), parameters={})

        (view,), _ = await streams_of(page_call, await run.describe())

    (part,) = view.parts
    assert "".join(values).endswith(part.text)
    assert 10_000 <= len(part.text) <= SHOWN_CHARS_MAX
    assert not view.is_whole
    assert len(read_bytes) <= count * 3 / 4 or sum(read_bytes) <= 6 * size


@pytest.mark.parametrize("decrypt", [False, True])
def test_encrypted_items_need_the_setting(decrypt, tmp_path):
    with serving(tmp_path, key=KEY, web=WebConfig(decrypt=decrypt)) as (engine, ui):
        engine.run(talk.talk, workflow_id := new_id("sec", "ret", DONE))

        (text,) = parts_in(ui.text("run", id=workflow_id))

    assert re.fullmatch("secret" if decrypt else r"<encrypted with key \w+>", text)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium")
def test_a_browser_shows_a_stream_live_and_its_event_source_resumes_and_stops():
    expect = pytest.importorskip("playwright.sync_api").expect
    expect.set_options(timeout=300_000)
    (port,), problems = free_ports(1), []
    address, markup = f"127.0.0.1:{port}", "<img src=x onerror=alert(1)>\u2028"
    with Engine.open(":memory:", workflows=talk.WORKFLOWS, ui=address, api=address) as engine:
        run = engine.sync.start(talk.talk, new_id())
        with chromium() as browser:
            page = browser.new_page(
                extra_http_headers=authorization(), viewport={"width": 360, "height": 700}
            )
            page.on("pageerror", problems.append)
            page.on("console", lambda line: line.type == "error" and problems.append(line.text))
            page.goto(f"http://{address}/run?id={run.id}")
            page.evaluate(LISTEN, f"api/v1/runs/{run.id}/streams/words?wait=0.1")
            text = page.locator("#stream-words dd")

            say(run.id, "partial ", markup)
            expect(text).to_have_text(f"partial {markup}")
            say(run.id, FAIL, "x" * 200, "line\n" * 100)
            expect(text).not_to_contain_text("partial")
            say(run.id, "line\n" * 100, "the end", DONE)
            expect(text).to_contain_text("the end")
            events = page.evaluate("events")

            assert page.evaluate(DISTANCE_FROM_END) < 20
            assert page.evaluate("document.documentElement.scrollWidth") <= 360
    assert events == [
        *("partial ", markup, "restart"),
        *("x" * 200, "line\n" * 100, "line\n" * 100, "the end", "end"),
    ]
    assert problems == []


LISTEN = """url => {
  const source = new EventSource(url), seen = [];
  source.addEventListener("item", (event) => seen.push(JSON.parse(event.data).value));
  for (const type of ["restart", "end"]) source.addEventListener(type, () => seen.push(type));
  window.events = new Promise((resolve) => {
    source.onerror = () => source.readyState === EventSource.CLOSED && resolve(seen);
  });
}"""
DISTANCE_FROM_END = """() => {
  const bottom = (selector) => document.querySelector(selector).getBoundingClientRect().bottom;
  return Math.abs(bottom(".items") - bottom(".items dd"));
}"""
