"""The guide's Python programs do what their pages say."""

import asyncio
import logging
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from functools import partial
from pathlib import Path

import pytest

import fusee
from examples.manual.python import (
    cancellation,
    children,
    messages,
    queues,
    replay,
    schedules,
    services,
    steps,
    streams,
    testing,
    timers,
    values,
    workflows,
)
from fusee.testing import Simulator
from tests.support.aio import in_loop

TEA = workflows.Order("tea", 990)
PAGES = (cancellation, children, messages, queues, replay, schedules, steps, streams, workflows)
WORKFLOWS = {
    one.name: one
    for page in (*PAGES, timers, values)
    for one in vars(page).values()
    if isinstance(one, fusee.Workflow)
}


def simulated(scenario, stubs=()):
    """Make a test of a scenario, which also gets a function that returns the new output lines."""

    def test(capsys):
        def printed():
            return capsys.readouterr().out.splitlines()

        sim = Simulator(list(WORKFLOWS.values()), strict=True)
        for step, stub in stubs:
            sim.stub(step, stub)
        sim.run(partial(scenario, printed=printed))

    return test


def simulated_with_slow(step):
    async def slow(value):
        await asyncio.sleep(60)
        return await step(value)

    return partial(simulated, stubs=[(step, slow)])


async def status(sim, run_id):
    (row,) = [row async for row in sim.engine.runs(f"id = '{run_id}'")]
    return row.status


@simulated_with_slow(services.notify)
async def test_recorded_values_survive_a_replay(sim, printed):
    run = await sim.engine.start(replay.offer, "offer-1", "tea")
    await sim.advance("1s")
    await sim.crash()

    text = await run.result()
    assert text.endswith((": 250", ": 300"))
    assert [call.args for call in sim.calls] == [("tea",), (text,), (text,)]


@in_loop
async def test_a_replay_does_not_log_again(tmp_path, caplog):
    caplog.set_level(logging.INFO)
    for _ in range(2):
        async with fusee.Engine.open(tmp_path, workflows=[replay.trial]) as engine:
            run = await engine.options(request_id="first").start(replay.trial, "trial-1")
            with pytest.raises(fusee.UnknownHandler):
                await run.query("loads the code")

    assert caplog.text.count("the trial has begun") == 1


@pytest.mark.real
def test_a_run_is_started_exported_and_replayed(tmp_path, capsys):
    data, journals = str(tmp_path / "data"), str(tmp_path / "journals")
    asyncio.run(workflows.start(data))

    assert capsys.readouterr().out == "charging 990\nshipped tea\n"
    subprocess.run(
        [sys.executable, "-m", "fusee.cli", "export", journals, "--dir", data], check=True
    )
    testing.replay(journals)


@simulated
async def test_a_repeated_order_charges_once(sim, printed):
    for _ in range(2):
        await workflows.place_order(sim.engine, "order-1", TEA)
        assert await workflows.outcome(sim.engine, "order-1") == "shipped tea"

    assert printed() == ["charging 990"]


@simulated
async def test_each_outcome_is_told_apart(sim, printed):
    await sim.engine.options(delay="1h").start(workflows.checkout, "late", TEA)
    await workflows.place_order(sim.engine, "heavy", workflows.Order("piano", 1))

    outcomes = [await workflows.outcome(sim.engine, one) for one in ("late", "heavy", "other")]
    assert outcomes == ["in progress", "failed", "unknown"]
    await sim.engine.get(workflows.checkout, "late").terminate()
    assert await workflows.outcome(sim.engine, "late") == "stopped"


@simulated
async def test_orders_are_found_by_their_customer(sim, printed):
    await workflows.order_for(sim.engine, "acme", "order-1", TEA)
    await workflows.order_for(sim.engine, "globex", "order-2", TEA)

    assert await workflows.orders_of(sim.engine, "acme") == ["order-1"]


@simulated
async def test_a_subscription_continues_with_a_new_price(sim, printed):
    await sim.engine.start(workflows.subscription, "subscription-1", 900)
    await sim.advance("365d")

    assert printed() == ["charging 900"] * 12 + ["charging 1000"]


@in_loop
async def test_the_tenant_reaches_the_step():
    assert await workflows.greet_tenant() == "hello, acme"


@in_loop
async def test_a_run_may_have_no_tenant(caplog):
    hooks = [workflows.Tenants()]
    async with fusee.Engine.open(
        ":memory:", workflows=[workflows.greet], interceptors=hooks
    ) as engine:
        assert await engine.run(workflows.greet, "greeting-1") == "hello, None"

    assert "interceptor" not in caplog.text


@pytest.mark.parametrize(("outages", "result"), [(4, "payment-990"), (5, "needs attention")])
def test_a_charge_has_five_attempts_and_one_key(monkeypatch, outages, result):
    monkeypatch.setattr(steps, "bank", steps.Bank(outages))

    async def scenario(sim):
        return await sim.engine.run(steps.pay, "p", 990)

    assert Simulator([steps.pay]).run(scenario) == result
    assert steps.bank.payments == {"p/1/1": 990}


