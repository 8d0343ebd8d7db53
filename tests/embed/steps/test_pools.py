"""Steps of pools behave like local ones. A scripted step worker plays the other side."""

import asyncio
import functools
from dataclasses import dataclass

import pytest

import fusee
from fusee import Context, Engine, Limit, Retry, workflow
from fusee.api.step_documents import GIVEN_BACK, encrypted
from fusee.base.limits import STEP_LEASE_S
from fusee.executor import pools
from fusee.io.encryption.keys import cipher_of
from fusee.wire.calls import StepReport
from tests.server.scripted import with_manual_time
from tests.support.fakes.step_workers import ScriptedWorker, in_time, pass_time
from tests.support.waiting import until


@dataclass
class Invoice:
    number: int
    note: str = ""


@fusee.step(pool="gpu")
def embed(text: str, size: int = 2) -> list[float]:
    raise AssertionError("only a step worker calls this")


render = fusee.remote_step[Invoice, Invoice]("render", pool="gpu", retry=Retry(3, initial=0.001))
ONE = Limit("one", 1)


@workflow
async def embedding(ctx: Context, options: dict) -> list[float]:
    options = dict(options)
    if attempts := options.pop("attempts", 0):
        options["retry"] = Retry(attempts, initial=0.001)
    if limited := options.pop("limited", False):
        options["limit"] = ONE if limited is True else ONE.key(limited)
    return await ctx.options(**options).step(embed, "tea")


@workflow
async def rendering(ctx: Context) -> Invoice:
    return await ctx.step(render, Invoice(7))


@workflow
async def chain(ctx: Context, width: int) -> list[float]:
    await ctx.step(embed, "first")
    return [x for (x,) in await asyncio.gather(*(ctx.step(embed, str(n)) for n in range(width)))]


@workflow
async def withdrawing(ctx: Context) -> str:
    op = ctx.step(embed, "tea")
    await ctx.wait_for("stop")
    op.cancel()
    try:
        return str(await op.outcome())
    except fusee.StepCancelled:
        return "cancelled"


@fusee.step(pool="gpu")
def ask(completion: fusee.Completion[int]) -> None:
    raise AssertionError("only a step worker calls this")


@workflow
async def asking(ctx: Context, timeout: float) -> int:
    try:
        return await ctx.await_completion("answer", int, ask, timeout=timeout)
    except TimeoutError:
        return await ctx.wait_for("never")


@workflow
async def leaving(ctx: Context, options: dict, is_remote: bool = True) -> None:
    view = ctx.options(limit=ONE, **options)
    op = view.step(embed, "tea") if is_remote else view.step(wait_for_ever)
    await ctx.wait_for("stop")
    op.cancel()
    await ctx.wait_for("end")


async def let_leave(run):
    """Have a run of `leaving` cancel its step, and end in a later turn."""
    for name in ("stop", "end"):
        await pass_time(0.5)
        await run.signal(name, None)
    await run.result()


async def wait_for_ever() -> None:
    await asyncio.Event().wait()


def opened(directory=":memory:", **settings):
    workflows = [embedding, rendering, chain, withdrawing, asking, leaving]
    return Engine.open(directory, workflows=workflows, **settings)


async def failure_of(run):
    with pytest.raises(fusee.WorkflowFailed) as raised:
        await run.result()
    return raised.value.__cause__


async def started(engine, workflow_id="a", **options):
    return await engine.start(embedding, workflow_id, options)


@with_manual_time
async def test_a_step_worker_gets_the_key_and_the_arguments_and_its_value_is_the_result():
    async with opened() as engine:
        run, worker = await started(engine, timeout=30), ScriptedWorker(engine)

        token, call = await worker.take()
        status = await worker.finish(token, value=[1.5])

        assert call == {
            "pool": "gpu",
            "step": "embed",
            "key": "a/1/1",
            "attempt": 1,
            "arguments": {"text": "tea"},
            "timeout": 30,
            "may_hold": True,
            "workflow": (await run.describe()).workflow,
        }
        assert (status, await run.result()) == ("recorded", [1.5])


@with_manual_time
async def test_a_repeated_finish_is_acknowledged_again_and_the_first_outcome_stays():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)
        token, _ = await worker.take()
        await worker.finish(token, value=[1.0])

        assert await worker.finish(token, value=[2.0]) == "recorded"
        assert await run.result() == [1.0]


