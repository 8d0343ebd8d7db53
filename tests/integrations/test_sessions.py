"""SQLAlchemy's sessions, as applications configure them, in steps and with the outbox."""

import asyncio
import functools
import random

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker
from sqlalchemy.orm import (
    DeclarativeBase,
    Mapped,
    Session,
    mapped_column,
    scoped_session,
    sessionmaker,
)

from fusee import ConfigError, Engine
from fusee.integrations.sqlalchemy import metadata
from tests.integrations.apps import (
    calling,
    needs_postgresql,
    plain_engine,
    settled,
    with_one_driver,
)
from tests.integrations.test_libraries import run_once, with_sqlalchemy
from tests.integrations.test_steps import failure_of
from tests.support.aio import in_loop, until


class Base(DeclarativeBase):
    pass


class Account(Base):
    __tablename__ = "accounts"
    id: Mapped[int] = mapped_column(primary_key=True)
    cents: Mapped[int]


@pytest.fixture(autouse=True)
def _accounts(app):
    Base.metadata.create_all(plain_engine(app.url))


def maker(app, *args, **options):
    return (async_sessionmaker if app.is_async else sessionmaker)(*args, **options)


def balances(app):
    return app.column("SELECT cents FROM accounts")


# ---------------------------------------------------------------- steps


@with_one_driver
@in_loop
async def test_objects_keep_their_values_after_a_commit_in_a_step(app):
    @app.database(sessions=sessionmaker()).step
    def deposit(session, name: str) -> int:
        with session.begin():
            session.add(account := Account(cents=1))
        cents = account.cents
        with session.begin():
            account.cents = cents + 1
        return vars(account)["cents"]

    assert (await run_once(deposit), balances(app)) == (2, [2])


@with_sqlalchemy
@pytest.mark.parametrize("fails", [False, True])
@in_loop
async def test_a_session_that_chooses_the_databases_engine_joins_the_step(app, fails, caplog):
    app.db = app.database(sessions=maker(app, binds={Base: app.engine}))

    @app.step
    async def deposit(sql, name: str) -> None:
        sql.session.add(Account(cents=1))
        await sql.start(calling(len), "b", "b")
        await settled(sql.session.commit())
        if fails:
            raise ValueError

    await (failure_of(run_once(deposit)) if fails else run_once(deposit))

    assert balances(app) == app.column("SELECT 1 FROM fusee_outbox") == ([] if fails else [1])
    assert "the transactional step" not in caplog.text


@with_one_driver
@pytest.mark.parametrize("option", ["autobegin", "close_resets_only"])
@in_loop
async def test_a_session_need_not_begin_again_after_the_function(app, option):
    @app.database(sessions=sessionmaker(**{option: False})).step
    def deposit(session, name: str) -> None:
        with session.begin():
            session.add(Account(cents=1))
        if option == "close_resets_only":
            session.close()

    await run_once(deposit)

    assert balances(app) == [1]


@with_sqlalchemy
@pytest.mark.parametrize(
    ("method", "warnings"), [("in_transaction", 1), ("flush", 1), ("commit", 0), ("rollback", 0)]
)
@in_loop
async def test_closing_a_session_with_changes_gets_a_warning(app, method, warnings, caplog):
    @app.step
    async def deposit(sql, name: str) -> None:
        sql.session.add(Account(cents=1))
        await settled(getattr(sql.session, method)())
        await settled(sql.session.close())

    await run_once(deposit, strict=False)

    assert caplog.text.count("closed its session with uncommitted changes") == warnings


def with_scoped_session(app, joins=True):
    sessions = maker(app, app.engine)
    scope = asyncio.current_task if app.is_async else None
    scoped = (async_scoped_session if app.is_async else scoped_session)(sessions, scope)
    app.db = app.database(sessions=scoped, join_scoped_session=joins)
    return scoped


@with_sqlalchemy
@pytest.mark.parametrize("end", ["remove", "close", "rollback", "commit"])
@in_loop
async def test_a_helper_that_ends_the_scoped_session_leaves_the_steps_changes(app, end, caplog):
    scoped = with_scoped_session(app)

    @app.step
    async def deposit(sql, name: str) -> None:
        await sql.enter(name)
        sql.session.add(account := Account(cents=1))
        for _ in range(2):
            await settled(scoped.execute(sa.select(Account)))
            await settled(sql.session.flush())
            await settled(getattr(scoped, end)())
            account.cents += 1

    await run_once(deposit)

    assert (app.entries(), balances(app)) == (["a"], [3])
    assert "the transactional step" not in caplog.text


