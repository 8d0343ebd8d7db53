"""Starts and signals commit with the application's transaction, and a relay delivers them."""

import asyncio
import inspect
import logging
import subprocess
import sys
import textwrap
import time
from contextlib import suppress

import pytest
import sqlalchemy as sa
from msgspec.structs import replace

import fusee
from fusee import Context, Engine, SearchKey, Signal
from fusee.api.requests import StartRequest
from fusee.integrations.backlog import PAGE_ROWS, Backlog
from fusee.integrations.outbox import BATCH_ROWS_MAX, Batch
from tests.embed.hooks import tenants
from tests.encryption.canaries import KEY, OTHER_KEY, canaries_in, canary
from tests.integrations.apps import (
    needs_postgresql,
    on_sqlite,
    with_driver,
    with_each_driver,
    with_one_driver,
)
from tests.metrics.test_counters import measured, scraped
from tests.support.aio import in_loop, until
from tests.support.locked_store import locked_store

item = Signal[str]("item")
customer = SearchKey[str]("customer")
reports = fusee.Queue("reports", concurrency=1)
reported = []


@fusee.workflow
async def cart(ctx: Context, owner: str, size: int = 0) -> list[str]:
    return [owner] + [await ctx.wait_for(item) for _ in range(size)]


@fusee.workflow(queue=reports)
async def report(ctx: Context, text: str) -> None:
    await ctx.step(reported.append, text)


@fusee.workflow
async def unreleased(ctx: Context) -> str:
    return await ctx.wait_for(item)


def opened(**options):
    return Engine.open(":memory:", workflows=[cart], **options)


async def ids_in(engine):
    return sorted([row.id async for row in engine.runs()])


def rows_of(app):
    return app.query("SELECT workflow_id, is_refused, error FROM fusee_outbox ORDER BY id")


async def directly(work, *args):
    return await work(*args)


async def leased(app, lease="lease", until_us=2, backlog=None):
    """Return the batch that a relay takes when its clock shows 1."""
    outbox, batch = app.db._outbox, Batch(lease, 1, until_us)
    if due := await (backlog or Backlog(outbox, directly)).find_due(1, until_us - 1):
        await outbox.lease(batch, due)
    return batch


def copy_outbox(app):
    """Return a function that brings the present rows back, as if a relay had died before it could
    delete them."""
    app.query("CREATE TABLE copies AS SELECT * FROM fusee_outbox")
    app.query("UPDATE copies SET attempts = 1")
    return lambda: app.query("INSERT INTO fusee_outbox SELECT * FROM copies")


@in_loop
async def test_a_start_has_the_headers_of_its_transaction_and_not_those_of_the_relay(app):
    db = app.database(interceptors=tenants.INTERCEPTORS, key=KEY)
    with tenants.setting(tenants.tenant, canary("header")):
        await app.transact(lambda sql: sql.start(tenants.leaf, "a"), db)
    assert not canaries_in(bytes(app.column("SELECT request FROM fusee_outbox")[0]))

    with tenants.setting(tenants.tenant, "relay"):
        engine = Engine.open(
            ":memory:", workflows=[tenants.leaf], interceptors=tenants.INTERCEPTORS
        )
        async with engine, db.relay(engine) as relay:
            await relay.drain()

            assert await engine.get(tenants.leaf, "a").result() == canary("header")


@in_loop
async def test_only_a_transaction_that_commits_starts_and_signals(app):
    async def order(sql, name):
        await sql.enter(name)
        await sql.start(cart, name, name, 1)
        await sql.signal(name, item, "tea")
        if name == "undone":
            raise LookupError

    for name in ("done", "undone"):
        with suppress(LookupError):
            await app.transact(lambda sql, name=name: order(sql, name))
    async with opened() as engine, app.db.relay(engine):
        await until(lambda: not rows_of(app), every_s=0.02)

        assert await ids_in(engine) == app.entries() == ["done"]
        assert await engine.get(cart, "done").result() == ["done", "tea"]


