"""What a relay costs the application, and what it does when the database fails."""

import threading
from contextlib import closing, suppress

import pytest
import sqlalchemy as sa
from sqlalchemy.orm import Session

import fusee
from fusee import Context
from fusee.api.requests import StartRequest
from fusee.integrations.connection import Driver
from fusee.testing import Simulator
from tests.embed.group.test_calls import three
from tests.integrations.apps import (
    needs_postgresql,
    on_sqlite,
    open_app,
    plain_engine,
    with_each_driver,
    with_one_driver,
)
from tests.integrations.test_outbox import cart, ids_in, item, opened, rows_of
from tests.metrics.test_counters import measured, scraped
from tests.support.aio import in_loop, until

sent = []


@fusee.workflow(retention="5m")
async def mail(ctx: Context, text: str) -> None:
    await ctx.step(note, text)


@fusee.workflow(retention="5m")
async def inbox(ctx: Context) -> None:
    await ctx.step(note, await ctx.wait_for(item))


async def note(text: str) -> None:
    sent.append(text)


def statements_of(app):
    statements = []
    sa.event.listen(app.engine, "before_cursor_execute", lambda *given: statements.append(given[2]))
    return statements


# ---------------------------------------------------------------- the application's commits


@needs_postgresql
@with_one_driver
@in_loop
async def test_a_transaction_with_a_start_sends_no_notification(app):
    statements = statements_of(app)

    await app.transact(lambda sql: sql.start(cart, "a", "a"))

    assert len(rows_of(app)) == 1
    assert not [one for one in statements if "notify" in one.lower()]


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_relay_aborts_no_serializable_transaction(app):
    from fusee.integrations.sqlalchemy import Database

    own = plain_engine(app.url).execution_options(isolation_level="SERIALIZABLE")
    with closing(open_app(app.flavour, app.url, isolation_level="SERIALIZABLE")) as strict:
        async with opened() as engine:
            with own.begin() as first:
                first.execute(sa.text("SELECT * FROM entries"))
                with own.begin() as second:
                    second.execute(sa.text("INSERT INTO entries VALUES ('a')"))
                Database(own).start(first, cart, "a", "a")
                await strict.db.relay(engine).drain()

    assert len(rows_of(app)) == 1


@needs_postgresql
@pytest.mark.parametrize("driver", ["psycopg2", "psycopg", "psycopg_async", "asyncpg", "pg8000"])
@pytest.mark.parametrize(
    ("event", "statement", "level"),
    [
        ("checkout", "SET LOCAL search_path = own", "read committed"),
        ("connect", "SET search_path = own", "read committed"),
        ("checkout", "SELECT set_config('search_path', 'own', true)", "serializable"),
        ("connect", "SELECT set_config('search_path', 'own', false)", "serializable"),
    ],
)
@in_loop
async def test_a_relay_keeps_what_a_listener_has_set(url, driver, event, statement, level, caplog):
    with closing(open_app(driver, url, isolation_level="SERIALIZABLE")) as app:
        app.create_tables()
        app.query("DROP SCHEMA IF EXISTS own CASCADE; ALTER SCHEMA public RENAME TO own")
        app.query("CREATE SCHEMA public")

        @sa.event.listens_for(getattr(app.engine, "sync_engine", app.engine), event)
        def prepare(connection, *_):
            with closing(connection.cursor()) as cursor:
                cursor.execute(statement)

        async with app.db._driver.begin_for_relay() as connection:
            assert (await connection.execute("SHOW transaction_isolation")).rows[0][0] == level
        await app.transact(lambda sql: sql.start(mail, "a", "a"))
        async with fusee.Engine.open(":memory:", workflows=[mail]) as engine:
            await app.db.relay(engine).drain()
            await engine.get(mail, "a").result()

        assert (sent.pop(), app.column("SELECT id FROM own.fusee_outbox")) == ("a", [])
        app.query("DROP SCHEMA own CASCADE")
    assert caplog.text.count("may cause serialization failures") == (level == "serializable")
    assert ("[relay-isolation-level]" in caplog.text) == (level == "serializable")


@on_sqlite
@in_loop
async def test_a_write_wakes_the_relay_of_its_process(app):
    async with opened() as engine:
        relay = app.db.relay(engine, poll="1h")
        relay._pause_s = 3600  # As after hours without a row.
        async with relay:
            await until(lambda: relay._pause_s > 3600, every_s=0.02)

            await app.transact(lambda sql: sql.start(cart, "a", "a"), app.database())

            await until(lambda: not rows_of(app), every_s=0.02)


