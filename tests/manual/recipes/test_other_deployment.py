"""The recipe for a call to another deployment delivers each outcome across kills of both sides."""

import pytest

from tests.manual.recipes.deployment import TOKEN

pytestmark = [pytest.mark.manual, pytest.mark.real, pytest.mark.slow]


@pytest.fixture
def billing(deploy):
    billing = deploy("invoice")
    billing.restart()
    return billing


@pytest.fixture
def shop(deploy, billing):
    shop = deploy("order", BILLING_URL=billing.url, BILLING_TOKEN=TOKEN)
    shop.restart()
    return shop


def invoices(billing, count):
    """Wait for a number of runs, and return their IDs by the ID of the caller."""
    runs = billing.until(billing.runs, lambda runs: len(runs) == count)
    ids = [run["id"] for run in runs]
    return {billing.until(lambda id=id: billing.get(id)["status_text"]): id for id in ids}


def test_each_outcome_arrives_across_kills_of_both_sides(shop, billing):
    paid, names = "pays é/🙂", ["fails", "terminated", "cancelled"]
    for name in paid, *names:
        shop.start_run("order", name)
    ids = invoices(billing, 4)

    billing.kill()
    shop.post("cancelled", "cancel")
    shop.kill()
    billing.restart()
    billing.post(ids[paid], "signals/decision", "pay")
    billing.post(ids["terminated"], "terminate")
    shop.restart()

    assert shop.end_of(paid)["result"] == "paid"
    assert "invoice ended as failed" in shop.end_of("fails")["error"]["message"]
    assert "the card was declined" in shop.end_of("fails")["error"]["message"]
    assert "invoice ended as terminated" in shop.end_of("terminated")["error"]["message"]
    assert shop.end_of("cancelled")["status"] == "cancelled"
    assert billing.end_of(ids["cancelled"])["status"] == "cancelled"
    assert [run["ordinal"] for run in billing.runs()] == [1] * 4


def test_a_repeated_start_finds_the_run_that_has_failed_meanwhile(shop, billing):
    billing.kill()
    shop.turn_on("kill-after-start_billing")
    shop.start_run("order", "fails")
    billing.restart()

    billing.end_of(id := invoices(billing, 1)["fails"])
    shop.restart_after_its_kill()

    assert "invoice ended as failed" in shop.end_of("fails")["error"]["message"]
    assert billing.get(id)["ordinal"] == 1


def test_a_cancellation_before_the_start_has_arrived_still_reaches_the_run(shop, billing):
    billing.kill()
    shop.start_run("order", "a")
    shop.until(lambda: shop.calls("start_billing"))

    shop.post("a", "cancel")
    billing.restart()

    assert shop.end_of("a")["status"] == "cancelled"
    (run,) = billing.until(billing.runs)
    assert billing.end_of(run["id"])["status"] == "cancelled"


def test_a_caller_is_cancelled_although_the_called_run_has_ended(shop, billing):
    shop.turn_on("fail-billing")
    shop.start_run("order", "fails")
    billing.end_of(invoices(billing, 1)["fails"])

    shop.post("fails", "cancel")
    shop.until(lambda: shop.calls("billing"), lambda calls: "POST" in [c["method"] for c in calls])
    shop.turn_off("fail-billing")

    assert shop.end_of("fails")["status"] == "cancelled"


def test_a_caller_waits_for_a_held_run_and_its_termination_leaves_that_run_open(shop, billing):
    shop.start_run("order", "a")
    id = invoices(billing, 1)["a"]
    billing.post(id, "signals/decision", "unknown")
    billing.until(lambda: billing.get(id)["held"])

    polls = len(shop.until(lambda: {call["key"] for call in shop.calls("billing")}))
    shop.until(lambda: len({call["key"] for call in shop.calls("billing")}) > polls)
    shop.post("a", "terminate")

    assert (shop.end_of("a")["status"], billing.get(id)["status"]) == ("terminated", "running")


def test_a_refused_start_fails_the_caller(shop):
    shop.start_run("order", "a", workflow="gone")

    assert "UnknownWorkflow" in shop.end_of("a")["error"]["message"]