@on_sqlite
@in_loop
async def test_a_relay_that_stops_lets_its_count_of_the_rows_end(app, monkeypatch):
    """The application then closes its connections, and one that is still in use would leak."""
    outbox, seen = type(app.db._outbox), []
    usage = outbox.usage

    async def slow_usage(*args):
        seen.append("began")
        await asyncio.sleep(0.2) if app.is_async else time.sleep(0.2)  # noqa: ASYNC251
        counted = await usage(*args)
        seen.append("ended")
        return counted

    monkeypatch.setattr(outbox, "usage", slow_usage)
    async with measured(opened()) as engine:
        async with app.db.relay(engine):
            await until(seen.copy, every_s=0.002)

        assert seen == ["began", "ended"]


@in_loop
async def test_a_transactional_step_can_write_to_the_outbox(app):
    @app.step
    async def place(sql) -> None:
        await sql.start(cart, "b", "from a step")

    @fusee.workflow
    async def first(ctx: Context) -> None:
        await ctx.step(place)

    async with Engine.open(":memory:", workflows=[first, cart]) as engine:
        await engine.run(first, "a")
        await app.db.relay(engine).drain()

        assert await engine.get(cart, "b").result() == ["from a step"]


@in_loop
async def test_several_relays_deliver_the_rows_of_each_id_once_and_in_order(app):
    words = [f"{n}" for n in range(BATCH_ROWS_MAX // 2)]

    async def fill(sql):
        for name in "abc":
            await sql.start(cart, name, name, len(words))
        for word in words:
            for name in "abc":
                await sql.signal(name, item, word)

    await app.transact(fill)
    async with opened() as engine, app.db.relay(engine), app.db.relay(engine), app.db.relay(engine):
        for name in "abc":
            await until(
                # On the loop, this query could wait for a lock that a relay needs the loop to free.
                lambda: asyncio.to_thread(rows_of, app),
                lambda rows, name=name: name not in {row[0] for row in rows},
                every_s=0.02,
            )
            assert await engine.get(cart, name).result() == [name, *words]


@with_one_driver
@in_loop
async def test_rows_that_are_delivered_again_change_nothing_even_if_the_id_has_a_new_run(app):
    await app.transact(lambda sql: sql.start(cart, "a", "first", 1, reuse="allow"))
    await app.transact(lambda sql: sql.signal("a", item, "tea"))
    bring_back = copy_outbox(app)
    async with opened() as engine:
        await app.db.relay(engine).drain()
        await engine.get(cart, "a").result()
        second = await engine.options(reuse="allow").start(cart, "a", "second", 1)

        bring_back()
        await app.db.relay(engine).drain()

        await second.signal(item, "milk")
        assert await second.result() == ["second", "milk"]
        assert (await ids_in(engine), rows_of(app)) == (["a", "a"], [])


@with_one_driver
@in_loop
async def test_a_leased_row_holds_back_only_its_own_id_until_the_lease_lapses(app):
    await app.transact(lambda sql: sql.start(cart, "a", "a", 1))
    in_a_minute_us = time.time_ns() // 1000 + 60_000_000
    outbox, dead = app.db._outbox, await leased(app, "a relay that dies", in_a_minute_us)
    await app.transact(lambda sql: sql.signal("a", item, "tea"))
    await app.transact(lambda sql: sql.start(cart, "b", "b"))

    async with opened() as engine, app.db.relay(engine, poll=0.01):
        await until(lambda: len(rows_of(app)) == 2, every_s=0.02)
        assert await ids_in(engine) == ["b"]

        app.query("UPDATE fusee_outbox SET due_us = 1")
        await until(lambda: not rows_of(app), every_s=0.02)
        assert await engine.get(cart, "a").result() == ["a", "tea"]

    # The dead relay wakes up, and a new row has got the ID of its row.
    await app.transact(lambda sql: sql.start(cart, "c", "c"))
    app.query(f"UPDATE fusee_outbox SET id = {dead.ids[0]}")
    dead.delivered = dead.ids
    await outbox.settle(dead)
    assert rows_of(app) == [("c", False, "")]


@with_each_driver
@pytest.mark.parametrize("has_failed", [False, True])
@in_loop
async def test_a_clock_that_was_ahead_does_not_hold_a_row_back(app, has_failed):
    await app.transact(lambda sql: sql.start(cart, "a", "a", 1))
    in_an_hour_us = time.time_ns() // 1000 + 3_600_000_000
    mark = "error = 'TimeoutError'" if has_failed else "lease = 'a relay that died'"
    app.query(f"UPDATE fusee_outbox SET due_us = {in_an_hour_us}, attempts = 1, {mark}")
    await app.transact(lambda sql: sql.signal("a", item, "tea"))

    async with opened() as engine, asyncio.timeout(60):
        await app.db.relay(engine).drain()

        assert rows_of(app) == []
        assert await engine.get(cart, "a").result() == ["a", "tea"]


@on_sqlite
@with_one_driver
@in_loop
async def test_a_batch_costs_the_same_behind_any_backlog_of_one_id(app):
    steps, costs = [], []
    count = lambda connection, _: connection.set_progress_handler(lambda: steps.append(1), 100)  # noqa: E731
    sa.event.listen(app.engine, "connect", count)
    await app.transact(lambda sql: sql.signal("a", item, "tea"))
    columns = "outbox, workflow_id, action, request, 0, 0, '', 0, '', false"

    for doublings in (10, 3):
        for _ in range(doublings):
            app.query(f"INSERT INTO fusee_outbox SELECT NULL, {columns} FROM fusee_outbox")
        steps.clear()
        await app.db._outbox.settle(batch := await leased(app))
        costs.append(len(steps))

    assert len(batch.rows) == BATCH_ROWS_MAX
    assert 0 < costs[1] < 1.2 * costs[0]


@needs_postgresql
@with_one_driver
@in_loop
async def test_a_row_that_commits_after_a_higher_one_is_delivered(app):
    written, go = [], []

    async def slow(sql):
        written.append(await sql.start(cart, "low", "low"))
        await app.pause_until(lambda: go)

    async with opened() as engine:
        committing = asyncio.create_task(app.transact(slow))
        await until(lambda: written, every_s=0.02)
        await app.transact(lambda sql: sql.start(cart, "high", "high"))
        async with app.db.relay(engine):
            await until(lambda: not rows_of(app), every_s=0.02)
            assert await ids_in(engine) == ["high"]

            go.append(True)
            await committing
            await until(lambda: not rows_of(app), every_s=0.02)
        assert await ids_in(engine) == ["high", "low"]


@in_loop
async def test_a_refused_row_is_kept_and_reported_and_blocks_nothing(app, caplog):
    async def write(sql):
        await sql.signal("a", item, "too early")
        await sql.start(cart, "a", "a", 1)
        await sql.start(cart, "a", "twice", 1)
        await sql.signal("a", item, "tea")

    await app.transact(write)
    async with opened() as engine:
        await app.db.relay(engine).drain()

        assert await engine.get(cart, "a").result() == ["a", "tea"]
    kept = [(is_refused, error.split(":")[0]) for _, is_refused, error in rows_of(app)]
    assert kept == [(True, "RunNotFound"), (True, "AlreadyRunning")]
    errors = [one.getMessage() for one in caplog.records if one.levelno == logging.ERROR]
    assert len(errors) == 2
    assert "(start cart for 'a') was refused, and is kept" in errors[1]


@with_one_driver
@in_loop
async def test_a_start_of_an_unknown_workflow_waits_for_a_deploy_and_keeps_its_place(app):
    await app.transact(lambda sql: sql.start(unreleased, "a"))
    await app.transact(lambda sql: sql.signal("a", item, "tea"))
    await app.transact(lambda sql: sql.start(cart, "b", "b"))
    async with opened() as engine:
        await app.db.relay(engine).drain()
        assert await ids_in(engine) == ["b"]
    assert [error.split(":")[0] for *_, error in rows_of(app)] == ["UnknownWorkflow", ""]

    async with Engine.open(":memory:", workflows=[unreleased]) as engine, app.db.relay(engine):
        await until(lambda: not rows_of(app), every_s=0.02)
        assert await engine.get(unreleased, "a").result() == "tea"


@in_loop
async def test_the_metrics_count_waiting_and_refused_rows_while_a_relay_runs(app):
    async def write(sql):
        await sql.signal("nobody", item, "tea")
        await sql.start(unreleased, "a")
        await sql.signal("a", item, "tea")

    def usage():
        found, names = scraped(engine), ("waiting_rows", "refused_rows", "oldest_row_age_seconds")
        return [found.get(f"fusee_outbox_{name}", outbox="default") for name in names]

    await app.transact(write)
    app.query("UPDATE fusee_outbox SET created_us = created_us - 3600000000")
    app.query("UPDATE fusee_outbox SET created_us = 0 WHERE workflow_id = 'nobody'")
    async with measured(opened()) as engine:
        await app.db.relay(engine).drain()
        async with app.db.relay(engine):
            await until(lambda: engine.runtime.measurements.outboxes, every_s=0.02)
            waiting, refused, age_s = usage()

        assert (waiting, refused, age_s // 3600) == (2, 1, 1)
        assert engine.runtime.measurements.outboxes == {}


@with_one_driver
@in_loop
async def test_a_relay_takes_only_the_rows_of_its_own_outbox(app):
    other = app.database(outbox="billing")
    await app.transact(lambda sql: sql.start(cart, "theirs", "a"), other)
    await app.transact(lambda sql: sql.start(cart, "ours", "a"))

    for db, wanted in ((app.db, "ours"), (other, "theirs")):
        async with opened() as engine:
            await db.relay(engine).drain()
            assert await ids_in(engine) == [wanted]


OPTIONS = [
    {"on_conflict": "use_existing", "reuse": "reject", "version": "1", "delay": "1h"},
    {"search": [customer.set("anna")], "timeout": "2h", "timeout_grace": 3, "memo": {"ticket": 7}},
    {"queue": reports.key("anna"), "priority": 5, "queue_timeout": "1h"},
    {"priority": 2, "wait_for_worker": False},
    {"debounce": "1h", "debounce_max": "2h"},
    {"headers": {"tenant": "acme"}},
    {},
]


@with_one_driver
@in_loop
async def test_every_option_gives_the_request_that_the_engine_would_send(app):
    names = {"self", "request_id"}.union(*OPTIONS)
    assert names == set(inspect.signature(Engine.options).parameters)
    sent = []

    async def note(handler, request):
        sent.append(replace(request, trace_context={}))
        return await handler(request)

    async with Engine.open(":memory:", workflows=[report]) as engine:
        engine.runtime.local.wrap(note, StartRequest)
        for name, options in zip("abcdefg", OPTIONS, strict=True):
            given = {"request_id": "mine", **options}
            await app.transact(lambda sql: sql.start(report, name, "anna", **given))  # noqa: B023
            await app.db.relay(engine).drain()
            await engine.options(**given).start(report, name, "anna")

    assert (len(sent), rows_of(app)) == (2 * len(OPTIONS), [])
    assert sent[::2] == sent[1::2]


@with_one_driver
@in_loop
async def test_starts_wait_in_their_queue_by_priority_and_are_debounced(app):
    async def write(sql):
        await sql.start(report, "low", "low")
        await sql.start(report, "high", "high", priority=5)
        for text in ("dra", "draf", "draft"):
            await sql.start(report, "debounced", text, debounce=0.001, priority=-1)
        await sql.start(report, "undeployed", "a", queue=fusee.Queue("undeployed"))

    async with Engine.open(":memory:", workflows=[report]) as engine:
        reported.clear()
        await engine.queues.pause("reports")
        await app.transact(write)
        await app.db.relay(engine).drain()
        await engine.queues.resume("reports")
        await until(lambda: "draft" in reported, every_s=0.02)

    assert reported == ["high", "low", "draft"]
    ((name, is_refused, error),) = rows_of(app)
    assert (name, is_refused) == ("undeployed", False)
    assert "there is no queue 'undeployed'" in error


@in_loop
async def test_the_name_of_a_queue_is_checked_against_those_that_a_relay_has_seen(app, monkeypatch):
    def start(name, queue):
        return app.transact(lambda sql: sql.start(cart, name, name, queue=queue))

    monkeypatch.setattr("fusee.sdk.queues.DEFINED_NAMES", set())  # As in a web tier.
    await start("before any relay", "reports")
    async with Engine.open(":memory:", workflows=[cart, report]) as engine, app.db.relay(engine):
        await until(
            lambda: app.query("SELECT * FROM fusee_results") and not rows_of(app), every_s=0.02
        )

    with pytest.raises(fusee.UnknownQueue, match=r"no queue 'exports' \(known: reports\)"):
        await start("unknown", "exports")
    await start("by name", "reports")
    await start("before its deploy", fusee.Queue("exports"))

    assert [name for name, *_ in rows_of(app)] == ["by name", "before its deploy"]


@with_one_driver
@in_loop
async def test_a_drain_publishes_the_queues_while_the_store_cannot_be_written(
    app, monkeypatch, tmp_path
):
    monkeypatch.setattr("fusee.sdk.queues.DEFINED_NAMES", set())  # As in a web tier.
    async with Engine.open(tmp_path / "engine", workflows=[cart, report]) as engine:
        with locked_store(tmp_path / "engine"):
            await app.db.relay(engine).drain()

    with pytest.raises(fusee.UnknownQueue, match=r"known: reports"):
        await app.transact(lambda sql: sql.start(cart, "unknown", "unknown", queue="exports"))


@in_loop
async def test_starts_of_one_key_join_their_queue_in_order_whatever_delays_them(app, monkeypatch):
    monkeypatch.setattr("fusee.integrations.outbox.BATCH_BYTES", 500)
    names = [f"run-{n}" for n in range(12)]
    troubles = {"run-1": fusee.Overloaded("full"), "run-5": None, "run-8": None}

    async def disturb(handler, request):
        if request.workflow_id in troubles:
            if error := troubles.pop(request.workflow_id):
                raise error
            await asyncio.sleep(0.05)
        return await handler(request)

    async def write(sql):
        await sql.start(unreleased, "stuck", queue=reports)
        for name in names:
            await sql.start(report, name, name)

    await app.transact(write)
    async with Engine.open(":memory:", workflows=[report]) as engine:
        reported.clear()
        engine.runtime.local.wrap(disturb, StartRequest)
        async with app.db.relay(engine, poll=0.01), app.db.relay(engine, poll=0.01):
            await until(lambda: len(reported) == len(names), every_s=0.02)

    assert reported == names


@with_one_driver
@in_loop
async def test_a_lane_that_waits_for_a_leased_row_holds_back_nothing_else(app):
    async def write(sql):
        for number in range(PAGE_ROWS + 5):
            await sql.start(report, f"run-{number}", "a")
        await sql.signal("run-0", item, "behind its start")
        await sql.start(report, "other key", "a", queue=reports.key("ben"))
        await sql.start(report, "other priority", "a", priority=1)
        await sql.start(cart, "no queue", "a")

    await app.transact(lambda sql: sql.start(report, "first", "a"))
    await leased(app, "another relay", until_us=10_000_000)
    await app.transact(write)
    batch = await leased(app)

    assert [row.workflow_id for row in batch.rows] == ["other key", "other priority", "no queue"]


@with_one_driver
@in_loop
async def test_bad_input_is_refused_before_a_row_is_written(app):
    for write, error in [
        (lambda sql: sql.start(cart, "a", 5), fusee.PayloadMismatch),
        (lambda sql: sql.start(cart, "", "a"), ValueError),
        (lambda sql: sql.start(cart, 7, "a"), TypeError),
        (lambda sql: sql.start("cart", "a", "a"), TypeError),
        (lambda sql: sql.start(cart, "a", "a", reuse="sometimes"), ValueError),
        (lambda sql: sql.start(cart, "a", "a", priority=1), fusee.UnknownQueue),
        (lambda sql: sql.start(report, "a", "a", priority=10**9), ValueError),
        (lambda sql: sql.start(cart, "a", "a", queue="reprots"), fusee.UnknownQueue),
        (lambda sql: sql.start(cart, "a", "a" * 2**20, debounce=1), fusee.PayloadTooLarge),
        (lambda sql: sql.signal("a", item, 5), fusee.EncodeError),
        (lambda sql: sql.signal("a", item, "tea", signal_id=""), ValueError),
    ]:

        async def catching(sql, write=write, error=error):
            with pytest.raises(error):
                await write(sql)

        await app.transact(catching)

    assert rows_of(app) == []


@with_one_driver
@in_loop
async def test_with_a_key_the_arguments_are_encrypted(app, caplog):
    async def write(sql):
        await sql.start(cart, "a", canary("input"), 1, memo={"note": canary("memo")})
        await sql.signal("a", item, canary("signal"))

    await app.transact(write, app.database(key=KEY))
    assert canaries_in(b"".join(app.column("SELECT request FROM fusee_outbox"))) == set()

    async with opened(key=[OTHER_KEY, KEY]) as engine:
        with pytest.raises(fusee.ConfigError, match=r"Database\(key=...\)"):
            app.db.relay(engine)
        await app.database(key=OTHER_KEY).relay(engine).drain()
        assert rows_of(app)[0][2].startswith("KeyMissing")

        await app.transact(lambda sql: sql.start(cart, "b", "from a process without the key"))
        async with app.database(key=[OTHER_KEY, KEY]).relay(engine):
            await until(lambda: not rows_of(app), every_s=0.02)
        assert await engine.get(cart, "a").result() == [canary("input"), canary("signal")]
    assert canaries_in(caplog.text) == set()
    assert "row 3 of fusee_outbox is not encrypted" in caplog.text
    assert "[outbox-row-not-encrypted]" in caplog.text


@pytest.mark.parametrize("app", ["django"], indirect=True)
def test_synchronous_code_starts_a_relay_that_ends_with_its_engine(app):
    asyncio.run(app.transact(lambda sql: sql.start(cart, "a", "anna")))

    engine = opened()
    with pytest.raises(fusee.EngineError, match="not open"):
        app.db.relay(engine).start()
    with engine:
        (relay := app.db.relay(engine)).start()
        asyncio.run(until(lambda: not rows_of(app), every_s=0.02))
        assert engine.sync.get(cart, "a").result() == ["anna"]
    relay.stop()

    assert relay._on_database._threads is relay._beside._threads is None


@with_one_driver
@pytest.mark.real
def test_a_forked_process_writes_rows_of_its_own_and_cannot_use_its_parents_relay(app):
    url = with_driver(app.url, app.flavour).render_as_string(hide_password=False)
    code = f"""
        import os, warnings, fusee, sqlalchemy
        from fusee.integrations.sqlalchemy import Database

        warnings.simplefilter("ignore")
        sql = sqlalchemy.create_engine({url!r})
        db = Database(sql)
        with fusee.Engine.open(":memory:", workflows=[]) as engine:
            relay = db.relay(engine)
            if child := os.fork():
                os.waitpid(child, 0)
            with sql.begin() as connection:
                db.signal(connection, "a", "go")
            if not child:
                try:
                    relay.start()
                except fusee.ForkedEngine:
                    print("refused", flush=True)
                relay.stop()
                os._exit(0)
    """

    printed = subprocess.check_output([sys.executable, "-c", textwrap.dedent(code)], text=True)

    assert printed == "refused\n"
    assert app.column("SELECT count(DISTINCT request) FROM fusee_outbox") == [2]


@with_one_driver
@in_loop
async def test_a_retried_signal_arrives_once_although_an_earlier_run_had_its_id(app):
    @fusee.workflow
    async def first_item(ctx: Context) -> str:
        return await ctx.wait_for(item)

    async def deliver_again():
        run = await engine.options(reuse="allow").start(first_item, "a")
        app.query("INSERT INTO fusee_outbox SELECT * FROM retried")
        await app.db.relay(engine).drain()
        with suppress(fusee.WorkflowFinished):
            await run.signal(item, "nothing")
        return await run.result()

    await app.transact(lambda sql: sql.signal("a", item, "new", signal_id="choice"))
    app.query("UPDATE fusee_outbox SET attempts = 1")
    app.query("CREATE TABLE retried AS SELECT * FROM fusee_outbox")
    app.query("DELETE FROM fusee_outbox")
    async with Engine.open(":memory:", workflows=[first_item]) as engine:
        earlier = await engine.start(first_item, "a")
        await earlier.signal(item, "old", signal_id="choice")
        await earlier.result()

        assert [await deliver_again(), await deliver_again()] == ["new", "nothing"]
