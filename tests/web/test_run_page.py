"""The page of a run, the HTTP API and the command say why a run failed or waits."""

from __future__ import annotations

import html
import re
from contextlib import contextmanager, suppress

import pytest
from click.testing import CliRunner

import fusee
from cluster.local.ports import free_ports
from fusee import Engine, WebConfig
from fusee.cli.main import cli
from tests.encryption.canaries import KEY
from tests.support.apps import incident
from tests.support.browser import chromium, find_chromium
from tests.support.waiting import wait_until
from tests.support.web import Client
from tests.support.web_token import authorization
from tests.web.test_ui import Browser


class Served:
    def __init__(self, engine, port, directory):
        self.engine, self.directory = engine.sync, directory
        self.ui, self.api = Browser(port), Client(port)

    def end(self, flow, workflow_id, *args):
        with suppress(fusee.WorkflowFailed):
            self.engine.run(flow, workflow_id, *args)
        return self.engine.get(flow, workflow_id)

    def waiting(self, workflow_id):
        run = self.engine.start(incident.order, workflow_id)
        wait_until(lambda: run.describe().pending)
        return run

    def page(self, workflow_id, **parameters):
        return self.ui.text("run", id=workflow_id, **parameters)

    def show(self, *arguments):
        result = CliRunner().invoke(cli, ["runs", "show", *arguments, "--dir", str(self.directory)])
        assert result.exit_code == 0, result.output
        return result.output


@contextmanager
def serve(directory, **settings):
    (port,) = free_ports(1)
    address, web = f"127.0.0.1:{port}", WebConfig(actions=True)
    with Engine.open(
        directory, workflows=incident.WORKFLOWS, ui=address, api=address, web=web, **settings
    ) as engine:
        yield Served(engine, port, directory)


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    with serve(tmp_path_factory.mktemp("incident")) as it:
        yield it


@pytest.fixture
def lenient(tmp_path):
    with serve(tmp_path, strict=False) as it:
        yield it


def text_of(page, element_id=None):
    """Return what a reader sees of a page, or of its part that begins at an ID."""
    if element_id:
        page = re.search(rf'<(\w+)[^>]* id="{element_id}".*?</\1>', page, re.DOTALL)[0]
    return " ".join(html.unescape(re.sub(r"<[^>]*>", "", page)).split())


def actions_in(page):
    return set(re.findall(r"action\?[^\"]*do=(\w+)", page))


def positions_in(page):
    return [int(one) for one in re.findall(r'class="operation" id="operation-(\d+)"', page)]


@pytest.mark.parametrize(
    ("flow", "needle"), [(incident.plain, "parse_row"), (incident.grouped, "the real reason")]
)
def test_every_tool_shows_the_traceback_of_a_failed_run(served, flow, needle):
    name = flow.name
    served.end(flow, name)

    for_people = [served.page(name), served.show(name), served.show(name, "--journal")]
    for_programs = [served.api.get(f"/runs/{name}{path}").data.decode() for path in ("", "/result")]
    for_programs.append(served.show(name, "-o", "json"))

    assert all(needle in text for text in (*for_people, *for_programs))
    assert not any("builtins:" in text for text in for_people)


def test_the_users_frames_stand_out_and_those_of_fusee_are_folded(served):
    served.end(incident.plain, "folded")

    card = served.page("folded").partition('id="failure"')[2].partition("</section>")[0]

    unfolded = re.sub(r"<details>.*?</details>", "", card)
    assert re.findall(r'class="frame (\w+)".*?<b>(\w+)', unfolded) == [
        ("application", name) for name in ("plain", "load", "parse_row")
    ]
    assert 'class="frame fusee"' in card


def test_each_attempt_has_its_traceback_as_text(served):
    run = served.engine.start(incident.retrying, "attempts", None, incident.HOSTILE)
    wait_until(lambda: len(run.describe().failed_attempts) >= 3)

    page, shown = served.page("attempts"), served.show("attempts")

    assert all("Caused by" in part for part in page.split('<details class="attempt"')[1:4])
    assert "<img src=x" not in page
    assert "<b>forged" not in page
    assert re.search(r"charge at position 1, attempts 1 to \d:\n  Traceback", shown)
    assert "That exception caused:" in shown
    assert '\\x1b[2J\n  |   File "forged.py"' in shown
    assert "\x1b" not in shown


@pytest.mark.parametrize("is_retried", [False, True])
def test_a_page_opens_at_the_failed_or_pending_one_of_3000_operations(served, is_retried):
    name = f"batch-{is_retried}"
    run = served.engine.start(incident.batch, name, 3000, 1234, is_retried)
    wait_until(lambda: served.engine.count(f"id = '{name}' AND run.error_type = 'KeyError'"))
    assert run.describe().status == ("running" if is_retried else "failed")

    page = served.page(name)

    assert positions_in(page) == list(range(1229, 1279))
    assert re.findall(r'id="operation-(\d+)" aria-current="true" open', page) == ["1234"]
    assert positions_in(served.page(name, **{"from": "last"}))[-1] == 3001 - is_retried
    assert positions_in(served.page(name, **{"from": 7}))[0] == 7