@needs_postgresql
@pytest.mark.parametrize("app", ["django"], indirect=True)
@in_loop
async def test_a_relay_keeps_its_connection_without_conn_max_age(app):
    from django.db.backends.signals import connection_created

    def count(connection, **_):
        threads.append(threading.current_thread())

    threads = []
    connection_created.connect(count)
    async with opened() as engine, app.db.relay(engine, poll=0.001) as relay:
        await until(lambda: relay._backlog._reads > 20, every_s=0.02)
        (thread,) = relay._on_database._threads._threads

    assert threads.count(thread) == 2  # The first has checked that the tables exist.


# ---------------------------------------------------------------- schemas and roles

TENANT = """
    DROP SCHEMA IF EXISTS acme, mapped CASCADE; DROP ROLE IF EXISTS tenant; CREATE ROLE tenant;
    CREATE SCHEMA mapped; CREATE SCHEMA acme AUTHORIZATION tenant"""
SCOPE = "SELECT current_setting('search_path'), current_setting('role')"


@needs_postgresql
@with_each_driver
@pytest.mark.parametrize(
    "settings", [["search_path = acme"], ["ROLE tenant"], ["search_path = acme", "ROLE tenant"]]
)
@in_loop
async def test_a_tenants_transaction_writes_rows_and_keeps_its_settings(app, settings):
    async def write(sql):
        for setting in settings:
            await sql(f"SET LOCAL {setting}")
        before = await sql(SCOPE)
        await sql.start(cart, "a", "a", 1)
        await sql.signal("a", item, "tea")
        with pytest.raises(fusee.UnknownQueue):
            await sql.start(cart, "b", "b", queue="reprots")
        assert await sql(SCOPE) == before

    app.query(TENANT)
    await app.transact(write)
    async with opened() as engine:
        await app.db.relay(engine).drain()

        assert await engine.get(cart, "a").result() == ["a", "tea"]


@needs_postgresql
@with_one_driver
@pytest.mark.parametrize("role", ["NONE", "tenant"])
@in_loop
async def test_the_outbox_is_in_the_schema_to_which_the_databases_engine_maps_it(app, role):
    from fusee.integrations.sqlalchemy import Database, metadata

    app.query(TENANT)
    mapped = app.engine.execution_options(schema_translate_map={None: "mapped"})
    of_tenant = app.engine.execution_options(schema_translate_map={None: "acme"})

    for db, name in ((app.db, "public"), (Database(mapped), "mapped")):
        if name == "mapped":
            metadata.drop_all(app.engine)
            metadata.create_all(mapped)
        with Session(of_tenant) as session, session.begin():
            session.execute(sa.text(f"SET LOCAL ROLE {role}"))
            db.start(session, cart, name, name)
        assert app.column(f"SELECT workflow_id FROM {name}.fusee_outbox") == [name]
        async with opened() as engine:
            await db.relay(engine).drain()
            assert await ids_in(engine) == [name]


# ---------------------------------------------------------------- durability


@with_one_driver
@in_loop
async def test_a_row_is_leased_by_a_durable_commit_whatever_the_application_has_set(app):
    def set_up(connection, _):
        cursor = connection.cursor()
        cursor.execute(
            "SET synchronous_commit = off" if is_postgresql else "PRAGMA synchronous = 0"
        )
        connection.commit()

    def check(connection, cursor, statement, *_):
        if "attempts + 1" in statement:
            cursor = cursor.connection.cursor()
            cursor.execute("SHOW synchronous_commit" if is_postgresql else "PRAGMA synchronous")
            settings.append(cursor.fetchone()[0])

    settings, is_postgresql = [], app.engine.dialect.name == "postgresql"
    sa.event.listen(app.engine, "connect", set_up)
    sa.event.listen(app.engine, "after_cursor_execute", check)
    await app.transact(lambda sql: sql.start(cart, "a", "a"))

    async with opened() as engine:
        await app.db.relay(engine).drain()

    assert settings == ["on" if is_postgresql else 3]


# ---------------------------------------------------------------- rows that outlive their runs


class Outage:
    """A database that fails whenever a relay deletes a row, until `end`."""

    def __init__(self, app):
        self._engine = app.engine
        sa.event.listen(app.engine, "before_cursor_execute", self._fail)
        sent.clear()

    def _fail(self, connection, cursor, statement, *_):
        if statement.startswith("DELETE FROM fusee_outbox"):
            raise ConnectionError

    async def interrupt(self, sim, db):
        with suppress(ConnectionError):
            await sim.deliver(db)
        sa.event.remove(self._engine, "before_cursor_execute", self._fail)


