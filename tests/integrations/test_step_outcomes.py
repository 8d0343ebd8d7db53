"""A transactional step is reported as done exactly if its writes are durably committed."""

import asyncio
import functools
import os
import signal
from contextlib import closing, contextmanager, suppress

import pytest
import sqlalchemy as sa

import fusee
from fusee import Context, Engine, Retry
from tests.encryption.canaries import KEY
from tests.integrations.apps import (
    ASYNC,
    DRIVERS,
    HAS_POSTGRESQL,
    calling,
    needs_postgresql,
    on_sqlite,
    open_app,
    plain_engine,
    settled,
    with_each_driver,
    with_one_driver,
)
from tests.integrations.test_steps import copied_before_any_run, entering, failure_of
from tests.support.aio import in_loop, until

ENDLESS = (
    "SELECT pg_sleep(3600)"
    if HAS_POSTGRESQL
    else "INSERT INTO entries WITH RECURSIVE up(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM up)"
    " SELECT n FROM up WHERE n < 0"
)


@contextmanager
def refusing_keys(app):
    """Fail each look-up with an error that does not pass by itself."""
    app.query("ALTER TABLE fusee_results RENAME COLUMN unused_us TO renamed")
    yield
    app.query("ALTER TABLE fusee_results RENAME COLUMN renamed TO unused_us")


async def reason_of(run, text="waits for its database"):
    async def reasons():
        return [one.last_error or "" for one in (await run.describe()).pending]

    return (await until(reasons, lambda found: found and text in found[0], every_s=0.01))[0]


async def interrupt_after_the_commit(app, directory, step):
    """Leave the run "a" open in a directory. Its step has committed, but has no outcome."""
    has_returned = asyncio.Event()  # A close within the driver's commit can leave a task behind.

    async def unreported(name: str) -> str:
        await (step(name) if app.is_async else asyncio.to_thread(step, name))
        has_returned.set()
        await asyncio.Event().wait()

    unreported.__dict__.update(step.__dict__)
    workflow = calling(unreported, name="enter", timeout="1h")
    async with Engine.open(directory, workflows=[workflow], drain=0) as engine:
        await engine.start(workflow, "a", "a")
        await has_returned.wait()
        assert app.entries()


@in_loop
async def test_an_error_of_the_look_up_leaves_the_step_pending_with_its_reason(app):
    workflow = calling(entering(app, []))

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        with refusing_keys(app):
            run = await engine.start(workflow, "a", "a")
            reason = await reason_of(run, "unused_us")

        assert reason.startswith("waits for its database: ")
        assert (await run.result(), app.entries()) == ("a 1", ["a"])


@with_one_driver
@in_loop
async def test_with_encryption_the_reason_quotes_no_message(app):
    workflow = calling(entering(app, []))

    async with Engine.open(":memory:", workflows=[workflow], key=KEY) as engine:
        with refusing_keys(app):
            reason = await reason_of(run := await engine.start(workflow, "a", "a"), "Error")
        await run.result()

    assert reason.endswith("42703" if HAS_POSTGRESQL else "SQLITE_ERROR")
    assert "unused_us" not in reason


@needs_postgresql
@with_each_driver
@pytest.mark.parametrize("setting", ["lock_timeout", "statement_timeout"])
@in_loop
async def test_a_timeout_of_the_database_does_not_fail_a_look_up(app, setting):
    workflow = calling(entering(app, []))
    app.query(f"ALTER DATABASE postgres SET {setting} = '500ms'")
    try:
        async with Engine.open(":memory:", workflows=[workflow]) as engine:
            with plain_engine(app.url).begin() as other:
                other.execute(sa.text("LOCK fusee_results"))
                await reason_of(run := await engine.start(workflow, "a", "a"), "timeout")

            assert (await run.result(), app.entries()) == ("a 1", ["a"])
    finally:
        app.query("ALTER DATABASE postgres RESET ALL")


@needs_postgresql
@in_loop
async def test_the_function_has_the_lock_timeout_of_the_application(app):
    @app.step
    async def show(sql, name: str) -> str:
        return (await sql("SHOW lock_timeout"))[0][0]

    async with Engine.open(":memory:", workflows=[workflow := calling(show)]) as engine:
        assert await engine.run(workflow, "a", "a") == "0"


