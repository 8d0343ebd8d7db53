"""A transactional step takes effect once, or not at all."""

import asyncio
import shutil
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count

import pytest

import fusee
from fusee import Context, Engine, Retry, WorkflowFailed
from tests.embed.streams.writing import RESTART, entries, out
from tests.encryption.canaries import KEY, OTHER_KEY, canaries_in, canary
from tests.integrations.apps import (
    DRIVERS,
    calling,
    needs_postgresql,
    open_app,
    with_each_driver,
    with_one_driver,
)
from tests.support.aio import in_loop, until


@dataclass
class Receipt:
    name: str
    at: datetime


def entering(app, calls, **options):
    @app.step(name="enter", **options)
    async def enter(sql, name: str) -> str:
        calls.append(name)
        await sql.enter(name)
        return f"{name} {len(calls)}"

    return enter


async def failure_of(call):
    with pytest.raises(WorkflowFailed) as failed:
        await call
    return failed.value.__cause__


async def copied_before_any_run(app, directory):
    """Return two copies of a directory that has a namespace. Their runs get the same keys."""
    workflow = calling(entering(app, []))
    async with Engine.open(directory / "one", workflows=[workflow]) as engine:
        await engine.run(workflow, "first", "first")
    app.query("DELETE FROM entries")
    return directory / "one", shutil.copytree(directory / "one", directory / "two")


@in_loop
async def test_a_transactional_start_function_answers(app):
    @app.step
    async def start(sql, completion: fusee.Completion[int]) -> fusee.Answer[int]:
        return fusee.Answer(1)

    @fusee.workflow
    async def order(ctx: Context) -> int:
        return await ctx.await_completion("number", int, start)

    async with Engine.open(":memory:", workflows=[order]) as engine:
        assert await engine.run(order, "a") == 1


@in_loop
async def test_a_repeated_call_returns_the_stored_result_with_its_type(app, tmp_path):
    calls = count(1)

    @app.step
    async def enter(sql, name: str) -> Receipt:
        await sql.enter(name)
        return Receipt(name, datetime(2030, 1, next(calls), tzinfo=UTC))

    @fusee.workflow
    async def order(ctx: Context) -> int:
        return (await ctx.step(enter, "a")).at.day

    for directory in await copied_before_any_run(app, tmp_path):
        async with Engine.open(directory, workflows=[order], strict=False) as engine:
            assert await engine.run(order, "a/1") == 1

    assert app.entries() == ["a"]


@with_one_driver
@in_loop
async def test_a_fresh_directory_finds_no_result_of_another(app):
    workflow = calling(entering(app, []))

    for number in (1, 2):
        async with Engine.open(":memory:", workflows=[workflow]) as engine:
            assert await engine.run(workflow, "a", "a") == f"a {number}"
            assert ([row.id async for row in engine.runs()], await engine.count()) == (["a"], 1)

    assert app.entries() == ["a", "a"]


@with_one_driver
@pytest.mark.parametrize(("name", "given"), [("enter", "b"), ("other", "a")])
@in_loop
async def test_a_key_with_another_input_or_step_fails_and_is_not_retried(
    app, tmp_path, name, given
):
    one, two = await copied_before_any_run(app, tmp_path)
    calls = []
    step = entering(app, calls, retry=Retry(None))
    async with Engine.open(one, workflows=[first := calling(step)]) as engine:
        await engine.run(first, "a", "a")

    async with Engine.open(two, workflows=[second := calling(step, name=name)]) as engine:
        error = await failure_of(engine.run(second, "a", given))

    assert "key a/1/1, but from another step or input" in str(error)
    assert calls == app.entries() == ["a"]


@with_one_driver
@in_loop
async def test_a_deploy_that_changes_the_arguments_still_finds_the_result(app, tmp_path):
    @dataclass
    class Old:
        cents: int

    @dataclass
    class New:
        cents: int
        currency: str = "EUR"

    def release(kind):
        async def enter(sql, price) -> str:
            await sql.enter(kind.__name__)
            return kind.__name__

        enter.__annotations__["price"] = kind
        step = app.step(enter)

        @fusee.workflow
        async def order(ctx: Context) -> str:
            return await ctx.options(retry=Retry(2, initial=0.001)).step(lost_once, kind(5))

        async def lost_once(price):
            """The first release commits, and is closed before it reports that."""
            value = await (step(price) if app.is_async else asyncio.to_thread(step, price))
            return value if kind is New else await asyncio.Event().wait()

        lost_once.__dict__.update(step.__dict__)
        return order

    async with Engine.open(tmp_path / "d", workflows=[old := release(Old)], drain=0) as engine:
        await engine.start(old, "a")
        await until(app.entries, every_s=0.02)

    async with Engine.open(tmp_path / "d", workflows=[new := release(New)]) as engine:
        assert await engine.get(new, "a").result() == "Old"
    assert app.entries() == ["Old"]


