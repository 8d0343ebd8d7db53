"""The forms of the web UI: on runs, on many runs, on schedules and limits, and the start."""

from __future__ import annotations

import enum
import html
import logging
import re
from dataclasses import dataclass
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Literal
from urllib.parse import urlencode

import pytest

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, WebConfig, workflow
from tests.support.apps import ui_shop as shop
from tests.support.waiting import wait_until
from tests.web.test_roles import SECRET, bearer
from tests.web.test_ui import Browser

MARKUP = "<img src=x onerror=alert(1)> \"'&"


@pytest.fixture
def served():
    with shop.served_ui() as (engine, port):
        yield engine, Browser(port)


def followed(browser, reply):
    """Return the page that a form has led to. For a bulk call, wait for its end."""
    assert reply.status == 303, reply.data.decode().partition("<main")[2]
    return wait_until(
        lambda: browser.get(reply.headers["location"][2:]).data.decode(),  # noqa: PLW0108
        lambda page: ": running</h1>" not in page,
    )


def problem_in(reply):
    return html.unescape(re.search(r'id="problem"[^>]*>(.*?)<', reply.data.decode(), re.DOTALL)[1])


def outcomes_in(page):
    return [int(n) for n in re.findall(r"<dd>(?:<span[^>]*>)?(\d+)<", page)]


def events_of(run):
    return [(one.action, bool(one.by), one.reason) for one in run.describe().control_events]


def test_the_pages_offer_a_bulk_cancel_and_the_pause_of_a_run_and_of_a_schedule(served):
    engine, browser = served
    shop.start_waiting(engine, "j")
    engine.sync.schedules.put("n", fusee.Cron("30 2 * * *"), shop.counting, 1)

    assert re.search(r">\s*Cancel\b", browser.text(status="running"))
    assert re.search(r">\s*Pause\b", browser.text("schedule", name="n"))
    assert re.search(r">\s*Pause\b", browser.text("run", id="j"))


def test_each_action_on_a_run_records_its_actor_and_its_reason(served):
    engine, browser = served
    run = shop.start_waiting(engine, "a")

    page = followed(browser, browser.form(id="a", do="pause")(reason=MARKUP))
    browser.form(id="a", do="signal")(name="coupon", reason="two")
    browser.form(id="a", do="resume")(reason="three")

    assert ">Resume<" in page
    assert ">Pause<" not in page
    assert "<img src=x" not in page
    assert events_of(run) == [
        ("pause", True, MARKUP),
        ("signal", True, "two"),
        ("resume", True, "three"),
    ]


def test_a_fork_shows_what_runs_again_and_leaves_its_source_alone(served):
    engine, browser = served
    run = shop.start_waiting(engine, "a")
    send = browser.form(id="a", do="fork", to="score_risk", new_id=" b/1 ")

    pages = [followed(browser, send(reason="a trial")) for _ in range(2)]

    assert "runs again with a new key" in send.page
    assert all("Fork of" in page for page in pages)
    assert events_of(engine.sync.get(shop.checkout, "b/1")) == [("reset", True, "a trial")]
    assert (run.describe().status, engine.sync.count()) == ("running", 2)
    assert "is in use" in browser.text("action", 409, id="a", do="fork", to="1", new_id="a")


# ---------------------------------------------------------------- many runs


def test_a_bulk_call_shows_its_count_and_reaches_only_the_counted_runs(served):
    engine, browser = served
    runs = [shop.start_waiting(engine, name) for name in ("a", "b", MARKUP)]
    send = browser.form("bulk", do="cancel", query="")
    late = shop.start_waiting(engine, "late")
    runs[0].terminate()

    pages = [followed(browser, send(reason="INC-1")) for _ in range(2)]

    assert "Cancel 3 runs?" in send.page
    assert "<img src=x" not in send.page
    assert [outcomes_in(page) for page in pages] == [[2, 0, 1, 0]] * 2
    assert [events_of(run) for run in (runs[2], late)] == [[("cancel", True, "INC-1")], []]