@with_manual_time
async def test_one_answer_carries_several_attempts_and_a_finish_brings_the_next():
    async with opened() as engine:
        run, worker = await engine.start(chain, "a", 3), ScriptedWorker(engine)
        token, _ = await worker.take()

        reply = await worker.send(token, slots=5, value=[])
        while len(reply.calls) < 3:  # A run that is evicted offers them a moment later.
            reply.calls.extend((await worker.poll(5)).calls)
        for number, (token, _) in enumerate(reply.calls):
            await worker.finish(token, value=[number])

        assert await run.result() == [0, 1, 2]


@with_manual_time
async def test_a_step_waits_for_a_step_worker_that_has_it_and_its_timeout_does_not_run():
    async with opened() as engine:
        run, worker = await started(engine, timeout=1), ScriptedWorker(engine)

        assert not (await in_time(worker.poll(steps=["other"]))).calls
        assert not (await in_time(ScriptedWorker(engine, pool="cpu").poll())).calls
        token, _ = await worker.take()

        assert await worker.finish(token, value=[]) == "recorded"
        assert await run.result() == []


@with_manual_time
async def test_a_failure_is_retried_by_the_policy_and_resumes_from_its_details():
    async with opened() as engine:
        run, worker = await started(engine, attempts=3), ScriptedWorker(engine)
        token, _ = await worker.take()

        await worker.finish(token, failure={"message": "busy"}, details=41)
        token, call = await in_time(worker.take())
        failure = {"message": "no card", "type": "CardError", "non_retryable": True}
        await worker.finish(token, failure={**failure, "traceback": "at pay.js:3"})

        assert (call["key"], call["attempt"], call["details"]) == ("a/1/1", 2, 41)
        error = await failure_of(run)
        assert (type(error), error.type, str(error)) == (fusee.StepFailed, "CardError", "no card")
        assert "at pay.js:3" in "".join(error.__notes__)


@with_manual_time
async def test_a_failure_can_set_the_delay_before_the_next_attempt():
    async with opened() as engine:
        run, worker = await started(engine, attempts=3), ScriptedWorker(engine)

        await worker.finish((await worker.take())[0], failure={"message": "x", "retry_after": 7200})

        info = await run.describe()
        assert (info.pending[0].next_at - info.started_at).total_seconds() >= 7200


@pytest.mark.parametrize(
    ("value", "field"), [({"number": "seven"}, "number"), ({"number": 7, "noet": "x"}, "noet")]
)
@with_manual_time
async def test_a_result_of_the_wrong_type_fails_the_step_and_names_the_field(value, field):
    async with opened(strict=False) as engine:
        run, worker = await engine.start(rendering, "a"), ScriptedWorker(engine)
        token, call = await worker.take()

        await worker.finish(token, value=value)

        assert call["input"] == {"number": 7, "note": ""}
        assert field in str(await failure_of(run))


@with_manual_time
async def test_a_bigint_from_typescript_is_read_as_an_int():
    async with opened() as engine:
        run, worker = await engine.start(rendering, "a"), ScriptedWorker(engine)
        value = {"number": {"$js": ["bigint", str(2**53 + 1)]}}

        await worker.finish((await worker.take())[0], value=value)

        assert await run.result() == Invoice(2**53 + 1)


@with_manual_time
async def test_a_wrong_result_is_not_retried():
    async with opened(strict=False) as engine:
        run, worker = await engine.start(rendering, "a"), ScriptedWorker(engine)

        await worker.finish((await worker.take())[0], value="text")

        assert isinstance(await failure_of(run), fusee.DecodeError)


@with_manual_time
async def test_an_attempt_that_has_timed_out_is_stopped_and_its_outcome_is_refused():
    async with opened() as engine:
        run, worker = await started(engine, timeout=2, attempts=2), ScriptedWorker(engine)
        late, _ = await worker.take()

        assert await in_time(worker.keep(late)) == [late]
        token, call = await in_time(worker.take())

        assert await worker.finish(late, value=[1.0]) == "refused"
        assert await worker.finish(token, value=[2.0]) == "recorded"
        assert (call["attempt"], await run.result()) == (2, [2.0])


