"""A number in a user's value passes the HTTP API with its digits.

The workflows read decimals, as those in Java or Go may.
"""

from contextlib import asynccontextmanager
from decimal import Decimal

import httpx
import pytest

from fusee import Completion, Context, Engine, Query, Signal, Update, remote_step, workflow
from fusee.values.codec.parsed_json import WIDE_BYTES_MIN
from fusee.web.values import parse_json, payload_of, with_digits
from tests.support.aio import in_loop
from tests.support.waiting import until
from tests.support.web_token import authorization

NUMBER = "1.2345678901234567890"
paid = Signal[Decimal]("paid")
echo, ask = Update[Decimal, str]("echo"), Query[Decimal, str]("ask")
price = remote_step[None, Decimal]("price", pool="shop")
tokens = []


async def hand_out(completion: Completion[Decimal]) -> None:
    tokens.append(completion.token)


@workflow
async def till(ctx: Context, given: Decimal = Decimal(0), source: str = "signal") -> str:
    @ctx.on_update(echo)
    async def on_echo(amount: Decimal) -> str:
        return str(amount)

    ctx.on_query(ask)(str)
    if given:
        return str(given)
    if source == "completion":
        return str(await ctx.await_completion("amount", Decimal, hand_out))
    return str(await (ctx.step("price", price, None) if source == "step" else ctx.wait_for(paid)))


@asynccontextmanager
async def api(**settings):
    async with (
        Engine.open(":memory:", workflows=[till], **settings) as engine,
        httpx.AsyncClient(
            transport=httpx.ASGITransport(engine.api),
            base_url="http://127.0.0.1/api/v1",
            headers=authorization(),
        ) as client,
    ):

        async def call(path, body="", method="POST", **headers):
            content = body.replace("NUMBER", NUMBER)
            reply = await client.request(method, path, content=content, headers=headers)
            assert reply.status_code == 200, reply.text
            return reply.json()

        yield call


def start(fields='"delay": 0.0'):
    return "/runs", f'{{"id": "a", "workflow": "till", {fields}}}'


async def result_of(call, run_id="a"):
    return (await call(f"/runs/{run_id}/result?wait=300", method="GET"))["result"]


@pytest.mark.parametrize(
    "requests",
    [
        [start('"input": {"given": NUMBER}, "timeout": 600.50')],
        [start('"signal": {"name": "paid", "value": NUMBER}')],
        [start(), ("/runs/a/signals/paid", "NUMBER")],
        [start(), ("/bulk/signals/paid", '{"runs": [{"id": "a"}], "value": NUMBER}')],
    ],
    ids=["input", "signal-with-start", "signal", "bulk"],
)
@in_loop
async def test_a_run_gets_the_digits(requests):
    async with api() as call:
        for request in requests:
            await call(*request)

        assert await result_of(call) == NUMBER


@in_loop
async def test_handlers_get_the_digits():
    async with api() as call:
        answers = [
            await call(*start('"update": {"name": "echo", "value": NUMBER}')),
            await call("/runs/a/updates/echo", "NUMBER"),
            await call("/runs/a/queries/ask", "NUMBER"),
        ]

    assert [answer["result"] for answer in answers] == [NUMBER] * 3


@in_loop
async def test_the_runs_of_a_schedule_get_the_digits():
    async with api() as call:
        body = '{"when": {"every": "1000d"}, "workflow": "till", "input": {"given": NUMBER}}'
        await call("/schedules/s", body, "PUT")

        assert NUMBER in (await call("/schedules/s", method="GET"))["input"]


@in_loop
async def test_the_value_of_a_step_worker_keeps_its_digits():
    async with api() as call:
        await call(*start('"input": {"source": "step"}'))
        polled = await call("/steps/poll", '{"worker": "w", "pools": ["shop"], "slots": 1}')
        token = polled["attempts"][0]["token"]

        outcome = '"outcome": {"value": NUMBER}'
        await call("/steps/finish", f'{{"worker": "w", "token": "{token}", {outcome}}}')

        assert await result_of(call) == NUMBER


@in_loop
async def test_a_completion_keeps_its_digits_and_may_be_repeated_without_them():
    async with api() as call:
        await call(*start('"input": {"source": "completion"}'))
        await until(lambda: tokens)
        path = f"/completions/{tokens.pop()}"

        await call(path, "19.90")
        await call(path, "19.9")

        assert await result_of(call) == "19.90"


@in_loop
async def test_a_signal_that_is_repeated_without_its_digits_is_the_same():
    async with api(diagnostics={"signal-id-reused": "ignore"}) as call:
        await call(*start('"delay": "1d"'))

        answers = [
            await call("/runs/a/signals/paid", number, **{"Idempotency-Key": "k"})
            for number in ("19.90", "19.9", "19.91")
        ]

    assert [answer["input_differs"] for answer in answers] == [False, False, True]


@pytest.mark.parametrize("padding", [0, WIDE_BYTES_MIN], ids=["small", "wide"])
@pytest.mark.parametrize(
    ("text", "payload"),
    [
        ("1E+3", "1E+3"),
        ("\ufeff[19.90 , -0]", "[19.90,0]"),
        ('{"a": 1, "a": "\\u0041", "b": 0.10}', '{"a":"A","b":0.10}'),
        ('[{"\\u0024fusee": 1.50}]', '[{"$fusee":["dict",{"$fusee":1.50}]}]'),
    ],
)
def test_only_the_numbers_of_a_value_stay_as_they_were_written(text, payload, padding):
    data = (text + " " * padding).encode()

    assert payload_of(with_digits(parse_json(data), data)) == payload.encode()
