"""What is particular to SQLAlchemy, Alembic and Django, and users' tests in the simulator."""

import asyncio
import subprocess
import sys
from contextlib import closing, suppress

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine
from sqlalchemy.orm import DeclarativeBase, Mapped, mapped_column, scoped_session, sessionmaker

import fusee
from fusee import Context, Engine
from fusee.integrations.sqlalchemy import Database, metadata
from fusee.testing import Faults, Simulator
from tests.encryption.canaries import KEY
from tests.integrations.apps import (
    DRIVERS,
    FLAVOURS,
    SYNC,
    calling,
    django_database,
    on_sqlite,
    open_app,
    plain_engine,
    settled,
    with_driver,
    with_one_driver,
)
from tests.integrations.test_steps import entering, failure_of
from tests.support import children
from tests.support.aio import in_loop

with_sqlalchemy = pytest.mark.parametrize("app", FLAVOURS[:2], indirect=True)
with_each_sqlalchemy_driver = pytest.mark.parametrize(
    "app", [one for one in DRIVERS if one != "django"], indirect=True
)
with_django = pytest.mark.parametrize("app", ["django"], indirect=True)


class Base(DeclarativeBase):
    pass


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(primary_key=True)


async def run_once(step, **settings):
    async with Engine.open(":memory:", workflows=[workflow := calling(step)], **settings) as engine:
        return await engine.run(workflow, "a", "a")


def test_the_core_imports_neither_the_integrations_nor_their_libraries():
    code = "import sys, fusee, fusee.testing, fusee.cli.main; print(*sys.modules)"

    loaded = subprocess.check_output([sys.executable, "-c", code], text=True).split()

    assert not {"fusee.integrations", "sqlalchemy", "django"} & set(loaded)


# ---------------------------------------------------------------- SQLAlchemy


@with_sqlalchemy
@pytest.mark.parametrize("fails", [False, True])
@in_loop
async def test_the_commits_and_rollbacks_of_a_session_stay_inside_its_step(app, fails):
    @app.step
    async def enter(sql, name: str) -> None:
        await sql.enter("committed")
        await settled(sql.session.commit())
        await sql.enter("rolled back")
        await settled(sql.session.rollback())
        await sql.enter("last")
        if fails:
            raise ValueError

    await (failure_of(run_once(enter)) if fails else run_once(enter))

    assert app.entries() == ([] if fails else ["committed", "last"])


@with_one_driver
@in_loop
async def test_objects_are_flushed_before_the_result_is_stored(app):
    Base.metadata.create_all(app.engine)
    db = app.database(sessions=sessionmaker(info={"mine": True}))

    @db.step
    def place(session, name: str) -> bool:
        session.add(Order())
        return session.info["mine"]

    assert await run_once(place) is True
    assert app.column("SELECT id FROM orders") == [1]


@with_sqlalchemy
@in_loop
async def test_an_engine_in_autocommit_mode_is_refused(app):
    with closing(open_app(app.flavour, app.url, isolation_level="AUTOCOMMIT")) as other:
        error = await failure_of(run_once(entering(other, [])))

    assert "not in autocommit mode" in str(error)
    assert app.entries() == app.query("SELECT * FROM fusee_results") == []


@with_each_sqlalchemy_driver
@in_loop
async def test_a_start_in_autocommit_mode_is_refused(app):
    with (
        closing(open_app(app.flavour, app.url, isolation_level="AUTOCOMMIT")) as other,
        pytest.raises(fusee.ConfigError, match="not in autocommit mode"),
    ):
        await other.transact(lambda sql: sql.start(calling(len), "a", "a"))

    assert app.query("SELECT id FROM fusee_outbox") == []


@with_each_sqlalchemy_driver
@pytest.mark.parametrize("commits", [False, True])
@in_loop
async def test_a_start_through_a_connection_commits_with_it(app, commits):
    connection = await settled(app.engine.connect())
    await settled(app.db.start(connection, calling(len), "a", "a"))
    await settled(connection.commit() if commits else connection.rollback())
    await settled(connection.close())

    assert app.column("SELECT workflow_id FROM fusee_outbox") == ["a"] * commits