@with_one_driver
@in_loop
async def test_a_timeout_ends_the_wait_of_a_step_that_nobody_has_called(app):
    workflow = calling(entering(app, []), timeout=0.05)

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        with refusing_keys(app):
            error = await failure_of(engine.run(workflow, "a", "a"))
        await engine.runtime.runner.idle(600)

    assert (type(error), app.entries()) == (fusee.StepTimeout, [])


@pytest.mark.parametrize("has_committed", [True, False])
@in_loop
async def test_a_timeout_waits_for_the_look_up_after_a_restart(app, tmp_path, has_committed):
    step = entering(app, [])
    await interrupt_after_the_commit(app, tmp_path / "d", step)
    if not has_committed:
        app.query("DELETE FROM entries")
        app.query("DELETE FROM fusee_results")
    engine = Engine.open(tmp_path / "d", workflows=[workflow := calling(step, timeout=0.2)])

    with refusing_keys(app):
        await engine.__aenter__()
        await reason_of(run := engine.get(workflow, "a"), "whether it has committed")
        await until(lambda: engine.runtime.runner.running[0].overdue, every_s=0.01)
    (outcome,) = await asyncio.gather(run.result(), return_exceptions=True)
    await engine.__aexit__(None, None, None)

    assert outcome == "a 1" if has_committed else type(outcome.__cause__) is fusee.StepTimeout
    assert app.entries() == ["a"] * has_committed


@with_one_driver  # An async driver may warn of a connection that it was opening at the close.
@pytest.mark.parametrize("has_committed", [True, False])
@in_loop
async def test_a_cancellation_waits_for_the_look_up_across_restarts(app, tmp_path, has_committed):
    step = entering(app, calls := [])
    await interrupt_after_the_commit(app, tmp_path / "d", step)
    if not has_committed:
        app.query("DELETE FROM entries")
        app.query("DELETE FROM fusee_results")

    @fusee.workflow(name="calling")
    async def workflow(ctx: Context, name: str) -> object:
        entry = ctx.step(step, name)
        with suppress(asyncio.CancelledError):
            await entry
        with suppress(fusee.StepCancelled):
            return await entry.outcome()

    with refusing_keys(app):
        for _ in range(2):
            async with Engine.open(tmp_path / "d", workflows=[workflow], drain=0) as engine:
                await reason_of(run := engine.get(workflow, "a"), "whether it has committed")
                await run.cancel()
                await reason_of(run, "whether it has committed")
    async with Engine.open(tmp_path / "d", workflows=[workflow]) as engine:
        result = await engine.get(workflow, "a").result()

    assert (result, calls) == ("a 1" if has_committed else None, ["a"])
    assert app.entries() == ["a"] * has_committed


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_timeout_during_the_commit_does_not_fail_the_step(app):
    at_commit(app, "entries", "PERFORM pg_advisory_xact_lock(1)")
    workflow = calling(entering(app, []), timeout="1h")

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        with plain_engine(app.url).begin() as other:
            other.execute(sa.text("SELECT pg_advisory_xact_lock(1)"))
            await reason_of(run := await engine.start(workflow, "a", "a"), "answered the commit")
            expire(engine)

        assert (await run.result(), app.entries()) == ("a 1", ["a"])


@with_one_driver
@in_loop
async def test_a_result_that_cannot_be_read_leaves_the_step_pending(app, tmp_path):
    await interrupt_after_the_commit(app, tmp_path / "d", step := entering(app, []))

    @app.step(name="enter")
    async def of_another_type(sql, name: str) -> list[int]:
        return []

    async with Engine.open(tmp_path / "d", workflows=[wrong := calling(of_another_type)]) as engine:
        await reason_of(engine.get(wrong, "a"), "DecodeError")
    async with Engine.open(tmp_path / "d", workflows=[right := calling(step)]) as engine:
        assert await engine.get(right, "a").result() == "a 1"


@with_one_driver
@in_loop
async def test_a_step_whose_right_to_act_has_ended_during_its_wait_is_not_called(app):
    workflow = calling(entering(app, calls := []))

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        log = engine.runtime.core.log
        with refusing_keys(app):
            await reason_of(run := await engine.start(workflow, "a", "a"))
            log.may_act_until_ns = 0
        await reason_of(run, "lost its quorum")
        assert calls == []
        del log.may_act_until_ns

        assert await run.result() == "a 1"