def test_a_bulk_call_on_ticked_runs_lists_those_that_refuse(served):
    engine, browser = served
    shop.start_waiting(engine, MARKUP)
    for name in ("a/b", "spared"):
        shop.start_waiting(engine, name).terminate()

    page = followed(browser, browser.form("bulk", do="delete", run=["a/b/1", f"{MARKUP}/1"])())

    assert outcomes_in(page) == [1, 0, 0, 1]
    assert "is open; delete it when it has ended" in page.partition('id="failures"')[2]
    assert "<img src=x" not in page
    assert {row.id for row in engine.sync.runs()} == {MARKUP, "spared"}


def test_a_bulk_signal_is_checked_first_and_its_repetition_reaches_no_run_twice(served):
    engine, browser = served
    run = shop.start_waiting(engine, "a")
    send = browser.form("bulk", do="signal", query="run > 0")

    assert "is not JSON" in problem_in(send(name="coupon", value="{"))
    done = send(name="coupon", value="1")
    assert "is not waiting for signal" in followed(browser, done)
    request = re.search(r"request=(\w+)", done.headers["location"])[1]
    again = browser.form("bulk", do="signal", query="run > 0", request=request)

    assert outcomes_in(followed(browser, again(name="coupon", value="1"))) == [1, 0, 0, 0]
    assert run.describe().unread_signals == {"coupon": 1}


def test_the_progress_of_an_unknown_call_offers_its_repetition(served):
    assert ">Repeat<" in served[1].text("bulk-progress", do="terminate", request="unknown")


@pytest.mark.parametrize(
    ("path", "status"),
    [
        ("bulk?do=explode", 400),
        ("bulk?do=cancel&query=status+%3D", 400),
        ("bulk?do=cancel&run=no-number", 400),
        ("bulk-progress?do=cancel", 400),
        ("schedule-action?name=none&do=pause", 404),
        ("schedule-action?name=none&do=delete", 400),
        ("limit?name=none", 404),
    ],
)
def test_a_bad_address_of_a_form_says_what_is_wrong(served, path, status):
    assert served[1].get(path).status == status


# ---------------------------------------------------------------- schedules and limits


def test_a_schedule_is_paused_triggered_backfilled_and_resumed(served, caplog):
    caplog.set_level(logging.INFO, "fusee.audit")
    engine, browser = served
    schedules = engine.sync.schedules
    schedules.put("n", fusee.Cron("30 2 * * *"), shop.counting, 1)
    today = datetime.now(UTC).replace(hour=0, minute=0)
    period = {
        name: f"{today - timedelta(days):%Y-%m-%dT%H:%M}" for name, days in (("from", 3), ("to", 0))
    }

    def form(action):
        return browser.form("schedule-action", name="n", do=action)

    assert ">Resume<" in followed(browser, form("pause")(reason="INC-2"))
    assert (schedules.describe("n").is_paused, schedules.describe("n").note) == (True, "INC-2")
    trigger = form("trigger")
    assert all("accepted 1 run." in followed(browser, trigger()) for _ in range(2))
    assert "is no time" in problem_in(form("backfill")(**period | {"to": "soon"}))
    assert "accepted 3 runs." in followed(browser, form("backfill")(**period))
    page = followed(browser, form("resume")(reason="fixed"))
    assert "The resume is recorded" in page
    assert (page.count("@manual-1</td>"), page.count(">INC-2</td>")) == (1, 1)

    wait_until(lambda: engine.sync.count("schedule = 'n'") == 4)
    assert "accepted 3 runs." in followed(browser, form("backfill")(**period, repeat="1"))
    wait_until(lambda: engine.sync.count("schedule = 'n'") == 7)
    assert not schedules.describe("n").is_paused
    assert "to schedule 'n', with the reason 'fixed'" in caplog.text


