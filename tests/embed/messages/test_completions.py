"""Completion tokens: who may complete an operation, with what, and what ends it otherwise."""

from __future__ import annotations

import asyncio
import logging
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from functools import partial
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

import fusee
from fusee import (
    Completion,
    CompletionClosed,
    CompletionNotFound,
    Context,
    DecodeError,
    Engine,
    Retry,
    Signal,
    WorkflowFailed,
)
from fusee.base.limits import ID_BYTES_MAX, ORDINAL_MAX
from fusee.record.completion_token import PREFIX, CompletionInput, parse_token
from fusee.testing import Faults, Simulator
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, until
from tests.support.server_mode import wrong_key_refused
from tests.support.waiting import wait_until

STOP = Signal[None]("stop")
sent: list[Completion[Any]] = []


@pytest.fixture(autouse=True)
def _nothing_is_sent_yet():
    sent.clear()


@dataclass
class Decision:
    amount: Decimal
    note: str = ""


async def ask(completion: Completion[Decision]) -> None:
    sent.append(completion)


@fusee.workflow
async def approval(ctx: Context, timeout: str | None = None, heartbeat: str | None = None) -> str:
    try:
        decision = await ctx.await_completion(
            "approval", Decision, ask, timeout=timeout, heartbeat=heartbeat
        )
    except Exception as error:
        return f"{type(error).__name__}: {error}"
    return f"{decision.amount!r}"


async def token_of(count: int = 1) -> str:
    await until(lambda: len(sent) >= count)
    return sent[count - 1].token


async def closed_as(call: Any) -> str:
    with pytest.raises(CompletionClosed) as closed:
        await call
    return closed.value.outcome


def simulate(scenario: Any, *workflows: Any, **options: Any) -> Simulator:
    sim = Simulator(workflows or [approval], **options)
    sim.run(scenario)
    return sim


# ---------------------------------------------------------------- values


@pytest.mark.parametrize("value", [Decision(Decimal("1.50")), {"amount": "1.50"}])
@in_loop
async def test_the_workflow_gets_the_value_as_its_declared_type(value):
    async with Engine.open(":memory:", workflows=[approval]) as engine:
        run = await engine.start(approval, "a")

        await engine.complete(await token_of(), value)

        assert await run.result() == "Decimal('1.50')"
        assert sent[0].url is None


@dataclass
class OwnRun:
    id: str

    def __post_init__(self):
        ctx = fusee.current_context()
        if ctx is not None and ctx.info.id != self.id:
            raise ValueError(f"this is run {ctx.info.id}")


@in_loop
async def test_the_check_of_a_value_knows_its_run():
    @fusee.workflow
    async def wait(ctx: Context) -> str:
        return (await ctx.await_completion("own", OwnRun, sent.append)).id

    async with Engine.open(":memory:", workflows=[wait]) as engine:
        run = await engine.start(wait, "a")
        token = await token_of()

        with pytest.raises(DecodeError, match="this is run a"):
            await engine.complete(token, OwnRun("b"))
        await engine.complete(token, OwnRun("a"))

        assert await run.result() == "a"


@pytest.mark.parametrize(
    "wrong", [None, 5, {"amount": "much"}, {"amount": "1", "nite": "misspelled"}, [Decimal(1)]]
)
@in_loop
async def test_a_value_of_another_type_is_refused_and_the_token_stays_valid(wrong):
    async with Engine.open(":memory:", workflows=[approval]) as engine:
        run = await engine.start(approval, "a")
        token = await token_of()

        with pytest.raises(DecodeError, match="the value of completion 'approval'"):
            await engine.complete(token, wrong)

        await engine.complete(token, Decision(Decimal(2)))
        assert await run.result() == "Decimal('2')"


NOON = datetime(2027, 1, 1, 12, tzinfo=UTC)


@pytest.mark.parametrize(
    ("annotation", "value"),
    [
        (None, None),
        (bytes, b"\xff"),
        (list[Decision], [Decision(Decimal(1)), Decision(Decimal(2), "b")]),
        (dict[int, Decision | None], {2: None, 1: Decision(Decimal(1))}),
        (tuple[str, datetime], ("at", NOON)),
        (set[str], {"a", "b"}),
        (Any, {"a": [1, None]}),
    ],
)
@in_loop
async def test_containers_of_classes_need_no_registration(annotation, value):
    @fusee.workflow
    async def compare(ctx: Context) -> bool:
        return bool(await ctx.await_completion("value", annotation, sent.append) == value)

    async with Engine.open(":memory:", workflows=[compare]) as engine:
        run = await engine.start(compare, "a")

        await engine.complete(await token_of(), value)

        assert await run.result()


