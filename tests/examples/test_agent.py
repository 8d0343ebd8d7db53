"""The agent's demo: its page in a real Chromium, its setting for another model, and its checks."""

from __future__ import annotations

import re
import signal
import socket
import subprocess
from contextlib import closing, contextmanager
from uuid import uuid4

import pytest

from cluster.local.ports import free_ports
from examples.agent.__main__ import KILL_AFTER_WORDS, QUESTION
from examples.agent.demo.model import reply_to
from examples.agent.demo.server import Server
from examples.agent.demo.transcript import Transcript
from fusee.io.host.user_token import create_token
from tests.agents.model_server import ModelServer, Refusal, Reply, turns
from tests.support import children
from tests.support.browser import chromium, find_chromium

HANG_MS = 300_000
NO_MODEL = {"AGENT_MODEL_URL": "", "AGENT_MODEL": "", "AGENT_API_KEY": "", "no_proxy": "127.0.0.1"}
MARKUP = '<img src=x onerror="alert(1)"> &amp; \x1b[2J'


@contextmanager
def attended_demo():
    """Yield the process of a demo that waits for a user, and the address that it has printed."""
    with subprocess.Popen(
        children.command("examples.agent", "--no-unattended"),
        env=children.environment(**NO_MODEL),
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as demo:
        try:
            yield demo, next(line.split()[-1] for line in demo.stdout if "Open http" in line)
        finally:
            demo.terminate()


def unattended_demo(**settings):
    return children.run("examples.agent", "--unattended", **NO_MODEL | settings)


def with_model(server):
    return unattended_demo(AGENT_MODEL_URL=server.url, AGENT_MODEL="mine", AGENT_API_KEY="dummy")


def scripted_answer(*results):
    messages = [{"role": "tool", "content": result} for result in results]
    return reply_to([{"role": "user", "content": QUESTION}, *messages])[0]


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium")
def test_the_page_goes_on_after_kills_without_a_duplicate_or_a_gap():
    expect = pytest.importorskip("playwright.sync_api").expect
    expect.set_options(timeout=HANG_MS)
    found = "a glass teapot for $48, delivered 3 days ago"
    policy = "damaged goods are refunded in full within 30 days"
    with attended_demo() as (demo, url), chromium() as browser:
        login, problems = {"username": "me", "password": create_token()}, []
        page = browser.new_page(viewport={"width": 360, "height": 640}, http_credentials=login)
        page.set_default_timeout(HANG_MS)
        page.on("pageerror", problems.append)
        page.on("dialog", problems.append)
        entries, working = page.locator("#chat li"), page.locator("#chat.working")
        page.goto(url)

        page.get_by_role("button", name=QUESTION).click()
        expect(page.get_by_role("button", name="Approve")).to_be_visible()
        print(file=demo.stdin, flush=True)  # Enter kills the server while the approval waits.
        expect(page.get_by_role("status")).to_have_text("Reconnecting")
        page.get_by_role("button", name="Approve").click()
        expect(page.locator(".note")).to_be_visible()  # The demo has killed it in the answer.
        expect(working).to_have_count(0)
        page.get_by_label("Your question").fill(MARKUP)
        page.keyboard.press("Enter")
        expect(page.locator(".question")).to_have_count(2)
        expect(working).to_have_count(0)
        live = [" ".join(text.split()) for text in entries.all_text_contents()]
        page.reload()
        expect(entries).to_have_text(live)
        is_too_wide = page.evaluate("document.querySelector('main').scrollWidth > innerWidth")
        page.goto(page.get_by_role("link", name="Steps").evaluate("link => link.href"))
        expect(page.locator("body")).to_contain_text("support.tool.refund_order")
        demo.send_signal(signal.SIGINT)
        output, code = demo.stdout.read(), demo.wait()

    assert live[:2] == [QUESTION, "Let me look that up."]
    assert sorted(live[2:4]) == [f"look_up_order: {found}", f"read_refund_policy: {policy}"]
    assert live[4:10] == [
        scripted_answer(found, policy),
        'Approved refund_order {"order": 1042}',
        "refund_order: refunded",
        "The answer was cut off, and began again. No finished step ran twice.",
        scripted_answer(found, policy, "refunded"),
        MARKUP,
    ]
    assert (problems, is_too_wide, code) == ([], False, 0)
    assert len(re.findall(r"kill -9 \d+", output)) == 2
    assert "\x1b" not in output
    assert "Traceback" not in output


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium")
def test_the_page_drops_the_questions_and_answers_that_a_reset_takes_back(tmp_path):
    expect = pytest.importorskip("playwright.sync_api").expect
    expect.set_options(timeout=HANG_MS)
    answers, chat_id, (port,) = iter(["a", "b", "c", "d"]), str(uuid4()), free_ports(1)
    with ModelServer(lambda request: Reply(next(answers))) as model, chromium() as browser:
        settings = NO_MODEL | {"AGENT_MODEL_URL": model.url, "AGENT_MODEL": "mine"}
        with closing(Server(tmp_path, port, settings)) as server:
            server.put(f"/chats/{chat_id}")
            page = browser.new_page()
            page.goto(f"http://127.0.0.1:{port}/#{chat_id}", timeout=HANG_MS)
            for text in ("one", "two"):
                server.put(f"/chats/{chat_id}/questions/{uuid4()}", text=text)
            expect(page.locator("#chat li")).to_have_text(["one", "a", "two", "b"])

            reset = "runs", "reset", chat_id, "--to", "1", "--repeat-effects"
            done = children.run("fusee.cli", *reset, "--dir", str(tmp_path / "chats"))

            assert done.returncode == 0, done.stderr
            expect(page.locator("#chat li")).to_have_text(["one", "c", "two", "d"])


@pytest.mark.real
@pytest.mark.slow
def test_another_model_may_answer_differently_after_the_kill():
    answers = [Reply("lost " * 50, pause_after=KILL_AFTER_WORDS), Reply("It is refunded.")]
    script = turns(Reply(calls=[("refund_order", {"order": 1042})]), lambda _: answers.pop(0))

    with ModelServer(script) as server:
        done = with_model(server)

    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    assert "  agent    It is refunded.\n" in done.stdout
    assert [request.results for request in server.requests] == [[], ["refunded"], ["refunded"]]
    assert {request.body["model"] for request in server.requests} == {"mine"}


@pytest.mark.real
@pytest.mark.slow
def test_a_model_that_calls_no_tool_is_named_as_the_cause():
    with ModelServer(lambda request: Reply("Please write to us.")) as server:
        done = with_model(server)

    assert (done.returncode, "The model called no tool." in done.stdout) == (1, True)


@pytest.mark.real
@pytest.mark.slow
def test_a_model_that_refuses_is_reported_and_fails_the_checks():
    with ModelServer(turns(Refusal(401, message="wrong key"))) as server:
        done = with_model(server)

    assert done.returncode == 1
    assert "The model gave no answer: AuthenticationError" in done.stdout
    assert "FAILED" in done.stdout


@pytest.mark.real
@pytest.mark.parametrize(
    ("url", "advice"),
    [("127.0.0.1:9", "must be a URL"), ("http://127.0.0.1:9/v1", "set AGENT_MODEL to")],
)
def test_an_incomplete_setting_is_refused(url, advice):
    done = unattended_demo(AGENT_MODEL_URL=url)

    assert done.returncode == 2
    assert advice in done.stderr


@pytest.mark.real
def test_a_port_in_use_is_refused():
    with socket.create_server(("127.0.0.1", 0)) as other:
        done = children.run("examples.agent", f"--port={other.getsockname()[1]}", **NO_MODEL)

    assert done.returncode == 2
    assert "choose another" in done.stderr


def failed_checks(values, offsets=None):
    """Give a transcript these items, with None for a restart, and return the claims that fail."""
    transcript = Transcript()
    for offset, value in zip(offsets or range(len(values)), values, strict=True):
        transcript.take("item" if value else "restart", {"offset": offset, "value": value})
    return " ".join(claim for claim, holds in transcript.checks().items() if not holds)


def test_the_checks_find_a_duplicate_a_gap_and_a_missing_restart():
    before = [{"kind": kind, "text": ""} for kind in ("question", "approved", "tool")]
    done = {"kind": "done", "text": "a b"}
    whole = [*before, "a ", None, "a ", "b", done]

    assert failed_checks(whole) == ""
    assert "once, and in order" in failed_checks(whole, [0, 1, 2, 3, 4, 5, 5, 6])
    assert "duplicate or a gap" in failed_checks([*before, None, "a ", "a ", "b", done])
    assert "duplicate or a gap" in failed_checks([*before, None, "b", done])
    assert "began again" in failed_checks([*before, "a ", "b", done])
    assert "approval" in failed_checks([before[0], *whole[3:]])
