"""The function of a remote step runs inside the span of its attempt."""

from opentelemetry import trace

from tests.web.test_step_workers import served, tracing, working


def test_a_step_worker_continues_the_trace_of_the_run(spans):
    request = trace.get_tracer("test").start_as_current_span("request")
    with served() as (engine, client), working(client.port), request:
        seen = engine.start(tracing, "a").result()

    (attempt,) = [span for span in spans() if span.name == "step current_span"]
    assert seen == f"{attempt.context.trace_id} {attempt.context.span_id}"