@simulated
async def test_a_declined_card_is_not_tried_again(sim, printed):
    assert await sim.engine.run(steps.deposit, "large", 50_001) == "declined"
    assert await sim.engine.run(steps.deposit, "small", 990) == "authorized"
    assert len(sim.calls) == 2


@simulated
async def test_parallel_steps_return_their_results(sim, printed):
    assert await sim.engine.run(steps.total, "total") == 700
    assert await sim.engine.run(steps.ship_all, "all", ["a", "b"]) == ["shipped a", "shipped b"]


@simulated
async def test_an_import_resumes_at_its_heartbeat(sim, printed):
    assert await sim.engine.run(steps.catalog, "catalog", 4) == 4
    assert printed() == [f"importing {page}" for page in range(4)]


@simulated
async def test_a_delayed_trial_lasts_two_weeks(sim, printed):
    await timers.start_later(sim.engine)
    for wait, lines in ("1h", []), ("14d", ["welcome"]), ("2h", ["your trial has ended"]):
        await sim.advance(wait)
        assert printed() == lines


@simulated
async def test_a_reminder_comes_an_hour_early(sim, printed):
    appointment = sim.now() + timedelta(days=3)
    await sim.engine.run(timers.reminder, "reminder", appointment)

    assert round((appointment - sim.now()) / timedelta(minutes=1)) == 60


@simulated
async def test_polling_ends_at_a_bargain_the_deadline_or_the_time_limit(sim, printed):
    assert await sim.engine.run(timers.bargain, "cheap", "tea")
    assert not await sim.engine.run(timers.bargain, "dear", "coffee")
    assert len(sim.calls) == 1 + 24
    await timers.start_with_limit(sim.engine)
    with pytest.raises(fusee.WorkflowTimedOut):
        await sim.engine.get(timers.bargain, "bargain-1").result()


@simulated
async def test_an_expense_is_approved(sim, printed):
    run = await sim.engine.start(messages.expense, "expense-1")
    await messages.approve(sim.engine)

    assert await run.result() == "paid"


@simulated
async def test_signals_fill_one_batch_after_another(sim, printed):
    for items in "abc", "def":
        for item in items:
            await messages.add(sim.engine, item)
        assert await sim.engine.get(messages.batch, "batch-1").result() == list(items)


@simulated
async def test_a_query_follows_a_delivery(sim, printed):
    run = await sim.engine.start(messages.delivery, "delivery-1")
    assert await messages.track(sim.engine) == "on its way"
    await run.result()
    assert await messages.track(sim.engine) == "delivered"


@simulated
async def test_a_cart_accepts_and_rejects_items(sim, printed):
    run = await sim.engine.start(messages.cart, "cart-1")

    assert await messages.add_to_cart(sim.engine, "") == "rejected"
    assert await messages.add_to_cart(sim.engine, "tea") == "1 in the cart"
    assert await run.result() == ["tea"]


@simulated
async def test_a_link_confirms_a_signup(sim, printed):
    run = await sim.engine.start(messages.signup, "signup-1")
    await sim.advance("1h")
    await messages.confirm(sim.engine, printed()[0].split("/confirm/")[1])

    assert await run.result() is True


@simulated
async def test_children_return_results_and_failures(sim, printed):
    assert await sim.engine.run(children.order, "small", "tea") == "shipped tea"
    notes = await sim.engine.run(children.large_order, "large", ["piano", "tea"])
    assert notes == ["failed", "shipped tea"]


@simulated
async def test_a_run_signals_its_child_and_another_run(sim, printed):
    other = await sim.engine.start(messages.expense, "expense-1")
    await sim.engine.run(children.audit, "audit", "expense-1")

    assert await other.result() == "rejected"
    assert await sim.engine.run(children.trip, "trip") == "paid"


@simulated
async def test_an_abandoned_child_outlives_its_parent(sim, printed):
    await sim.engine.run(children.register, "acme")
    await sim.engine.get(timers.trial, "acme-trial").result()

    assert printed() == ["welcome", "your trial has ended"]


@simulated
async def test_a_saga_undoes_only_a_failed_purchase(sim, printed):
    assert await sim.engine.run(cancellation.purchase, "light", "tea") == "shipped tea"
    assert printed() == ["reserving tea", "charging 990"]
    with pytest.raises(fusee.WorkflowFailed):
        await sim.engine.run(cancellation.purchase, "heavy", "piano")
    assert printed()[2:] == ["refunding payment-990", "releasing piano"]


@simulated_with_slow(services.refund)
async def test_a_cancellation_does_not_interrupt_the_undoing(sim, printed):
    run = await sim.engine.start(cancellation.purchase, "heavy", "piano")
    await sim.advance("1s")
    await run.cancel()

    with pytest.raises(fusee.WorkflowCancelled):
        await run.result()
    assert printed()[2:] == ["refunding payment-990", "releasing piano"]


