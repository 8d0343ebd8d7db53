"""A start over the HTTP API continues the trace of its request, in every mode."""

from __future__ import annotations

import httpx
import pytest
from opentelemetry import propagate, trace
from opentelemetry.propagators.textmap import TextMapPropagator

from cluster.local.ports import free_ports
from fusee import Context, Engine, workflow
from fusee.telemetry.incoming import trace_context_of
from sim.harness.engine_group import Group
from tests.server.scripted import with_manual_time
from tests.support.aio import in_loop, until
from tests.support.web import Client
from tests.support.web_token import authorization
from tests.telemetry.app import order, price
from tests.worker.deployment import deployed, in_time

TRACE, CALLER = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
TRACEPARENT = f"00-{TRACE}-{CALLER}-01"
HEADERS = {"traceparent": TRACEPARENT, "tracestate": "shop=1", "baggage": "tenant=acme"}
START = {"id": "a", "workflow": "quote"}
WHOLE_RUN = ["run quote", "start quote", "step price"]
MALFORMED = [
    *("", "nonsense", "00", TRACEPARENT[:-1], TRACEPARENT.upper(), f"{TRACEPARENT}-more"),
    *(f"ff-{TRACE}-{CALLER}-01", f"00-{'0' * 32}-{CALLER}-01", f"00-{TRACE}-{'0' * 16}-01"),
    *(f"{TRACEPARENT},{TRACEPARENT}", "\xff\xfe", "0" * 20_000),
]


@workflow
async def quote(ctx: Context) -> list[str]:
    return await ctx.step(price)


def client_of(engine):
    transport = httpx.ASGITransport(engine.api)
    return httpx.AsyncClient(
        transport=transport, base_url="http://localhost/api/v1", headers=authorization()
    )


async def seen_by_step(client):
    """Return the trace, the span and the tenant that the step of the run has seen."""
    return (await client.get("/runs/a/result?wait=5m")).json()["result"]


def in_trace(spans):
    return sorted(span.name for span in spans() if f"{span.context.trace_id:032x}" == TRACE)


def parent_of(spans, name):
    (parent,) = (span.parent for span in spans() if span.name == name)
    return parent and f"{parent.span_id:016x}"


@pytest.mark.parametrize(
    ("path", "body"),
    [
        ("/runs", START),
        ("/workflows/quote/runs", {"id": "a"}),
        ("/runs", {**START, "signal": {"name": "go"}}),
        ("/runs", {**START, "debounce": "1ms"}),
    ],
)
def test_a_run_is_part_of_the_callers_trace(spans, path, body):
    (port,) = free_ports(1)
    with Engine.open(":memory:", workflows=[quote], api=f"127.0.0.1:{port}"):
        assert Client(port).post(path, body, **HEADERS).status == 200
        trace_id, _, tenant = Client(port).get("/runs/a/result?wait=5m").json["result"]

    assert (trace_id, tenant) == (TRACE, "acme")
    assert (in_trace(spans), parent_of(spans, "start quote")) == (WHOLE_RUN, CALLER)
    assert {span.context.trace_state["shop"] for span in spans()} == {"1"}


@in_loop
async def test_a_signal_is_part_of_its_senders_trace_and_the_next_request_is_not(spans):
    async with Engine.open(":memory:", workflows=[order]) as engine:
        await engine.start(order, "a")

        await client_of(engine).post("/runs/a/signals/go", headers=HEADERS)
        await client_of(engine).post("/runs", json={"id": "b", "workflow": "order"})
        await engine.get(order, "a").result()

    assert (in_trace(spans), parent_of(spans, "signal go")) == (["signal go"], CALLER)


@in_loop
async def test_the_span_of_the_mounting_application_is_the_parent(spans):
    async with Engine.open(":memory:", workflows=[quote]) as engine:
        with trace.get_tracer("test").start_as_current_span("request") as request:
            await client_of(engine).post("/runs", json=START, headers=HEADERS)

    assert parent_of(spans, "start quote") == f"{request.get_span_context().span_id:016x}"


@in_loop
async def test_a_caller_that_is_not_sampled_gets_no_spans(spans):
    async with Engine.open(":memory:", workflows=[quote]) as engine:
        client = client_of(engine)
        await client.post("/runs", json=START, headers={"traceparent": f"00-{TRACE}-{CALLER}-00"})

        assert (await seen_by_step(client))[0] == TRACE
    assert not spans()


@pytest.mark.parametrize("text", MALFORMED, ids=lambda text: ascii(text[-12:]))
@in_loop
async def test_a_malformed_header_begins_a_new_trace(spans, text):
    headers = [(name.encode(), text.encode("latin-1")) for name in HEADERS]
    async with Engine.open(":memory:", workflows=[quote]) as engine:
        client = client_of(engine)

        assert (await client.post("/runs", json=START, headers=headers)).status_code == 200
        await seen_by_step(client)

    assert sorted(span.name for span in spans()) == WHOLE_RUN
    assert parent_of(spans, "start quote") is None
    assert trace_context_of(headers) == {}


class OwnHeader(TextMapPropagator):
    """Reads the header `x-trace`, and raises if it is no number."""

    fields = frozenset(("x-trace",))

    def extract(self, carrier, context=None, getter=None):
        sampled = trace.TraceFlags(trace.TraceFlags.SAMPLED)
        caller = trace.SpanContext(int(carrier["x-trace"], 16), 1, True, sampled)
        return trace.set_span_in_context(trace.NonRecordingSpan(caller), context)

    def inject(self, carrier, context=None, setter=None):
        carrier["x-trace"] = f"{trace.get_current_span().get_span_context().trace_id:x}"