def test_children_show_their_status(served):
    served.engine.start(incident.family, "family")
    wait_until(lambda: served.engine.count("parent = 'family' AND run.error_type IS NOT NULL") == 2)
    wait_until(lambda: served.engine.count("parent = 'family' AND status = 'completed'"))

    children = text_of(served.page("family"), "children")

    assert "it's good Completed" in children
    assert "bad Failed KeyError: 'amount'" in children
    assert "stuck Retrying ConnectionError: no route" in children


def test_a_retrying_run_says_first_what_fails_and_when_it_goes_on(served):
    run = served.engine.start(incident.batch, "next attempt", 2, 2, True)
    wait_until(lambda: run.describe().state == "retrying")
    page = served.page("next attempt")
    now = served.ui.get(html.unescape(re.search(r'"attempt-now" href="\./(.*?)"', page)[1]))
    run.pause()

    notice = text_of(page, "retrying")
    assert re.match(r"load has failed once KeyError: 'amount' The next attempt is due in ", notice)
    assert 'id="attempt-2-last"' in page
    assert "runs again with the same key" in text_of(now.data.decode(), "plan")
    assert '<span class="tag">attempt 2</span>' in page
    assert "until the run is resumed" in text_of(served.page("next attempt"), "retrying")
    assert "needs no retry" in served.ui.text("bulk", do="retry", query="id = 'next attempt'")


def test_a_row_of_the_timeline_leads_to_a_reset_and_a_fork(served):
    served.end(incident.plain, "rows", False)
    links = re.findall(r'href="\./([^"]*)">\w+ from here', served.page("rows"))

    reset, fork = (served.ui.get(html.unescape(link)) for link in links)

    assert "From position 1, 1 operation" in text_of(reset.data.decode(), "plan")
    assert fork.status == 200
    assert b'<input name="to" value="1"' in fork.data


def test_an_older_signal_of_the_wrong_type_is_explained_after_a_restart(tmp_path):
    with serve(tmp_path, strict=False) as served:
        served.waiting("parked")
        served.api.post("/runs/parked/signals/paid", "yes")
        served.api.post("/runs/parked/signals/payed", True)
        form = served.ui.form(id="parked", do="signal").page
    with serve(tmp_path) as served:
        wait_until(
            lambda: served.engine.get(incident.order, "parked").describe().state == "waiting"
        )
        unread = text_of(served.page("parked"), "unread")

    assert text_of(form, "waits").startswith("The run waits for paid")
    assert "paid1The value does not have the type" in unread
    assert "payed1No wait has received it" in unread


def test_a_condition_is_shown_with_its_line(served):
    run = served.engine.start(incident.approval, "approval")
    wait_until(lambda: run.describe().conditions)
    (place,) = run.describe().conditions

    assert text_of(served.page("approval"), "conditions") == f"Waits in ctx.condition{place}"
    assert f"waits in ctx.condition at {place}\n" in served.show("approval")


def test_a_retried_run_links_to_its_successor_and_offers_no_action(served):
    run = served.waiting("again")
    run.signal(incident.paid, False)
    wait_until(lambda: run.describe().error)
    assert actions_in(served.page("again")) >= {"retry", "reset"}

    run.reset(to=1, reapply="none")
    while_open = served.page("again", run=1)
    run.signal(incident.paid, True)
    run.result()
    page = served.page("again", run=1)

    assert text_of(while_open, "later") == "Reset as run 2 Running"
    assert text_of(page, "later") == "Reset as run 2 Completed"
    assert ("data-live" in while_open, "data-live" in page) == (True, False)
    assert 'href="./run?id=again&amp;run=2"' in page
    assert not actions_in(page) & {"retry", "reset"}
    assert "reset as run 2 (completed)\n" in served.show("again/1")


@pytest.mark.parametrize("action", ["terminate", "cancel", "reset", "signal", "retry"])
def test_the_run_of_a_schedule_takes_no_action(served, action):
    internal, link = "fusee:schedule:n", 'href="./schedule?name=n"'
    served.engine.schedules.put("n", fusee.Cron("30 2 29 2 *"), incident.plain, False)
    scheduled = served.engine.schedules.trigger("n")
    served.waiting(f"other-{action}")
    form = served.ui.get(f"action?id=other-{action}&do=terminate")
    fields = re.findall(r'name="(csrf|request)" value="(.*?)"', form.data.decode())
    body = "&".join(f"{name}={value}" for name, value in fields) + "&name=x&to=1"
    cookie, path = form.headers["set-cookie"].partition(";")[0], f"action?id={internal}&do={action}"

    replies = [served.ui.get(path), served.ui.send("POST", path, body.encode(), Cookie=cookie)]

    assert all(b"because it is a schedule" in reply.data for reply in replies)
    assert (b"Pause the schedule" in replies[0].data) == (action in ("terminate", "cancel"))
    assert [one.name for one in served.engine.schedules.list()] == ["n"]
    assert actions_in(served.page(internal)) == set()
    assert link in served.page(internal)
    assert link in served.page(scheduled)
    assert "fusee%3Aschedule" not in served.page(scheduled)


