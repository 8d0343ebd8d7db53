"""Waits for an external event, such as an approval, as a completion."""

# pyright: reportPrivateUsage=false

import inspect
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Any, cast, get_args
lazy from datetime import timedelta

from pydantic_ai import DeferredToolRequests, DeferredToolResults, RunContext
from pydantic_ai.capabilities import AbstractCapability, WrapperCapability
from pydantic_ai.durable_exec import ExternalEventError, ExternalEventWaiter
from pydantic_ai.external_events import _wait_for_external_event
lazy from pydantic import JsonValue

import fusee
from fusee.integrations.pydantic_ai.agent import OUTPUT_TYPE
from fusee.integrations.pydantic_ai.changes import ContextRules, Watch
from fusee.integrations.pydantic_ai.deps import check_unchanged, describe
from fusee.integrations.pydantic_ai.order import wait_in_order
from fusee.integrations.pydantic_ai.values import CODEC
from fusee.integrations.pydantic_ai.workflow import predates_patch, workflow_context

if "ask" not in _wait_for_external_event.__code__.co_cellvars:  # `_arguments_of` reads it.
    raise ImportError(
        "Fusee cannot find the requests of an approval with this release of Pydantic AI. Upgrade "
        "Fusee, or install a release that docs/reference/pydantic-ai.md lists as tested."
    )


@dataclass(eq=False)
class _Wait:
    requests: DeferredToolRequests
    predates_patch: bool
    needs_all: bool
    """Whether a call without a decision would fail the agent's run, after the others have run."""


_PENDING: dict[int, list[_Wait | None]] = {}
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
        # An unpatched run may have recorded a partial decision.
        self.check(
            waits,
            is_recorded=any(wait.predates_patch for wait in waits)
            and workflow_context().is_replaying,
        )

    def check(self, waits: list[_Wait], *, is_recorded: bool = False) -> None:
        """Raise `ValueError` unless the decision is valid, and answers one of the waits if any."""
        if waits and not any(self._answers(wait, is_recorded) for wait in waits):
            approvals = [call.tool_call_id for one in waits for call in one.requests.approvals]
            calls = [call.tool_call_id for one in waits for call in one.requests.calls]
            raise ValueError(
                f"the run waits for the approvals {approvals} and the calls {calls}; answer "
                'each of these IDs, as in {"approvals": {ID: true}}'
            )
        CODEC.load(DeferredToolResults, vars(self))

    def _answers(self, wait: _Wait, is_recorded: bool) -> bool:
        requests = wait.requests
        approvals = {call.tool_call_id for call in requests.approvals}
        calls = {call.tool_call_id for call in requests.calls}
        answered = self.approvals.keys() | self.calls.keys()
        return (
            bool(answered)
            and (answered == approvals | calls or not wait.needs_all or is_recorded)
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


def _admits_requests(output_type: Any) -> bool:
    """Return whether a run with this output type can end with calls that have no decision."""
    output_type = getattr(output_type, "__value__", output_type)  # An alias.
    is_list = type(output_type) in (list, tuple)
    members: Any = output_type if is_list else get_args(output_type)
    return output_type is DeferredToolRequests or any(map(_admits_requests, members))


def _is_last_handler(run: RunContext[Any], name: str) -> bool:
    """Return whether no other capability gets the calls that the wait `name` leaves open."""
    names: list[str | None] = []

    def note(capability: Any) -> None:
        while isinstance(capability, WrapperCapability):
            capability = cast("Any", capability).wrapped
        handle = capability.__class__.handle_deferred_tool_calls
        if handle is not AbstractCapability[Any].handle_deferred_tool_calls:
            # A handler that takes a token has an ordering, which puts it after the others.
            names.append(capability.get_ordering() and getattr(capability, "name", None))

    assert run.root_capability is not None
    run.root_capability.apply(note)
    return names[-1:] == [name] and names.count(name) == 1


class Waiter(ExternalEventWaiter):
    """The waiter of one run of an agent."""

    def __init__(self, agent: str, rules: ContextRules) -> None:
        self._agent, self._rules = agent, rules
        self._output_type = OUTPUT_TYPE.get()

    async def wait(
        self, name: str, *, ask: Callable[[str], Awaitable[JsonValue]], timeout: timedelta | None
    ) -> JsonValue:
        """Pass a token to `ask`, and return its answer or the value that completes the token."""
        ctx, step = workflow_context(), f"{self._agent}.{name}"
        run, requests = _arguments_of(ask) or (None, None)

        def describe_deps(found: dict[int, Any]) -> Any:
            return None if run is None else describe(run.deps, "deps", self._rules.shared, found)

        async def start(completion: fusee.Completion[Any]) -> fusee.Answer[Any] | None:
            found: dict[int, Any] = {}
            before, watch = describe_deps(found), Watch(self._rules, None, found.values())
            answer: Any = await ask(completion.token)
            check_unchanged(step, "deps", before, describe_deps({}))
            watch.check(step)
            if answer is None:
                return None
            if wait is not None:
                answer = Decision(**answer)
                if wait.needs_all:
                    answer.check([wait])
            return fusee.Answer(answer)

        value_type = Any if requests is None else Decision
        wait: _Wait | None = None
        if run is not None and requests is not None:
            may_end = _admits_requests(self._output_type or run.agent.output_type)
            wait = _Wait(
                requests, predates_patch(), needs_all=not may_end and _is_last_handler(run, name)
            )
        await wait_in_order()
        waits = _PENDING.setdefault(id(ctx), [])
        waits.append(wait)
        try:
            value: Any = await ctx.await_completion(step, value_type, start, timeout=timeout)
        except (TimeoutError, fusee.CompletionFailed) as error:
            raise ExternalEventError(str(error)) from error
        finally:
            waits.remove(wait)
            if not waits:
                del _PENDING[id(ctx)]
        return cast("JsonValue", value if requests is None else vars(value))
