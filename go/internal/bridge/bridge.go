// Package bridge lets fuseetest and fuseeproto reach into an engine without public names in package fusee.
package bridge

import (
	"context"
	"encoding/json"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// StatusName is the name of the registered error that holds a gRPC status.
const StatusName = "grpc.Status"

// StatusOf returns that error for one that has a status, and else nil. The module fuseeproto sets it.
var StatusOf = func(error) error { return nil }

// StepCode is the untyped form of a step's function.
type StepCode func(ctx context.Context, input json.RawMessage) (json.RawMessage, error)

// A Question is a message that the host answers under its ID.
type Question interface{ SetID(int) }

// TestKey is the key of a *[Test] in the context of fusee.Open, and of that engine's steps.
type TestKey struct{}

// AttemptKey is the key of an attempt's *[wire.HostMessage] in the context of its function.
type AttemptKey struct{}

// A Test changes how an engine opens, and which functions it calls.
type Test struct {
	Prepare func(*wire.OpenMessage)
	Stub    func(attempt *wire.HostMessage, hasFunction bool) StepCode // It returns nil for the step's own function.

	// The engine sets these.
	Ask          func(context.Context, Question) (json.RawMessage, error) // It returns the body of the reply.
	ReportLoss   func(context.Context, values.Loss) error                 // It takes the context of an attempt.
	RestoreError func(*wire.Error) error                                  // It returns the copy of an error in a step's input.
	ForgetServed func()
	Replayed     *wire.HostMessage
	Actions      map[string]string // The setting `diagnostics`.
}
