"""Runs each read and write of a session as a step.

A session cannot take an idempotency key. So a write first looks at the session's last items, and
does nothing if an interrupted call of the same step has already written them.
"""

import dataclasses
import inspect
from typing import Any

from agents import OpenAIConversationsSession, Session, SQLiteSession
from agents.memory import is_openai_responses_compaction_aware_session

import fusee
from fusee.integrations.openai_agents.order import workflow_context
from fusee.integrations.openai_agents.scope import DurabilityError, Scope, warn_or_refuse

_FORWARDED = ("session_id", "session_settings", "_ignore_ids_for_matching")


class StepSession:
    """A session as workflow code uses it."""

    def __init__(self, session: Session, scope: Scope | None = None) -> None:
        if isinstance(session, SQLiteSession) and str(session.db_path) in (":memory:", ""):
            raise DurabilityError(
                "a SQLiteSession in memory would be empty after a restart; give it a file, or "
                "keep the history in the workflow with result.to_input_list()"
            )
        if isinstance(session, OpenAIConversationsSession) or (
            is_openai_responses_compaction_aware_session(session)
        ):
            raise DurabilityError(
                f"a {type(session).__name__} cannot be used in a workflow, because it keeps state "
                "in the process; pass conversation_id=, or a session that only stores items"
            )
        vars(self).update({n: getattr(session, n) for n in _FORWARDED if hasattr(session, n)})
        self._session, self._scope = session, scope
        self._takes_wrapper = _takes_wrapper(session)
        self._known: list[Any] = []
        """The session's last items, as far as this run has seen them."""

    async def get_items(self, limit: int | None = None, *, wrapper: Any = None) -> list[Any]:
        """Return the last items."""
        items: list[Any] = await self._step("get_items", wrapper, limit)
        self._known = list(items)
        return items

    async def add_items(self, items: list[Any], *, wrapper: Any = None) -> None:
        """Append items."""
        if not items:
            return
        copies = 0
        while self._known[-len(items) * (copies + 1) :] == items * (copies + 1):
            copies += 1
        await self._step("add_items", wrapper, items, copies)
        self._known += items

    async def pop_item(self, *, wrapper: Any = None) -> Any:
        """Remove the last item, and return it."""
        last = await self.get_items(2, wrapper=wrapper)
        await self._step("pop_item", wrapper, last)
        return self._known.pop() if last else None

    async def clear_session(self, *, wrapper: Any = None) -> None:
        """Remove all items."""
        await self._step("clear_session", wrapper)
        self._known = []

    async def _step(self, name: str, wrapper: Any, *args: Any) -> Any:
        if self._scope is not None:
            await self._scope.wait_in_order()
        steps = _Steps(self._session, wrapper if self._takes_wrapper else None, self._known[-1:])
        return await workflow_context().step(f"session.{name}", getattr(steps, name), *args)


def _takes_wrapper(session: Session) -> bool:
    """Return whether a session asks for the run context, which it must do in all its methods."""
    names = ("get_items", "add_items", "pop_item", "clear_session")
    try:
        return all("wrapper" in inspect.signature(getattr(session, n)).parameters for n in names)
    except AttributeError, TypeError, ValueError:
        return False


@dataclasses.dataclass
class _Steps:
    """The step functions of a session."""

    session: Session
    wrapper: Any
    last: list[Any]
    """The last item that the agent run has read or written, if any."""

    @fusee.step(read_only=True)
    async def get_items(self, limit: int | None) -> Any:
        return await self._call(self.session.get_items, limit=limit)

    async def add_items(self, items: Any, copies: int) -> None:
        """Append items to a session that ended with this many `copies` of them."""
        written = items * (copies + 1)
        if (end := await self.get_items(len(written))) == written:
            return
        # A session that alters its items does not have the last one at all.
        if self.last and end[-1:] != self.last and self.last[0] in await self.get_items(None):
            warn_or_refuse(
                "the session has later items that this agent run has not seen, as after a reset, "
                "so its history mixes two conversations; remove those items, or keep the history "
                "in the workflow with result.to_input_list()"
            )
        await self._call(self.session.add_items, items)

    async def pop_item(self, last: Any) -> None:
        """Remove an item from a session that ended with `last`."""
        if last and await self.get_items(2) == last:
            await self._call(self.session.pop_item)

    async def clear_session(self) -> None:
        await self._call(self.session.clear_session)

    async def _call(self, method: Any, *args: Any, **kwargs: Any) -> Any:
        if self.wrapper is not None:
            kwargs["wrapper"] = self.wrapper
        answer = method(*args, **kwargs)
        return await answer if inspect.isawaitable(answer) else answer
