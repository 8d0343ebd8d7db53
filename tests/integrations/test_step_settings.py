"""Isolation levels, schemas, roles, scoped sessions, routers and callbacks in a step."""

import asyncio
import functools
import threading
from contextlib import closing, contextmanager

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker
from sqlalchemy.orm import scoped_session, sessionmaker

from fusee import Engine, Interceptor, Retry
from fusee.integrations.sqlalchemy import Database, metadata
from tests.integrations.apps import (
    DjangoSql,
    calling,
    needs_postgresql,
    open_app,
    plain_engine,
    settled,
    with_each_driver,
)
from tests.integrations.test_libraries import Base, Order, run_once, with_django, with_sqlalchemy
from tests.integrations.test_step_outcomes import at_commit, expire
from tests.integrations.test_steps import entering, failure_of
from tests.support.aio import in_loop, until

# ---------------------------------------------------------------- isolation


@with_each_driver
@in_loop
async def test_serializable_steps_lose_no_update(app):
    app.query("CREATE TABLE account AS SELECT 0 AS balance")
    reads = []

    @app.step(isolation_level="serializable")
    async def deposit(sql, name: str) -> None:
        reads.append(balance := (await sql("SELECT balance FROM account"))[0][0])
        if app.url.startswith("postgresql"):
            await app.pause_until(lambda: len(reads) >= 3)
        await sql(f"UPDATE account SET balance = {balance + 1}")

    async with Engine.open(":memory:", workflows=[workflow := calling(deposit)]) as engine:
        await asyncio.gather(*(engine.run(workflow, name, name) for name in "abc"))

    assert app.column("SELECT balance FROM account") == [3]


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_level_applies_only_to_its_own_step(app):
    async def show(sql, name: str) -> str:
        return (await sql("SHOW transaction_isolation"))[0][0]

    levels = ["REPEATABLE_READ", None, "SERIALIZABLE", None]

    shown = [await run_once(app.step(isolation_level=one)(show)) for one in levels]

    assert shown == ["repeatable read", "read committed", "serializable", "read committed"]


@needs_postgresql
@in_loop
async def test_serializable_steps_do_not_conflict_over_their_results(app):
    @app.step(isolation_level="SERIALIZABLE")
    async def work(sql, name: str) -> None: ...

    await run_once(work)
    locks = "INSERT INTO entries SELECT locktype FROM pg_locks WHERE mode = 'SIReadLock'"
    at_commit(app, "fusee_results", locks, "UPDATE")

    await run_once(work)

    assert app.entries() == []


def test_an_unknown_level_is_refused_at_the_definition():
    db = Database(sa.create_engine("sqlite://"))

    with pytest.raises(ValueError, match="give one of 'READ COMMITTED'"):
        db.step(isolation_level="AUTOCOMMIT")


# ---------------------------------------------------------------- schemas and roles


@pytest.fixture
def tenant(app):
    """A schema with its own `entries`, and a role that may use nothing else."""
    app.query("CREATE SCHEMA tenant")
    app.query("CREATE TABLE tenant.entries (name TEXT)")
    app.query("CREATE ROLE renter")
    app.query("GRANT ALL ON SCHEMA tenant TO renter")
    app.query("GRANT ALL ON tenant.entries TO renter")
    yield
    app.query("DROP SCHEMA tenant CASCADE")
    app.query("DROP ROLE renter")


@needs_postgresql
@with_each_driver
@in_loop
async def test_a_step_may_change_its_role_and_search_path(app, tenant):
    audit = "IF NEW.name = 'a' THEN INSERT INTO entries VALUES (current_user); END IF"
    at_commit(app, "tenant.entries", audit)

    @app.step
    async def enter(sql, name: str) -> None:
        await sql("SET LOCAL search_path = tenant")
        await sql("SET LOCAL ROLE renter")
        await sql.signal("other", "go")
        await sql.enter(name)

    await run_once(enter)

    assert app.column("SELECT name FROM tenant.entries ORDER BY name") == ["a", "renter"]
    assert (app.entries(), app.column("SELECT workflow_id FROM fusee_outbox")) == ([], ["other"])


@needs_postgresql
@with_sqlalchemy
@pytest.mark.parametrize(
    ("schemas", "used"),
    [(["tenant"], "tenant"), (["public"], "public"), (["public", "tenant"], "public")],
)
@in_loop
async def test_a_translated_schema_is_used_unless_the_search_path_has_the_tables(
    app, tenant, schemas, used
):
    def create_tables(schema):
        plain = plain_engine(app.url)
        metadata.create_all(plain.execution_options(schema_translate_map={None: schema}))

    async def work():
        options = {"schema_translate_map": {None: "tenant"}}
        with closing(open_app(app.flavour, app.url, execution_options=options)) as mapped:
            workflow = calling(entering(mapped, []))
            await mapped.transact(lambda sql: sql.start(workflow, "a", "a"))
            async with Engine.open(":memory:", workflows=[workflow]) as engine:
                await mapped.db.relay(engine).drain()
                await engine.get(workflow, "a").result()

    metadata.drop_all(plain_engine(app.url))
    for schema in schemas:
        create_tables(schema)

    await work()
    create_tables("public")  # A later migration must not hide the results.
    await work()

    assert app.column(f"SELECT count(*) FROM {used}.fusee_results WHERE step_key = 'a/1/1'") == [2]