def write(app, function, *args, **options):
    with app.engine.begin() as connection:
        getattr(app.db.options(**options), function)(connection, *args)


def errors_of(app):
    return [(is_refused, error.partition(":")[0]) for _, is_refused, error in rows_of(app)]


@on_sqlite
@with_one_driver
@pytest.mark.parametrize(("outage", "left"), [("2m", []), ("10m", [(True, "MayBeDelivered")])])
def test_a_start_that_may_have_outlived_its_run_is_left_to_an_operator(app, outage, left):
    async def scenario(sim):
        await Outage(app).interrupt(sim, app.db)
        await sim.advance(outage)
        await sim.deliver(app.db)
        await sim.advance("1s")
        assert (sent, errors_of(app)) == (["once"], left)

        app.query("UPDATE fusee_outbox SET is_refused = false")
        await sim.deliver(app.db)
        await sim.advance("1s")

    write(app, "start", mail, "a", "once")
    Simulator([mail], seed=1).run(scenario)

    assert (sent, errors_of(app)) == (["once"], [(True, "AlreadyFinished")] * len(left))


@on_sqlite
@with_one_driver
def test_an_unsent_start_that_is_refused_for_an_expired_run_can_be_delivered(app):
    async def scenario(sim):
        await sim.engine.run(mail, "a", "earlier")
        await sim.advance("10m")
        write(app, "start", mail, "a", "later")
        app.query("UPDATE fusee_outbox SET attempts = 1, created_us = 0")  # Its relay has died.
        await sim.deliver(app.db)
        assert (sent, errors_of(app)) == (["earlier"], [(True, "MayBeDelivered")])

        app.query("UPDATE fusee_outbox SET is_refused = false")
        await sim.deliver(app.db)
        await sim.advance("1s")

    sent.clear()
    Simulator([mail], seed=1).run(scenario)

    assert (sent, rows_of(app)) == (["earlier", "later"], [])


@on_sqlite
@with_one_driver
@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_start_that_has_reached_a_deleted_run_is_not_repeated(app, is_deleted):
    async def scenario(sim):
        await Outage(app).interrupt(sim, app.db)
        await sim.advance("2m")
        if is_deleted:
            await sim.engine.delete("a")
        await sim.deliver(app.db)
        await sim.advance("1s")

    write(app, "start", mail, "a", "once")
    Simulator([mail], seed=1).run(scenario)

    assert (sent, errors_of(app)) == (["once"], [(True, "AlreadyFinished")] * is_deleted)


@on_sqlite
@with_one_driver
@in_loop
async def test_a_request_id_sends_the_signal_of_each_name_once(app):
    @fusee.workflow
    async def reads(ctx: Context) -> list[str]:
        return [await ctx.wait_for(name) for name in ("paid", "packed", "paid")]

    once = app.db.options(request_id="r")
    async with fusee.Engine.open(":memory:", workflows=[reads]) as engine:
        run = await engine.start(reads, "a")
        with app.engine.begin() as connection:
            for name in ("paid", "packed", "paid"):
                once.signal(connection, "a", name, "first")
            app.db.signal(connection, "a", "paid", "second")

        await app.db.relay(engine).drain()

        assert await run.result() == ["first", "first", "second"]


@on_sqlite
@with_one_driver
def test_a_signal_that_may_have_outlived_its_run_does_not_reach_the_next_one(app):
    async def scenario(sim):
        await sim.engine.start(inbox, "a")
        await Outage(app).interrupt(sim, app.db)
        await sim.advance("10m")
        await sim.engine.start(inbox, "a")
        await sim.deliver(app.db)
        await sim.advance("1s")

    write(app, "signal", "a", item, "once")
    Simulator([inbox], seed=1).run(scenario)

    assert (sent, errors_of(app)) == (["once"], [(True, "MayBeDelivered")])


@on_sqlite
@with_one_driver
def test_a_start_that_has_joined_a_run_starts_no_other_when_it_is_repeated(app):
    async def scenario(sim):
        await sim.engine.start(inbox, "a")
        await Outage(app).interrupt(sim, app.db)
        await sim.advance("1m")
        await sim.deliver(app.db)
        await sim.advance("1s")
        return await ids_in(sim.engine)

    write(app, "start", inbox, "a", on_conflict="use_existing", reuse="allow")
    write(app, "signal", "a", item, "once")

    assert Simulator([inbox], seed=1).run(scenario) == ["a"]
    assert (sent, rows_of(app)) == (["once"], [])


