"""The source file of a scenario, in the form that each engine needs."""

from __future__ import annotations

from textwrap import dedent, indent

from bench.mistakes.scenarios import Scenario

_IMPORTS = """\
import asyncio, enum, os, random, uuid
from dataclasses import dataclass
from datetime import datetime, timedelta
"""
_SHARED = """
def note(effect):
    with open("effects", "a") as effects:
        print(effect, file=effects)

@step
async def send(text: str) -> str:
    note(text)
    return text.upper()

@step
async def notify(text: str) -> None:
    note(text)

@step
async def before_pause() -> None:
    pass

async def pause(ctx):
    await ctx.step(before_pause)
    await ctx.wait_for("go")
"""

_FUSEE = (
    """
import pydantic
from fusee import step, workflow
""",
    """
entry = workflow(flow)
""",
)
_TEMPORAL = (
    """
from temporalio import activity, workflow
from temporalio.common import RetryPolicy
with workflow.unsafe.imports_passed_through():
    import annotated_types, pydantic, pydantic_core

ACTIVITIES = []

def step(function):
    ACTIVITIES.append(activity.defn(function))
    return function
""",
    """
@workflow.defn
class Entry:
    may_go = False

    @workflow.run
    async def run(self):
        return await flow(self)

    @workflow.signal
    def go(self):
        self.may_go = True

    def step(self, function, *args):
        return workflow.execute_activity(
            function,
            args=args,
            start_to_close_timeout=timedelta(minutes=2),
            retry_policy=RetryPolicy(maximum_attempts=1),
        )

    async def wait_for(self, signal):
        await workflow.wait_condition(lambda: self.may_go)

    def on_query(self, name):
        return lambda handler: workflow.set_query_handler(name, handler)
""",
)
_DBOS = (
    """
import pydantic
from dbos import DBOS

STEPS = set()

def step(function):
    STEPS.add(defined := DBOS.step()(function))
    return defined
""",
    """
class Context:
    def step(self, function, *args):
        return function(*args) if function in STEPS else DBOS.run_step_async(None, function, *args)

    async def wait_for(self, signal):
        await DBOS.recv_async(signal, timeout_seconds=3600)

@DBOS.workflow()
async def entry():
    return await flow(Context())
""",
)
_FRAMES = {"fusee": _FUSEE, "temporal": _TEMPORAL, "dbos": _DBOS}
"""What precedes and what follows the scenario's own code."""


def source_of(scenario: Scenario, engine: str, *, is_deployed: bool) -> str:
    """Return the text of `program.py`, before or after the scenario's deploy."""
    definitions, body = scenario.definitions, scenario.body
    for old, new in scenario.deploy.items() if is_deployed else ():
        assert old in definitions + body, f"the program has no {old!r}"
        definitions, body = definitions.replace(old, new), body.replace(old, new)
    head, tail = _FRAMES[engine]
    flow = "async def flow(ctx):" + indent(dedent(body), "    ")
    return "\n".join([_IMPORTS, head, _SHARED, dedent(definitions), flow, tail])
