"""One interface to an application on each library and driver, so that a test is written once.

A test's transactions and steps are coroutine functions that take `sql`, which executes a statement.
With a synchronous library they never suspend, and run in a thread.
"""

import asyncio
import functools
import inspect
import os
from importlib import import_module
from itertools import count

import pytest
import sqlalchemy as sa
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from sqlalchemy.orm import Session

import fusee
from bench.engines.servers import Servers, run_tool, start_postgresql
from fusee.integrations import sqlalchemy as integration
from fusee.integrations.connection import run_inline
from tests.support.waiting import until, wait_until

HAS_POSTGRESQL = "POSTGRESQL_HOME" in os.environ
if HAS_POSTGRESQL:
    FLAVOURS = ("psycopg2", "asyncpg", "django")
    DRIVERS = (*FLAVOURS, "psycopg", "psycopg_async")
else:
    FLAVOURS = DRIVERS = ("pysqlite", "aiosqlite", "django")
SYNC = FLAVOURS[0]
ASYNC = ("aiosqlite", "psycopg_async", "asyncpg")
needs_postgresql = pytest.mark.skipif(not HAS_POSTGRESQL, reason="run `.ci/run postgresql`")
on_sqlite = pytest.mark.skipif(HAS_POSTGRESQL, reason="`make test` runs it on SQLite")
with_each_driver = pytest.mark.parametrize("app", DRIVERS, indirect=True)
with_one_driver = pytest.mark.parametrize("app", [SYNC], indirect=True)
_aliases = count()


class PostgreSQL:
    """A server on loopback, which the benchmarks' code starts."""

    def __init__(self, directory, home):
        (directory / "installed").mkdir()
        (directory / "installed/postgresql").symlink_to(home)
        self._servers = Servers(directory, directory / "installed")
        self._psql = f"{home}/bin/psql"

    async def start(self):
        self.url, _ = await start_postgresql(self._servers)

    def empty_database(self):
        others = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = 'postgres'"
        self.run(f"{others} AND pid != pg_backend_pid()")
        self.run("DROP SCHEMA public CASCADE; CREATE SCHEMA public")
        return self.url

    def run(self, statement):
        """Execute a statement as soon as the server takes connections."""
        attempt = functools.partial(run_tool, self._psql, "-XAtc", statement, self.url)
        return asyncio.run(self._servers.until_ready(attempt))

    def outage(self):
        """Crash the server, and start it again after the block."""
        return self._servers.outage()

    def close(self):
        self._servers.close()


async def settled(returned):
    return await returned if inspect.isawaitable(returned) else returned


def with_driver(url, driver):
    url = sa.make_url(url)
    return url.set(drivername=f"{url.get_backend_name()}+{driver}")


@functools.lru_cache(maxsize=1)
def plain_engine(url):
    """Return an engine for the test's own statements. It keeps no connection."""
    return sa.create_engine(with_driver(url, SYNC), poolclass=sa.NullPool)


def open_app(flavour, url, **options):
    """`options` are those of SQLAlchemy's engine; Django takes only `isolation_level`."""
    return DjangoApp(url, **options) if flavour == "django" else App(flavour, url, **options)


class App:
    """An application on SQLAlchemy."""

    def __init__(self, flavour, url, **options):
        self.flavour, self.url, self.is_async = flavour, url, flavour in ASYNC
        create = create_async_engine if self.is_async else sa.create_engine
        if self.is_async:  # A pooled connection would outlive the test's loop.
            options.setdefault("poolclass", sa.NullPool)
        self.engine = create(with_driver(url, flavour), **options)
        self.db = self.database()

    def database(self, **options):
        return integration.Database(self.engine, **options)

    def create_tables(self):
        with plain_engine(self.url).begin() as connection:
            integration.metadata.create_all(connection)
        self.query("CREATE TABLE entries (name TEXT)")

    def close(self):
        if not self.is_async:
            self.engine.dispose()

    def query(self, statement):
        """Execute a statement on a connection of its own, and return its rows."""
        with plain_engine(self.url).begin() as connection:
            result = connection.execute(sa.text(statement))
            return [tuple(row) for row in result] if result.returns_rows else None

    def column(self, statement):
        return [value for (value,) in self.query(statement)]

    def entries(self):
        return self.column("SELECT name FROM entries ORDER BY name")

    def step(self, function=None, **options):
        """Make a transactional step of `async def function(sql, ...)`."""
        if function is None:
            return functools.partial(self.step, **options)

        async def call_async(session, *args):
            return await function(Sql(self.db, session), *args)

        def call_sync(session, *args):
            return run_inline(call_async(session, *args))

        wrapper = functools.wraps(function)(call_async if self.is_async else call_sync)
        return self.db.step(**options)(wrapper)

    async def transact(self, function, db=None):
        """Await `function(sql)` in a transaction."""
        if self.is_async:
            async with AsyncSession(self.engine) as session, session.begin():
                return await function(Sql(db or self.db, session))
        return await asyncio.to_thread(self._transact, function, db or self.db)

    def _transact(self, function, db):
        with Session(self.engine) as session, session.begin():
            return run_inline(function(Sql(db, session)))

    async def pause_until(self, claim):
        """Wait inside a transaction or a step."""
        if self.is_async:
            await until(claim, every_s=0.002)
        else:
            wait_until(claim)