@in_loop
async def test_two_calls_with_one_key_overlap_and_both_return_one_result(app, tmp_path):
    one, two = await copied_before_any_run(app, tmp_path)
    calls, go = [], []

    @app.step
    async def enter(sql, name: str) -> int:
        calls.append(name)
        await sql.enter(name)
        await app.pause_until(lambda: go)
        return len(calls)

    workflow = calling(enter)
    async with (
        Engine.open(one, workflows=[workflow], strict=False) as old,
        Engine.open(two, workflows=[workflow], strict=False) as new,
    ):
        first = await old.start(workflow, "a", "a")
        await until(lambda: calls, every_s=0.02)
        second = await new.start(workflow, "a", "a")
        await until(lambda: new.runtime.runner.running, every_s=0.02)
        await asyncio.sleep(0.05)  # It usually waits for the key by now; the result is the same.
        go.append(True)

        assert [await first.result(), await second.result()] == [1, 1]
    assert app.entries() == ["a"]


@in_loop
async def test_a_step_that_raises_leaves_nothing_and_its_own_connection_error_is_its_failure(app):
    calls = []

    @app.step(retry=Retry(3, initial=0.001))
    async def enter(sql, name: str) -> None:
        calls.append(fusee.current_step().attempt)
        await sql.enter(f"{name}{len(calls)}")
        if len(calls) < 3:
            raise ConnectionError("the shop is down")

    async with Engine.open(":memory:", workflows=[workflow := calling(enter)]) as engine:
        assert await engine.run(workflow, "a", "a") is None

    assert (calls, app.entries()) == ([1, 2, 3], ["a3"])


@in_loop
async def test_a_result_that_cannot_be_stored_rolls_the_step_back(app):
    @app.step
    async def enter(sql, name: str) -> int:
        await sql.enter(name)
        return object()

    async with Engine.open(
        ":memory:", workflows=[workflow := calling(enter)], strict=False
    ) as engine:
        error = await failure_of(engine.run(workflow, "a", "a"))

    assert isinstance(error, fusee.EncodeError)
    assert app.entries() == app.query("SELECT * FROM fusee_results") == []


@in_loop
async def test_a_step_that_ends_after_its_timeout_is_rolled_back(app):
    is_late, ended = [], []

    @app.step(timeout=0.5)
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        await app.pause_until(lambda: is_late)

    async with Engine.open(":memory:", workflows=[workflow := calling(enter)]) as engine:
        ended.append(await failure_of(engine.run(workflow, "a", "a")))
        is_late.append(True)
        await until(lambda: not engine.runtime.runner.running, every_s=0.02)

    assert isinstance(ended[0], fusee.StepTimeout)
    assert app.entries() == []


@with_one_driver
@in_loop
async def test_a_retry_of_the_run_keeps_the_key_and_a_reset_gets_a_new_one(app):
    calls, lost = [], [ValueError("after the commit")]
    step = entering(app, calls)

    async def fails_after_the_commit(name: str) -> str:
        value = await (step(name) if app.is_async else asyncio.to_thread(step, name))
        if lost:
            raise lost.pop()
        return value

    fails_after_the_commit.__dict__.update(step.__dict__)
    workflow = calling(fails_after_the_commit)
    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        await failure_of(engine.run(workflow, "a", "a"))

        await engine.get(workflow, "a").retry()
        assert (await engine.get(workflow, "a").result(), app.entries()) == ("a 1", ["a"])

        await engine.get(workflow, "a").reset(to=1, repeat_effects=True)
        assert (await engine.get(workflow, "a").result(), app.entries()) == ("a 2", ["a", "a"])


@pytest.mark.parametrize("statement", ["COMMIT", "ROLLBACK"])
@in_loop
async def test_a_step_that_ends_its_own_transaction_is_never_applied_twice(app, statement):
    @app.step(retry=Retry(3, initial=0.001))
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        await sql(statement)
        if statement == "COMMIT":
            raise ValueError("and then it fails")

    async with Engine.open(":memory:", workflows=[workflow := calling(enter)]) as engine:
        error = await failure_of(engine.run(workflow, "a", "a"))

    if statement == "COMMIT":
        assert "has committed its transaction by itself" in str(error)
    assert app.entries() == (["a"] if statement == "COMMIT" else [])


