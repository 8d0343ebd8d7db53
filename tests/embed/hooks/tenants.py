"""An application whose interceptor carries a tenant from a start to every step."""

from __future__ import annotations

from contextlib import contextmanager
from contextvars import ContextVar

import fusee
from fusee import Context, Signal, workflow

tenant: ContextVar[str] = ContextVar("tenant")
run_tenant: ContextVar[str] = ContextVar("run_tenant")
go = Signal[str]("go")


@contextmanager
def setting(variable, value):
    token = variable.set(value)
    try:
        yield
    finally:
        variable.reset(token)


class Tenants(fusee.Interceptor):
    def start(self, start):
        if (name := tenant.get(None)) is not None:
            start.headers["tenant"] = name

    def run(self, run):
        return setting(run_tenant, run.headers.get("tenant", "none"))

    def step(self, step):
        return setting(tenant, step.headers.get("tenant", "none"))


INTERCEPTORS = [Tenants()]


async def in_task() -> str:
    return tenant.get()


def in_thread() -> str:
    return tenant.get()


@fusee.step(process=True)
def in_process() -> str:
    return f"{fusee.current_step().name} {tenant.get('unset')}"


@fusee.step(pool="shop")
def in_pool() -> str:
    return f"{fusee.current_step().name} {tenant.get()}"


@fusee.step(pool="shop")
async def in_pool_task() -> str:
    return tenant.get()


@workflow
async def leaf(ctx: Context) -> str:
    """Return the tenant, if the header, the run's block and the step's block agree about it."""
    seen = {ctx.headers.get("tenant", "none"), run_tenant.get(), await ctx.step(in_task)}
    return " ".join(sorted(seen))


@workflow
async def family(ctx: Context, word: str = "") -> str:
    """Do what a signal says. In the end, return the tenant that all parts have seen."""
    before = await ctx.step(in_task)
    word = await ctx.wait_for(go)
    if word == "continue":
        return ctx.continue_as_new()
    if word == "fail":
        raise ValueError(word)
    seen = {before, run_tenant.get(), await ctx.step(in_task), *await ctx.map(leaf_of, range(4))}
    return " ".join(sorted(seen))


@workflow
async def leaf_of(ctx: Context, number: int) -> str:
    return await ctx.child(leaf, f"{ctx.info.id}-leaf")


@workflow
async def pooled(ctx: Context) -> list[str]:
    return [await ctx.step(in_pool), await ctx.step(in_pool_task)]


WORKFLOWS = [leaf, family, leaf_of, pooled]