@with_sqlalchemy
@pytest.mark.parametrize("commits", [False, True])
@in_loop
async def test_a_start_in_a_first_savepoint_waits_for_the_transaction(app, commits):
    async def place(sql):
        savepoint = await settled(sql.session.begin_nested())
        await sql.start(calling(len), "a", "a")
        await settled(savepoint.commit())
        await sql.enter("order")
        if not commits:
            raise KeyError

    with suppress(KeyError):
        await app.transact(place)

    assert app.entries() == ["order"] * commits
    assert app.column("SELECT workflow_id FROM fusee_outbox") == ["a"] * commits


@with_sqlalchemy
@in_loop
async def test_a_session_that_ignores_the_steps_connection_is_refused(app):
    Base.metadata.create_all(plain_engine(app.url))
    maker = async_sessionmaker if app.is_async else sessionmaker
    app.db = app.database(sessions=maker(binds={Base: app.engine.execution_options(other=True)}))

    @app.step
    async def place(sql, name: str) -> None:
        sql.session.add(Order())

    assert "a connection of its own" in str(await failure_of(run_once(place)))
    assert app.column("SELECT id FROM orders") == []


@with_sqlalchemy
@pytest.mark.parametrize("depth", [1, 2])
@pytest.mark.parametrize("is_scoped", [False, True])
@in_loop
async def test_a_step_works_on_an_engine_from_execution_options(app, depth, is_scoped):
    engine, sessions = app.engine, None
    for number in range(depth):
        engine = engine.execution_options(number=number)
    if is_scoped and app.is_async:
        sessions = async_scoped_session(async_sessionmaker(engine), asyncio.current_task)
    elif is_scoped:
        sessions = scoped_session(sessionmaker(engine))
    app.db = Database(engine, sessions=sessions, join_scoped_session=is_scoped)

    await run_once(entering(app, []))

    assert app.entries() == ["a"]


@with_one_driver
@in_loop
async def test_a_scoped_session_serves_several_steps_of_one_thread(app):
    app.db = app.database(sessions=scoped_session(sessionmaker(), scopefunc=lambda: 1))

    for _ in range(2):
        await run_once(entering(app, []))

    assert app.entries() == ["a", "a"]


@pytest.mark.parametrize(
    "create",
    [
        lambda: sa.create_engine("sqlite://"),
        lambda: sa.create_engine("sqlite://", poolclass=sa.StaticPool),
        lambda: create_async_engine("sqlite+aiosqlite://"),
    ],
    ids=["a database for each thread", "one connection", "one async connection"],
)
@in_loop
async def test_a_pool_that_cannot_isolate_transactions_is_refused(create):
    db = Database(create())

    async with Engine.open(":memory:", workflows=[calling(len)]) as engine:
        with pytest.raises(fusee.ConfigError, match="a file instead of memory"):
            await db.relay(engine).drain()


@on_sqlite
@with_one_driver
@in_loop
async def test_an_engine_that_emits_its_own_begin_works(app):
    @sa.event.listens_for(app.engine, "connect")
    def leave_transactions_alone(connection, record):
        connection.isolation_level = None

    sa.event.listen(app.engine, "begin", lambda connection: connection.exec_driver_sql("BEGIN"))

    assert (await run_once(entering(app, [])), app.entries()) == ("a 1", ["a"])
    with app.engine.connect() as connection:
        app.db.signal(connection, "a", "go")
    assert app.query("SELECT id FROM fusee_outbox") == []