@with_one_driver
@in_loop
async def test_a_step_that_only_uses_the_scoped_session_reads_anew_after_remove(app):
    scoped = with_scoped_session(app)
    app.query("INSERT INTO accounts VALUES (1, 0)")

    @app.db.step
    def deposit(_, name: str) -> list[int]:
        before = scoped.get(Account, 1)
        scoped.remove()
        scoped.execute(sa.text("UPDATE accounts SET cents = 5"))
        return [before.cents, scoped.get(Account, 1).cents]

    assert await run_once(deposit) == [0, 5]


@with_sqlalchemy
@in_loop
async def test_two_sessions_commit_and_roll_back_in_any_order(app):
    scoped, kept = with_scoped_session(app), []

    @app.step
    async def deposit(sql, name: str) -> None:
        choose, sessions = random.Random(1).choice, [sql.session, scoped]
        pending, is_buried = [[], []], [False, False]
        for number in range(300):
            session = sessions[who := choose([0, 1])]
            action = choose(["read", "write", "fail", "commit", "rollback", "close"])
            if action == "read":
                await settled(session.execute(sa.select(sa.func.count(Account.id))))
            elif action == "write":
                await settled(session.execute(sa.insert(Account).values(cents=number)))
                pending[who].append(number)
                is_buried[1 - who] = bool(pending[1 - who])
            elif action == "fail":
                nested = await settled(session.begin_nested())
                with pytest.raises(sa.exc.DBAPIError):
                    await settled(session.execute(sa.insert(Account).values(cents=None)))
                await settled(nested.rollback())
            elif action == "commit" or not is_buried[who]:
                await settled(getattr(session, action)())
                kept.extend(pending[who] if action == "commit" else [])
                pending[who], is_buried[who] = [], False
        kept.extend(pending[0] + pending[1])

    await run_once(deposit, strict=False)

    assert sorted(balances(app)) == sorted(kept)


@with_one_driver
@pytest.mark.parametrize("fails", [False, True])
@in_loop
async def test_a_helper_uses_the_scoped_session_as_it_does_elsewhere(app, fails):
    scoped = with_scoped_session(app)

    @app.db.step
    def deposit(session, name: str) -> None:
        session.execute(sa.insert(Account).values(cents=1))
        session.add(unfinished := Account())
        with scoped(autoflush=False) as helper:
            helper.execute(sa.insert(Account).values(cents=-1))
        with scoped.begin():
            scoped.connection().execute(sa.insert(Account).values(cents=2))
        cursor = session.connection().connection.cursor()
        with scoped():
            scoped.get(Account, 1)
            cursor.execute("INSERT INTO accounts (cents) VALUES (3)")
        with pytest.raises(sa.exc.DBAPIError), scoped():
            scoped.execute(sa.text("SELECT missing"))
        assert scoped.get_bind() is app.engine
        unfinished.cents = 4
        if fails:
            raise ValueError

    await (
        failure_of(run_once(deposit, strict=False)) if fails else run_once(deposit, strict=False)
    )

    assert sorted(balances(app)) == ([] if fails else [1, 2, 3, 4])


@with_sqlalchemy
@in_loop
async def test_parallel_helpers_have_sessions_of_their_own(app):
    if not app.is_async:
        pytest.skip("only an async step has tasks")
    scoped = with_scoped_session(app)

    async def read(number):
        async with scoped() as session:
            return await session.scalar(sa.select(number))

    @app.db.step
    async def deposit(session, name: str) -> None:
        session.add(Account(cents=sum(await asyncio.gather(read(1), read(2)))))

    await run_once(deposit)

    assert balances(app) == [3]


@with_sqlalchemy
@in_loop
async def test_a_step_fails_if_a_rollback_undoes_the_writes_of_another_session(app):
    scoped = with_scoped_session(app)

    @app.step
    async def deposit(sql, name: str) -> None:
        await settled(scoped.execute(sa.insert(Account).values(cents=1)))
        await sql.enter(name)
        await settled(scoped.rollback())

    assert "the whole step was rolled back" in str(await failure_of(run_once(deposit)))
    assert (app.entries(), balances(app)) == ([], [])


@with_sqlalchemy
@pytest.mark.parametrize(("use", "warnings"), [("read", 0), ("write", 1), ("add", 1)])
@in_loop
async def test_a_write_through_another_session_gets_one_warning(app, use, warnings, caplog):
    @app.step
    async def deposit(sql, name: str) -> None:
        other = maker(app, app.engine)()
        if use == "add":
            other.add(Account(cents=1))
            return
        await settled(other.execute(sa.select(Account)))
        if use == "write":  # On SQLite, the step has locked the other tables.
            await settled(other.execute(sa.text("CREATE TEMP TABLE IF NOT EXISTS own (n INT)")))
            await settled(other.execute(sa.text("INSERT INTO own VALUES (1)")))
        await settled(other.close())

    async with Engine.open(
        ":memory:", workflows=[workflow := calling(deposit)], strict=False
    ) as engine:
        for name in "ab":
            await engine.run(workflow, name, name)

    assert caplog.text.count("writes through another session") == warnings


