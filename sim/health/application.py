"""The workflows of the health level, and machines whose code and configuration may differ."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, Query, step, workflow
from fusee.sdk.registry import Registry
from sim.cluster.group import SimCluster
from sim.cluster.machine import Machine
from sim.cluster.process import ReplicaProcess

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow
    from fusee.testing.world.process import Process

TEXT: Final = Query[None, str]("text")
DEPTH: Final = 2
LINGER_S: Final = 600.0


@workflow
async def echo(ctx: Context, text: str) -> str:
    """End at once."""
    return text


@workflow
async def waits(ctx: Context, text: str) -> None:
    """Stay open, and answer a query, for which the primary needs its code and its key."""
    ctx.on_query(TEXT)(lambda: text)
    await ctx.wait_for("never")


@workflow
async def nested(ctx: Context, depth: int) -> int:
    """Nest children, which a setting may limit."""
    if depth == DEPTH:
        return depth
    return await ctx.child(nested, f"{ctx.info.id}-child", depth + 1)


@workflow
async def unused(ctx: Context) -> None:
    """Belong to the next release of the application. Nobody starts it."""


@step
async def linger() -> None:
    """Outlast a trial, so that a replica with a long drain time stays closing."""
    try:
        await asyncio.sleep(LINGER_S)
    except asyncio.CancelledError:  # Its primary was deposed.
        await asyncio.sleep(LINGER_S)
        raise


@workflow
async def lingers(ctx: Context) -> None:
    """Run that step."""
    await ctx.step(linger)


WORKFLOWS: Final[tuple[Workflow[Any, Any], ...]] = (echo, waits, nested, lingers)


class ConfiguredMachine(Machine):
    """A machine whose next process gets this code and these settings."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.workflows = WORKFLOWS
        self.config: dict[str, Any] = {}

    def _make_process(self, registry: Registry) -> Process:
        process = ReplicaProcess(self, self.lives, Registry(self.workflows))
        process.engine.config = replace(process.engine.config, **self.config)
        return process

    def set_keys(self, *keys: bytes) -> None:
        """Write its key file."""
        self.settings = replace(self.settings, keys=keys)


class ConfiguredCluster(SimCluster):
    """A group of such machines."""

    machine_class = ConfiguredMachine
    machines: list[ConfiguredMachine]  # type: ignore[assignment]