def test_a_limit_is_changed_and_restored(served, caplog):
    caplog.set_level(logging.INFO, "fusee.audit")
    engine, browser = served
    engine.sync.run(shop.checkout, "a", shop.SMALL)

    def send(**fields):
        return browser.form("limit", name="payment-gateway")(**fields)

    assert "whole number from 0" in problem_in(send(size="-1"))
    assert "changed from 8" in followed(browser, send(size="0", reason="INC-3"))
    assert engine.sync.limits.list()[0].size == 0
    page = followed(browser, send(restore="1", reason="<b>over"))

    assert engine.sync.limits.list()[0].size == 8
    assert "set limit 'payment-gateway' to 0, with the reason 'INC-3'" in caplog.text
    assert page.index("&lt;b&gt;over") < page.index("INC-3")


def test_a_queue_is_paused_resized_and_restored(served, caplog):
    caplog.set_level(logging.INFO, "fusee.audit")
    engine, browser = served

    def send(**fields):
        return browser.form("queue", name="invoices")(**fields)

    assert "at least one bound" in problem_in(send())
    assert "Paused" in followed(browser, send(verb="pause"))
    assert "7 at a time; 2 per 1 min" in followed(
        browser, send(concurrency="7", rate="2", per="60")
    )
    followed(browser, send(verb="resume"))
    page = followed(browser, send(verb="reset"))

    (info,) = engine.sync.queues.list()
    assert (info.concurrency, info.rate, info.is_paused) == (20, None, False)
    assert "set queue 'invoices' to concurrency=7, rate=2, per=1m" in caplog.text
    assert "<td>set concurrency=7, rate=2, per=1m</td><td>localhost</td>" in page
    assert "has paused queue 'invoices'" in caplog.text


# ---------------------------------------------------------------- the start


class Speed(enum.Enum):
    SLOW = "slow"
    FAST = "fast"


@dataclass
class Parcel:
    sku: str
    price: Decimal
    count: int = 1


@workflow
async def ship(
    ctx: Context,
    parcel: Parcel,
    speed: Speed,
    note: str | None,
    is_gift: bool = False,
    weight: float = 1.5,
    tags: list[str] | None = None,
    day: date | None = None,
    floor: Literal[1, 2] = 1,
) -> str:
    """Ship <b>a parcel</b>."""
    return repr((parcel, speed.name, note, is_gift, weight, tags, day, floor))


NEEDED = {
    "argument.parcel.sku": " 007",
    "argument.parcel.price": "9.90",
    "argument.speed": '"fast"',
}


@pytest.fixture(scope="module")
def shipping():
    (port,) = free_ports(1)
    settings = {"ui": f"127.0.0.1:{port}", "web": WebConfig(actions=True)}
    with Engine.open(":memory:", workflows=[ship, shop.counting], **settings) as engine:
        yield engine, Browser(port)


def test_the_form_of_a_start_has_a_field_for_each_argument_and_keeps_the_defaults(shipping):
    engine, browser = shipping
    send = browser.form("start", workflow="ship")

    for _ in range(2):
        followed(browser, send(id=" least ", reason="a test", **NEEDED))

    names = re.findall(r'name="argument\.(.*?)"', send.page)
    assert names[:5] == ["parcel.sku", "parcel.price", "parcel.count", "speed", "note"]
    assert "Ship &lt;b&gt;a parcel" in send.page
    assert '<option value="ship">' in browser.text("start")
    run = engine.sync.get(ship, "least")
    parcel = Parcel(" 007", Decimal("9.90"))
    assert run.result() == repr((parcel, "FAST", None, False, 1.5, None, None, 1))
    assert (run.describe().ordinal, run.describe().memo["reason"]) == (1, "a test")


def test_each_kind_of_field_gives_its_value(shipping):
    engine, browser = shipping
    given = {"parcel.count": " 03 ", "note": "12", "is_gift": "true", "weight": ".5", "floor": "2"}
    given |= {"tags": '["a"]', "day": "2026-06-02"}

    browser.form("start", workflow="ship")(
        id="most", **NEEDED, **{f"argument.{name}": text for name, text in given.items()}
    )

    parcel = Parcel(" 007", Decimal("9.90"), 3)
    expected = parcel, "FAST", "12", True, 0.5, ["a"], date(2026, 6, 2), 2
    assert engine.sync.get(ship, "most").result() == repr(expected)