@on_sqlite
@with_one_driver
@in_loop
async def test_a_commit_that_a_reader_blocks_is_repeated_and_applied_once(app):
    with closing(open_app(SYNC, app.url, connect_args={"timeout": 0.01})) as impatient:
        calls, reader = [], app.engine.raw_connection()

        @impatient.step
        async def enter(sql, name: str) -> None:
            calls.append(await sql.enter(name))
            reader.execute("BEGIN" if len(calls) == 1 else "SELECT 1")
            reader.execute("SELECT * FROM entries" if len(calls) == 1 else "COMMIT").fetchall()

        await run_once(enter)
        reader.close()

    assert (len(calls), app.entries()) == (2, ["a"])


def test_mistakes_in_a_definition_are_refused():
    db = Database(sa.create_engine("sqlite://"))

    async def is_async(session): ...
    def lacks_session(*, session): ...
    def fine(session): ...

    for mistake, text in [
        (lambda: db.step(is_async), "must be a plain `def`"),
        (lambda: db.step(lacks_session), "must be the session"),
        (lambda: db.step(process=True), "has no option 'process'"),
        (lambda: db.step(retry=3)(fine), "give a fusee.Retry"),
        (lambda: db.start(calling(fine), "a", "b"), "the transaction's session"),
        (lambda: db.relay("./data"), "takes a fusee.Engine"),
        (lambda: Database("sqlite://"), "Engine or AsyncEngine"),
    ]:
        with pytest.raises(TypeError, match=text):
            mistake()
    with pytest.raises(
        fusee.ConfigError, match="PostgreSQL and SQLite, but this database is mysql"
    ):
        Database(sa.create_engine("mysql+pymysql://", module=sys.modules["sqlite3"]))


def schema_of(url):
    """Return the columns and indexes of Fusee's tables."""
    found = sa.inspect(plain_engine(url))
    return {
        name: (
            [(one["name"], one["type"].python_type, one["nullable"]) for one in columns],
            found.get_pk_constraint(name)["constrained_columns"],
            {one["name"]: one["column_names"] for one in found.get_indexes(name)},
        )
        for name in metadata.tables
        for columns in [found.get_columns(name)]
    }


@pytest.mark.real
def test_alembic_generates_a_migration_that_works_and_matches_that_of_django(url, tmp_path):
    pytest.importorskip("alembic")
    from alembic import command, config

    settings = config.Config(tmp_path / "alembic.ini")
    command.init(settings, str(tmp_path / "migrations"))
    script = tmp_path / "migrations/env.py"
    target = "import fusee.integrations.sqlalchemy as own\ntarget_metadata = [own.metadata]"
    text = script.read_text().replace("target_metadata = None", target)
    script.write_text(text.replace("fileConfig(config.config_file_name)", "pass"))
    settings = config.Config(tmp_path / "alembic.ini")
    settings.set_main_option("sqlalchemy.url", with_driver(url, SYNC).render_as_string(False))

    command.revision(settings, autogenerate=True)
    command.upgrade(settings, "head")
    command.check(settings)

    with closing(open_app(SYNC, url)) as app:
        app.query("CREATE TABLE entries (name TEXT)")
        asyncio.run(app.transact(lambda sql: sql.signal("a", "go")))
        assert asyncio.run(run_once(entering(app, []))) == "a 1"
    from_alembic = schema_of(url)
    command.downgrade(settings, "base")
    (tmp_path / "project.py").write_text(
        f"INSTALLED_APPS = ['fusee.integrations.django']\n"
        f"DATABASES = {{'default': {django_database(url)!r}}}\n"
    )
    for arguments in (["makemigrations", "--check"], ["migrate"]):
        done = children.run("django", *arguments, "--settings=project", f"--pythonpath={tmp_path}")
        assert done.returncode == 0, done.stdout + done.stderr
    assert schema_of(url) == from_alembic


# ---------------------------------------------------------------- Django


@with_django
def test_django_refuses_a_start_outside_a_transaction(app):
    from django.db.transaction import TransactionManagementError

    with pytest.raises(TransactionManagementError, match="inside transaction.atomic"):
        app.db.start(calling(len), "a", "a")
    app._disconnect()