# ---------------------------------------------------------------- SQLAlchemy


@with_sqlalchemy
@pytest.mark.parametrize("fails", [False, True])
@in_loop
async def test_the_scoped_session_commits_with_the_step(app, fails):
    Base.metadata.create_all(plain_engine(app.url))
    if app.is_async:
        scoped = async_scoped_session(async_sessionmaker(app.engine), scopefunc=lambda: 1)
    else:
        scoped = scoped_session(sessionmaker(app.engine), scopefunc=lambda: 1)
    app.db, of_application = app.database(sessions=scoped, join_scoped_session=True), scoped()

    @app.step
    async def place(sql, name: str) -> None:
        scoped.add(Order(id=1))
        await settled(scoped.commit())
        await settled(scoped.remove())
        scoped.add(Order(id=2))
        if fails:
            raise ValueError

    await (failure_of(run_once(place)) if fails else run_once(place))

    assert app.column("SELECT id FROM orders ORDER BY id") == ([] if fails else [1, 2])
    assert scoped() is of_application


# ---------------------------------------------------------------- Django


@with_django
@in_loop
async def test_a_write_through_another_alias_gets_one_warning(app, tmp_path, caplog):
    other = open_app("django", f"sqlite:///{tmp_path}/other.db")
    await other.transact(lambda sql: sql("CREATE TABLE entries (name TEXT)"))

    @app.step
    async def escape(sql, name: str) -> list[int]:
        through_other, counts = DjangoSql(other.db, other.alias), []
        for statement in (
            "SELECT 'UPDATE x'",
            "/* tag */ DELETE FROM entries",
            "DELETE FROM entries",
        ):
            await sql.enter(name)
            await through_other(statement)
            counts.append(caplog.text.count(f"writes through the alias '{other.alias}'"))
        other._disconnect()
        return counts

    assert await run_once(escape, strict=False) == [0, 1, 1]


@with_django
@pytest.mark.parametrize("fails", [False, True])
@in_loop
async def test_a_durable_block_commits_with_its_step(app, fails):
    from django.db import transaction

    @app.step
    async def enter(sql, name: str) -> None:
        with transaction.atomic(app.alias, durable=True):
            await sql.enter(name)
        if fails:
            raise ValueError

    await (failure_of(run_once(enter)) if fails else run_once(enter))

    assert app.entries() == ([] if fails else ["a"])


@with_django
@in_loop
async def test_errors_of_callbacks_are_logged_with_the_run(app, caplog):
    from django.db import transaction

    seen = []

    @app.step(name="enter")
    async def enter(sql, name: str) -> str:
        await sql.enter(name)
        transaction.on_commit(lambda: {}["robust"], using=app.alias, robust=True)
        transaction.on_commit(lambda: seen.extend(app.entries()), using=app.alias)
        transaction.on_commit(lambda: 1 / 0, using=app.alias)
        transaction.on_commit(lambda: seen.append("skipped, as in a view"), using=app.alias)
        return "done"

    assert (await run_once(enter), seen) == ("done", ["a"])
    logged = [
        one for one in caplog.records if "step 'enter' of run a/1 has committed" in one.message
    ]
    assert [one.exc_info[0] for one in logged] == [KeyError, ZeroDivisionError]


@with_django
@pytest.mark.parametrize("has_committed", [True, False])
@in_loop
async def test_callbacks_run_once_if_the_answer_of_the_commit_is_lost(app, has_committed):
    from django.db import OperationalError, connections, transaction

    calls, seen = [], []

    @app.step
    async def enter(sql, name: str) -> None:
        def lose_the_answer():
            del wrapper._commit
            wrapper._commit() if has_committed else wrapper._rollback()
            raise OperationalError("the connection is lost")

        calls.append(wrapper := connections[app.alias])
        transaction.on_commit(functools.partial(seen.append, len(calls)), using=app.alias)
        if len(calls) == 1:
            wrapper._commit = lose_the_answer

    await run_once(enter)

    assert seen == [1 if has_committed else 2]