@with_manual_time
async def test_heartbeats_keep_an_attempt_alive_and_a_renewed_lease_alone_does_not():
    async with opened() as engine:
        run, worker = await started(engine, heartbeat=6), ScriptedWorker(engine)
        token, _ = await worker.take()

        for done in range(8):
            await pass_time(2)
            assert not (await worker.heartbeat(token, done)).stop
        assert (await run.describe()).pending[0].details is not None
        await in_time(worker.keep(token))

        assert isinstance(await failure_of(run), fusee.HeartbeatTimeout)


@with_manual_time
async def test_a_lost_attempt_is_offered_again_and_fails_after_three_losses():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)

        calls = [(await in_time(worker.take()))[1] for _ in range(3)]

        assert {(call["key"], call["attempt"]) for call in calls} == {("a/1/1", 1)}
        assert isinstance(await in_time(failure_of(run)), fusee.StepWorkerLost)


@with_manual_time
async def test_the_first_outcome_wins_if_a_lost_step_worker_comes_back():
    async with opened() as engine:
        run, first, second = await started(engine), *(ScriptedWorker(engine, n) for n in "12")
        old, _ = await first.take()
        new, _ = await in_time(second.take())

        assert await first.finish(old, value=[1.0]) == "recorded"

        assert await in_time(second.keep(new)) == [new]
        assert await second.finish(new, value=[2.0]) == "refused"
        assert await run.result() == [1.0]


@with_manual_time
async def test_a_partial_outcome_never_counts_unless_the_step_was_cancelled():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)

        for done in range(5):  # Giving back is no loss.
            token, call = await in_time(worker.take())
            assert await worker.finish(token, value=[], partial=True, details=done) == "refused"
        token, call = await in_time(worker.take())
        await worker.finish(token, value=[1.0])

        assert (call["attempt"], call["details"], await run.result()) == (1, 4, [1.0])


@with_manual_time
async def test_a_cancelled_step_is_asked_to_stop_and_its_real_outcome_counts():
    async with opened() as engine:
        run, worker = await engine.start(withdrawing, "a"), ScriptedWorker(engine)
        token, _ = await worker.take()

        await run.signal("stop", None)
        await run.describe()  # The request to stop is there before the poll.

        assert await worker.keep(token) == [token]
        assert await worker.finish(token, value=[0.5], partial=True) == "recorded"
        assert await run.result() == "[0.5]"


@with_manual_time
async def test_a_cancelled_step_that_is_given_back_has_no_value():
    async with opened() as engine:
        run, worker = await engine.start(withdrawing, "a"), ScriptedWorker(engine)
        token, _ = await worker.take()
        await run.signal("stop", None)
        await worker.keep(token)

        await worker.ask(report=StepReport(token, True, GIVEN_BACK))

        assert await run.result() == "cancelled"


@with_manual_time
async def test_null_in_an_optional_field_of_an_outcome_means_that_it_is_absent():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)
        token, _ = await worker.take()
        unset = ["type", "traceback", "non_retryable", "retry_after", "cause", "exception"]
        failure = {"message": "no GPU", **dict.fromkeys(unset)}

        await worker.finish(token, value=None, failure=failure, details=None, partial=None)

        error = await failure_of(run)
        assert (type(error), error.type, str(error)) == (fusee.StepFailed, "Error", "no GPU")


@with_manual_time
async def test_a_step_that_is_cancelled_while_it_waits_never_runs():
    async with opened() as engine:
        run, worker = await engine.start(withdrawing, "a"), ScriptedWorker(engine)
        await run.describe()

        await run.signal("stop", None)

        assert await run.result() == "cancelled"
        assert not (await in_time(worker.poll())).calls


@with_manual_time
async def test_a_paused_run_hands_out_no_step_and_a_terminated_one_takes_no_outcome():
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)

        await run.pause()
        assert not (await in_time(worker.poll())).calls
        await run.resume()
        token, _ = await worker.take()
        await run.terminate()

        assert await worker.keep(token) == [token]
        assert await worker.finish(token, value=[]) == "refused"