@with_one_driver
@in_loop
async def test_an_abandoned_step_goes_on_waiting_after_its_run(app):
    step = entering(app, [], on_cancel="abandon")

    async with Engine.open(":memory:", workflows=[workflow := calling(step)]) as engine:
        with refusing_keys(app):
            await reason_of(run := await engine.start(workflow, "a", "a"))
            await run.cancel()
            with pytest.raises(fusee.WorkflowCancelled):
                await run.result()
            await asyncio.sleep(0.1)  # It usually tries again by now; the result is the same.
        await engine.runtime.runner.idle(600)

    assert app.entries() == ["a"]


# ---------------------------------------------------------------- durability


def at_commit(app, table, statement, event="INSERT"):
    app.query(
        "CREATE FUNCTION at_commit() RETURNS trigger LANGUAGE plpgsql"
        f" AS $$ BEGIN {statement}; RETURN NULL; END $$"
    )
    app.query(
        f"CREATE CONSTRAINT TRIGGER at_commit AFTER {event} ON {table} INITIALLY DEFERRED"
        " FOR EACH ROW EXECUTE FUNCTION at_commit()"
    )


@needs_postgresql
@with_each_driver
@in_loop
async def test_the_commits_of_a_call_and_of_a_look_up_are_synchronous(app, tmp_path):
    one, two = await copied_before_any_run(app, tmp_path)
    note = "INSERT INTO entries VALUES (current_setting('synchronous_commit'))"
    at_commit(app, "fusee_results", note, "UPDATE")
    app.query("ALTER DATABASE postgres SET synchronous_commit = off")
    with closing(open_app(app.flavour, app.url)) as hasty:

        @hasty.step
        async def enter(sql, name: str) -> None:
            await sql("SET LOCAL synchronous_commit = off")

        for directory in (one, two):
            async with Engine.open(directory, workflows=[workflow := calling(enter)]) as engine:
                await engine.options(request_id="same").run(workflow, "a", "a")
    app.query("ALTER DATABASE postgres RESET ALL")

    assert app.entries() == ["on", "on"]


@on_sqlite
@in_loop
async def test_sqlite_flushes_a_step_and_then_gets_its_own_setting_back(app):
    if app.flavour == "django":
        from django.db import connections

        own = {"OPTIONS": {"init_command": "PRAGMA synchronous = OFF"}, "CONN_MAX_AGE": None}
        connections.settings[app.alias].update(own)
    else:
        pool = sa.AsyncAdaptedQueuePool if app.is_async else sa.QueuePool
        app = open_app(app.flavour, app.url, poolclass=pool)

        @sa.event.listens_for(getattr(app.engine, "sync_engine", app.engine), "connect")
        def hurry(connection, record):
            connection.cursor().execute("PRAGMA synchronous = OFF")

    async def level(sql, name: str = "") -> int:
        return (await sql("PRAGMA synchronous"))[0][0]

    def afterwards_in_django() -> int:
        return app._transact(level, app.db)

    @fusee.workflow
    async def order(ctx: Context) -> list[int]:
        inside = await ctx.step(step, "a")
        after = afterwards_in_django if app.flavour == "django" else afterwards
        return [inside, await ctx.step(after)]

    async def afterwards() -> int:
        level_now = await app.transact(level)
        await settled(app.engine.dispose())
        return level_now

    step = app.step(level)
    async with Engine.open(":memory:", workflows=[order], sync_threads=1) as engine:
        assert await engine.run(order, "a") == [3, 0]


# ---------------------------------------------------------------- timeouts and threads


def expire(engine):
    """Let the timeout of the only running attempt pass now."""
    runner = engine.runtime.runner
    (attempt,) = runner.running
    runner._timeouts._timed_out(attempt)