@pytest.mark.parametrize(("text", "expected"), [(TRACE, WHOLE_RUN), ("nonsense", [])])
@in_loop
async def test_the_configured_propagator_reads_the_request(spans, monkeypatch, text, expected):
    monkeypatch.setattr(propagate, "_HTTP_TEXT_FORMAT", OwnHeader())
    async with Engine.open(":memory:", workflows=[quote]) as engine:
        await client_of(engine).post("/runs", json=START, headers={"x-trace": text})
        await engine.get(quote, "a").result()

    assert (len(spans()), in_trace(spans)) == (len(WHOLE_RUN), expected)


@pytest.mark.parametrize(
    ("more", "kept"),
    [
        ([(b"baggage", b"a=1"), (b"baggage", b"b=2"), (b"cookie", b"c")], {"baggage": "a=1,b=2"}),
        ([(b"baggage", b"a=\xff"), (b"tracestate", b"a=1")], {"tracestate": "a=1"}),
        ([(b"baggage", b"a=" + b"1" * 5_000)], {}),
    ],
)
def test_only_a_bounded_w3c_context_is_passed_on(more, kept):
    later_version = (b"traceparent", f"01-{TRACE}-{CALLER}-01-more".encode())

    assert trace_context_of([later_version, *more]) == {"traceparent": TRACEPARENT, **kept}


def test_dropped_baggage_is_logged_once(caplog):
    for size in (5_000, 6_000):
        trace_context_of([(b"traceparent", TRACEPARENT.encode()), (b"baggage", b"a" * size)])

    assert caplog.text.count("Send less baggage") == 1


@pytest.mark.parametrize(("telemetry", "stored"), [(True, HEADERS), (False, {})])
@in_loop
async def test_an_engine_without_a_provider_stores_the_context_unless_it_is_off(telemetry, stored):
    async with Engine.open(":memory:", workflows=[order], telemetry=telemetry) as engine:
        body = {"id": "a", "workflow": "order"}
        await client_of(engine).post("/runs", json=body, headers=HEADERS)

        assert engine.runtime.core.table.latest("a").facts().trace_context == stored


@in_loop
async def test_a_start_at_a_backup_has_one_span(spans):
    group = Group()
    async with group.joined(quote) as primary, group.joined(quote) as backup:
        group.elect(primary)
        await group.settle()
        client = client_of(backup.engine)

        await group.finish(client.post("/runs", json=START, headers=HEADERS))
        await group.finish(seen_by_step(client))

    assert in_trace(spans) == WHOLE_RUN


@pytest.mark.parametrize("wait_for_worker", [True, False])
@pytest.mark.parametrize("serving", ["server", "worker", "client"])
@with_manual_time
async def test_a_start_in_server_mode_has_one_span(tmp_path, spans, serving, wait_for_worker):
    async with deployed(tmp_path) as site:
        (worker,) = await site.workers(1, quote)
        engines = {"server": site.server.engine, "worker": worker, "client": await site.join()}
        client, parameters = client_of(engines[serving]), {"wait_for_worker": wait_for_worker}

        await client.post("/runs", json=START, headers=HEADERS, params=parameters)
        await in_time(until(lambda: "run quote" in in_trace(spans)))

    assert (in_trace(spans), parent_of(spans, "start quote")) == (WHOLE_RUN, CALLER)


@with_manual_time
async def test_a_server_without_a_provider_passes_the_trace_to_its_workers(tmp_path, request):
    async with deployed(tmp_path) as site:
        spans = request.getfixturevalue("spans")  # The server has opened without it.
        await site.workers(1, quote)
        client = client_of(site.server.engine)

        await client.post("/runs", json=START, headers=HEADERS)
        trace_id, _, tenant = await in_time(seen_by_step(client))

    assert (trace_id, tenant) == (TRACE, "acme")
    assert in_trace(spans) == ["run quote", "step price"]
    assert parent_of(spans, "step price") == CALLER


@pytest.mark.parametrize("more", [{}, {"new_id": "b"}])
@in_loop
async def test_a_reset_stays_in_the_trace_of_its_run(spans, more):
    async with Engine.open(":memory:", workflows=[quote]) as engine:
        client = client_of(engine)
        await client.post("/runs", json=START, headers=HEADERS)
        await seen_by_step(client)

        reset = await client.post("/runs/a/reset", json={"to": 1, "repeat_effects": True, **more})
        assert reset.status_code == 200, reset.text
        await engine.get(quote, more.get("new_id", "a")).result()

    assert in_trace(spans).count("step price") == 2


@in_loop
async def test_a_triggered_run_is_in_the_trace_of_its_schedule(spans):
    async with Engine.open(":memory:", workflows=[quote]) as engine:
        client = client_of(engine)
        body = {"when": {"every": "1000h"}, "workflow": "quote", "paused": True}
        await client.put("/schedules/daily", json=body)

        triggered = await client.post("/schedules/daily/trigger", headers=HEADERS)
        trace_id, *_ = await engine.get(quote, triggered.json()["id"]).result()

    assert trace_id == f"{spans()[0].context.trace_id:032x}"