@with_sqlalchemy
@in_loop
async def test_by_default_such_a_step_commits_nothing_and_holds_its_run(app, tmp_path):
    @app.step
    async def deposit(sql, name: str) -> None:
        await sql.enter(name)
        maker(app, app.engine)().add(Account(cents=1))

    workflow = calling(deposit)
    async with Engine.open(tmp_path / "d", workflows=[workflow]) as engine:
        run = await engine.start(workflow, "a", "a")
        info = await until(run.describe, lambda info: info.held, every_s=0.01)
    assert (info.held, app.entries()) == ("diagnostic:write-outside-transaction", [])

    async with Engine.open(tmp_path / "d", workflows=[workflow], strict=False) as engine:
        await engine.get(workflow, "a").result()
    assert app.entries() == ["a"]


@with_one_driver
def test_only_a_scoped_session_can_join(app):
    with pytest.raises(ConfigError, match="needs a scoped_session"):
        app.database(sessions=sessionmaker(), join_scoped_session=True)


@needs_postgresql  # On SQLite, the step has locked the tables.
@with_sqlalchemy
@pytest.mark.parametrize("fails", [False, True])
@in_loop
async def test_a_commit_of_a_scoped_session_that_has_not_joined_outlasts_a_rollback(app, fails):
    scoped = with_scoped_session(app, joins=False)

    @app.step
    async def deposit(sql, name: str) -> None:
        await sql.enter("undone")
        await settled(scoped.execute(sa.insert(Account).values(cents=1)))
        await settled(scoped.commit())
        if fails:
            raise ValueError
        await settled(sql.session.rollback())
        await sql.enter("fallback")

    running = run_once(deposit, strict=False)
    await (failure_of(running) if fails else running)

    assert (app.entries(), balances(app)) == ([] if fails else ["fallback"], [1])


@with_sqlalchemy
@pytest.mark.parametrize("flushes", [False, pytest.param(True, marks=needs_postgresql)])
@in_loop
async def test_a_step_fails_if_it_leaves_changes_outside_its_transaction(app, flushes):
    kind = async_scoped_session if app.is_async else scoped_session
    app.db = app.database(sessions=(scoped := kind(maker(app, app.engine), lambda: 1)))

    @app.step
    async def read(sql, name: str) -> None:
        await settled(scoped.scalar(sa.select(Account)))

    @app.step
    async def deposit(sql, name: str) -> None:
        await sql.enter(name)
        scoped.add(Account(cents=1))
        if flushes:
            await settled(scoped.flush())

    await run_once(read)  # It leaves a transaction open.
    assert "join_scoped_session=True" in str(await failure_of(run_once(deposit, strict=False)))

    await settled(scoped.commit())
    assert (app.entries(), balances(app)) == ([], [])


@with_one_driver
@in_loop
async def test_a_decorator_may_commit_the_scoped_session_after_the_step(app, caplog):
    scoped = with_scoped_session(app, joins=False)

    @app.db.step
    def deposit(session, name: str) -> None:
        scoped.add(Account(cents=1))

    @functools.wraps(deposit)
    def committing(name):
        deposit(name)
        scoped.commit()

    await run_once(committing, strict=False)

    assert balances(app) == [1]
    assert "unless other code commits them" in caplog.text


# ---------------------------------------------------------------- the outbox


@with_sqlalchemy
@in_loop
async def test_a_session_of_sqlmodel_writes_a_row(app):
    module = pytest.importorskip("sqlmodel.ext.asyncio.session" if app.is_async else "sqlmodel")
    session = (module.AsyncSession if app.is_async else module.Session)(app.engine)

    await settled(app.db.start(session, calling(len), "a", "a"))
    await settled(session.commit())

    assert app.column("SELECT workflow_id FROM fusee_outbox") == ["a"]


@with_one_driver
@pytest.mark.parametrize("kind", ["no default", "another default", "reads elsewhere"])
def test_a_session_with_several_engines_writes_its_row_to_this_database(app, kind, tmp_path):
    class Routing(Session):
        def get_bind(self, mapper=None, clause=None):
            return app.engine if isinstance(clause, sa.Insert) else other

    metadata.create_all(other := sa.create_engine(f"sqlite:///{tmp_path}/b", poolclass=sa.NullPool))
    default = other if kind == "another default" else None
    session = Routing() if kind == "reads elsewhere" else Session(default, binds={Base: app.engine})

    with session.begin():
        app.db.start(session, calling(len), "a", "a")

    assert app.column("SELECT workflow_id FROM fusee_outbox") == ["a"]
