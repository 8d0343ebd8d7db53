"""Pydantic AI's own suite for durable engines, from the installed package, with no exemption."""

import pytest
from pydantic_ai.durable_exec.conformance import DurableEngineSuite, EngineRun

import fusee
from fusee.integrations.pydantic_ai import FuseeDurability


class FuseeEngine:
    """Recovers a run by a reset: a new run replays a copy of the journal's first part."""

    name = "Fusee"

    def __init__(self):
        self.agent = None

        @fusee.workflow(name="conformance")
        async def workflow(ctx: fusee.Context, prompt: str) -> str:
            try:
                return (await self.agent.run(prompt)).output
            finally:
                await ctx.sleep(0.001, name="end")  # A reset to here keeps every step.

        self.workflow = workflow
        self.engine = fusee.Engine.open(":memory:", workflows=[workflow])

    def durability(self):
        return FuseeDurability()

    async def run(self, agent, prompt):
        self.agent = agent
        self.first = await self.engine.start(self.workflow, "first", prompt)
        return await self.report(self.first)

    async def recover(self, run, *, after=None):
        steps = [entry for entry in await self.first.journal() if entry.kind == "step"]
        to = "end" if after is None else steps[after].position
        return await self.report(
            await self.first.reset(to=to, new_id=f"after-{after}", repeat_effects=True)
        )

    async def report(self, run):
        try:
            output = await run.result()
        except fusee.WorkflowFailed as failed:
            output = failed.__cause__
        report = EngineRun(run.id, output)
        for entry in await run.journal():
            if entry.kind == "step":
                names = report.failed if entry.failures else report.units
                names.append(entry.name.removeprefix(f"{self.agent.name}."))
        return report


@pytest.mark.slow
class TestFusee(DurableEngineSuite):
    @pytest.fixture
    def anyio_backend(self):
        return "asyncio"

    @pytest.fixture
    async def engine(self, monkeypatch):
        monkeypatch.setenv("PYDANTIC_AI_REQUIRE_CONFORMANCE_EXTRAS", "1")
        engine = FuseeEngine()
        async with engine.engine:
            yield engine
