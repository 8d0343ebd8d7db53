"""The factors of the matrix, and an application that reaches its database through the proxy."""

import asyncio
from contextlib import ExitStack, asynccontextmanager, closing
from typing import NamedTuple
from uuid import uuid4

import pytest
import sqlalchemy as sa

from tests.integrations.apps import ASYNC, open_app, settled
from tests.integrations.matrix.proxy import AFTER, Proxy
from tests.integrations.matrix.servers import column, end_other_sessions, pgbouncer, url_of

DRIVERS = ("psycopg2", "psycopg", "psycopg_async", "asyncpg", "pg8000", "django", "django_pool")
NO_TIMEOUT = "no_timeout"
TIMEOUTS = (
    NO_TIMEOUT,
    "lock_timeout",
    "statement_timeout",
    "idle_in_transaction_session_timeout",
)
LEVELS = ("read committed", "repeatable read", "serializable")
"""These are the default of the database."""
BY_OPTION = "serializable by option"
"""The step asks for its level."""
DIRECT, TO_PGBOUNCER, FROM_PGBOUNCER = ROUTES = ("direct", "to_pgbouncer", "from_pgbouncer")
"""Which connection the proxy breaks: the only one, the application's, or PgBouncer's own."""
TIMEOUT_S = 0.1

_WITHOUT_TLS = {"pg8000": {"ssl_context": False}, "asyncpg": {"ssl": False}}
"""These drivers would load all trusted certificates for each connection."""
_WITHOUT_PREPARED_STATEMENTS = {
    "psycopg": {"prepare_threshold": None},
    "psycopg_async": {"prepare_threshold": None},
    "asyncpg": {
        "statement_cache_size": 0,
        "prepared_statement_cache_size": 0,
        "prepared_statement_name_func": lambda: f"s{uuid4().hex}",
    },
}
"""What these drivers need behind a pool that does not track prepared statements."""


class Setup(NamedTuple):
    driver: str
    timeout: str = NO_TIMEOUT
    level: str = LEVELS[0]
    route: str = DIRECT
    when: str = AFTER
    """How a connection breaks, in a test that does not try each way."""


def with_setups(rows):
    """Give a test each row as its `setup`."""
    rows = list(rows)
    names = ["-".join(row).replace(" ", "_") for row in rows]
    return pytest.mark.parametrize("setup", [Setup(*row) for row in rows], ids=names)


class Site:
    """One database, with the proxy and perhaps PgBouncer before it."""

    def __init__(self, cluster, setup, stack):
        self.cluster, self.setup, self._apps = cluster, setup, []
        self.name = stack.enter_context(cluster.database())
        self._own = cluster.primary.connect(self.name)  # The settings below do not apply to it.
        stack.callback(self._disconnect)
        if setup.level != BY_OPTION:
            self.configure("default_transaction_isolation", setup.level)
        if setup.timeout != NO_TIMEOUT:
            self.configure(setup.timeout, f"{TIMEOUT_S}s")
        port = cluster.primary.port
        if setup.route == TO_PGBOUNCER:
            port = stack.enter_context(pgbouncer(cluster.directory, port))
        self.proxy = stack.enter_context(closing(Proxy(port)))
        port = self.proxy.port
        if setup.route == FROM_PGBOUNCER:
            port = stack.enter_context(pgbouncer(cluster.directory, port))
        self.url = url_of(port, self.name)

    def configure(self, name, value):
        """Change a setting for the application's new connections."""
        self.query(f"ALTER DATABASE {self.name} SET {name} = '{value}'")

    def query(self, statement):
        """Execute a statement directly on the primary, and return the first column of its rows."""
        return column(self._own, statement)

    def unbroken(self, breaks, *statements):
        """Complain of each statement that no break has reached. A timeout may come before it."""
        reached = [one.statement for one in breaks if one.is_reached]
        return [
            f"{statement} was never broken: {breaks}"
            for statement in (statements if self.setup.timeout == NO_TIMEOUT else ())
            if not any(one.startswith(statement) for one in reached)
        ]

    def end_other_sessions(self):
        end_other_sessions(self._own)

    def has_waiter(self):
        """Return whether a session waits for a lock."""
        return bool(self.query("SELECT pid FROM pg_locks WHERE NOT granted"))

    def _disconnect(self):
        self._own.close()

    def reconnect(self):
        """Follow a restart or a promotion, as the address of a database service does."""
        self._disconnect()
        self.proxy.target = self.cluster.primary.port
        self._own = self.cluster.primary.connect(self.name)

    def open_app(self, driver=None):
        """Return a new application, which keeps its connections and may have any number."""
        driver, url = driver or self.setup.driver, self.url
        if driver.startswith("django"):
            from django.db import connections

            app = open_app("django", url)
            pool = {"OPTIONS": {"pool": {"min_size": 1, "max_size": 200}}}
            kept = pool if driver == "django_pool" else {"CONN_MAX_AGE": None}
            connections.settings[app.alias].update(kept)
        else:
            pool = sa.AsyncAdaptedQueuePool if driver in ASYNC else sa.QueuePool
            arguments = _WITHOUT_TLS.get(driver, {})
            if self.setup.route != DIRECT:
                arguments = arguments | _WITHOUT_PREPARED_STATEMENTS.get(driver, {})
            app = open_app(driver, url, poolclass=pool, max_overflow=-1, connect_args=arguments)
        self._apps.append(app)
        return app

    async def close_apps(self):
        while self._apps:
            app = self._apps.pop()
            if app.flavour == "django":
                await asyncio.to_thread(_close_pool, app.alias)
            else:
                await settled(app.engine.dispose())


def _close_pool(alias):
    from django.db import connections

    connections[alias].close_pool()


@asynccontextmanager
async def site_of(cluster, setup):
    with ExitStack() as stack:
        site = Site(cluster, setup, stack)
        try:
            yield site
        finally:
            await site.close_apps()