@with_each_driver
@in_loop
async def test_a_statement_that_outlasts_the_timeout_is_cancelled_for_the_next_attempt(app):
    calls = []

    @app.step(timeout="1h", retry=Retry(2, initial=0))
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        calls.append(name)
        if len(calls) == 1:
            with suppress(Exception):
                await sql(ENDLESS)
            await sql.enter("after the timeout")

    sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
    async with Engine.open(":memory:", workflows=[workflow := calling(enter)]) as engine:
        run = await engine.start(workflow, "a", "a")
        await until(lambda: app.query(sleeping) if HAS_POSTGRESQL else calls, every_s=0.01)
        await asyncio.sleep(0.05)  # SQLite's statement usually runs by now; the result is the same.
        expire(engine)
        await run.result()
        await engine.runtime.runner.idle(600)

    assert (calls, app.entries()) == (["a", "a"], ["a"])


@in_loop
async def test_steps_that_wait_for_their_database_leave_room_for_others(app):
    workflow = calling(entering(app, []))

    async def unrelated_async() -> None:
        await asyncio.sleep(0)

    def unrelated_sync() -> None: ...

    @fusee.workflow
    async def unrelated(ctx: Context) -> None:
        await asyncio.gather(ctx.step(unrelated_async), ctx.step(unrelated_sync))

    workflows = [workflow, unrelated]
    async with Engine.open(
        ":memory:", workflows=workflows, sync_threads=2, async_steps=2
    ) as engine:
        with refusing_keys(app):
            runs = [await engine.start(workflow, f"{n}", f"{n}") for n in range(9)]
            await engine.run(unrelated, "unrelated")
            for run in runs:
                await reason_of(run)
            running = len(engine.runtime.runner.running)
            await runs.pop().cancel()
        await asyncio.gather(*(run.result() for run in runs))

    assert (running, app.entries()) == (2, [f"{n}" for n in range(8)])


# ---------------------------------------------------------------- connections


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_read_only_connection_is_replaced(app):
    app = keeping_connections(app)
    workflow = calling(entering(app, []))
    admin = plain_engine(app.url).connect().execution_options(isolation_level="AUTOCOMMIT")

    async with Engine.open(":memory:", workflows=[workflow], sync_threads=1) as engine:
        with admin:
            admin.execute(sa.text("ALTER DATABASE postgres SET default_transaction_read_only = on"))
            await reason_of(run := await engine.start(workflow, "a", "a"), "read-only")
            admin.execute(sa.text("ALTER DATABASE postgres RESET ALL"))

        assert await run.result() == "a 1"
    await dispose(app)


@needs_postgresql
@pytest.mark.parametrize(
    ("app", "has_django_pool"),
    [*((one, False) for one in DRIVERS), ("django", True)],
    indirect=["app"],
)
@pytest.mark.slow
@in_loop
async def test_a_connection_that_stops_answering_is_replaced(app, has_django_pool, request):
    app = keeping_connections(app)
    if has_django_pool:
        from django.db import connections

        pool = {"min_size": 1, "max_size": 1}
        connections.settings[app.alias].update(CONN_MAX_AGE=0, OPTIONS={"pool": pool})
        request.addfinalizer(connections[app.alias].close_pool)

    @app.step
    async def backend(sql, name: str) -> int:
        return (await sql("SELECT pg_backend_pid()"))[0][0]

    workflow = calling(backend)
    async with Engine.open(":memory:", workflows=[workflow], sync_threads=1) as engine:
        os.kill(frozen := await engine.run(workflow, "a", "a"), signal.SIGSTOP)
        try:
            await reason_of(run := await engine.start(workflow, "b", "b"), "has not answered")
            assert await run.result() != frozen
        finally:
            os.kill(frozen, signal.SIGCONT)
    await dispose(app)


@pytest.mark.parametrize("app", [one for one in DRIVERS if one in ASYNC], indirect=True)
@in_loop
async def test_a_request_does_not_wait_for_a_connection_behind_all_steps(app):
    pool = {"poolclass": sa.AsyncAdaptedQueuePool, "pool_size": 1, "max_overflow": 0}
    app, calls = open_app(app.flavour, app.url, **pool), []
    workflow = calling(entering(app, calls))

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        await engine.run(workflow, "first", "first")
        async with app.engine.connect():
            runs = [await engine.start(workflow, f"{n}", f"{n}") for n in range(10)]
            await until(lambda: len(engine.runtime.runner.running) == len(runs))
            request = asyncio.ensure_future(app.engine.connect())
        connection = await request
        called = len(calls)
        await connection.close()
        await asyncio.gather(*(run.result() for run in runs))
    await dispose(app)

    assert called <= 2