@in_loop
async def test_only_its_own_step_can_call_a_transactional_function(app):
    inner = entering(app, [])

    async def plain(name: str) -> str:
        return await (inner(name) if app.is_async else asyncio.to_thread(inner, name))

    @app.step
    async def nested(sql, name: str) -> str:
        return await inner(name) if app.is_async else inner(name)

    for workflow, text in [
        (calling(plain), "only ctx.step"),
        (calling(nested), "only ctx.step"),
        (calling(inner, read_only=True), "cannot be read-only"),
    ]:
        async with Engine.open(":memory:", workflows=[workflow]) as engine:
            assert text in str(await failure_of(engine.run(workflow, "a", "a")))
    with pytest.raises(RuntimeError, match="only ctx.step"):
        await plain("a")
    assert app.entries() == []


@in_loop
async def test_missing_tables_are_named_with_the_remedy(app):
    app.query("DROP TABLE fusee_results")
    app.query("DROP TABLE fusee_outbox")
    remedy = "manage.py migrate" if app.flavour == "django" else "target_metadata"

    async with Engine.open(
        ":memory:", workflows=[workflow := calling(entering(app, []))]
    ) as engine:
        assert remedy in str(await failure_of(engine.run(workflow, "a", "a")))
        with pytest.raises(fusee.ConfigError, match=remedy):
            await app.transact(lambda sql: sql.start(workflow, "b", "b"))
        with pytest.raises(fusee.ConfigError, match=remedy):
            await app.db.relay(engine).__aenter__()


@with_one_driver
@in_loop
async def test_with_a_key_the_result_is_encrypted_and_survives_a_rotation(app, tmp_path):
    one, two = await copied_before_any_run(app, tmp_path)
    workflow = calling(entering(app, []))

    for directory, keys in ((one, [KEY]), (two, [OTHER_KEY, KEY])):
        async with Engine.open(directory, workflows=[workflow], key=keys, strict=False) as engine:
            assert await engine.run(workflow, "a", canary("x")) == f"{canary('x')} 1"

    assert len(rows := app.column("SELECT result FROM fusee_results")) == 2
    assert canaries_in(b"".join(rows)) == set()


@in_loop
async def test_many_steps_wait_for_the_database_and_for_their_limit(app):
    workflow = calling(entering(app, [], limit=fusee.Limit("database", 8)))

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        await asyncio.gather(*(engine.run(workflow, f"{n}", f"{n:02}") for n in range(16)))

    assert app.entries() == [f"{n:02}" for n in range(16)]


@needs_postgresql
@with_each_driver
@pytest.mark.parametrize("isolation_level", ["SERIALIZABLE", "READ COMMITTED"])
@in_loop
async def test_a_serialization_failure_or_a_deadlock_repeats_the_transaction(app, isolation_level):
    app.query("CREATE TABLE counts (id INT PRIMARY KEY, n INT)")
    app.query("INSERT INTO counts VALUES (0, 0), (1, 0)")
    other, calls = open_app(app.flavour, app.url, isolation_level=isolation_level), []

    @other.step
    async def add(sql, name: str) -> None:
        await sql("SET LOCAL deadlock_timeout = '20ms'")
        await sql(f"UPDATE counts SET n = n + 1 WHERE id = {name}")
        calls.append(name)
        await other.pause_until(lambda: len(calls) >= 2)
        await sql(f"UPDATE counts SET n = n + 1 WHERE id != {name}")

    async with Engine.open(":memory:", workflows=[workflow := calling(add)]) as engine:
        await asyncio.gather(engine.run(workflow, "0", "0"), engine.run(workflow, "1", "1"))
    other.close()

    assert len(calls) > 2
    assert app.column("SELECT n FROM counts") == [2, 2]


@needs_postgresql
@in_loop
async def test_an_error_of_the_commit_itself_is_the_failure_of_the_step(app):
    app.query("ALTER TABLE entries ADD UNIQUE (name) DEFERRABLE INITIALLY DEFERRED")
    app.query("INSERT INTO entries VALUES ('a')")
    calls = []

    async with Engine.open(":memory:", workflows=[one := calling(entering(app, calls))]) as engine:
        error = await failure_of(engine.run(one, "a", "a"))

    assert "duplicate key" in str(error)
    assert calls == app.entries() == ["a"]


