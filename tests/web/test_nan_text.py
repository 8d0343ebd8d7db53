"""The text "NaN" is no float in new input of an HTTP client, the command line or the UI."""

import json
import queue
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Literal

import msgspec
import pytest
from pydantic import BaseModel

import fusee
from cluster.local.ports import free_ports
from fusee import Completion, Context, Engine, Query, Signal, Update, WebConfig, workflow
from fusee.api.nan_text import find_nan_text
from fusee.api.requests import SignalRequest, StartRequest, UpdateRequest, with_source
from fusee.client.stored_calls import StoringCaller
from fusee.runtime.admin_target import OwnerTarget
from fusee.values.codec.payload import codec_for
from tests.support.aio import in_loop
from tests.support.groups.clusters import replicas
from tests.support.waiting import until
from tests.support.web import Client
from tests.web.test_actions import problem_in
from tests.web.test_ui import Browser
from tests.worker.deployment import deployed

withdraw = Update[float, str]("withdraw")
deposit = Signal[float]("deposit")
covers = Query[float, bool]("covers")
note = Signal[str]("note")
tokens = queue.Queue()
REFUSED = 422, "PayloadMismatch"


async def hand_out(completion: Completion[float]) -> None:
    tokens.put(completion.token)


@workflow
async def wallet(ctx: Context, balance: float, owner: str = "", fee: float = float("nan")) -> str:
    ctx.on_query(covers)(lambda amount: amount <= balance)

    @ctx.on_signal(deposit)
    def add(amount: float) -> None:
        nonlocal balance
        balance += amount

    @ctx.on_update(withdraw)
    async def take(amount: float) -> str:
        nonlocal balance
        if amount <= 0 or amount > balance:
            return "declined"
        balance -= amount
        return "paid"

    return f"{await ctx.wait_for(note)}: {owner} has {balance}"


@workflow
async def inline(ctx: Context) -> str:
    ctx.on_update(Update[float, str]("set"))(lambda amount: repr(amount))  # noqa: PLW0108
    ctx.on_query(Query[float, str]("get"))(lambda amount: repr(amount))  # noqa: PLW0108
    ctx.on_signal(Signal[float]("handled"))(lambda amount: None)
    first = await ctx.wait_for(Signal[float]("awaited"))
    return repr([first, await ctx.await_completion("price", float, hand_out)])


@contextmanager
def serving(directory=":memory:", **settings):
    api, ui = free_ports(2)
    settings |= {"api": f"127.0.0.1:{api}", "ui": f"127.0.0.1:{ui}", "web": WebConfig(actions=True)}
    with Engine.open(directory, workflows=[wallet, inline], **settings) as engine:
        engine.sync.start(wallet, "w", 100.0)
        yield engine.sync, Client(api), Browser(ui)


def start_of(**more):
    return {"id": "new", "workflow": "wallet", "input": {"balance": 1}, **more}


def test_a_wallet_refuses_nan_and_goes_on_to_decline_an_overdraft():
    with serving() as (_, api, _):
        paid, refused, declined = (
            api.post("/runs/w/updates/withdraw", amount) for amount in (10, "NaN", 1_000_000)
        )

    assert (paid.json["result"], refused.error) == ("paid", REFUSED)
    assert declined.json["result"] == "declined"
    assert "update 'withdraw' has the text \"NaN\"" in refused.json["error"]["message"]
    assert "nan-text" in refused.json["error"]["message"]


def test_each_route_refuses_it_before_anything_is_recorded():
    schedule = {"when": {"every": "1h"}, "workflow": "wallet", "input": {"balance": "NaN"}}
    with serving() as (engine, api, _):
        replies = [
            api.post("/runs", start_of(input={"balance": "NaN"})),
            api.post("/workflows/wallet/runs", {"id": "new", "input": {"balance": "NaN"}}),
            api.post("/runs", start_of(signal={"name": "deposit", "value": "NaN"})),
            api.post("/runs", start_of(update={"name": "withdraw", "value": "NaN"})),
            api.post("/runs/w/signals/deposit", "NaN"),
            api.send("POST", "/runs/w/signals/deposit", b'"\\u004eaN"'),
            api.post("/runs/w/signals/deposit", {"$js": ["number", "NaN"]}),
            api.post("/runs/w/updates/withdraw/start", "NaN"),
            api.post("/runs/w/queries/covers", "NaN"),
            api.send("PUT", "/schedules/hourly", json.dumps(schedule).encode()),
        ]
        api.post("/runs/w/signals/note", "end")

        assert [reply.error for reply in replies] == [REFUSED] * len(replies)
        assert engine.get(wallet, "w").result() == "end:  has 100.0"
        assert [api.get(path).status for path in ("/runs/new", "/schedules/hourly")] == [404, 404]