@with_django
@in_loop
async def test_a_step_renews_the_connections_of_other_aliases(app):
    from django.db import connections

    replica, used = open_app("django", app.url), []

    @app.step
    async def read(sql, name: str) -> None:
        used.append(connections[replica.alias])
        await DjangoSql(replica.db, replica.alias)("SELECT 1")

    async with Engine.open(":memory:", workflows=[workflow := calling(read)]) as engine:
        await engine.run(workflow, "a", "a")

        assert [wrapper.connection for wrapper in used] == [None]


@with_django
@in_loop
async def test_a_step_may_close_old_connections(app):
    from django.db import close_old_connections

    @app.step
    async def enter(sql, name: str) -> None:
        await sql.enter(name)
        close_old_connections()

    await run_once(enter)

    assert app.entries() == ["a"]


@with_django
@pytest.mark.parametrize("has_committed", [True, False])
@pytest.mark.parametrize("is_partial", [True, False])
@in_loop
async def test_a_step_directly_below_atomic_survives_a_lost_answer(app, has_committed, is_partial):
    from django.db import OperationalError, connections, transaction

    calls = []

    @transaction.atomic(app.alias)
    @app.step(retry=Retry(1), isolation_level="SERIALIZABLE")
    async def enter(sql, name: str) -> None:
        def lose_the_answer():
            del wrapper._commit
            wrapper._commit() if has_committed else wrapper._rollback()
            raise OperationalError("the connection is lost")

        await sql.enter(name)
        calls.append(wrapper := connections[app.alias])
        if len(calls) == 1:
            wrapper._commit = lose_the_answer

    await run_once(functools.partial(enter) if is_partial else enter)

    assert (len(calls), app.entries()) == (1 if has_committed else 2, ["a"])


def inside_atomic(app, step):
    """Put `atomic` above another decorator, whose statements would belong to the transaction."""
    from django.db import transaction

    @transaction.atomic(app.alias)
    @functools.wraps(step)
    def decorated(name):
        return step(name)

    return decorated


@with_django
@in_loop
async def test_atomic_above_a_step_gets_a_warning(app, caplog):
    await run_once(inside_atomic(app, entering(app, [])), strict=False)

    assert app.entries() == ["a"]
    assert "Remove the atomic above @db.step" in caplog.text


@needs_postgresql
@with_django
@in_loop
async def test_atomic_above_a_step_with_an_isolation_level_is_refused(app):
    step = inside_atomic(app, entering(app, [], isolation_level="SERIALIZABLE"))

    assert "cannot set its isolation_level" in str(await failure_of(run_once(step)))
    assert app.entries() == []


@needs_postgresql
@with_django
@in_loop
async def test_a_step_below_atomic_is_retried_after_it_has_lost_its_connection(app):
    calls = []

    @functools.partial(inside_atomic, app)
    @app.step(retry=Retry(2, initial=0.01))
    async def enter(sql, name: str) -> None:
        calls.append(await sql.enter(name))
        if len(calls) == 1:
            await sql("SELECT pg_terminate_backend(pg_backend_pid())")

    await run_once(enter, strict=False)

    assert (len(calls), app.entries()) == (2, ["a"])


@with_django
@pytest.mark.parametrize("is_nested", [False, True])
@in_loop
async def test_a_callback_that_hangs_delays_the_result_until_the_timeout(app, is_nested, caplog):
    from django.db import transaction

    is_called, may_end = threading.Event(), threading.Event()

    @app.step
    async def ship(sql, name: str) -> str:
        await sql.enter(name)
        transaction.on_commit(is_called.set, app.alias)
        transaction.on_commit(may_end.wait, app.alias)
        return "shipped"

    @contextmanager
    def inside():
        with transaction.atomic(app.alias):
            yield

    workflow = calling(inside()(ship) if is_nested else ship, timeout="1h")
    async with Engine.open(":memory:", workflows=[workflow], strict=False) as engine:
        try:
            run = await engine.start(workflow, "a", "a")
            await until(is_called.is_set, every_s=0.01)
            expire(engine)

            assert (await run.result(), app.entries()) == ("shipped", ["a"])
        finally:
            may_end.set()
    assert caplog.text.count("but has committed") == 1


# ---------------------------------------------------------------- options of other steps


@in_loop
async def test_a_transactional_step_refuses_to_run_at_most_once(app):
    calls = []
    workflow = calling(entering(app, calls), at_most_once=True)

    async with Engine.open(":memory:", workflows=[workflow]) as engine:
        error = await failure_of(engine.run(workflow, "r", "r"))

    assert "takes effect once; leave out at_most_once" in str(error)
    assert calls == []


@in_loop
async def test_an_interceptor_sees_the_arguments_without_the_session(app):
    seen = []

    class Arguments(Interceptor):
        def step(self, step):
            seen.append(dict(step.arguments))

    workflow = calling(entering(app, []))
    async with Engine.open(":memory:", workflows=[workflow], interceptors=[Arguments()]) as engine:
        await engine.run(workflow, "r", "anna")

    assert seen == [{"name": "anna"}]
