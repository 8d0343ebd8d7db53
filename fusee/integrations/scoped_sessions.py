"""Make SQLAlchemy's `scoped_session` return the session of the running step (DB-17)."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar
from typing import TYPE_CHECKING, Any

from sqlalchemy.exc import InvalidRequestError

if TYPE_CHECKING:
    from collections.abc import Generator

    from fusee.integrations.step_sessions import StepSession


class StepRegistry:
    """Takes the place of a scoped session's `registry`, and asks that one outside a step.

    An entry in the original registry would not be enough: `Session.remove()` would drop it, and a
    task that the step creates may have another scope.
    """

    def __init__(self, original: Any) -> None:
        self._original = original
        self._of_step: ContextVar[list[tuple[Any, StepSession]] | None] = ContextVar(
            "fusee_session", default=None
        )

    @classmethod
    def install(cls, scoped: Any) -> StepRegistry:
        """Return the registry of a `scoped_session` or an `async_scoped_session`."""
        if not isinstance(scoped.registry, cls):
            scoped.registry = cls(scoped.registry)
        registry: StepRegistry = scoped.registry
        return registry

    @contextmanager
    def providing(self, session: Any, step: StepSession) -> Generator[None]:
        """Return this session in the current context and its copies, until the block ends."""
        self._of_step.set(holder := [(session, step)])
        try:
            yield
        finally:
            holder.clear()

    def __call__(self) -> Any:
        """Return the current session."""
        for session, step in self._of_step.get() or ():
            step.share()
            return session
        return self._original()

    def has(self) -> bool:
        """Return whether there is a session for `remove()` to close.

        Closing a step's session would also discard the function's changes, and detach its objects.
        """
        for _, step in self._of_step.get() or ():
            return step.closes_on_remove()
        return bool(self._original.has())

    def set(self, session: Any) -> None:
        """Make a session the current one. `Session(**options)` does that unless `has()`."""
        if self._of_step.get():
            raise InvalidRequestError("inside a step, the scoped session is the step's session")
        self._original.set(session)

    def clear(self) -> None:
        """Forget the current session, unless it is a step's."""
        for _, step in self._of_step.get() or ():
            step.end_sharing()
            return
        self._original.clear()

    def __getattr__(self, name: str) -> Any:
        return getattr(self._original, name)