@pytest.mark.parametrize("end", ["timeout", "termination", "cancellation"])
@with_manual_time
async def test_a_step_worker_hears_that_an_attempt_has_ended_only_if_no_run_waits_for_it(end):
    async with opened() as engine:
        worker = ScriptedWorker(engine)
        run = await started(engine, **{"timeout": 1} if end == "timeout" else {})
        token, _ = await worker.take()

        if end != "timeout":
            await (run.terminate() if end == "termination" else run.cancel())
        await in_time(worker.keep(token))

        reply = await in_time(worker.poll(0, [token]))
        assert (reply.stop, reply.ended) == ([token], [] if end == "cancellation" else [token])


@with_manual_time
async def test_a_function_without_a_timeout_may_finish_after_its_run_has_completed():
    async with opened() as engine:
        run, worker = await engine.start(leaving, "a", {"on_cancel": "try"}), ScriptedWorker(engine)
        token, _ = await worker.take()

        await let_leave(run)

        for _ in range(5):
            await pass_time(1)
            assert not (await in_time(worker.poll(0, [token]))).ended
        assert await worker.keep(token) == [token]
        await in_time(worker.finish(token, value=[]))
        await in_time(until(engine.limits.list, lambda limits: not limits[0].in_use))


@pytest.mark.parametrize("on_cancel", ["try", "abandon"])
@with_manual_time
async def test_a_step_worker_hears_of_the_end_of_an_attempt_that_has_outlived_its_run(on_cancel):
    options = {"on_cancel": on_cancel, "timeout": 60}
    async with opened() as engine:
        run, worker = await engine.start(leaving, "a", options), ScriptedWorker(engine)
        token, _ = await worker.take()

        await let_leave(run)

        await in_time(until(lambda: worker.poll(0, [token]), lambda reply: reply.ended))


@with_manual_time
async def test_an_abandoned_local_function_returns_its_permit_at_its_timeout():
    async with opened() as engine:
        run = await engine.start(leaving, "a", {"on_cancel": "abandon", "timeout": 60}, False)
        await let_leave(run)
        assert [limit.in_use for limit in await engine.limits.list()] == [1]

        await pass_time(60)

        assert [limit.in_use for limit in await engine.limits.list()] == [0]


@with_manual_time
async def test_a_permit_returns_only_when_the_function_has_ended_not_at_its_timeout():
    async with opened() as engine:
        worker = ScriptedWorker(engine)
        await started(engine, "a", limited=True, timeout=1)
        token, _ = await worker.take()
        second = await started(engine, "b", limited=True)
        taking = asyncio.ensure_future(ScriptedWorker(engine, "other").take())

        await in_time(worker.keep(token))
        await pass_time(STEP_LEASE_S / 2)
        assert not taking.done()
        assert (await second.describe()).pending[0].waits_for_limits == ["one"]
        await worker.finish(token, value=[], partial=True)

        assert (await taking)[1]["key"] == "b/1/1"


@with_manual_time
async def test_a_reopened_engine_attaches_to_the_running_attempt_and_keeps_its_limit(tmp_path):
    async with opened(tmp_path) as engine:
        await started(engine, "z", limited=True)
        token, _ = await ScriptedWorker(engine).take()
        await started(engine, "a", limited=True)

    async with opened(tmp_path) as engine:
        worker = ScriptedWorker(engine)
        taking = asyncio.ensure_future(ScriptedWorker(engine, "other").take())
        await pass_time(STEP_LEASE_S / 2)  # The step worker needs a while to find the engine.
        keeping = asyncio.ensure_future(worker.keep(token))
        await pass_time(4 * STEP_LEASE_S)

        assert (taking.done(), keeping.done()) == (False, False)
        keeping.cancel()
        assert await worker.finish(token, value=[1.0]) == "recorded"
        assert await engine.get(embedding, "z").result() == [1.0]
        assert (await taking)[1]["key"] == "a/1/1"


@pytest.mark.parametrize("is_running", [True, False])
@with_manual_time
async def test_a_new_run_waits_for_the_permit_of_an_attempt_that_may_still_run(
    is_running, tmp_path
):
    async with opened(tmp_path) as engine:
        await started(engine, "old", limited=True)
        token, _ = await ScriptedWorker(engine).take()

    async with opened(tmp_path) as engine:
        await started(engine, "new", limited=True)
        worker = ScriptedWorker(engine)
        taking = asyncio.ensure_future(ScriptedWorker(engine, "other").take())
        await pass_time(STEP_LEASE_S / 2)
        assert not taking.done()
        if is_running:
            keeping = asyncio.ensure_future(worker.keep(token))
            await pass_time(2 * STEP_LEASE_S)
            assert not taking.done()
            keeping.cancel()
            assert await worker.finish(token, value=[1.0]) == "recorded"

        await in_time(taking)
        assert [limit.in_use for limit in await engine.limits.list()] == [1]