def test_a_type_that_only_the_running_code_knows_is_checked_too():
    with serving() as (engine, api, _):
        run = engine.start(inline, "i")
        paths = ("updates/set", "queries/get", "signals/handled", "signals/awaited")

        assert [api.post(f"/runs/i/{path}", "NaN").error for path in paths] == [REFUSED] * 4
        api.post("/runs/i/signals/awaited", 1)
        completion = f"/completions/{tokens.get(timeout=240)}"
        assert api.post(completion, "NaN").error == REFUSED
        assert api.post(completion, "Infinity").status == 200
        assert run.result() == "[1.0, inf]"


def test_the_text_is_still_a_text_beside_a_default_of_nan_and_an_infinity():
    with serving() as (engine, api, _):
        api.post("/runs", start_of(input={"balance": "-Infinity", "owner": "NaN"}))
        api.post("/runs/new/signals/note", "NaN")

        assert engine.get(wallet, "new").result() == "NaN: NaN has -inf"


@pytest.mark.parametrize(
    ("settings", "headers"),
    [
        ({"diagnostics": {"nan-text": "ignore"}}, {}),
        ({"diagnostics": {"nan-text": "warn"}, "strict": False}, {}),
        ({}, {"Fusee_SDK": "java"}),
        ({}, {"Idempotency_Key": "generated-of-an-older-sdk"}),
    ],
)
def test_the_setting_and_an_sdk_may_send_it(settings, headers):
    with serving(**settings) as (engine, api, _):
        api.post("/runs", start_of(input={"balance": "NaN"}), **headers)
        api.post("/runs/w/signals/deposit", "NaN", **headers)

        for name in ("new", "w"):
            engine.get(wallet, name).signal(note, "end")
            assert engine.get(wallet, name).result() == "end:  has nan"


def test_a_stored_nan_is_read_again_and_an_accepted_update_keeps_its_answer(tmp_path):
    with serving(tmp_path, diagnostics={"nan-text": "ignore"}) as (engine, api, _):
        api.post("/runs/w/updates/withdraw", "NaN", Idempotency_Key="once")
    (port,) = free_ports(1)

    with Engine.open(tmp_path, workflows=[wallet], api=f"127.0.0.1:{port}") as engine:
        again = Client(port).post("/runs/w/updates/withdraw", "NaN", Idempotency_Key="once")
        run = engine.sync.get(wallet, "w")
        run.signal(deposit, float("nan"))
        run.signal(note, "end")

        assert (again.json["result"], run.result()) == ("paid", "end:  has nan")


def test_the_forms_of_the_ui_refuse_it():
    with serving() as (engine, _, browser):
        start = browser.form("start", workflow="wallet")(id="new", **{"argument.balance": "NaN"})
        signal = browser.form("action", id="w", run=1, do="signal")(name="deposit", value='"NaN"')

        assert ['the text "NaN"' in problem_in(one) for one in (start, signal)] == [True, True]
        assert engine.count() == 1


def test_a_bulk_signal_refuses_it_for_each_run():
    with serving() as (engine, api, _):
        body = {"query": "run > 0", "value": "NaN"}

        reply = api.post("/bulk/signals/deposit?wait=60", body)

        assert b"nan-text" in reply.data
        engine.get(wallet, "w").signal(note, "end")
        assert engine.get(wallet, "w").result() == "end:  has 100.0"


