"""The builds of the deploys level, and machines whose next process runs one of them."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final

from fusee import Context, Retry, step, workflow
from fusee.sdk.registry import Registry
from fusee.testing.world.process import Process
from sim.cluster.group import SimCluster
from sim.cluster.machine import Machine
from sim.cluster.process import ReplicaProcess
from sim.deploys.pool import booklet
from sim.server.deployment import Deployment
from sim.server.workers import WorkerMachine, WorkerProcess

if TYPE_CHECKING:
    from fusee.sdk.workflow import Workflow

CHECK_LIMIT_S: Final = 20.0
RARE: Final = "gift"
"""The item whose order waits at a place of its own."""


@step
async def reserve(item: str) -> str:
    """Return the item."""
    return item


@step
async def screen(item: str) -> str:
    """Return the item. Only the code of bad builds calls this."""
    return item


@workflow
async def echo(ctx: Context, text: str) -> str:
    """End at once."""
    return text


@workflow
async def order(ctx: Context, item: str) -> str:
    """Wait for a signal that depends on the item."""
    await ctx.step(reserve, item)
    await ctx.wait_for("wrapped" if item.startswith(RARE) else "paid")
    return item


@workflow(name="order")
async def _screens_first(ctx: Context, item: str) -> str:
    await ctx.step(screen, item)
    return await order.fn(ctx, item)


@workflow(name="order")
async def _without_gifts(ctx: Context, item: str) -> str:
    await ctx.step(reserve, item)
    await ctx.wait_for("paid")
    return item


@workflow(name="order")
async def _raises(ctx: Context, item: str) -> str:
    await ctx.step(reserve, item)
    raise ValueError(f"cannot ship {item}")


@dataclass
class Account:
    """The type that a later build takes in place of a text."""

    name: str


def _with_input(name: str, kind: type) -> Workflow[Any, Any]:
    """Return a workflow whose input has a type. It waits for ever."""

    async def waits(ctx: Context, account: Any) -> None:
        await ctx.wait_for("never")

    waits.__annotations__["account"] = kind
    return workflow(name=name)(waits)


def _payout(account: object) -> Workflow[Any, Any]:
    """Return a workflow whose step gets an input, and is retried for ever."""

    async def pay(account: Any) -> None:
        raise ConnectionError("the bank is down")

    pay.__annotations__["account"] = type(account)
    retried = step(retry=Retry(attempts=None, initial="3s", factor=1))(pay)

    async def payout(ctx: Context) -> None:
        await ctx.step(retried, account)

    return workflow(payout)


invoice, statement, payout = _with_input("invoice", str), _with_input("statement", str), _payout("")
OLD, HARMLESS = "old", "harmless"
BUILDS: Final[dict[str, Workflow[Any, Any]]] = {
    OLD: order,
    HARMLESS: _payout(Account("")),
    "reordered": _screens_first,
    "rare-branch": _without_gifts,
    "raising": _raises,
    "missing-version": workflow(name="order", version="2")(order.fn),
    "delayed-input": _with_input("invoice", Account),
    "scheduled-input": _with_input("statement", Account),
}
"""The one workflow that each build has changed."""
BAD_BUILDS: Final = tuple(name for name in BUILDS if name not in (OLD, HARMLESS))
FAIL_ANY_SAMPLE: Final = ("reordered", "raising", "missing-version")
"""These differ on every order. A check with a short time limit may miss the other faults."""
CHANGED_INPUTS: Final = ("delayed-input", "scheduled-input")
AGAIN: Final = "-again"
"""This suffix names a later build with the same code."""


def workflows_of(build: str) -> list[Workflow[Any, Any]]:
    """Return the code of a build."""
    code = echo, booklet, order, invoice, statement, payout, BUILDS[build.removesuffix(AGAIN)]
    return list({one.name: one for one in code}.values())


def _with_build(kind: Any, machine: Any) -> Process:
    process: Process = kind(machine, machine.lives, Registry(workflows_of(machine.build)))
    process.engine.config = replace(
        process.engine.config,
        build=machine.build,
        deploy_check=True,
        deploy_check_timeout=machine.check_limit_s,
    )
    return process


class DeployedReplica(Machine):
    """The machine of a replica."""

    build = OLD
    check_limit_s = CHECK_LIMIT_S

    def _make_process(self, registry: Registry) -> Process:
        return _with_build(Process if self.is_alone else ReplicaProcess, self)


class DeployedWorker(WorkerMachine):
    """The machine of a worker, or with an empty registry of the client."""

    build = OLD
    check_limit_s = CHECK_LIMIT_S

    def _make_process(self, registry: Registry) -> Any:
        if registry.is_empty:
            return super()._make_process(registry)
        return _with_build(WorkerProcess, self)


class DeployedGroup(SimCluster):
    """A group of such replicas."""

    machine_class = DeployedReplica


class DeployedServer(Deployment):
    """Servers with such workers."""

    worker_class = DeployedWorker
