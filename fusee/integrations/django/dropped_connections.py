"""Replace a dropped connection when a step first uses it.

Django looks at its connections only around a request, so a thread that runs steps would keep a dead
one for ever. Closing all of them around each step would take away what steps may rely on, such as a
temporary table or an advisory lock. So each attempt pings a connection that it has not opened
itself, and closes it only if that fails. A step that does not use the database pays nothing.
"""

import weakref
from typing import Any

from fusee.sdk.current import CURRENT

_METHOD = "close_if_health_check_failed"
"""Django calls it before it makes a cursor or begins a transaction."""


class _HealthCheck:
    """Takes the place of that method on Django's wrapper, for the connection that it has now."""

    def __init__(self, wrapper: Any) -> None:
        self._wrapper, self._connection = wrapper, wrapper.connection
        self._checked_by: weakref.ref[Any] | None = None

    def skip(self) -> None:
        """Do not ping the connection for the current attempt."""
        step = CURRENT.get(None)
        self._checked_by = None if step is None else weakref.ref(step)

    def __call__(self) -> None:
        step = CURRENT.get(None)
        if step is not None and (self._checked_by is None or self._checked_by() is not step):
            self.skip()
            self._close_if_unusable()
        getattr(self._wrapper.__class__, _METHOD)(self._wrapper)

    def _close_if_unusable(self) -> None:
        wrapper = self._wrapper
        if wrapper.connection is not self._connection or wrapper.in_atomic_block:
            return  # Django also calls the method while it sets a new connection up.
        if not (wrapper.autocommit or wrapper.errors_occurred):
            return  # A ping would begin a transaction.
        if wrapper.is_usable():
            wrapper.health_check_done = True
            return
        wrapper.close()
        if pool := getattr(wrapper, "pool", None):
            pool.check()  # Its idle connections have probably been dropped too.


def check_in_steps(connection: Any, **_: object) -> None:
    """Receive Django's signal `connection_created`."""
    setattr(connection, _METHOD, _HealthCheck(connection))
    skip_check(connection)


def skip_check(wrapper: Any) -> None:
    """Do not ping a connection for the current attempt, which has opened or renewed it."""
    if isinstance(check := getattr(wrapper, _METHOD), _HealthCheck):
        check.skip()
