// Package fuseeotel continues OpenTelemetry traces from the caller of a start into the run's steps.
//
// It is a module of its own, so that the SDK has no dependencies.
package fuseeotel

import (
	"context"

	"go.opentelemetry.io/otel/propagation"
)

// Propagator is a fusee.Propagator. Its zero value carries W3C's trace context and baggage.
type Propagator struct {
	// Format replaces those formats, as with otel.GetTextMapPropagator().
	Format propagation.TextMapPropagator
}

var w3c = propagation.NewCompositeTextMapPropagator(propagation.TraceContext{}, propagation.Baggage{})

func (p Propagator) format() propagation.TextMapPropagator {
	if p.Format == nil {
		return w3c
	}
	return p.Format
}

// Inject returns the trace of a context as HTTP headers.
func (p Propagator) Inject(ctx context.Context) map[string]string {
	headers := propagation.MapCarrier{}
	p.format().Inject(ctx, headers)
	return headers
}

// Extract returns a context that continues the trace of some headers.
func (p Propagator) Extract(ctx context.Context, headers map[string]string) context.Context {
	return p.format().Extract(ctx, propagation.MapCarrier(headers))
}
