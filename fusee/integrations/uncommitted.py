"""Fail a step that leaves changes in a `scoped_session` outside its transaction (DB-17).

Changes in a `begin_nested()` block that has ended cause only a warning, as do those that a
decorator or an interceptor might still commit.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any, cast

lazy import sqlalchemy as sa
lazy from sqlalchemy.orm import Session

from fusee.base.errors import NonRetryable
from fusee.integrations.step_sessions import StepSessions, changes_of
from fusee.integrations.stray_writes import report_mistake
from fusee.sdk.current import current_step
lazy from fusee.executor.attempt import Attempt

_LEFT = "has left uncommitted changes in the scoped_session, which is outside its transaction"
_ADVICE = "To commit them with the step, pass join_scoped_session=True to Database"


class UncommittedCheck:
    """Compares a `scoped_session` before and after one call of a step's function."""

    def __init__(self, scoped: Any, step: StepSessions) -> None:
        self._scoped, self._step = scoped, step
        self._earlier: dict[int, object] = {}
        """The objects that earlier users of this thread or scope have changed, by identity."""
        if (session := self._session()) is not None:
            self._earlier = {id(one): one for one in changes_of(session)}
            for connection in _connections_of(session):
                step.watch_connection(connection)

    def finish(self, _connection: sa.Connection, function: Callable[..., Any]) -> None:
        """Raise if the function has left changes, unless code around the step may commit them."""
        if (session := self._session()) is None:
            return
        changes = changes_of(session)
        is_of_step = any(id(one) not in self._earlier for one in changes)
        is_of_step |= any(map(self._step.has_open_write, _connections_of(session)))
        if is_of_step and not cast("Attempt", current_step()).has_code_around(function):
            session.rollback()  # Otherwise the thread's next step might commit them.
            raise NonRetryable(f"the step {_LEFT}, so both were rolled back. {_ADVICE}")
        if is_of_step or changes:
            text = f"{_LEFT}. They are lost unless other code commits them. {_ADVICE}"
            report_mistake(function.__qualname__, text)

    def _session(self) -> Session | None:
        with suppress(Exception):  # Flask has no scope outside an application context.
            if self._scoped.registry.has():
                current = self._scoped()
                session: Session = getattr(current, "sync_session", current)
                return session
        return None


def _connections_of(session: Session) -> set[sa.Connection]:
    """Return the connections that a session holds. Its method `connection` would open one."""
    transaction: Any = session.get_transaction()
    return set() if transaction is None else {one[0] for one in transaction._connections.values()}
