"""A form does what its user has confirmed, once, whatever has changed and wherever it arrives."""

from __future__ import annotations

import asyncio
import html
import re
import tempfile
from pathlib import Path

import pytest
from click.testing import CliRunner

import fusee
from fusee import Context, Engine, WebConfig, workflow
from fusee.cli.main import cli
from fusee.client import bulk
from fusee.server import Server
from tests.support.aio import in_loop
from tests.support.apps import ui_shop as shop
from tests.support.groups.clusters import replicas
from tests.support.waiting import until
from tests.support.web import served_api
from tests.web.test_actions import followed, outcomes_in, problem_in, served
from tests.web.test_bulk_api import CARTS, finished
from tests.web.test_mounts import client_of
from tests.web.test_overview import browser_of
from tests.web.test_ui import Browser

__all__ = ["served"]
ACTING = WebConfig(actions=True)
OPEN = "status = 'running'"


@workflow
async def waiter(ctx: Context, note: str = "") -> None:
    await ctx.wait_for("go")
    return ctx.continue_as_new(note)


def open_ids(engine):
    return sorted(row.id for row in engine.sync.runs(OPEN))


def inputs_in(reply):
    found = re.findall(r'name="([\w.]+)" value="(.*?)"', reply.data.decode())
    return {name: html.unescape(value) for name, value in found}


# ---------------------------------------------------------------- another process


def test_a_restarted_process_acts_only_on_the_confirmed_runs(tmp_path):
    with shop.served_ui(tmp_path) as (engine, port):
        first, _ = (shop.start_waiting(engine, name) for name in "ab")
        send = Browser(port).form("bulk", do="terminate", query=OPEN)
        first.terminate()
        shop.start_waiting(engine, "c")

    with shop.served_ui(tmp_path) as (engine, port):
        browser = Browser(port)
        refused = send(through=browser, reason="INC-1")

        assert "are not those that you have confirmed" in problem_in(refused)
        assert (open_ids(engine), inputs_in(refused)["reason"]) == (["b", "c"], "INC-1")
        done = send(through=browser, **inputs_in(refused))
        assert outcomes_in(followed(browser, done)) == [2, 0, 0, 0]


def test_a_pause_that_reaches_a_restarted_process_does_not_undo_a_resume(tmp_path):
    with shop.served_ui(tmp_path) as (engine, port):
        run = shop.start_waiting(engine, "a")
        send = Browser(port).form("bulk", do="pause", query=OPEN)
        followed(Browser(port), send())
        run.resume()

    with shop.served_ui(tmp_path) as (engine, port):
        followed(Browser(port), send(through=Browser(port)))

        assert not engine.sync.get(shop.checkout, "a").describe().paused


def test_the_api_repeats_neither_a_pause_nor_a_signal_after_a_restart(tmp_path):
    with served_api(tmp_path) as api:
        api.start_cart("a")
        finished(api, "pause", CARTS)
        finished(api, "signals/note", CARTS | {"value": 1})
        api.post("/runs/a/resume")

    with served_api(tmp_path) as api:
        finished(api, "pause", CARTS)
        other = finished(api, "signals/note", CARTS | {"value": 2})

        assert not api.get("/runs/a").json["paused"]
        assert (other["done"], other["failed"]) == (0, 1)


async def browsers_of(group):
    """Return the replicas' names and their browsers. The primary is first."""
    primary = await group.primary()
    names = sorted(group.engines, key=lambda name: name != primary)
    return names, [browser_of(group.engines[name]) for name in names]


@in_loop
async def test_the_replicas_of_a_group_execute_each_other_s_forms_once(tmp_path):
    async with replicas(tmp_path, waiter, web=ACTING) as group:
        names, (first, second, third) = await browsers_of(group)
        engine = group.engines[names[0]]

        def act():
            runs = [engine.sync.start(waiter, name) for name in "ab"]
            signal = first.form("bulk", do="signal", query=OPEN)
            for browser, name, outcomes in (
                (second, "x", [2, 0, 0, 0]),
                (third, "y", [0, 0, 0, 2]),
            ):
                assert (
                    outcomes_in(followed(browser, signal(through=browser, name=name))) == outcomes
                )
            assert runs[0].describe().unread_signals == {"x": 1}

            terminate = first.form("bulk", do="terminate", query=OPEN)
            assert outcomes_in(followed(second, terminate(through=second))) == [2, 0, 0, 0]
            assert "not those that you" in problem_in(terminate(through=third))
            for name in "cd":
                engine.sync.start(waiter, name)
            assert "not those that you" in problem_in(terminate(through=third))
            assert open_ids(engine) == ["c", "d"]

        await asyncio.to_thread(act)


@in_loop
async def test_without_a_quorum_a_form_keeps_its_values_and_can_be_sent_again(tmp_path):
    async with replicas(tmp_path, waiter, web=ACTING) as group:
        (left, *others), (browser, *_) = await browsers_of(group)
        run = await group.engines[left].start(waiter, "a")
        typed = {
            ("action", "a"): {"name": "x", "value": '"<b>"', "reason": "INC-1"},
            ("bulk", ""): {"name": "y", "value": "2"},
            ("start", ""): {"id": "b", "argument.note": "typed"},
        }
        sends = [
            await asyncio.to_thread(browser.form, path, id=name, do="signal", query="id = 'a'")
            for path, name in typed
        ]
        for name in others:
            await group.close(name)

        pairs = list(zip(sends, typed.values(), strict=True))
        kept = await asyncio.gather(*(asyncio.to_thread(send, **fields) for send, fields in pairs))
        await asyncio.gather(*map(group.open, others))
        await group.engines[left].count("")

        for (send, fields), reply in zip(pairs, kept, strict=True):
            assert (reply.status, b"data-live" in reply.data) == (503, False)
            assert fields.items() <= inputs_in(reply).items()
            again = await asyncio.to_thread(send, **inputs_in(reply))
            await asyncio.to_thread(followed, browser, again)
        assert b"<code>signal</code> <code>a</code>" in kept[0].data
        assert (await run.describe()).unread_signals == {"x": 1, "y": 1}
        assert "typed" in await asyncio.to_thread(browser.text, "run", id="b")


