"""Make SQLAlchemy's `scoped_session` return sessions in the running step's transaction (DB-17)."""

import asyncio
import threading
from collections.abc import Callable, Generator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

lazy from fusee.integrations.step_sessions import StepSessions


class StepRegistry:
    """Takes the place of a scoped session's `registry`, and asks that one outside a step.

    An entry in the original registry would not be enough: `Session.remove()` would drop it, and a
    step may enter another scope, such as an application context of Flask.
    """

    def __init__(self, original: Any) -> None:
        self._original = original
        self._of_step: ContextVar[list[_Scopes] | None] = ContextVar("fusee_session", default=None)

    @classmethod
    def install(cls, scoped: Any) -> StepRegistry:
        """Return the registry of a `scoped_session` or an `async_scoped_session`."""
        if not isinstance(scoped.registry, cls):
            scoped.registry = cls(scoped.registry)
        registry: StepRegistry = scoped.registry
        return registry

    @contextmanager
    def providing(self, step: StepSessions, create: Callable[[], Any]) -> Generator[None]:
        """Add the sessions of the current context to this step, until the block ends."""
        scope = getattr(self._original, "scopefunc", threading.get_ident)
        self._of_step.set(holder := [_Scopes(step, create, scope)])
        try:
            yield
        finally:
            holder.clear()

    def _current(self) -> Any:
        return next((one for one in self._of_step.get() or () if one.applies()), self._original)

    def __call__(self) -> Any:
        """Return the current session."""
        return self._current()()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._current() if name in ("has", "set", "clear") else self._original, name)


class _Scopes:
    """The registry of one call of a step's function."""

    def __init__(
        self, step: StepSessions, create: Callable[[], Any], scope: Callable[[], object]
    ) -> None:
        self._step, self._create, self._scope = step, create, scope
        self._caller = _caller()
        self._sessions: dict[object, Any] = {}
        self._first_scope = object()
        with suppress(Exception):  # Flask has no scope until the function pushes a context.
            self._first_scope = scope()

    def applies(self) -> bool:
        """Leave out other tasks and threads with a scope of their own: they may run in parallel."""
        return _caller() is self._caller or self.has() or self._scope() == self._first_scope

    def __call__(self) -> Any:
        if not self.has():
            self.set(self._create())
        return self._sessions[self._scope()]

    def has(self) -> bool:
        return self._scope() in self._sessions

    def set(self, session: Any) -> None:
        self._step.add(session)
        self._sessions[self._scope()] = session

    def clear(self) -> None:
        self._sessions.pop(self._scope(), None)


def _caller() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return threading.current_thread()