@pytest.mark.parametrize(
    ("error", "result"),
    [("no budget", "CompletionFailed: no budget"), (KeyError("k"), "KeyError: 'k'")],
)
@in_loop
async def test_a_failure_is_raised_in_the_workflow_and_may_be_repeated(error, result):
    async with Engine.open(":memory:", workflows=[approval]) as engine:
        run = await engine.start(approval, "a")
        token = await token_of()

        await engine.fail(token, error)

        assert await run.result() == result
        await engine.fail(token, error)
        assert await closed_as(engine.fail(token, "another")) == "failed"
        assert await closed_as(engine.complete(token, {"amount": "1"})) == "failed"


@in_loop
async def test_the_first_value_wins_and_only_the_same_value_is_acknowledged_again():
    async with Engine.open(":memory:", workflows=[approval]) as engine:
        run = await engine.start(approval, "a")
        token = await token_of()
        values = [{"amount": "1", "note": ""}, {"note": "", "amount": "1"}, {"amount": "2"}]

        calls = [engine.complete(token, value) for value in values]
        first, same, other = await asyncio.gather(*calls, return_exceptions=True)

        assert (first, same, other.outcome) == (None, None, "completed")
        assert await run.result() == "Decimal('1')"
        await engine.complete(token, values[0])
        assert await closed_as(engine.complete(token, "of another type")) == "completed"
        assert await closed_as(engine.heartbeat(token)) == "completed"


def test_synchronous_code_completes_an_operation():
    with Engine.open(":memory:", workflows=[approval], public_url="https://a.test/x/") as engine:
        run = engine.sync.start(approval, "a")
        wait_until(lambda: sent)

        engine.sync.heartbeat(sent[0].token, "reading")
        engine.sync.complete(sent[0].token, {"amount": "3"})

        assert run.result() == "Decimal('3')"
        assert sent[0].url == f"https://a.test/x/api/v1/completions/{sent[0].token}"


@pytest.mark.parametrize("url", ["a.test", "https://", "https://a.test/?x=1", "ftp://a.test", 5])
def test_a_public_url_that_cannot_take_a_path_is_refused(url):
    with pytest.raises(ValueError, match="public_url"):
        Engine.open(":memory:", workflows=[], public_url=url)


# ---------------------------------------------------------------- tokens


@in_loop
async def test_every_wrong_token_gets_the_same_refusal_and_changes_nothing():
    async with Engine.open(":memory:", workflows=[approval]) as engine:
        runs = [await engine.start(approval, name) for name in "ab"]
        await token_of(2)
        mine, other = (parse_token(completion.token) for completion in sent)
        wrong = [
            replace(mine, mac=bytes(16)),
            replace(mine, mac=other.mac),
            replace(mine, workflow_id=other.workflow_id),
            replace(mine, workflow_id="nobody"),
            replace(mine, ordinal=2),
            replace(mine, position=2),
        ]
        texts = set()

        for token in wrong:
            for call in (engine.complete, engine.fail, engine.heartbeat):
                with pytest.raises(CompletionNotFound) as refused:
                    await call(token.text(), "x")
                texts.add(str(refused.value))

        assert len(texts) == 1
        assert [(await run.journal())[0].status for run in runs] == ["scheduled"] * 2


