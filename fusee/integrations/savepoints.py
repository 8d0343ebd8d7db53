"""Let several SQLAlchemy sessions commit and roll back on one step's connection (DB-30).

A database keeps savepoints in a stack, but sessions end their transactions in any order. So each
session gets a `SessionConnection`, whose savepoints are only names. `Savepoints` divides the
statements into segments: a real savepoint begins one whenever another session takes its turn. A
rollback then returns to the earliest segment that leaves the other sessions' work alone.
"""

import enum
import itertools
import re
from dataclasses import dataclass
from typing import Any

import sqlalchemy as sa

from fusee.integrations.engine_events import listen
from fusee.integrations.stray_writes import is_write

_OTHER_WRITE = re.compile(r"\s*(?:ALTER|CALL|COPY|CREATE|DO|DROP|NOTIFY|REFRESH)\b", re.IGNORECASE)
_QUERY = re.compile(r"\s*(?:SELECT|WITH)\b", re.IGNORECASE)
_CALL_OR_LOCK = re.compile(
    r"\b(?!(?:and|as|avg|cast|coalesce|count|exists|from|in|join|max|min|not|on|or|select|sum|where)"
    r'\b)\w+"?\s*\(|\b(?:FOR|INTO)\b',
    re.IGNORECASE,
)


class Effect(enum.IntEnum):
    """What a statement's text says about the changes that a rollback would undo."""

    NONE = 0
    UNKNOWN = 1
    WRITE = 2


def _effect_of(statement: str) -> Effect:
    if is_write(statement) or _OTHER_WRITE.match(statement):
        return Effect.WRITE
    only_reads = _QUERY.match(statement) and not _CALL_OR_LOCK.search(statement)
    return Effect.NONE if only_reads else Effect.UNKNOWN


@dataclass
class _Segment:
    """The statements between a real savepoint and the next one."""

    name: str
    owner: SessionConnection
    inside: tuple[str, ...]
    """The savepoints that the owner had open."""
    effects: dict[SessionConnection, Effect]
    """The greatest effect of each session, including that of released segments after this one."""
    is_closed: bool = False


class Savepoints:
    """The real savepoints of a step's connection."""

    def __init__(self, connection: sa.Connection) -> None:
        self.connection = connection
        self.names = (f"fusee_savepoint_{number}" for number in itertools.count())
        self.has_lost_writes = False
        """Whether a rollback had to undo another session's writes."""
        self.has_guessed = False
        """Whether a rollback was exact only if some statement of unknown effect had none."""
        self._segments: list[_Segment] = []
        self._is_paused = self._has_failed = False
        listen(connection, "before_cursor_execute", self._note_statement, named=True)
        listen(connection, "after_cursor_execute", self._note_success)
        self.of_step = SessionConnection(self)

    def stop(self) -> None:
        """Ignore the statements that follow the step's function."""
        self._is_paused = True

    def note(self, owner: SessionConnection, effect: Effect) -> None:
        """Prepare for a session's next statement."""
        top = self._segments[-1] if self._segments else None
        if top is None or top.is_closed or (top.owner, top.inside) != (owner, owner.savepoints):
            self.release_unused()
            top = _Segment(next(self.names), owner, owner.savepoints, {owner: effect})
            self._send(f"SAVEPOINT {top.name}")
            self._segments.append(top)
        top.effects[owner] = max(top.effects[owner], effect)

    def release_unused(self) -> None:
        """Release the last segments if no rollback needs them. Each costs PostgreSQL a lock."""
        segments = self._segments
        while segments and not self._is_top_needed():
            self._send(f"RELEASE SAVEPOINT {segments[-1].name}")
            released = segments.pop()
            if segments:
                top = segments[-1]
                top.is_closed = True
                for owner, effect in released.effects.items():
                    top.effects[owner] = max(top.effects.get(owner, effect), effect)

    def roll_back(self, owner: SessionConnection, savepoint: str) -> None:
        """Undo a session's statements since one of its savepoints.

        If another session's statements follow them, the greater effect decides whether both are
        undone or both stay. Between equal effects, the step's own session decides.
        """
        target, others = None, (-1, False)
        for index, segment in reversed(list(enumerate(self._segments))):
            for other, effect in segment.effects.items():
                if other is not owner:
                    others = max(others, (effect, other is self.of_step))
            if savepoint in segment.inside:
                own = segment.effects[owner]
                if own == Effect.NONE and not (owner is self.of_step or self._has_failed):
                    continue  # The step may have written meanwhile, through the driver's cursor.
                self.has_lost_writes |= min(own, others[0]) == Effect.WRITE
                self.has_guessed |= min(own, others[0]) == Effect.UNKNOWN
                if own == Effect.WRITE or (own, owner is self.of_step) > others:
                    target = index
        if target is not None:
            self._send(f"ROLLBACK TO SAVEPOINT {self._segments[target].name}")
            self._send(f"RELEASE SAVEPOINT {self._segments[target].name}")
            del self._segments[target:]

    def _is_top_needed(self) -> bool:
        """Return whether the last segment is the first with its effect in an open savepoint."""
        *earlier, top = self._segments
        effect = top.effects[top.owner]
        return effect > Effect.NONE and any(
            all(one.effects[top.owner] < effect for one in earlier if savepoint in one.inside)
            for savepoint in top.inside
            if savepoint in top.owner.savepoints
        )

    def _note_statement(self, conn: sa.Connection, statement: str, context: Any, **_: Any) -> None:
        if not self._is_paused:
            effect = _effect_of(statement)
            if context is not None and context.execution_options.get("stream_results"):
                effect = max(effect, Effect.UNKNOWN)  # A rollback would close its cursor.
            self.note(conn if isinstance(conn, SessionConnection) else self.of_step, effect)
            self._has_failed = True

    def _note_success(self, *_: object) -> None:
        self._has_failed = False

    def _send(self, statement: str) -> None:
        was_paused, self._is_paused = self._is_paused, True
        try:
            self.connection.exec_driver_sql(statement)
        finally:
            self._is_paused = was_paused


class SessionConnection(sa.Connection):
    """One session's view of the step's connection, with the same transaction and listeners."""

    def __init__(self, real: Savepoints) -> None:
        vars(self).update(vars(real.connection))
        self._real = real
        self.savepoints: tuple[str, ...] = ()

    @property
    def _dbapi_connection(self) -> Any:
        """If one view loses the connection, all do."""
        return vars(self._real.connection)["_dbapi_connection"]

    @_dbapi_connection.setter
    def _dbapi_connection(self, value: Any) -> None:  # pyright: ignore[reportIncompatibleVariableOverride]
        vars(self._real.connection)["_dbapi_connection"] = value

    def close(self) -> None:
        """Leave the connection open for the other sessions."""

    def _savepoint_impl(self, name: str | None = None) -> str:
        self.savepoints += (name := next(self._real.names),)
        self._real.note(self, Effect.NONE)
        return name

    def _release_savepoint_impl(self, name: str) -> None:
        self._forget(name)
        self._real.release_unused()

    def _rollback_to_savepoint_impl(self, name: str) -> None:
        self._forget(name)
        if self._still_open_and_dbapi_connection_is_valid:
            self._real.roll_back(self, name)

    def _forget(self, name: str) -> None:
        self.savepoints = tuple(itertools.takewhile(name.__ne__, self.savepoints))
