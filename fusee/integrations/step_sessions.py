"""Keep SQLAlchemy's sessions inside a step's transaction, and notice the writes that leave it."""

import functools
from collections.abc import Generator
from contextlib import ExitStack, contextmanager
from contextvars import ContextVar
from typing import Any
from weakref import WeakKeyDictionary, WeakSet

import sqlalchemy as sa
from sqlalchemy import event
from sqlalchemy.orm import Session

from fusee.base.errors import ConfigError, NonRetryable
from fusee.integrations.engine_events import ensure_listener, listen
from fusee.integrations.savepoints import Effect, Savepoints, SessionConnection
from fusee.integrations.stray_writes import is_write, report_mistake

_CURRENT: ContextVar[StepSessions | None] = ContextVar("fusee_step_session", default=None)
_OTHER_SESSIONS_MAX = 100
_WRAPPED = ("close", "connection", "get_bind")
"""The methods of a session for which SQLAlchemy has no event."""
_OUTSIDE = (
    "writes through another session or connection. That write is outside its transaction, so it"
    " may be lost, or happen more than once. Use the session that the step gets, or pass your"
    " scoped_session as Database(sessions=..., join_scoped_session=True) and use it in the step's"
    " own task or thread"
)
_DISCARDED = (
    "has closed its session with uncommitted changes, which discards them. Call commit() or"
    " rollback() before the session is closed or removed"
)
_INTERLEAVED = (
    "one of the step's sessions rolled back its writes after another had written too. They share a"
    " transaction, so the whole step was rolled back. Commit or roll back one session before the"
    " other writes"
)
_GUESSED = (
    "has rolled back one session after it used another, and Fusee cannot tell whether both have"
    " written, as a SELECT of a function may. If so, the writes of both were undone, or both were"
    " kept. Commit or roll back one session before you use the other"
)


def watch_engine(engine: sa.Engine) -> None:
    """Let each step notice the other sessions and connections that its function uses."""
    ensure_listener(engine, "engine_connect", _on_connection)
    if not event.contains(Session, "after_transaction_create", _on_transaction):
        event.listen(Session, "after_transaction_create", _on_transaction)


def _on_connection(connection: sa.Connection) -> None:
    if (step := _CURRENT.get()) is not None:
        step.watch_connection(connection)


def _on_other_statement(used: sa.Connection, _cursor: Any, sql: str, *_: Any) -> None:
    if (step := _CURRENT.get()) is not None and is_write(sql):
        step.note_other_write(used)


def _on_transaction(session: Session, _transaction: object) -> None:
    if (step := _CURRENT.get()) is not None:
        step.watch_session(session)