@simulated_with_slow(services.charge)
async def test_a_cancellation_during_the_charge_refunds_it(sim, printed):
    run = await sim.engine.start(cancellation.rental, "rental-1", 990)
    await sim.advance("1s")
    await cancellation.cancel(sim.engine)

    with pytest.raises(fusee.WorkflowCancelled):
        await run.result()
    assert printed() == ["charging 990", "refunding payment-990"]


@simulated
async def test_a_terminated_rental_is_not_refunded(sim, printed):
    await sim.engine.start(cancellation.rental, "rental-1", 990)
    await sim.advance("1d")
    await cancellation.terminate(sim.engine)

    assert (await status(sim, "rental-1"), printed()) == ("terminated", ["charging 990"])


@simulated
async def test_a_paused_rental_ends_once_it_is_resumed(sim, printed):
    await sim.engine.start(cancellation.rental, "rental-1", 990)
    await sim.advance("1d")
    for is_paused, wait, expected in (True, "8d", "running"), (False, "1m", "completed"):
        await cancellation.set_paused(sim.engine, is_paused)
        await sim.advance(wait)
        assert await status(sim, "rental-1") == expected


@in_loop
async def test_urgent_work_goes_first_and_customers_take_turns(capsys):
    async with queues.open_engine(":memory:") as engine:
        await engine.queues.pause(queues.reports)
        for customer, title in ("acme", "a1"), ("acme", "a2"), ("globex", "g1"):
            await queues.enqueue(engine, customer, title)
        await queues.enqueue_urgent(engine)
        await queues.slow_down(engine)
        await engine.get(queues.report, "report-a2").result()

    first, *turn, last = capsys.readouterr().out.split()
    assert (first, sorted(turn), last) == ("urgent", ["a1", "g1"], "a2")


@simulated
async def test_only_the_last_draft_runs(sim, printed):
    for title in "dra", "draft":
        await queues.save_draft(sim.engine, title)
    await sim.advance("1m")

    assert printed() == ["draft"]


@simulated_with_slow(services.reserve)
async def test_limits_bound_concurrency_and_rate(sim, printed):
    for number in range(5):
        await sim.engine.start(queues.restock, f"restock-{number}", "tea")
        await sim.engine.start(queues.bill, f"bill-{number}", 990)
    await sim.advance("1500ms")

    assert sorted(call.step for call in sim.calls) == ["charge"] * 2 + ["reserve"] * 3


@simulated
async def test_schedules_fire_until_they_are_stopped(sim, printed):
    await schedules.nightly(sim.engine)
    await schedules.hourly(sim.engine)
    await sim.advance("1d")
    await schedules.stop(sim.engine)
    await sim.advance("2d")

    assert sorted(line.split()[2] for line in printed()) == ["eu"] + ["us"] * 24


@simulated
async def test_triggered_and_backfilled_runs_have_their_own_times(sim, printed):
    await schedules.nightly(sim.engine)
    await schedules.trigger(sim.engine)
    await sim.advance("1s")
    first = datetime(2025, 1, 1, tzinfo=UTC)
    await schedules.backfill(sim.engine, first, first + timedelta(days=2))
    await sim.advance("1m")

    days = [line.split()[-1] for line in printed()]
    assert days == [str(sim.now().date()), "2025-01-01", "2025-01-02"]


@simulated
async def test_readers_get_all_progress_or_the_latest(sim, printed):
    await sim.engine.run(streams.booking, "booking-1")
    await streams.follow(sim.engine)
    await streams.show_latest(sim.engine)

    assert printed() == ["charging 990", "charging", "booked", "booked"]


@simulated
async def test_a_reader_drops_the_tokens_of_a_failed_attempt(sim, printed):
    await sim.engine.start(streams.chat, "chat-1", "How do I get to Bern?")

    assert await streams.read_answer(sim.engine) == "Take the train."


@in_loop
async def test_values_come_back_with_their_types(tmp_path):
    @fusee.workflow
    async def share(ctx, part: Fraction) -> tuple[Fraction, values.Customer]:
        return part, await ctx.wait_for(fusee.Signal[values.Customer]("customer"))

    due = datetime(2026, 6, 2, tzinfo=UTC)
    registered = [values.overdue, values.export, share]
    async with fusee.Engine.open(":memory:", workflows=registered, strict=True) as engine:
        invoice = await engine.run(values.overdue, "invoice", values.Invoice(["tea"], 990, due))
        run = await engine.start(share, "share", Fraction(1, 3))
        await run.signal("customer", {"name": "acme"})
        path = Path(await engine.run(values.export, "export", str(tmp_path)))

        assert invoice == values.Invoice(["tea"], 1240, due.replace(day=9))
        assert await run.result() == (Fraction(1, 3), values.Customer("acme", None))
        assert (await asyncio.to_thread(path.stat)).st_size == 8_000_000


test_the_example_with_a_stub = testing.test_an_order_is_charged_and_shipped
test_the_example_with_virtual_time = testing.test_an_expense_expires
test_the_example_with_a_crash = testing.test_a_rental_is_refunded_after_a_crash
test_the_example_with_seeds = testing.test_an_order_is_charged_once