def keeping_connections(app):
    """Return an application that keeps its connections, and tests each before it uses it."""
    if app.flavour != "django":
        pool = sa.AsyncAdaptedQueuePool if app.is_async else sa.QueuePool
        return open_app(app.flavour, app.url, poolclass=pool, pool_pre_ping=True)
    from django.db import connections

    connections.settings[app.alias].update(CONN_MAX_AGE=None, CONN_HEALTH_CHECKS=True)
    return app


async def dispose(app):
    if app.flavour != "django":
        await settled(app.engine.dispose())


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_session_that_the_server_ends_for_idleness_is_repeated(app):
    calls = []

    @app.step
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        calls.append((await sql("SELECT pg_backend_pid()"))[0][0])
        if len(calls) == 1:
            await sql("SET LOCAL idle_in_transaction_session_timeout = 1")
            alive = f"SELECT 1 FROM pg_stat_activity WHERE pid = {calls[0]}"
            await app.pause_until(lambda: not app.query(alive))

    async with Engine.open(":memory:", workflows=[workflow := calling(enter)]) as engine:
        await engine.run(workflow, "a", "a")

    assert (len(calls), app.entries()) == (2, ["a"])


@pytest.mark.parametrize("is_overdue", [False, True])
@in_loop
async def test_a_timeout_after_the_commit_reports_the_result(app, tmp_path, is_overdue, caplog):
    step, has_returned = entering(app, []), asyncio.Event()

    async def hanging(name: str) -> str:
        if is_overdue:
            await until(lambda: fusee.current_step().overdue, every_s=0.01)
        await (step(name) if app.is_async else asyncio.to_thread(step, name))
        has_returned.set()
        await asyncio.Event().wait()

    hanging.__dict__.update(step.__dict__)
    workflow = calling(hanging, name="enter", timeout=0.05 if is_overdue else "1h")
    if is_overdue:
        await interrupt_after_the_commit(app, tmp_path / "d", step)
    async with Engine.open(tmp_path / "d", workflows=[workflow]) as engine:
        if not is_overdue:
            await engine.start(workflow, "a", "a")
            await has_returned.wait()
            expire(engine)

        assert (await engine.get(workflow, "a").result(), app.entries()) == ("a 1", ["a"])
        await until(lambda: not engine.runtime.runner.running)
    assert caplog.text.count("but has committed") == 1
    assert "[timeout-after-commit]" in caplog.text


@in_loop
async def test_a_timeout_after_the_commit_waits_for_the_result_of_a_decorator(app, caplog):
    step, has_returned, may_end = entering(app, []), asyncio.Event(), asyncio.Event()

    @functools.wraps(step)
    async def shouting(name: str) -> str:
        result = await (step(name) if app.is_async else asyncio.to_thread(step, name))
        has_returned.set()
        await may_end.wait()
        return result.upper()

    workflow = calling(shouting, name="enter", timeout="1h")
    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        run = await engine.start(workflow, "a", "a")
        await has_returned.wait()
        expire(engine)
        may_end.set()

        assert await run.result() == "A 1"
    assert caplog.text.count("keeps waiting") == 1


@pytest.mark.parametrize("hangs", [1, 2])
@in_loop
async def test_a_decorator_that_hangs_after_the_commit_is_called_once_more(app, hangs):
    step, results = entering(app, []), []

    @functools.wraps(step)
    async def shouting(name: str) -> str:
        results.append(await (step(name) if app.is_async else asyncio.to_thread(step, name)))
        if len(results) <= hangs:
            await asyncio.Event().wait()
        return results[-1].upper()

    workflow = calling(shouting, name="enter", timeout="1h")
    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        run = await engine.start(workflow, "a", "a")
        for calls in range(1, hangs + 1):
            await until(lambda calls=calls: len(results) == calls, every_s=0.01)
            expire(engine)
            expire(engine)  # The grace period.

        if hangs == 1:
            assert await run.result() == "A 1"
        else:
            assert "It has committed" in str(await failure_of(run.result()))
    assert (results, app.entries()) == (["a 1", "a 1"], ["a"])