class StepSessions:
    """The sessions of one call of a step's function: its own, and those of a `scoped_session`."""

    def __init__(self, own: Any, connection: sa.Connection, *, has_scoped: bool) -> None:
        self._connection = connection
        self._own: Session = getattr(own, "sync_session", own)
        self._savepoints = Savepoints(connection) if has_scoped else None
        self._members: WeakKeyDictionary[Session, sa.Connection] = WeakKeyDictionary()
        self._open: dict[Session, None] = {}
        """The members that have a transaction, in the order in which they began it."""
        self._others: set[Session] = set()
        self._writers: set[sa.Connection] = set()
        """The connections that have written since their session's last commit or rollback."""
        self._other_writes: WeakSet[Any] = WeakSet()
        """The transactions and savepoints in which other connections have written."""
        self._was_closed = self._has_discarded = self._has_escaped = False
        listen(connection, "before_cursor_execute", self._note_own_statement)
        self._join(self._own, connection if self._savepoints is None else self._savepoints.of_step)

    def add(self, session: Any) -> None:
        """Make a new session of the `scoped_session` work inside the step's transaction."""
        inner: Session = getattr(session, "sync_session", session)
        if self._savepoints is not None and not (inner in self._members or inner.in_transaction()):
            inner.join_transaction_mode = "create_savepoint"
            self._join(inner, SessionConnection(self._savepoints))

    def _join(self, session: Session, connection: sa.Connection) -> None:
        self._members[session] = connection
        event.listen(session, "after_begin", self._check_connection)
        event.listen(session, "after_transaction_end", self._note_end)
        for name in _WRAPPED:
            wrapper = getattr(self, f"_on_{name}")
            vars(session)[name] = functools.partial(wrapper, session, getattr(session, name))

    @contextmanager
    def running(self, name: str) -> Generator[None]:
        """Watch the function of this name and the final `commit`, and then log its mistakes."""
        _CURRENT.set(self)
        try:
            yield
            if self._has_discarded:
                report_mistake(name, _DISCARDED)
            if self._savepoints is not None and self._savepoints.has_guessed:
                report_mistake(name, _GUESSED)
        finally:
            _CURRENT.set(None)
            for session in list(self._members):
                for method in _WRAPPED:
                    del vars(session)[method]
            if self._has_escaped or any(map(changes_of, self._others)):
                report_mistake(name, _OUTSIDE)

    def end_function(self) -> bool:
        """Check the function's rollbacks, and return whether its own session can commit."""
        if self._savepoints is not None and self._savepoints.has_lost_writes:
            raise NonRetryable(_INTERLEAVED)
        return self._own.in_transaction() or (self._own.autobegin and not self._was_closed)

    def commit_scoped(self, _connection: sa.Connection) -> None:
        """Commit what the function has left in its other sessions."""
        for session in list(self._open):
            if session.is_active:  # Otherwise a failed flush has rolled it back.
                session.expire_on_commit = False  # The result may contain its objects.
                session.commit()

    def close_scoped(self, _connection: sa.Connection) -> None:
        """Close the other sessions, even if the connection is lost."""
        if self._savepoints is not None:
            self._savepoints.stop()
        with ExitStack() as stack:
            for session in list(self._members):
                if session is not self._own:
                    stack.callback(session.close)

    def watch_connection(self, connection: sa.Connection) -> None:
        """Notice the writes of another connection."""
        ensure_listener(connection, "before_cursor_execute", _on_other_statement)

    def note_other_write(self, used: sa.Connection) -> None:
        """Note that another connection is about to write."""
        self._has_escaped = True
        transaction = used.get_nested_transaction() or used.get_transaction()
        is_autocommit = getattr(used.connection.dbapi_connection, "autocommit", False) is True
        if transaction is not None and not is_autocommit:
            self._other_writes.add(transaction)

    def has_open_write(self, connection: sa.Connection) -> bool:
        """Return whether another connection has written, and not committed or rolled back."""
        return any(one.is_active and one.connection is connection for one in self._other_writes)

    def watch_session(self, session: Session) -> None:
        """Note that a session has begun a transaction, in which the function may leave changes."""
        if session in self._members:
            self._open[session] = None
        elif len(self._others) < _OTHER_SESSIONS_MAX:
            self._others.add(session)

    def _note_own_statement(self, used: sa.Connection, _cursor: Any, sql: str, *_: Any) -> None:
        if used.in_nested_transaction() and is_write(sql):
            self._writers.add(used)

    def _note_end(self, session: Session, transaction: Any) -> None:
        if transaction.parent is None:
            self._writers.discard(self._members[session])
            self._open.pop(session, None)

    def _on_close(self, session: Session, close: Any) -> None:
        self._has_discarded |= self._members[session] in self._writers or bool(changes_of(session))
        self._was_closed |= session is self._own
        close()

    def _on_get_bind(self, session: Session, get_bind: Any, *args: Any, **kwargs: Any) -> Any:
        """A session with `binds`, or that of Flask-SQLAlchemy, ignores the `bind` that it got."""
        bind = get_bind(*args, **kwargs)
        if session is self._own or any(map(_is_given, (*args, *kwargs.values()))):
            return self._bind_for(session, bind)
        return bind  # A helper asks for its engine.

    def _bind_for(self, session: Session, bind: Any) -> Any:
        is_of_step = bind is self._connection or bind is self._connection.engine
        return self._members[session] if is_of_step else bind

    def _on_connection(
        self, session: Session, connection: Any, bind_arguments: Any = None, *args: Any, **more: Any
    ) -> Any:
        """The caller may go on to use the driver's cursor, whose statements raise no event."""
        if session is not self._own:
            given: dict[str, Any] = bind_arguments or {}
            bind = given.get("bind") or session.get_bind(**given)
            bind_arguments = {"bind": self._bind_for(session, bind)}
        used = connection(bind_arguments, *args, **more)
        if self._savepoints is not None and isinstance(used, SessionConnection):
            self._savepoints.note(used, Effect.UNKNOWN)
        return used

    def _check_connection(self, session: Session, _transaction: Any, used: sa.Connection) -> None:
        """Refuse the step's session if it reaches this database outside the transaction (DB-9)."""
        if used is self._connection or used is self._members[session]:
            return
        if session is self._own and used.engine.url == self._connection.engine.url:
            raise ConfigError(
                "the step's session has opened a connection of its own, whose writes would not be"
                " part of the step's transaction; give Database the same engine that the session's"
                " `binds` or `get_bind` choose"
            )
        self.watch_connection(used)


def _is_given(argument: object) -> bool:
    """A SQL clause has no truth value."""
    return argument is not None and argument is not False


def changes_of(session: Session) -> list[object]:
    """Return the objects that a session has yet to flush."""
    return [*session.new, *session.deleted, *filter(session.is_modified, session.dirty)]
