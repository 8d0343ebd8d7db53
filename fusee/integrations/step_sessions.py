"""Keep a SQLAlchemy session inside its step's transaction, and notice the writes that leave it."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

import sqlalchemy as sa
from sqlalchemy import event
from sqlalchemy.orm import Session

from fusee.base.errors import ConfigError, NonRetryable
from fusee.integrations.stray_writes import is_write, warn_once

if TYPE_CHECKING:
    from collections.abc import Generator

_CURRENT: ContextVar[StepSession | None] = ContextVar("fusee_step_session", default=None)
_BEFORE_EXPIRY = "fusee_before_expiry"
_OTHER_SESSIONS_MAX = 100
_OUTSIDE = (
    "writes through another session or connection. That write is outside its transaction, so it"
    " may be lost, or happen more than once. Use the session that the step gets, or pass your"
    " scoped_session as Database(sessions=...)"
)
_DISCARDED = (
    "has closed its session with uncommitted changes, which discards them. Call commit() or"
    " rollback() before the session is closed or removed"
)
_DISCARDED_SHARED = (
    "the step's session was closed with uncommitted changes while a scoped_session shared it, so"
    " the whole step was rolled back. Call commit() or rollback() before the session is closed or"
    " removed"
)


def watch_engine(engine: sa.Engine) -> None:
    """Let each step notice the other sessions and connections that its function uses."""
    listeners: list[tuple[Any, str, Any]] = [
        (engine, "engine_connect", _on_connection),
        (Session, "after_transaction_create", _on_transaction),
    ]
    for listener in listeners:
        if not event.contains(*listener):
            event.listen(*listener)


def _on_connection(connection: sa.Connection) -> None:
    if (step := _CURRENT.get()) is not None:
        step.watch_connection(connection)


def _on_transaction(session: Session, _transaction: object) -> None:
    if (step := _CURRENT.get()) is not None:
        step.watch_session(session)


class StepSession:
    """The session of one call of a step's function. It takes the synchronous forms of objects."""

    def __init__(self, session: Session, connection: sa.Connection, *, is_async: bool) -> None:
        self._session, self._connection = session, connection
        self._own_get_bind, self._own_close = session.get_bind, session.close
        self._others: set[Session] = set()
        self._is_running = self._was_closed = self._has_discarded = self._has_escaped = False
        self._has_writes = False
        """Whether a statement has written since the session's last commit or rollback."""
        self._own_changes: dict[object, object] | None = None
        """While a scoped session shares this one: what was unflushed when that began."""
        self._has_shared_writes = self._has_discarded_shared = self._was_shared_empty = False
        event.listen(session, "after_begin", self._check_connection)
        event.listen(session, "after_transaction_end", self._note_end)
        self.watch_connection(connection)
        if session.expire_on_commit and not is_async:  # Async code cannot load an expired value.
            event.listen(session, "after_commit", self._expire_objects)
            event.listen(session, "persistent_to_detached", _restore_values)
        session.expire_on_commit = False

    @contextmanager
    def running(self, name: str) -> Generator[None]:
        """Watch the function of this name and the final `commit`, and then log its mistakes."""
        attributes = vars(self._session)  # SQLAlchemy has no event before either method.
        attributes.update(get_bind=self._get_bind, close=self._close)
        self._is_running = True
        _CURRENT.set(self)
        try:
            yield
            if self._has_discarded:
                warn_once(name, _DISCARDED)
        finally:
            _CURRENT.set(None)
            self._is_running = False
            del attributes["get_bind"], attributes["close"]
            if self._has_escaped or any(map(_has_changes, self._others)):
                warn_once(name, _OUTSIDE)

    def end_function(self) -> bool:
        """Note that the function has returned, and return whether the session can commit."""
        self._is_running, session = False, self._session
        if self._has_discarded_shared:
            raise NonRetryable(_DISCARDED_SHARED)
        return session.in_transaction() or (session.autobegin and not self._was_closed)

    def share(self) -> None:
        """Note that a scoped session returns this one, so later changes may be a helper's."""
        if self._own_changes is None:
            self._own_changes = _changes_in(self._session)
            self._was_shared_empty = not (self._has_writes or list(self._session))
            event.listen(self._session, "before_flush", self._note_shared_changes)

    def end_sharing(self) -> None:
        """Note that the scoped session has been removed."""
        if self._own_changes is not None:
            self._own_changes, self._was_shared_empty = None, False
            event.remove(self._session, "before_flush", self._note_shared_changes)

    def closes_on_remove(self) -> bool:
        """Return False if closing would only discard the function's own work (DB-17)."""
        self._note_shared_changes()
        return self._has_shared_writes or self._was_shared_empty

    def _note_shared_changes(self, *_: object) -> None:
        if (own := self._own_changes) is not None and not self._has_shared_writes:
            changes = _changes_in(self._session).items()
            self._has_shared_writes = any(own.get(state) != change for state, change in changes)

    def watch_connection(self, connection: sa.Connection) -> None:
        """Notice the writes of a connection."""
        event.listen(connection, "before_cursor_execute", self._note_statement)

    def watch_session(self, session: Session) -> None:
        """Notice if the function leaves changes in another session."""
        if session is not self._session and len(self._others) < _OTHER_SESSIONS_MAX:
            self._others.add(session)

    def _note_statement(self, used: sa.Connection, _cursor: Any, statement: str, *_: Any) -> None:
        if is_write(statement):
            if used is not self._connection:
                self._has_escaped = True
            elif self._session.in_transaction():
                self._has_writes = True
                is_flushing = self._session._flushing  # pyright: ignore[reportPrivateUsage]
                self._has_shared_writes |= self._own_changes is not None and not is_flushing

    def _note_end(self, _session: Session, transaction: Any) -> None:
        if transaction.parent is None:
            self._has_writes = self._has_shared_writes = False

    def _close(self) -> None:
        if self._has_writes or _has_changes(self._session):
            self._has_discarded = True
            self._has_discarded_shared |= self._own_changes is not None
        self._was_closed = True
        self._own_close()

    def _get_bind(self, *args: Any, **kwargs: Any) -> sa.Engine | sa.Connection:
        """A session with `binds`, or that of Flask-SQLAlchemy, ignores the `bind` that it got."""
        bind = self._own_get_bind(*args, **kwargs)
        return self._connection if bind is self._connection.engine else bind

    def _check_connection(self, _session: Any, _transaction: Any, used: sa.Connection) -> None:
        """Refuse a session that reaches this database outside the step's transaction (DB-9)."""
        if used is self._connection:
            return
        if used.engine.url == self._connection.engine.url:
            raise ConfigError(
                "the step's session has opened a connection of its own, whose writes would not be"
                " part of the step's transaction; give Database the same engine that the session's"
                " `binds` or `get_bind` choose"
            )
        self.watch_connection(used)

    def _expire_objects(self, session: Session) -> None:
        """Apply `expire_on_commit` to the function's own commits, so that it reads fresh values.

        SQLModel's objects are left out, because `model_dump` silently omits expired fields.
        """
        if not self._is_running or session.in_nested_transaction():
            return
        held = [one for one in session if not hasattr(type(one), "model_dump")]
        for one in held:
            state: Any = sa.inspect(one)
            loaded = {key: value for key, value in state.dict.items() if key in state.mapper.attrs}
            state.info.setdefault(_BEFORE_EXPIRY, {}).update(loaded)
        for one in held:  # This may cascade, so all values have been saved first.
            session.expire(one)


def _restore_values(_session: Session, detached: object) -> None:
    """Keep an object readable when it can no longer load its values, as in a step's result."""
    if detached is None:  # It has been garbage collected.
        return
    state: Any = sa.inspect(detached)
    for key, value in state.info.pop(_BEFORE_EXPIRY, {}).items():
        state.dict.setdefault(key, value)


def _changes_in(session: Session) -> dict[object, object]:
    """Describe the unflushed changes of each object. Values may not be comparable, so use IDs."""
    changes: dict[object, object] = {}
    for one in (*session.new, *filter(session.is_modified, session.dirty)):
        state: Any = sa.inspect(one)
        changes[state] = [
            (attribute.key, [*map(id, history.added)], [*map(id, history.deleted)], history)
            for attribute in state.attrs
            if (history := attribute.history).has_changes()
        ]  # `history` keeps the values alive, so that no other value gets their IDs.
    return changes | {sa.inspect(one): "deleted" for one in session.deleted}


def _has_changes(session: Session) -> bool:
    return bool(session.new or session.deleted or any(map(session.is_modified, session.dirty)))