@with_manual_time
async def test_a_run_that_ends_before_its_step_worker_is_back_leaves_the_permit_taken(tmp_path):
    async with opened(tmp_path) as engine:
        await started(engine, limited=True)
        token, _ = await ScriptedWorker(engine).take()
    async with opened(tmp_path) as engine:
        run, worker = engine.get(embedding, "a"), ScriptedWorker(engine)
        await until(run.describe, lambda info: info.pending and info.pending[0].pool)
        await run.terminate()
        await started(engine, "b", limited=True)
        taking = asyncio.ensure_future(ScriptedWorker(engine, "other").take())

        await in_time(until(lambda: worker.poll(0, [token]), lambda reply: reply.ended))
        for _ in range(6):
            await in_time(worker.poll(0, [token]))

        assert not taking.done()
        assert await worker.finish(token, value=[]) == "refused"
        assert (await in_time(taking))[1]["key"] == "b/1/1"


@with_manual_time
async def test_a_pause_does_not_lose_a_cancelled_step_that_waits_for_a_new_broker(tmp_path):
    async with opened(tmp_path) as engine:
        await engine.start(withdrawing, "a")

    async with opened(tmp_path) as engine:
        run = engine.get(withdrawing, "a")
        await until(run.describe, lambda info: any(op.waits_for_pool for op in info.pending))
        await run.signal("stop", None)
        await pass_time(1)
        await run.pause()
        await run.resume()

        assert await in_time(run.result()) == "cancelled"


@with_manual_time
async def test_a_step_worker_can_start_a_completion_unless_that_has_timed_out():
    async with opened() as engine:
        late, worker = await engine.start(asking, "late", 0.05), ScriptedWorker(engine)
        await until(
            late.describe, lambda info: [op.name for op in info.pending] == ["never"], every_s=0.005
        )
        run = await engine.start(asking, "a", 3600)

        token, call = await in_time(worker.take())
        await worker.finish(token)
        await engine.complete(call["arguments"]["completion"]["token"], 7)

        assert (call["key"], await run.result()) == ("a/1/1", 7)


@with_manual_time
async def test_an_outcome_whose_key_is_missing_waits_and_does_not_fail_the_step(caplog):
    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)
        token, _ = await worker.take()
        outcome = encrypted(cipher_of([bytes(range(32))]), "outcome", token, b"{}")

        reply = await in_time(worker.ask(report=StepReport(token, True, outcome)))

        assert (reply.status, (await run.describe()).status) == ("pending", "running")
        assert "the outcome of step a/1/1 cannot be read here" in caplog.text


@with_manual_time
async def test_the_outcome_of_another_directorys_run_with_the_same_key_is_refused():
    async with opened() as engine:
        await started(engine)
        foreign, _ = await ScriptedWorker(engine).take()

    async with opened() as engine:
        run, worker = await started(engine), ScriptedWorker(engine)

        assert await in_time(worker.finish(foreign, value=[1.0])) == "refused"
        await worker.finish((await worker.take())[0], value=[2.0])
        assert await run.result() == [2.0]


@with_manual_time
async def test_attempts_beyond_the_bound_of_offers_wait_in_their_owner(monkeypatch):
    monkeypatch.setattr(pools, "OFFERS_MAX", 2)
    async with opened() as engine:
        run, worker = await engine.start(chain, "a", 5), ScriptedWorker(engine)

        for number in range(6):
            await worker.finish((await worker.take())[0], value=[number])

        assert await run.result() == [1, 2, 3, 4, 5]


def test_what_a_step_worker_could_not_call_is_refused_where_it_is_defined():
    class Model:
        def predict(self) -> None: ...

    with pytest.raises(TypeError, match="plain function"):
        fusee.step(pool="gpu")(Model().predict)
    with pytest.raises(TypeError, match="plain function"):
        fusee.sdk.step.spec_of(functools.partial(embed, size=3))
    with pytest.raises(ValueError, match="pool name"):
        fusee.remote_step("render", pool="")
