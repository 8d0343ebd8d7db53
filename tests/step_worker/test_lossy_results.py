"""A step worker cannot hold a run, so `lost-class` as an error makes its result unstorable."""

import subprocess
import sys

import pytest

import fusee
from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from tests.support.children import environment
from tests.support.waiting import wait_until

pytestmark = pytest.mark.real


class Cart(list):
    def total(self):
        return sum(self)


@fusee.step(pool="shop")
def load():
    return Cart([990])


@workflow
async def buy(ctx: Context):
    return await ctx.step(load)


def test_the_variable_of_a_step_worker_refuses_a_lossy_result():
    api = f"127.0.0.1:{free_ports(1)[0]}"
    command = [sys.executable, "-m", "fusee.cli", "work", __name__, "--pool", "shop"]
    variables = environment() | {"FUSEE_DIAGNOSTICS": "lost-class=error"}
    with (
        Engine.open(":memory:", workflows=[buy], api=api) as engine,
        subprocess.Popen([*command, "--url", f"http://{api}"], env=variables) as child,
    ):
        try:
            run = engine.sync.start(buy, "a")
            info = wait_until(run.describe, lambda info: info.held, process=child)
        finally:
            child.kill()

    assert info.held == "diagnostic:unstorable-result"
    assert "Cart is a plain list" in info.held_text