@pytest.mark.parametrize(
    ("name", "value", "problem"),
    [("paid", "yes", "cannot read the value of signal 'paid' ("), ("payed", True, "not waiting")],
)
def test_a_wrong_signal_is_accepted_with_a_warning(lenient, name, value, problem):
    served = lenient
    run = served.waiting(name)

    reply = served.api.post(f"/runs/{name}/signals/{name}", value)
    send = served.ui.form(id=name, do="signal")
    sent = send(name=name, value='"yes"' if value == "yes" else "true")
    page = served.ui.get(sent.headers["location"].removeprefix("./")).data.decode()

    assert reply.status == 200
    assert problem in reply.json["warning"]
    assert reply.json["warning"] in text_of(page, "signal-warning")
    assert run.describe().unread_signals == {name: 2}
    assert served.api.post(f"/runs/{name}/signals/paid", True).json == {"input_differs": False}


def test_a_waiting_run_refuses_a_value_that_it_cannot_read(served):
    run = served.waiting("refusing")

    reply = served.api.post("/runs/refusing/signals/paid", "yes")
    sent = served.ui.form(id="refusing", do="signal")(name="paid", value='"yes"')

    assert reply.error == (422, "PayloadMismatch")
    assert "cannot decode the signal 'paid'" in text_of(sent.data.decode())
    assert run.describe().unread_signals == {}


@pytest.mark.parametrize("strict", [True, False])
def test_with_encryption_no_page_answer_or_log_line_has_a_traceback(tmp_path, own_log, strict):
    with serve(tmp_path, key=KEY, strict=strict) as it:
        failed = it.engine.start(incident.plain, "failed")
        retrying = it.engine.start(incident.retrying, "retrying", None, "secret")
        it.waiting("waiting")
        wait_until(
            lambda: failed.describe().error and len(retrying.describe().failed_attempts) >= 3
        )

        answer = it.api.post("/runs/waiting/signals/paid", {"secret": 1}).json
        warning = answer["error"]["message"] if strict else answer["warning"]
        names = ("failed", "retrying", "waiting")
        shown = [it.page(name, **more) for name in names for more in ({}, {"operation": 1})]
        shown += [it.api.get(f"/runs/{name}").data.decode() for name in names]
        shown += [it.show(name, "--journal", "-o", "json") for name in names]
        assert "parse_row" in str(failed.describe().failure)

    assert re.search("cannot (read the value of|decode the) signal 'paid'", warning)
    assert "keeps failing" in own_log.text
    for text in (*shown, warning, own_log.text):
        assert not re.search("parse_row|KeyError|ConnectionError|secret|Expected", text)


@pytest.mark.real
@pytest.mark.slow
@pytest.mark.skipif(find_chromium() is None, reason="there is no Chromium; run .ci/chromium")
def test_a_browser_shows_a_traceback_as_text_and_unfolds_its_frames(served):
    sync_api = pytest.importorskip("playwright.sync_api")
    expect = sync_api.expect
    expect.set_options(timeout=300_000)
    served.end(incident.retrying, "hostile", 2, incident.HOSTILE + "x" * 300)
    served.end(incident.batch, "long", 300, 123)
    url = f"http://127.0.0.1:{served.ui.port}/run?id="

    with chromium() as browser:
        page = browser.new_page(
            extra_http_headers=authorization(), viewport={"width": 360, "height": 700}
        )
        page.goto(f"{url}hostile")
        expect(page.locator("#failure")).to_contain_text("<img src=x onerror=alert(1)>")
        expect(page.locator("main img")).to_have_count(0)
        expect(page.locator("#failure .frame.fusee").first).to_be_hidden()
        page.locator("#failure summary").first.press("Enter")
        expect(page.locator("#failure .frame.fusee").first).to_be_visible()
        page.get_by_text("Attempt 1 failed").click()
        expect(page.locator("#attempt-1-last").get_by_text('return row["amount"]')).to_be_visible()
        assert page.evaluate("document.documentElement.scrollWidth") <= 360

        page.goto(f"{url}long")
        page.get_by_role("link", name="Failed operation").click()
        expect(page.locator("#operation-123 .detail")).to_be_in_viewport()
