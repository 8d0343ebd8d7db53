"""The SDK's tracing, with a provider that only collects in memory."""

import asyncio
from collections import Counter

import pytest
from agents import Runner, TracingProcessor, function_tool, trace
from agents.tracing import get_trace_provider, set_trace_provider
from agents.tracing.provider import DefaultTraceProvider

import fusee
from fusee.integrations.openai_agents import workflow_tool
from tests.agents.openai_agents.support import assistant, call, finished, started
from tests.support.waiting import until

go = fusee.Signal[None]("go")


class Collector(TracingProcessor):
    def __init__(self):
        self.traces, self.begun, self.spans = [], [], []

    def on_trace_start(self, trace):
        self.traces.append(trace)

    def on_span_start(self, span):
        self.begun.append(span)

    def on_span_end(self, span):
        self.spans.append(span)

    def on_trace_end(self, trace): ...
    def shutdown(self): ...
    def force_flush(self): ...


@pytest.fixture
def collector():
    """Replace the provider with one that has no exporter."""
    before, provider = get_trace_provider(), DefaultTraceProvider()
    provider.register_processor(collector := Collector())
    provider.set_disabled(False)
    set_trace_provider(provider)
    yield collector
    set_trace_provider(before)


@function_tool
def weather() -> str:
    return "rain"


@workflow_tool
@function_tool
async def wait() -> None:
    await fusee.current_context().wait_for(go)


def converse_with_restart(directory, at_restart=lambda: None):
    agent = assistant(call("weather"), call("wait"), "Rain.", tools=[weather, wait])

    async def code():
        with trace("chat"):
            return (await Runner.run(agent, "hi")).final_output

    async def main():
        async with started(code, directory) as run:

            async def waits():
                return len(await run.journal()) == 4

            await until(waits, every_s=0.002)
        at_restart()
        async with started(code, directory) as run:
            await run.signal(go, None)
            return (await finished(run)).result

    return asyncio.run(main())


def test_a_run_that_restarts_has_one_trace_with_each_span_once(collector, tmp_path):
    converse_with_restart(tmp_path)

    (only,) = collector.traces
    ids = {span.span_id for span in collector.spans}
    kinds = Counter(span.span_data.type for span in collector.spans)
    assert (kinds["agent"], kinds["function"], len(ids)) == (1, 2, len(collector.spans))
    assert {span.trace_id for span in collector.spans} == {only.trace_id}
    assert {span.parent_id for span in collector.spans} <= {None, *ids}
    assert all(span in collector.begun and span.error is None for span in collector.spans)


def test_tracing_can_be_turned_off_while_a_run_is_open(collector, tmp_path):
    assert (
        converse_with_restart(tmp_path, lambda: get_trace_provider().set_disabled(True)) == "Rain."
    )


def test_runs_of_one_id_in_two_engines_have_different_traces(collector, tmp_path):
    converse_with_restart(tmp_path / "staging")
    converse_with_restart(tmp_path / "production")

    assert len({trace.trace_id for trace in collector.traces}) == 2
