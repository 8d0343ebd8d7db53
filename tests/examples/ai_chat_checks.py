"""The chat on the AI SDK, in a real Chromium.

Only `.ci/run ai-chat` runs this file, because it needs the compiled example.
"""

from __future__ import annotations

import http.client
import subprocess
import sys
from contextlib import closing, contextmanager
from pathlib import Path

import pytest
from playwright.sync_api import expect

from cluster.local.ports import free_ports
from fusee.io.disk.directory import find_holder
from tests.agents.model_server import ModelServer, Refusal, Reply
from tests.support import children
from tests.support.browser import chromium, find_chromium
from tests.support.waiting import HANG_S, wait_until

pytestmark = pytest.mark.real
needs_chromium = pytest.mark.skipif(
    find_chromium() is None, reason="there is no Chromium; run .ci/chromium"
)
SERVER = children.ROOT / "examples" / "ai_chat" / "dist" / "server.js"
MARKUP = '<img src=x onerror="alert(1)"> &amp;'


@contextmanager
def server(folder, port, model_url=""):
    """Run the chat's server, and kill it at the end of the block."""
    environment = children.environment(
        FUSEE_COMMAND=str(Path(sys.executable).with_name("fusee")),
        FUSEE_DIR=str(folder),
        PORT=str(port),
        CHAT_MODEL_URL=model_url,
        CHAT_MODEL="mine",
        CHAT_API_KEY="dummy",
    )
    command = ["node", str(SERVER)]
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True) as process:
        try:
            assert process.stdout.readline().startswith("Open http")
            yield
        finally:
            process.kill()
    wait_until(lambda: find_holder(folder) is None)


@pytest.fixture
def page():
    expect.set_options(timeout=HANG_S * 1000)
    with chromium() as browser:
        page, problems = browser.new_page(), []
        page.set_default_timeout(HANG_S * 1000)
        page.on("pageerror", problems.append)
        page.on("dialog", problems.append)
        yield page
        assert problems == []


def ask(page, text):
    page.get_by_label("Your question").fill(text)
    page.keyboard.press("Enter")


@needs_chromium
def test_the_page_goes_on_after_a_kill_without_a_duplicate_or_a_gap(page, tmp_path):
    answer = " ".join(f"word{number}" for number in range(50))
    lost = Reply("one two three four", pause_after=3)
    calls = Reply("Let me look.", calls=[("weather", {"city": "Oslo"})])
    replies = iter([calls, lost, Reply(answer), Reply(MARKUP), Refusal(401, message="wrong key")])
    entries, (port,) = page.locator("li"), free_ports(1)
    with ModelServer(lambda request: next(replies)) as model:
        with server(tmp_path, port, model.url):
            page.goto(f"http://127.0.0.1:{port}")
            ask(page, "Rain?")
            expect(entries.last).to_have_text("one two three")
            before = entries.all_text_contents()[:-1]
        lost.resume.set()
        expect(page.get_by_role("status")).to_have_text("Reconnecting")
        ask(page, MARKUP)
        ask(page, "More?")
        with server(tmp_path, port, model.url):
            expect(page.locator("[aria-busy=false] .error")).to_be_visible()
            live = entries.all_text_contents()
            page.reload()
            expect(entries).to_have_text(live)

    assert before[:2] == ["Rain?", "Let me look."]
    assert before[2].startswith("Oslo has rain")
    error = "The model gave no answer: AI_APICallError: wrong key"
    assert live == [*before, answer, MARKUP, MARKUP, "More?", error]
    assert len(model.requests) == 5
    assert model.requests[1].body == model.requests[2].body
    assert page.locator("img").count() == 0


@needs_chromium
def test_the_script_answers_without_a_model(page, tmp_path):
    (port,) = free_ports(1)
    with server(tmp_path, port):
        page.goto(f"http://127.0.0.1:{port}")
        page.get_by_role("button", name="Ask").click()
        expect(page.locator("[aria-busy=false] .answer")).to_be_visible()
        question, tool, answer = page.locator("li").all_text_contents()

    assert question == "Does it rain in Oslo?"
    assert tool.startswith("Oslo has rain")
    assert answer.startswith(tool)
    assert answer.endswith("the tool does not run twice.")


def test_the_server_refuses_bad_requests(tmp_path):
    (port,) = free_ports(1)

    def status_of(method, path, body=None):
        with closing(http.client.HTTPConnection("127.0.0.1", port, timeout=HANG_S)) as connection:
            connection.request(method, path, body)
            return connection.getresponse().status

    with server(tmp_path, port):
        assert status_of("GET", "/chats/unknown/events") == 404
        assert status_of("PUT", "/chats/unknown/questions/1", "Rain?") == 404
        assert status_of("GET", "/../package.json") == 404
        assert [status_of("PUT", "/chats/a") for _ in range(2)] == [204, 204]
        assert status_of("PUT", "/chats/a/questions/1", "") == 400
        assert status_of("PUT", "/chats/a/questions/1", "a" * 8001) == 400