@needs_postgresql
@with_each_driver
@pytest.mark.parametrize("has_committed", [True, False])
@in_loop
async def test_a_connection_that_is_lost_in_the_commit_leads_to_a_look_up(app, has_committed):
    url, cuts, calls = app.url, [], []

    async def forward(reader, writer, other):
        try:
            while data := await reader.read(65536):
                if b"COMMIT" in data and calls and not cuts and (writer is other) == has_committed:
                    cuts.append(data)
                    break
                writer.write(data)
        except ConnectionError:
            pass
        writer.close()

    async def proxy(reader, writer):
        tasks.append(asyncio.current_task())
        answers, requests = await asyncio.open_connection("127.0.0.1", port)
        await asyncio.gather(forward(reader, requests, writer), forward(answers, writer, writer))

    tasks, port = [], int(url.rpartition(":")[2].partition("/")[0])
    async with await asyncio.start_server(proxy, "127.0.0.1", 0) as server:
        own_port = server.sockets[0].getsockname()[1]
        behind = open_app(app.flavour, url.replace(f":{port}/", f":{own_port}/"))
        workflow = calling(entering(behind, calls))
        async with Engine.open(":memory:", workflows=[workflow]) as engine:
            result = await engine.run(workflow, "a", "a")
        behind.close()
        await asyncio.gather(*tasks)

    assert cuts
    assert (result, app.entries()) == ("a 1" if has_committed else "a 2", ["a"])


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_step_that_is_cancelled_during_its_commit_reports_what_has_happened(app):
    app.query(
        "CREATE FUNCTION slowly() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN"
        " BEGIN PERFORM pg_sleep(0.5); EXCEPTION WHEN query_canceled THEN END; RETURN NULL; END $$"
    )
    app.query(
        "CREATE CONSTRAINT TRIGGER slowly AFTER INSERT ON entries INITIALLY DEFERRED"
        " FOR EACH ROW EXECUTE FUNCTION slowly()"
    )
    step = entering(app, [])

    @fusee.workflow
    async def order(ctx: Context) -> str:
        entry = ctx.step(step, "a")
        await ctx.wait_for("cancel")
        entry.cancel()
        return await entry.outcome()

    committing = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    async with Engine.open(":memory:", workflows=[order]) as engine:
        run = await engine.start(order, "a")
        await until(lambda: app.query(committing) or app.entries(), every_s=0.02)
        await run.signal("cancel")

        assert (await run.result(), app.entries()) == ("a 1", ["a"])


@needs_postgresql
@with_one_driver
@in_loop
async def test_a_step_without_retries_waits_while_the_database_is_down(app, postgresql):
    apps = [open_app(driver, app.url) for driver in DRIVERS]
    steps = {one.flavour: entering(one, []) for one in apps}

    @fusee.workflow
    async def everywhere(ctx: Context) -> None:
        await asyncio.gather(*(ctx.step(step, name) for name, step in steps.items()))

    async with Engine.open(":memory:", workflows=[everywhere]) as engine:
        await engine.run(everywhere, "fills the pools")
        with postgresql.outage():
            run = await engine.start(everywhere, "a")
            await until(lambda: len(engine.runtime.runner.running) == len(steps), every_s=0.02)
            await asyncio.sleep(0.05)
        await run.result()
    for one in apps:
        one.close()

    assert app.entries() == sorted(DRIVERS * 2)


# ---------------------------------------------------------------- streams


@in_loop
async def test_a_call_that_a_conflict_repeats_first_marks_its_streams(app, caplog, monkeypatch):
    monkeypatch.setattr("fusee.integrations.steps.WARNING_TRIES", 1)

    class Conflict(Exception):
        sqlstate = "40001"

    calls = count(1)

    @app.step
    async def enter(sql, name: str) -> None:
        out.write_sync(call := next(calls))
        if call == 1:
            raise Conflict

    async with Engine.open(":memory:", workflows=[workflow := calling(enter)]) as engine:
        assert await entries(await engine.start(workflow, "a", "a")) == [1, RESTART, 2]
        assert "[transaction-retries]" in caplog.text


@with_one_driver
@in_loop
async def test_the_items_of_a_call_that_has_committed_stay_valid_when_its_result_is_found(app):
    @app.step
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        out.write_sync(name)

    async def lost_once(name: str) -> None:
        await (enter(name) if app.is_async else asyncio.to_thread(enter, name))
        if fusee.current_step().attempt == 1:
            raise ConnectionError

    lost_once.__dict__.update(enter.__dict__)
    workflow = calling(lost_once, retry=Retry(2, initial=0))
    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        assert await entries(await engine.start(workflow, "a", "a")) == ["a"]
    assert app.entries() == ["a"]


@in_loop
async def test_a_transaction_commits_only_after_its_items(app):
    @app.step
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        out.write_sync("too much for this engine")

    workflow = calling(enter)
    async with Engine.open(":memory:", workflows=[workflow], stream_bytes=10) as engine:
        error = await failure_of(engine.run(workflow, "a", "a"))
        await engine.runtime.runner.idle(600)

    assert (type(error), app.entries()) == (fusee.StreamLimitExceeded, [])
