"""A step may return what the drivers and SQLAlchemy read from a real PostgreSQL."""

import asyncio
from contextlib import closing
from datetime import date, datetime, timedelta
from decimal import Decimal
from ipaddress import IPv4Address
from math import inf, nan
from typing import Any
from uuid import UUID

import pytest

from tests.integrations.apps import HAS_POSTGRESQL
from tests.values.test_ordinary_values import stored

pytestmark = pytest.mark.skipif(not HAS_POSTGRESQL, reason="`.ci/run postgresql` runs it")
COLUMNS = {
    "id": (f"'{UUID(int=7)}'::uuid", UUID(int=7)),
    "created": ("'2026-06-01 12:00'::timestamp", datetime(2026, 6, 1, 12)),
    "due": ("'2026-06-02'::date", date(2026, 6, 2)),
    "term": ("'2 days'::interval", timedelta(2)),
    "mean": ("'NaN'::float8", nan),
    "bounds": ("ARRAY[1, 'Infinity']::float8[]", [1.0, inf]),
    "total": ("sum(10::bigint)", Decimal(10)),
    "price": ("9.90", Decimal("9.90")),
    "scan": ("'\\xff'::bytea", b"\xff"),
    "address": ("'127.0.0.1'::inet", IPv4Address("127.0.0.1")),
    "note": ("NULL", None),
}
QUERY = "SELECT " + ", ".join(f"{sql} AS {name}" for name, (sql, _) in COLUMNS.items())
ROW = {name: value for name, (_, value) in COLUMNS.items()}


def with_asyncpg(url):
    import asyncpg

    async def fetch():
        connection = await asyncpg.connect(url)
        try:
            return await connection.fetchrow(QUERY)
        finally:
            await connection.close()

    return asyncio.run(fetch())


def with_psycopg(url):
    import psycopg.rows

    with closing(psycopg.connect(url, row_factory=psycopg.rows.namedtuple_row)) as connection:
        return connection.execute(QUERY).fetchone()


def with_sqlalchemy(url):
    import sqlalchemy

    url = sqlalchemy.make_url(url).set(drivername="postgresql+psycopg")
    with sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool).connect() as connection:
        return connection.exec_driver_sql(QUERY).one()


@pytest.mark.parametrize("fetch", [with_asyncpg, with_psycopg, with_sqlalchemy])
def test_a_row_arrives_as_the_annotated_container_with_the_same_values(url, fetch):
    row = fetch(url)

    def result(annotation, value):
        return repr(stored(annotation, value, is_result=True)[0])

    assert result(list[dict[str, Any]], [row]) == repr([ROW])
    assert result(tuple | None, row) == repr(tuple(ROW.values()))
    assert result(Any, row) == result(dict if fetch is with_asyncpg else tuple, row)
    assert result(tuple[UUID, int], (row[0], row[6])) == repr((ROW["id"], 10))