@settings(max_examples=50)
@given(
    st.text(min_size=1, max_size=ID_BYTES_MAX // 4),
    st.integers(1, ORDINAL_MAX),
    st.integers(1, 10**6),
    st.data(),
)
def test_a_token_is_read_back_and_no_other_spelling_of_it_is_accepted(
    workflow_id, ordinal, position, data
):
    secret = CompletionInput(b"s" * 16)
    token = secret.token(workflow_id, ordinal, position)
    text = token.text()
    at = data.draw(st.integers(0, len(text) - 1))
    changed = text[:at] + data.draw(st.text("AB_-=/+é", max_size=2)) + text[at + 1 :]

    assert parse_token(f" {text}\n") == token
    try:
        assert changed == text or not secret.accepts(parse_token(changed))
    except CompletionNotFound:
        assert changed != text


@pytest.mark.parametrize("text", ["", PREFIX, "order-1", PREFIX + "é", PREFIX + "kZGR" * 10_000])
def test_text_that_is_no_token_is_refused(text):
    with pytest.raises(CompletionNotFound, match="not a completion token"):
        parse_token(text)


def test_the_longest_id_fits_in_a_token():
    token = CompletionInput(bytes(16)).token("x" * ID_BYTES_MAX, ORDINAL_MAX, 2**53)

    assert parse_token(token.text()) == token


@in_loop
async def test_neither_the_token_nor_its_secret_is_shown_or_logged(caplog):
    caplog.set_level(logging.DEBUG)
    async with Engine.open(":memory:", workflows=[approval]) as engine:
        run = await engine.start(approval, "a")
        token = await token_of()
        await engine.heartbeat(token, {"page": 2})

        info, (entry,) = await run.describe(), await run.journal()

    (pending,) = info.pending
    assert (pending.kind, pending.name, pending.details) == ("completion", "approval", '{"page":2}')
    assert (entry.kind, entry.input) == ("completion", "")
    assert token not in f"{info}{entry}{sent}{parse_token(token)}{caplog.text}"


# ---------------------------------------------------------------- the start function


@in_loop
async def test_a_value_is_accepted_while_the_start_function_runs_which_then_finishes():
    finished = asyncio.Event()

    async def answer_at_once(completion: Completion[int]) -> object:
        await engine.complete(completion.token, 7)
        await run.result()
        finished.set()
        return object()

    @fusee.workflow
    async def quick(ctx: Context) -> int:
        return await ctx.await_completion("quick", int, answer_at_once)

    async with Engine.open(":memory:", workflows=[quick]) as engine:
        run = engine.get(quick, "a")
        await engine.start(quick, "a")

        assert await run.result() == 7
        await finished.wait()


def test_the_start_function_is_retried_with_one_token_also_after_parking():
    @fusee.step(retry=Retry(3, initial="1h"))
    def flaky(completion: Completion[int]) -> None:
        sent.append(completion)
        if fusee.current_step().attempt < 3:
            raise ConnectionError

    @fusee.workflow
    async def persistent(ctx: Context) -> int:
        return await ctx.await_completion("flaky", int, flaky, timeout="30d")

    async def scenario(sim):
        run = await sim.engine.start(persistent, "a")
        await sim.advance("1d")
        await sim.engine.complete(sent[0].token, 1)
        assert await run.result() == 1

    simulate(scenario, persistent)

    assert len(sent) == 3
    assert len({completion.token for completion in sent}) == 1


@in_loop
async def test_an_error_of_the_start_function_fails_the_operation():
    async def broken(completion: Completion[int]) -> None:
        sent.append(completion)
        raise ConnectionError("no mail today")

    @fusee.workflow
    async def unlucky(ctx: Context) -> int:
        return await ctx.await_completion("broken", int, broken)

    async with Engine.open(":memory:", workflows=[unlucky]) as engine:
        with pytest.raises(WorkflowFailed, match="no mail today"):
            await engine.run(unlucky, "a")

        assert await closed_as(engine.complete(sent[0].token, 1)) == "failed"


@pytest.mark.parametrize(
    ("call", "error"),
    [
        (lambda ctx: ctx.await_completion("", int, ask), ValueError),
        (lambda ctx: ctx.await_completion("a", int, lambda: None), TypeError),
        (lambda ctx: ctx.await_completion("a", int, "ask"), TypeError),
        (lambda ctx: ctx.await_completion("a", int, ask, heartbeat=0), ValueError),
        (lambda ctx: ctx.await_completion("a", int, ask, timeout="soon"), ValueError),
        (lambda ctx: ctx.options(read_only=True).await_completion("a", int, ask), ValueError),
    ],
)
@in_loop
async def test_a_wrong_argument_is_refused_before_anything_is_recorded(call, error):
    @fusee.workflow
    async def wrong(ctx: Context) -> int:
        with pytest.raises(error):
            call(ctx)
        return ctx.journal_size()

    async with Engine.open(":memory:", workflows=[wrong]) as engine:
        assert await engine.run(wrong, "a") == 0


# ---------------------------------------------------------------- time


def test_a_parked_run_has_its_value_checked_and_times_out_if_none_fits():
    async def scenario(sim):
        runs = [await sim.engine.start(approval, name, "3d") for name in "ab"]
        await sim.advance("2d")
        await sim.crash()
        with pytest.raises(DecodeError):
            await sim.engine.complete(sent[0].token, 5)
        await sim.engine.complete(sent[1].token, {"amount": "1"})

        assert [await run.result() for run in runs] == [
            "TimeoutError: completion 'approval' was not completed in time",
            "Decimal('1')",
        ]
        assert await closed_as(sim.engine.complete(sent[0].token, {"amount": "1"})) == "timed_out"

    assert len(simulate(scenario).calls) == 2


@pytest.mark.parametrize("every_s", [1, 19, 59])
def test_heartbeats_keep_a_completion_open_and_their_end_fails_it(every_s):
    async def scenario(sim):
        run = await sim.engine.start(approval, "a", None, "1m")
        for number in range(200 // every_s):
            await sim.advance(every_s)
            await sim.engine.heartbeat(sent[0].token, number)
        last = sim.now()

        assert await run.result() == (
            "HeartbeatTimeout: completion 'approval' got no heartbeat for 60 s"
        )
        assert 60 <= (sim.now() - last).total_seconds() <= 81
        assert await closed_as(sim.engine.heartbeat(sent[0].token)) == "timed_out"

    simulate(scenario)


def test_a_restart_gives_the_holder_a_whole_heartbeat_timeout():
    async def scenario(sim):
        run = await sim.engine.start(approval, "a", None, "1m")
        await sim.advance("59s")
        await sim.crash()
        await sim.advance("55s")

        await sim.engine.complete(sent[0].token, {"amount": "1"})
        assert await run.result() == "Decimal('1')"

    simulate(scenario)


# ---------------------------------------------------------------- cancelling and closing


@fusee.workflow
async def withdrawn(ctx: Context) -> str:
    op = ctx.await_completion("approval", Decision, ask)
    await ctx.wait_for(STOP)
    op.cancel()
    try:
        return f"{(await op.outcome()).amount}"
    except fusee.StepCancelled:
        return "cancelled"


def test_a_value_that_races_a_cancellation_is_either_refused_or_seen_by_the_code():
    winners = set()

    async def scenario(sim):
        run = await sim.engine.start(withdrawn, "a")
        await sim.advance("1s")
        calls = [run.signal(STOP), sim.engine.complete(sent[-1].token, {"amount": "1"})]
        answers = await asyncio.gather(*calls[:: 1 if sim.seed % 2 else -1], return_exceptions=True)
        refusals = [answer.outcome for answer in answers if answer is not None]
        winners.add((await run.result(), *refusals))

    for seed in range(16):
        simulate(scenario, withdrawn, seed=seed)

    assert winners == {("1",), ("cancelled", "cancelled")}


@fusee.workflow
async def ends(ctx: Context, how: str) -> None:
    if how == "continued":
        return await ctx.wait_for(STOP)
    op = ctx.await_completion("approval", Decision, ask)
    if how == "wait":
        await op
    await ctx.wait_for(STOP)
    if how == "raise":
        raise KeyError(how)
    return ctx.continue_as_new("continued") if how == "continue" else None


@pytest.mark.parametrize("is_parked", [False, True])
@pytest.mark.parametrize("how", ["return", "raise", "continue", "cancel", "terminate", "timeout"])
def test_every_end_of_a_run_revokes_its_token(how, is_parked):
    async def scenario(sim):
        is_own = how in ("return", "raise", "continue")
        run = await sim.engine.options(timeout="1d").start(ends, "a", how if is_own else "wait")
        await sim.advance("1h" if is_parked else "1s")
        if is_own:
            await run.signal(STOP)
        elif how != "timeout":
            await getattr(run, how)()
        await sim.advance("2d" if how == "timeout" else "1s")

        assert await closed_as(sim.engine.complete(sent[0].token, {"amount": "1"})) == "run_ended"
        assert await closed_as(sim.engine.fail(sent[0].token, "no")) == "run_ended"

    simulate(scenario, ends)


def test_a_paused_run_takes_a_value_and_gets_it_when_it_is_resumed():
    async def scenario(sim):
        run = await sim.engine.start(approval, "a")
        await sim.advance("1s")
        await run.pause()
        await sim.advance("1h")

        with pytest.raises(DecodeError):
            await sim.engine.complete(sent[0].token, 5)
        await sim.engine.complete(sent[0].token, {"amount": "1"})
        await sim.advance("1h")

        assert (await run.describe()).status == "running"
        await run.resume()
        assert await run.result() == "Decimal('1')"

    simulate(scenario)


@in_loop
async def test_a_run_without_its_code_takes_no_value_but_takes_a_failure(tmp_path):
    async with Engine.open(tmp_path, workflows=[approval]) as engine:
        await engine.start(approval, "a")
        token = await token_of()

    async with Engine.open(tmp_path, workflows=[]) as engine:
        with pytest.raises(fusee.RunHeld):
            await engine.complete(token, {"amount": "1"})
        await engine.fail(token, "no")

    async with Engine.open(tmp_path, workflows=[approval]) as engine:
        assert await engine.get(approval, "a").result() == "CompletionFailed: no"
        await engine.delete("a")
        with pytest.raises(CompletionNotFound):
            await engine.fail(token, "no")


# ---------------------------------------------------------------- crashes and failovers


@pytest.mark.parametrize("seed", range(12))
def test_crashes_change_neither_the_token_nor_an_acknowledged_value(seed):
    async def scenario(sim):
        run = await sim.engine.start(approval, "a", "3d")
        while not sent:
            await sim.advance("1s")
        await sim.engine.heartbeat(sent[0].token, 1)
        await sim.engine.complete(sent[0].token, {"amount": "1"})
        await sim.crash()
        assert await run.result() == "Decimal('1')"

    simulate(scenario, seed=seed, faults=Faults(crash=0.4, evict=0.5))

    assert len({completion.token for completion in sent}) == 1


@in_loop
async def test_a_backup_takes_a_token_that_an_earlier_primary_handed_out():
    group = Group()
    async with group.joined(approval) as one, group.joined(approval) as two:
        group.elect(one)
        await group.settle()
        run = await one.engine.start(approval, "a")
        token = await token_of()
        await group.settle()
        group.elect(two)
        await group.settle()

        with pytest.raises(DecodeError):
            await one.engine.complete(token, 5)
        await one.engine.heartbeat(token)
        await one.engine.complete(token, {"amount": "1"})

        assert await run.result() == "Decimal('1')"
        assert await closed_as(one.engine.complete(token, {"amount": "2"})) == "completed"
        assert len(sent) == 1


@pytest.mark.parametrize("position", [1, 2])
def test_a_reset_revokes_the_token_and_hands_out_another_under_a_new_key(position):
    async def scenario(sim):
        run = await sim.engine.start(withdrawn, "a")
        await sim.advance("1s")
        run = await run.reset(to=position, repeat_effects=True)
        await sim.advance("1s")
        old, new = (completion.token for completion in sent)

        assert await closed_as(sim.engine.complete(old, {"amount": "1"})) == "run_ended"
        with pytest.raises(CompletionNotFound):
            await sim.engine.complete(replace(parse_token(old), ordinal=2).text(), {"amount": "1"})
        await sim.engine.complete(new, {"amount": "2"})
        await run.signal(STOP)
        assert await run.result() == "2"

    assert [call.key for call in simulate(scenario, withdrawn).calls] == ["a/1/1", "a/2/1"]


async def mail(address: str, completion: Completion[int]) -> None:
    raise AssertionError("the test replaces this function")


@fusee.workflow
async def mailed(ctx: Context) -> int:
    return await ctx.await_completion("answer", int, partial(mail, "a@example.com"))


def test_a_retry_calls_the_stub_of_the_start_function_with_another_token_and_key():
    async def scenario(sim):
        run = await sim.engine.start(mailed, "a")
        await sim.advance("1s")
        await sim.engine.fail(sent[0].token, "bounced")
        with pytest.raises(WorkflowFailed):
            await run.result()
        run = await run.retry()
        await sim.advance("1s")

        assert await closed_as(sim.engine.complete(sent[0].token, 1)) == "failed"
        await sim.engine.complete(sent[1].token, 2)
        assert await run.result() == 2

    sim = Simulator([mailed])
    stub = sim.stub(mail, sent.append)
    sim.run(scenario)

    assert [call.key for call in stub.calls] == ["a/1/1", "a/2/1"]


@in_loop
async def test_an_encrypted_directory_shows_no_value_and_takes_no_token_without_its_key(tmp_path):
    pytest.importorskip("cryptography")
    key, other_key = bytes(range(32)), bytes(range(1, 33))
    async with Engine.open(tmp_path, workflows=[approval], key=key) as engine:
        await engine.start(approval, "a")
        token = await token_of()
        await engine.heartbeat(token, "canary")

    with wrong_key_refused():
        async with Engine.open(tmp_path, workflows=[approval], key=other_key) as engine:
            await engine.fail(token, "no")

    async with Engine.open(tmp_path, workflows=[approval], key=key) as engine:
        for _ in range(2):
            await engine.complete(token, {"amount": "1", "note": "canary"})
        assert await engine.get(approval, "a").result() == "Decimal('1')"

    stored = b"".join(path.read_bytes() for path in tmp_path.rglob("*") if path.is_file())
    assert b"canary" not in stored
    assert b'"secret"' not in stored