def test_a_process_that_lacks_the_workflow_does_not_drop_the_typed_arguments(served):
    send = served[1].form("start", workflow="counting")
    settings = {"web": ACTING, "accept_unknown_workflows": True}

    with Engine.open(":memory:", workflows=[waiter], **settings) as other:
        reply = send(through=browser_of(other), id="a", **{"argument.steps": "3"})

        assert (inputs_in(reply)["argument.steps"], other.sync.count()) == ("3", 0)


# ---------------------------------------------------------------- another run


@pytest.mark.parametrize("action", ["terminate", "cancel", "pause", "signal"])
def test_no_form_acts_on_the_reset_of_its_run(served, action):
    engine, browser = served
    run = shop.start_waiting(engine, "a")
    one = browser.form(id="a", do=action)
    many = [browser.form("bulk", do=action, **runs) for runs in ({"query": OPEN}, {"run": "a/1"})]
    later = run.reset(to=1, repeat_effects=True)

    assert "a reset has replaced run a/1 with run 2" in problem_in(one(name="x"))
    assert [outcomes_in(followed(browser, send(name="x"))) for send in many] == [[0, 0, 1, 0]] * 2
    assert [event.action for event in later.describe().control_events] == ["reset"]


@in_loop
async def test_a_query_s_call_follows_continue_as_new_but_no_reset():
    async with Engine.open(":memory:", workflows=[waiter]) as engine:
        goes_on, is_reset = [await engine.start(waiter, name) for name in "ab"]
        client, template = engine.runtime.client, bulk.control("terminate", "", "k")
        selection = await bulk.select(client, template, OPEN)
        await is_reset.reset(to=1)
        for run in (goes_on, is_reset):
            await run.signal("go")
        await until(
            lambda: engine.count("status = 'continued'"), lambda count: count >= 2, every_s=0.01
        )

        result = await bulk.BulkCall(client, template, selection).run()

        assert (result.done, result.skipped) == (1, 1)
        assert [(row.id, row.ordinal) async for row in engine.runs(OPEN)] == [("b", 3)]


# ---------------------------------------------------------------- other values


def test_pause_and_resume_apply_the_typed_bounds_of_a_queue(served):
    engine, browser = served

    for verb, bound in (("pause", 3), ("resume", 5)):
        followed(browser, browser.form("queue", name="invoices")(verb=verb, concurrency=bound))

        (queue,) = engine.sync.queues.list()
        assert (queue.is_paused, queue.concurrency) == (verb == "pause", bound)


@pytest.mark.parametrize(
    ("path", "parameters", "field", "values"),
    [
        ("bulk", {"do": "signal", "query": OPEN}, "value", "12"),
        ("bulk", {"do": "signal", "query": OPEN}, "name", "yz"),
        ("queue", {"name": "invoices"}, "concurrency", "12"),
        ("limit", {"name": "payment-gateway"}, "size", "12"),
        ("schedule-action", {"name": "n", "do": "backfill"}, "to", ["2020-01-02", "2020-01-03"]),
    ],
)
def test_a_form_that_is_sent_again_with_another_value_is_refused(
    served, path, parameters, field, values
):
    engine, browser = served
    shop.start_waiting(engine, "a")
    engine.sync.schedules.put("n", fusee.Cron("30 2 * * *"), shop.counting, 1)
    send = browser.form(path, **parameters)

    first, same, other = (
        send(**{"name": "x", "from": "2020-01-01", field: values[n]}) for n in (0, 0, 1)
    )

    assert (first.status, same.status) == (303, 303)
    assert re.search("another|sent before", problem_in(other))


# ---------------------------------------------------------------- no worker


@in_loop
async def test_a_trigger_says_at_once_that_its_fleet_has_no_worker(tmp_path):
    with tempfile.TemporaryDirectory() as sockets:
        async with (
            Server.open(tmp_path, socket=Path(sockets, "s"), lease=600) as server,
            Engine.open(server.url, workflows=[waiter], fleet="rest", web=ACTING) as engine,
        ):
            mail = {"workflows": [shop.counting], "fleet": "mail", "drain": 0}
            async with Engine.open(server.url, **mail):
                await engine.schedules.put("n", fusee.Cron("30 2 29 2 *"), shop.counting, 1)
            browser = browser_of(engine)

            def trigger():
                send = browser.form("schedule-action", name="n", do="trigger")
                page = html.unescape(followed(browser, send(overlap="allow_all")))
                words = "schedule", "trigger", "n", "--overlap", "allow_all", "--dir", str(tmp_path)
                command = CliRunner().invoke(cli, words)
                assert command.exit_code == 0, command.output
                return page, command.stderr

            body = {"overlap": "allow_all"}
            reply = await client_of(engine.api).post("/api/v1/schedules/n/trigger", json=body)
            for answer in (*await asyncio.to_thread(trigger), reply.text):
                assert "fleet 'mail' has no worker" in answer
            async with Engine.open(server.url, **mail):
                await until(
                    lambda: engine.count("schedule = 'n'"), lambda count: count >= 3, every_s=0.05
                )
                assert "has no worker" not in await asyncio.to_thread(
                    browser.text, "schedule", name="n"
                )
