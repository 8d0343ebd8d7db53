"""A run store that cannot be written, because another connection has its write lock."""

from __future__ import annotations

import sqlite3
from contextlib import closing, contextmanager


@contextmanager
def locked_store(directory):
    path = directory / "runs.db"
    with closing(sqlite3.connect(path, timeout=120, isolation_level=None)) as other:
        other.execute("BEGIN IMMEDIATE")
        yield
