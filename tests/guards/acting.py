"""Run one function as workflow code, and see whether the run is held."""

from collections.abc import Callable
from inspect import isawaitable
from typing import Any

from fusee import Context, Engine, workflow
from tests.support.waiting import wait_until

Act = Callable[[Context], Any]


def flow_of(act: Act, used: list[object]):
    """Return a workflow that calls `act`, and notes that its code has gone on with the value."""

    @workflow(name="acts")
    async def acts(ctx: Context) -> None:
        value = act(ctx)
        used.append(await value if isawaitable(value) else value)

    return acts


def settled(run):
    """Describe a run once it is held, has ended or waits for a signal."""
    return wait_until(
        run.describe,
        lambda info: info.held or info.status != "running" or "go" in str(info.pending),
    )


def outcome_of(act: Act, **settings):
    """Return the description of a run that calls `act`, and the values that its code has used."""
    used: list[object] = []
    flow = flow_of(act, used)
    with Engine.open(":memory:", workflows=[flow], **{"strict": True} | settings) as engine:
        return settled(engine.sync.start(flow, "a")), used