@with_django
@in_loop
async def test_a_callback_that_fails_after_the_commit_does_not_fail_the_step(app):
    from django.db import transaction

    @app.step
    async def enter(sql, name: str) -> str:
        await sql.enter(name)
        transaction.on_commit(lambda: 1 / 0, using=app.alias)
        return "done"

    assert (await run_once(enter), app.entries()) == ("done", ["a"])


# ---------------------------------------------------------------- users' tests


@pytest.mark.real
@pytest.mark.parametrize("app", [SYNC, "django"], indirect=True)
def test_a_synchronous_test_drains_the_outbox(app):
    workflow = calling(entering(app, []))
    asyncio.run(app.transact(lambda sql: sql.start(workflow, "a", "a")))

    with Engine.open(":memory:", workflows=[workflow]) as engine:
        app.db.relay(engine).drain_sync()
        assert engine.sync.get(workflow, "a").result() == "a 1"


def test_the_simulator_may_use_a_database_in_memory():
    db = Database(sql := sa.create_engine("sqlite://"))
    metadata.create_all(sql)
    workflow = calling(db.step(lambda session, name: name))
    with sql.begin() as connection:
        db.start(connection, workflow, "a", "b")

    async def scenario(sim):
        await sim.deliver(db)
        return await sim.engine.get(workflow, "a").result()

    assert Simulator([workflow]).run(scenario) == "b"
    sql.dispose()


@on_sqlite
@pytest.mark.parametrize("app", [SYNC, "django"], indirect=True)
@pytest.mark.parametrize("key", [None, KEY], ids=["clear", "encrypted"])
def test_the_simulator_runs_real_steps_and_delivers_the_outbox_under_crashes(app, key):
    step, db, repeats = entering(app, []), app.database(key=key), 0

    @fusee.workflow
    async def order(ctx: Context, name: str) -> None:
        for leg in ("debit", "credit"):
            await ctx.step(step, f"{name} {leg}")

    async def scenario(sim):
        await sim.deliver(db)
        await sim.engine.get(order, "a").result()

    for seed in range(4):
        asyncio.run(app.transact(lambda sql, name=f"{seed}": sql.start(order, "a", name), db))
        sim = Simulator([order], seed=seed, faults=Faults(crash=0.3), key=key)
        sim.run(scenario)
        repeats += len(sim.calls) - 2

    assert repeats
    assert app.entries() == [f"{seed} {leg}" for seed in range(4) for leg in ("credit", "debit")]


@on_sqlite
@pytest.mark.parametrize("app", ["aiosqlite"], indirect=True)
def test_an_async_step_is_stubbed_without_its_session(app):
    step = entering(app, [])

    @fusee.workflow
    async def order(ctx: Context) -> str:
        return await ctx.step(step, "a")

    async def scenario(sim):
        with pytest.raises(TypeError, match="synchronous"):
            await sim.deliver(app.db)
        return await sim.engine.run(order, "a")

    sim = Simulator([order])
    sim.stub(step, lambda name: f"stubbed {name}")

    assert (sim.run(scenario), app.entries()) == ("stubbed a", [])


@on_sqlite
@pytest.mark.parametrize("app", ["aiosqlite"], indirect=True)
def test_the_look_up_of_a_cancelled_step_calls_no_stub_that_has_not_answered(app):
    step = entering(app, [], retry=fusee.Retry(2, initial="1h"))

    def fail(name):
        raise ConnectionError

    async def scenario(sim):
        await sim.engine.start(workflow, "a", "a")
        await sim.advance("1m")
        await sim.restart()
        await (run := sim.engine.get(workflow, "a")).cancel()
        with pytest.raises(fusee.WorkflowCancelled):
            await run.result()

    sim = Simulator([workflow := calling(step)])
    stub = sim.stub(step, fail)
    sim.run(scenario)

    assert len(stub.calls) == 1