@pytest.mark.real
@pytest.mark.parametrize("is_encrypted", [False, True])
def test_the_commands_refuse_it(tmp_path, is_encrypted):
    data, key = tmp_path / "data", tmp_path / "key"
    program = [sys.executable, "-m", "fusee.cli"]
    if is_encrypted:
        subprocess.run([*program, "keys", "add", key], check=True, capture_output=True)
    options = ["--dir", data, *(["--key-file", key] if is_encrypted else [])]
    commands = [
        ("runs", "start", "wallet", "new", '{"balance": "NaN"}'),
        ("runs", "signal", "w", "deposit", '"NaN"'),
        ("runs", "update", "w", "withdraw", '"NaN"'),
        ("runs", "query", "w", "covers", '"NaN"'),
        ("schedule", "create", "hourly", "--workflow=wallet", '--input="NaN"', "--every=1h"),
    ]

    with serving(data, **({"key": key} if is_encrypted else {})):
        for words in commands:
            done = subprocess.run([*program, *words, *options], capture_output=True, check=False)

            assert done.returncode != 0
            assert b'the text "NaN"' in done.stderr, words


def external_requests():
    start = StartRequest("new", "wallet", "", b'{"balance":"NaN"}', bytes(16), "fail", "allow")
    signal = SignalRequest("w", None, "deposit", b'"NaN"', "signal")
    update = UpdateRequest("w", None, "withdraw", b'"NaN"', "update")
    return [with_source(request) for request in (start, signal, update)]


async def check_refusals(engine):
    for request in external_requests():
        with pytest.raises(fusee.PayloadMismatch, match='the text "NaN"'):
            await OwnerTarget(engine.runtime).call(request)


@in_loop
async def test_the_primary_refuses_what_a_backup_has_taken(tmp_path):
    async with replicas(tmp_path, wallet) as group:
        primary = await group.primary()
        backup = next(engine for name, engine in group.engines.items() if name != primary)
        await backup.start(wallet, "w", 100.0)

        await check_refusals(backup)


@in_loop
async def test_a_worker_refuses_what_a_client_has_taken_also_if_it_was_stored(tmp_path):
    async with deployed(tmp_path) as site:
        worker, _ = await site.workers(2, wallet)
        client, run = await site.join(), await worker.start(wallet, "w", 100.0)

        await check_refusals(client)
        await StoringCaller(OwnerTarget(client.runtime)).call(external_requests()[1])
        await client.options(wait_for_worker=False).get(wallet, "w").signal(note, "end")

        await until(run.describe, lambda info: info.status == "completed", every_s=0.01)
        assert await run.result() == "end:  has 100.0"


@dataclass
class Line:
    price: float
    name: str
    parts: "list[Line]"


class Card(msgspec.Struct, tag=True):
    amount: float


class Voucher(msgspec.Struct, tag=True):
    amount: str


class Order(BaseModel):
    total: float | None = None
    exact: Decimal = Decimal(0)
    extras: dict[str, Any] = {}


@pytest.mark.parametrize(
    ("annotation", "value", "place"),
    [
        (float | None, "NaN", "$"),
        (float | Literal["auto"], "NaN", "$"),
        (list[float], [1.5, "Infinity", "NaN"], "$[2]"),
        (tuple[str, float], ["NaN", "NaN"], "$[1]"),
        (dict[str, float], {"NaN": 1, "b": "NaN"}, "$.b"),
        (Line, {"name": "NaN", "parts": [{"price": "NaN"}]}, "$.parts[0].price"),
        (Card | Voucher, {"type": "Card", "amount": "NaN"}, "$.amount"),
        (Order, {"total": "NaN"}, "$.total"),
        (Card | Voucher, {"type": "Voucher", "amount": "NaN"}, ""),
        (Order, {"exact": "NaN", "extras": {"a": ["NaN"]}}, ""),
        (Line, {"unknown": "NaN"}, ""),
        (float | str, "NaN", ""),
        (float | Literal["NaN"], "NaN", ""),
        (Decimal, "NaN", ""),
        (Any, ["NaN"], ""),
    ],
    ids=str,
)
def test_only_a_float_counts(annotation, value, place):
    plan = codec_for(annotation, where="the value").plan

    assert find_nan_text([plan], json.dumps(value).encode()) == place
