package fuseeotel_test

import (
	"context"
	"testing"
	"time"

	"go.opentelemetry.io/otel/trace"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseeotel"
)

const traced = fusee.Workflow[bool, string]("traced")

func traceOfStep(ctx *fusee.Context, inChild bool) (string, error) {
	if inChild {
		return traced.Child(ctx, ctx.Info().ID+"-child", false)
	}
	return fusee.Step(ctx, "look", func(ctx context.Context, _ fusee.None) (string, error) {
		return trace.SpanContextFromContext(ctx).TraceID().String(), nil
	}, fusee.None{})
}

func TestAStepContinuesTheTraceOfItsOwnStart(t *testing.T) {
	workflows := []fusee.Definition{traced.Define(traceOfStep)}
	engine, err := fusee.Open(t.Context(), fusee.Config{Dir: ":memory:", Workflows: workflows, Propagator: fuseeotel.Propagator{}})
	if err != nil {
		t.Fatal(err)
	}
	defer engine.Close()
	for _, c := range []struct {
		name    string
		id      trace.TraceID
		inChild bool
		options fusee.StartOptions
	}{
		{name: "plain", id: trace.TraceID{1}},
		{name: "options", id: trace.TraceID{2}, options: fusee.StartOptions{Timeout: time.Hour}},
		{name: "child", id: trace.TraceID{3}, inChild: true},
		{name: "untraced"},
	} {
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: c.id, SpanID: trace.SpanID{1}, TraceFlags: trace.FlagsSampled})
		got, err := traced.Run(trace.ContextWithSpanContext(t.Context(), span), engine, c.name, c.inChild, c.options)
		if got != c.id.String() {
			t.Errorf("%s: got %s and %v, want %s", c.name, got, err, c.id)
		}
	}
}
