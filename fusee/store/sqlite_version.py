"""The versions of SQLite that the run store works with, and the SQL that differs between them.

Python uses the system's SQLite on most Linux distributions, and RHEL 9 and Debian 11 ship 3.34.
CI runs the store's tests on that version, so a statement that needs a newer one fails there.
"""

import sqlite3
import sys

from fusee.base.errors import DirectoryRefused

SQLITE_MIN = (3, 34)
_STRICT_MIN = (3, 37)
_HAS_STRICT = sqlite3.sqlite_version_info >= _STRICT_MIN

STRICT = "STRICT" if _HAS_STRICT else ""
"""The table option that makes SQLite check the types of values."""
STRICT_WITHOUT_ROWID = "STRICT, WITHOUT ROWID" if _HAS_STRICT else "WITHOUT ROWID"
ANY = "ANY" if _HAS_STRICT else "BLOB"
"""The column type that converts no value. Without STRICT, ANY would turn the text '007' into 7."""
MATERIALIZED = (
    "MATERIALIZED ({})" if sqlite3.sqlite_version_info >= (3, 35) else "({} LIMIT -1 OFFSET 0)"
)
"""A pattern for a table of a WITH clause that is computed once, and not for each row that uses it.

SQLite 3.34 lacks the keyword, but does not inline a subquery that has an OFFSET.
"""


def check_version(name: str) -> None:
    """Raise `DirectoryRefused` if this Python's SQLite is too old for any run store."""
    if sqlite3.sqlite_version_info < SQLITE_MIN:
        raise _too_old(f"{name} needs", SQLITE_MIN)


def check_schema_error(name: str, error: Exception) -> None:
    """Raise `DirectoryRefused` if an error means that a newer SQLite created the database.

    An SQLite without STRICT tables calls them corrupt, though the file is intact.
    """
    if not _HAS_STRICT and 'near "STRICT"' in str(error):
        raise _too_old(f"{name} is intact, but has STRICT tables and needs", _STRICT_MIN) from error


def _too_old(subject: str, needed: tuple[int, int]) -> DirectoryRefused:
    return DirectoryRefused(
        f"{subject} SQLite {needed[0]}.{needed[1]} or later, and this Python ({sys.executable}) has"
        f" {sqlite3.sqlite_version}. Use a Python that brings a newer SQLite, such as those of uv"
        " and conda-forge, or put a newer libsqlite3 on LD_LIBRARY_PATH"
    )
