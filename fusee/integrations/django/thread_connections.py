"""Close the connections that one of Fusee's threads has opened, when that thread ends.

Django keeps a connection for each thread, and with `CONN_MAX_AGE` leaves it open. Only the garbage
collector would close it after the engine has closed. Until then PostgreSQL refuses to drop the
database, as a test runner does at its end.
"""

import threading
from contextlib import suppress

from django.db import Error
lazy from django.db.backends.base.base import BaseDatabaseWrapper

_of_thread = threading.local()


class _Opened:
    """The connections of one thread. Python frees a thread's local values as that thread ends."""

    def __init__(self) -> None:
        self.connections: set[BaseDatabaseWrapper] = set()
        self._owner = threading.get_ident()
        self._get_ident = threading.get_ident  # At the interpreter's exit, modules may be gone.

    def __del__(self) -> None:
        # A fork frees the values of all other threads, whose sessions the parent still uses.
        if self._get_ident() == self._owner:
            for connection in self.connections:
                with suppress(Error):
                    connection.close()


def close_with_thread(connection: BaseDatabaseWrapper, **_: object) -> None:
    """Receive Django's signal `connection_created`."""
    if threading.current_thread().name.startswith("fusee-"):
        vars(_of_thread).setdefault("opened", _Opened()).connections.add(connection)
