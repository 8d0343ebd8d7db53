"""A run is one trace, with each span once, through the application's own provider."""

from __future__ import annotations

import pytest
from opentelemetry import baggage, context, metrics, trace
from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace.sampling import Decision, StaticSampler

from fusee import Context, Engine, step, workflow
from fusee.runtime.service_list import TelemetryService
from sim.harness.engine_group import Group
from tests.support.aio import in_loop, spin, until
from tests.telemetry.app import go, order

WHOLE_RUN = ["run order", "signal go", "start order", "step charge", "step charge", "step price"]


def names(spans):
    return sorted(span.name for span in spans() if span.name != "request")


async def until_waiting(run):
    await until(run.describe, lambda info: [one.name for one in info.pending] == ["go"])


@in_loop
async def test_the_callers_context_reaches_each_step_also_after_a_restart(tmp_path, spans):
    context.attach(baggage.set_baggage("tenant", "acme"))
    with trace.get_tracer("test").start_as_current_span("request") as request:
        async with Engine.open(tmp_path, workflows=[order]) as engine:
            await until_waiting(await engine.start(order, "a"))
    async with Engine.open(tmp_path, workflows=[order]) as engine:
        await engine.get(order, "a").signal(go)
        seen = await engine.get(order, "a").result()

    assert names(spans) == WHOLE_RUN
    trace_id = request.get_span_context().trace_id
    assert {s.context.trace_id for s in spans() if s.name != "signal go"} == {trace_id}
    price, failed, charged = (span for span in spans() if span.name.startswith("step"))
    assert seen == [
        [f"{trace_id:032x}", f"{span.context.span_id:016x}", "acme"] for span in (price, charged)
    ]
    assert [span.attributes["fusee.step.attempt"] for span in (failed, charged)] == [1, 2]
    assert [span.status.is_ok for span in (failed, charged)] == [False, True]


@in_loop
async def test_an_attempt_that_a_failover_takes_back_is_not_exported(spans):
    """The first primary runs the step, and is deposed before the outcome commits."""
    is_deposed = False

    def has_run_the_step():
        run = first.engine.runtime.core.table.latest("a")
        return run is not None and run.program is not None and 2 in run.program.pending

    group = Group(pace=lambda: is_deposed or not has_run_the_step())
    async with group.joined(order) as first, group.joined(order) as second:
        group.elect(first)
        await group.settle()
        run = await second.engine.start(order, "a")
        await until(has_run_the_step)
        await spin()
        assert names(spans) == ["start order"]

        group.cut(0, 1)  # The outcome is not forwarded either.
        is_deposed = True
        group.elect(second)
        await group.finish(run.signal(go))
        await group.finish(run.result())

    assert names(spans) == WHOLE_RUN
    assert len({span.context.trace_id for span in spans() if span.name != "signal go"}) == 1


@step(process=True)
def square(number: int) -> int:
    return number * number


@workflow
async def compute(ctx: Context) -> int:
    return await ctx.step(square, 7)


@pytest.mark.real
@in_loop
async def test_a_step_in_a_worker_process_has_its_span(spans):
    async with Engine.open(":memory:", workflows=[compute]) as engine:
        assert await engine.run(compute, "a") == 49

    assert names(spans) == ["run compute", "start compute", "step square"]
    assert len({span.context.trace_id for span in spans()}) == 1


@workflow
async def again(ctx: Context, left: int) -> None:
    return ctx.continue_as_new(left - 1) if left else None


@in_loop
async def test_a_run_that_continues_as_new_stays_in_its_trace(spans):
    async with Engine.open(":memory:", workflows=[again]) as engine:
        await engine.run(again, "a", 1)

    assert names(spans) == ["run again", "run again", "start again"]
    assert len({span.context.trace_id for span in spans()}) == 1


@in_loop
async def test_runs_and_attempts_are_counted(monkeypatch):
    reader = InMemoryMetricReader()
    provider = MeterProvider([reader], shutdown_on_exit=False)
    monkeypatch.setattr(metrics._internal, "_METER_PROVIDER", provider)
    async with Engine.open(":memory:", workflows=[order]) as engine:
        run = await engine.start(order, "a")
        await run.signal(go)
        await run.result()

    (scope,) = reader.get_metrics_data().resource_metrics[0].scope_metrics
    assert {
        (metric.name, point.attributes.get("fusee.outcome")): getattr(point, "count", None)
        or point.value
        for metric in scope.metrics
        for point in metric.data.data_points
    } == {
        ("fusee.runs.started", None): 1,
        ("fusee.runs.finished", "completed"): 1,
        ("fusee.run.duration", "completed"): 1,
        ("fusee.step.duration", "completed"): 2,
        ("fusee.step.duration", "failed"): 1,
    }


@in_loop
async def test_a_provider_that_raises_stops_no_run(provider, caplog):
    class Broken(StaticSampler):
        def should_sample(self, parent_context, trace_id, name, *args, **kwargs):
            if name.startswith(("step", "run")):
                raise RuntimeError("a bug in a sampler")
            return super().should_sample(parent_context, trace_id, name, *args, **kwargs)

    provider.sampler = Broken(Decision.RECORD_AND_SAMPLE)
    async with Engine.open(":memory:", workflows=[order]) as engine:
        run = await engine.start(order, "a")
        await run.signal(go)

        assert len(await run.result()) == 2
    assert caplog.text.count("OpenTelemetry provider raised") == 1


@in_loop
async def test_without_a_provider_the_engine_has_no_hook():
    async with Engine.open(":memory:", workflows=[order]) as engine:
        assert not any(isinstance(one, TelemetryService) for one in engine.runtime.services)
        assert engine.runtime.core.on_append is None


@in_loop
async def test_the_setting_turns_it_off(spans):
    async with Engine.open(":memory:", workflows=[order], telemetry=False) as engine:
        await engine.start(order, "a")

    assert names(spans) == []


@in_loop
async def test_the_span_of_a_start_function_ends_with_the_function_and_not_with_its_wait(spans):
    @workflow
    async def waits(ctx: Context) -> int:
        return await ctx.await_completion("answer", int, lambda completion: None)

    async with Engine.open(":memory:", workflows=[waits]) as engine:
        run = await engine.start(waits, "a")

        await until(lambda: any(span.name == "step answer" for span in spans()))

        assert (await run.describe()).pending[0].kind == "completion"