class Sql:
    """One transaction."""

    def __init__(self, db, session):
        self.db, self.session = db, session
        self._first = (session,)

    async def __call__(self, statement):
        result = await settled(self.session.execute(sa.text(statement)))
        return result.all() if result.returns_rows else None

    async def enter(self, name):
        await self(f"INSERT INTO entries VALUES ('{name}')")

    async def start(self, *args, **options):
        await settled(self.db.options(**options).start(*self._first, *args))

    async def signal(self, *args, **options):
        await settled(self.db.signal(*self._first, *args, **options))


class DjangoSql(Sql):
    def __init__(self, db, alias):
        self.db, self._alias, self._first = db, alias, ()

    async def __call__(self, statement):
        from django.db import connections

        with connections[self._alias].cursor() as cursor:
            cursor.execute(statement)
            return cursor.fetchall() if cursor.description else None


def django_database(url):
    """Return the entry of `DATABASES` for a URL."""
    url = sa.make_url(url)
    if url.drivername == "sqlite":
        return {"ENGINE": "django.db.backends.sqlite3", "NAME": url.database}
    address = {"HOST": url.host, "PORT": url.port, "USER": url.username, "PASSWORD": url.password}
    return {"ENGINE": "django.db.backends.postgresql", "NAME": url.database, **address}


class DjangoApp(App):
    """An application on Django. Each has an alias of its own in the settings of this process."""

    flavour, is_async = "django", False

    def __init__(self, url, isolation_level=None):
        import django
        from django.conf import settings
        from django.db import connections

        if not settings.configured:
            settings.configure(INSTALLED_APPS=["fusee.integrations.django"], LOGGING_CONFIG=None)
            django.setup()
        self.url, self.alias = url, f"app{next(_aliases)}"
        database = django_database(url)
        if isolation_level is not None:
            levels = import_module("psycopg").IsolationLevel
            database["OPTIONS"] = {"isolation_level": levels[isolation_level.replace(" ", "_")]}
        completed = connections.configure_settings({"default": database})
        connections.settings[self.alias] = completed["default"]
        self.db = self.database()

    def database(self, **options):
        return import_module("fusee.integrations.django").Database(self.alias, **options)

    def create_tables(self):
        from django.core.management import call_command

        call_command("migrate", database=self.alias, verbosity=0)
        self._disconnect()
        self.query("CREATE TABLE entries (name TEXT)")

    def close(self):
        """Each transaction has closed its connection."""

    def _disconnect(self):
        import_module("django.db").connections[self.alias].close()

    def step(self, function=None, **options):
        if function is None:
            return functools.partial(self.step, **options)

        @functools.wraps(function)
        def call(*args):
            return run_inline(function(DjangoSql(self.db, self.alias), *args))

        signature = inspect.signature(function)
        call.__signature__ = signature.replace(parameters=[*signature.parameters.values()][1:])
        return self.db.step(**options)(call)

    def _transact(self, function, db):
        from django.db import transaction

        try:
            with transaction.atomic(self.alias):
                return run_inline(function(DjangoSql(db, self.alias)))
        finally:
            self._disconnect()


def calling(step, **options):
    """Return a workflow that calls a step with its own argument."""

    @fusee.workflow(name="calling")
    async def workflow(ctx: fusee.Context, name: str) -> object:
        return await ctx.options(**options).step(step, name)

    return workflow
