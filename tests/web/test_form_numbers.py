"""A number that a person types into a form of the web UI reaches the workflow with all digits."""

from __future__ import annotations

from decimal import Decimal

import pytest
from pydantic import BaseModel, Field

from cluster.local.ports import free_ports
from fusee import Context, Engine, WebConfig, workflow
from fusee.web.ui.forms import typed_json
from tests.web.test_actions import problem_in
from tests.web.test_ui import Browser

LONG = "1.000000000000000001"


class Payment(BaseModel):
    amount: Decimal = Field(gt=0)
    fee: Decimal | None = None
    parts: list[Decimal] = []
    label: float | str = ""


@workflow
async def pay(ctx: Context, payment: Payment) -> str:
    return repr(payment)


@pytest.fixture(scope="module")
def served():
    (port,) = free_ports(1)
    settings = {"ui": f"127.0.0.1:{port}", "web": WebConfig(actions=True)}
    with Engine.open(":memory:", workflows=[pay], **settings) as engine:
        yield engine.sync, Browser(port)


def start(browser, workflow_id, **fields):
    typed = {f"argument.payment.{name}": text for name, text in fields.items()}
    return browser.form("start", workflow="pay")(id=workflow_id, **typed)


def test_a_decimal_of_a_pydantic_model_keeps_its_digits(served):
    engine, browser = served

    start(browser, "exact", amount=LONG, fee="19.90", parts=f'["{LONG}", 0.1]', label="1.5")

    wanted = Payment(amount=LONG, fee="19.90", parts=[LONG, "0.1"], label=1.5)
    assert engine.get(pay, "exact").result() == repr(wanted)


def test_each_form_refuses_json_that_would_be_rounded(served):
    engine, browser = served
    engine.options(delay="1d").start(pay, "open", Payment(amount=1))

    replies = [
        start(browser, "rounded", amount="1", parts=f"[{LONG}]"),
        browser.form("start", workflow="pay", json="1")(
            id="rounded", json=f'{{"payment": {{"amount": {LONG}}}}}'
        ),
        browser.form(id="open", do="signal")(name="paid", value=LONG),
    ]

    assert all(f"{LONG} would be rounded to 1.0;" in problem_in(reply) for reply in replies)
    assert not engine.count("id = 'rounded'")
    assert not engine.get(pay, "open").describe().unread_signals


@pytest.mark.parametrize("text", ["19.90", "-0.0", "0.10", "1E22", "100.0", "-1.5e-7", "1e16"])
def test_a_number_that_a_float_holds_is_accepted(text):
    assert typed_json(text) == float(text)


@pytest.mark.parametrize("text", ["12345678901234567.10", "1e-999", "0.99999999999999999"])
def test_a_number_that_a_float_changes_is_refused(text):
    with pytest.raises(ValueError, match="would be rounded"):
        typed_json(text)