@on_sqlite
@with_one_driver
def test_a_row_that_has_only_waited_or_whose_run_is_kept_needs_no_operator(app):
    async def scenario(sim):
        await sim.engine.run(mail, "expired", "before")
        write(app, "start", inbox, "open")
        await Outage(app).interrupt(sim, app.db)
        write(app, "start", mail, "expired", "after")
        waited = "attempts = 9, created_us = 0, error = 'UnknownWorkflow: mail'"
        app.query(f"UPDATE fusee_outbox SET {waited} WHERE workflow_id = 'expired'")
        await sim.advance("1h")
        await sim.deliver(app.db)
        await sim.advance("1s")

    Simulator([mail, inbox], seed=1).run(scenario)

    assert (sent, rows_of(app)) == (["after"], [])


@with_one_driver
@in_loop
async def test_a_row_remembers_an_unknown_outcome_through_later_errors(app):
    errors = [fusee.NoQuorum("1"), fusee.OutcomeUnknown("2", ""), fusee.NoQuorum("3")]

    async def fail(handler, request):
        raise errors.pop(0)

    await app.transact(lambda sql: sql.start(cart, "a", "a"))
    marks = []
    async with opened() as engine:
        engine.runtime.local.wrap(fail, StartRequest)
        while errors:
            app.query("UPDATE fusee_outbox SET due_us = 0")
            relay = app.db.relay(engine)
            await relay._deliver_batch(relay._backlog)
            relay._close_threads()
            marks.append(rows_of(app)[0][2].partition("; it may have arrived after ")[2])

    assert marks[0] == ""
    assert marks[1] == marks[2] != ""


# ---------------------------------------------------------------- debounced rows


@on_sqlite
@with_one_driver
@in_loop
async def test_the_debounced_rows_of_an_id_share_a_batch(app):
    async def save(sql):
        for number in range(20):
            await sql.start(mail, "a", f"{number}", debounce="1h")

    await app.transact(save)
    statements = statements_of(app)
    async with three(mail) as (_, (primary, *_)):
        await app.db.relay(primary.engine).drain()

    assert rows_of(app) == []
    assert sum(one.startswith("DELETE FROM fusee_outbox") for one in statements) == 1


@on_sqlite
@with_one_driver
def test_debounced_rows_that_are_delivered_again_much_later_bring_no_old_input_back(app):
    @fusee.workflow
    async def index(ctx: Context, text: str) -> None:
        await ctx.step(note, text)

    async def scenario(sim):
        await Outage(app).interrupt(sim, app.db)
        await sim.advance("1m")
        await sim.engine.options(debounce="1s").start(index, "a", "newest")
        await sim.advance("1h")
        await sim.deliver(app.db)
        await sim.advance("1m")

    for text in ("first", "second", "third"):
        write(app, "start", index, "a", text, debounce="30s")
    Simulator([index], seed=1).run(scenario)

    assert (sent, rows_of(app)) == (["third", "newest"], [])


# ---------------------------------------------------------------- a database that does not answer


@needs_postgresql
@in_loop
async def test_a_relay_abandons_a_connect_that_hangs_and_its_metric_shows_the_delay(
    app, monkeypatch, caplog
):
    def begin(driver, **options):
        return Hanging() if is_down else usual(driver, **options)

    class Hanging:
        async def __aenter__(self):
            await app.pause_until(lambda: has_ended)
            raise ConnectionError

        async def __aexit__(self, *_): ...

    def age_s():
        return scraped(engine).get("fusee_outbox_oldest_row_age_seconds", outbox="default")

    usual, is_down, has_ended = Driver.begin, False, False
    monkeypatch.setattr(Driver, "begin", begin)
    monkeypatch.setattr("fusee.integrations.relay.REPORT_S", 0.1)
    async with measured(opened()) as engine, app.db.relay(engine, lease=1) as relay:
        await until(lambda: engine.runtime.measurements.outboxes, every_s=0.02)
        is_down, relay._on_database._limit_s = True, 0.2
        await until(lambda: age_s() and "has not answered for 0.2 s" in caplog.text, every_s=0.02)

        # The end of the relay would cancel a report's connect, which asyncpg logs as an error.
        monkeypatch.setattr("fusee.integrations.relay.REPORT_S", 3600)
        is_down, relay._on_database._limit_s = False, 60
        await app.transact(lambda sql: sql.start(cart, "a", "a"))
        await until(lambda: not rows_of(app), every_s=0.02)
        has_ended = True
