"""Waits for an external event, such as an approval, as a completion."""

from __future__ import annotations

import inspect
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, cast

from pydantic_ai import DeferredToolRequests, DeferredToolResults
from pydantic_ai.durable_exec import ExternalEventError, ExternalEventWaiter

import fusee
from fusee.integrations.pydantic_ai.deps import Classes, check_unchanged, describe
from fusee.integrations.pydantic_ai.steps import workflow_context
from fusee.integrations.pydantic_ai.values import CODEC

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from datetime import timedelta

    from pydantic import JsonValue

_PENDING: dict[int, list[DeferredToolRequests | None]] = {}
"""The requests for which each run in memory waits, by the `id` of its context."""


@dataclass
class Decision:
    """The JSON form of `DeferredToolResults`. The run checks it before the engine accepts it."""

    approvals: dict[str, Any] = field(default_factory=dict[str, Any])
    calls: dict[str, Any] = field(default_factory=dict[str, Any])
    metadata: dict[str, Any] = field(default_factory=dict[str, Any])
    answered_by: dict[str, Any] = field(default_factory=dict[str, Any])

    def __post_init__(self) -> None:
        waits = [one for one in _PENDING.get(id(fusee.current_context()), ()) if one is not None]
        if waits and not any(map(self._answers, waits)):
            approvals = [call.tool_call_id for one in waits for call in one.approvals]
            calls = [call.tool_call_id for one in waits for call in one.calls]
            raise ValueError(
                f"the run waits for the approvals {approvals} and the calls {calls}; answer by "
                'these IDs, as in {"approvals": {ID: true}}'
            )
        CODEC.load(DeferredToolResults, vars(self))

    def _answers(self, requests: DeferredToolRequests) -> bool:
        approvals = {call.tool_call_id for call in requests.approvals}
        calls = {call.tool_call_id for call in requests.calls}
        return (
            bool(self.approvals or self.calls)
            and self.approvals.keys() <= approvals
            and self.calls.keys() <= calls
            and self.metadata.keys() | self.answered_by.keys() <= approvals | calls
        )


def _arguments_of(ask: Callable[..., Any]) -> tuple[Any, ...]:
    """Return the context and the requests of `HandleDeferredToolCalls`, or () for another wait.

    Pydantic AI gives a waiter only a function, which holds the two as the arguments of a partial.
    """
    handler = inspect.getclosurevars(getattr(ask, "inline", ask)).nonlocals.get("ask")
    arguments: tuple[Any, ...] = getattr(handler, "args", ())
    is_handler = len(arguments) == 2 and isinstance(arguments[1], DeferredToolRequests)
    return arguments if is_handler else ()


class Waiter(ExternalEventWaiter):
    """The waiter of one agent."""

    def __init__(self, agent: str, shared: Classes) -> None:
        self._agent, self._shared = agent, shared

    async def wait(
        self, name: str, *, ask: Callable[[str], Awaitable[JsonValue]], timeout: timedelta | None
    ) -> JsonValue:
        """Pass a token to `ask`, and return its answer or the value that completes the token."""
        ctx, step = workflow_context(), f"{self._agent}.{name}"
        run, requests = _arguments_of(ask) or (None, None)

        def describe_deps() -> Any:
            return None if run is None else describe(run.deps, "deps", self._shared, {})

        async def start(completion: fusee.Completion[Any]) -> fusee.Answer[Any] | None:
            before = describe_deps()
            answer: Any = await ask(completion.token)
            check_unchanged(step, "deps", before, describe_deps())
            if answer is None:
                return None
            return fusee.Answer(answer if requests is None else Decision(**answer))

        value_type = Any if requests is None else Decision
        waits = _PENDING.setdefault(id(ctx), [])
        waits.append(requests)
        try:
            value: Any = await ctx.await_completion(step, value_type, start, timeout=timeout)
        except (TimeoutError, fusee.CompletionFailed) as error:
            raise ExternalEventError(str(error)) from error
        finally:
            waits.remove(requests)
            if not waits:
                del _PENDING[id(ctx)]
        return cast("JsonValue", value if requests is None else vars(value))