@pytest.mark.parametrize(
    ("name", "text", "problem"),
    [
        ("weight", "1,5", "weight: '1,5' is no number"),
        ("weight", "nan", "weight: 'nan' is no number"),
        ("parcel.count", "2.5", "parcel.count: '2.5' is no whole number"),
        ("parcel.price", "cheap", "price"),
        ("tags", "a, b", "tags: this is not JSON"),
        ("speed", "", "speed: this needs a value"),
    ],
)
def test_a_bad_argument_is_named_and_the_form_keeps_what_was_typed(shipping, name, text, problem):
    engine, browser = shipping

    reply = browser.form("start", workflow="ship")(id="bad", **NEEDED | {f"argument.{name}": text})

    assert problem in problem_in(reply)
    assert 'value=" 007"' in reply.data.decode()
    assert not engine.sync.count("id = 'bad'")


def test_an_id_that_has_had_a_run_needs_consent_and_arguments_may_be_json(shipping):
    engine, browser = shipping
    engine.sync.run(shop.counting, "used", 1)

    def send(**fields):
        return browser.form("start", workflow="counting", json="1")(id="used", **fields)

    assert "as one object" in problem_in(send(json="[1]"))
    assert problem_in(send(json='{"steps": 1}')).endswith("has completed; choose another ID")
    assert "run=2" in send(json='{"steps": 1}', reuse="1").headers["location"]


# ---------------------------------------------------------------- roles

FORMS = {
    "start?workflow=counting": "call",
    "action?id=a&do=signal": "call",
    "bulk?do=signal": "call",
    **{f"action?id=a&do={name}": "operate" for name in ("pause", "resume", "fork", "dismiss")},
    **{f"bulk?do={name}": "operate" for name in ("retry", "pause", "terminate", "delete")},
    **{f"bulk?do={name}": "operate" for name in ("dismiss", "undismiss")},
    "schedule-action?name=n&do=trigger": "operate",
    "limit?name=payment-gateway": "operate",
    "queue?name=invoices": "operate",
}


def test_each_form_is_offered_shown_and_executed_only_with_its_role(tmp_path):
    tokens, csrf = tmp_path / "tokens", "0" * 64
    roles = {"call": "read,call", "operate": "read,operate"}
    lines = [f"name={name} roles={given} token={SECRET}{name}" for name, given in roles.items()]
    tokens.write_text("\n".join(["[named]", *lines]))
    with shop.served_ui(web=WebConfig(actions=True, token_file=tokens)) as (engine, port):
        browser, body = Browser(port), urlencode({"csrf": csrf, "request": "1"}).encode()
        shop.start_waiting(engine, "a")
        engine.sync.run(shop.checkout, "b", shop.SMALL)
        engine.sync.schedules.put("n", fusee.Cron("30 2 * * *"), shop.counting, 1)

        for path, role in FORMS.items():
            (other,) = set(roles) - {role}
            assert browser.get(path, **bearer(role)).status == 200, path
            assert browser.get(path, **bearer(other)).status == 403, path
            sent = browser.send("POST", path, body, Cookie=f"fusee_csrf={csrf}", **bearer(other))
            assert (sent.status, f"needs the role &#39;{role}".encode() in sent.data) == (403, True)
            assert browser.send("POST", path, body, **bearer(role)).status == 403, "it has no token"
        for name, offered in (
            ("call", {"Signal", "Start a run"}),
            ("operate", {"Pause", "Change"}),
        ):
            paths = ("", "run?id=a", "schedule?name=n", "limits")
            text = "".join(browser.get(path, **bearer(name)).data.decode() for path in paths)
            assert (
                set(re.findall(r">(Signal|Start a run|Pause|Change)</(?:a|button)>", text))
                == offered
            )
