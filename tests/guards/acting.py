"""Run one function as workflow code, and see whether the run is held."""

from collections.abc import Callable
from inspect import isawaitable
from typing import Any

from click.testing import CliRunner

from fusee import Context, Engine, workflow
from fusee.cli.main import cli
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


def accept(directory, workflow_id: str, code: str) -> None:
    """Let a held run go on past a diagnostic, as an operator does."""
    command = ["runs", "retry", workflow_id, "--accept", code, "--dir", str(directory)]
    done = CliRunner().invoke(cli, command)
    assert done.exit_code == 0, done.output


def outcome_of(act: Act, **settings):
    """Return the description of a run that calls `act`, and the values that its code has used."""
    used: list[object] = []
    flow = flow_of(act, used)
    with Engine.open(":memory:", workflows=[flow], **settings) as engine:
        return settled(engine.sync.start(flow, "a")), used
