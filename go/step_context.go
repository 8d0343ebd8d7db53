package fusee

import (
	"context"
	"maps"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const detailsBytesMax = 16 << 10

// Key returns the idempotency key of the step whose function has got ctx. It is the same for all
// attempts, also after a crash.
//
// Like the other functions for steps, it panics for any other context, because an empty key would
// merge payments. In a unit test, use fuseetest.StepContext.
func Key(ctx context.Context) string { return attemptIn(ctx).message.Key }

// InStep reports whether ctx stems from a step's function, for code that also runs elsewhere.
func InStep(ctx context.Context) bool {
	return ctx.Value(attemptKey{}) != nil || ctx.Value(bridge.AttemptKey{}) != nil
}

// An Attempt is one call of a step's function.
type Attempt struct {
	Step    string            // The name of the step.
	Number  int               // From 1. A call that a crash has interrupted does not count.
	Headers map[string]string // Those of the run.

	// The name of the workflow that has called the step.
	Workflow string
}

// AttemptOf returns the attempt whose function has got ctx.
func AttemptOf(ctx context.Context) Attempt {
	m := attemptIn(ctx).message
	return Attempt{m.Name, m.Attempt, maps.Clone(m.Headers), m.Workflow}
}

// Heartbeat reports that a step makes progress. Unless the details are nil, a later attempt can
// resume from them. It does not wait, and fails only for details that cannot be stored in 16 KiB.
func Heartbeat(ctx context.Context, details any) error {
	a := attemptIn(ctx)
	data, err := encoded(values.EncodeDynamic(a.codec, details, a.reportLoss))
	if len(data) > detailsBytesMax {
		err = errorf(ErrPayloadTooLarge, "the details of a heartbeat may have at most 16 KiB")
	}
	if details == nil || err != nil {
		data = nil
	}
	a.heartbeat(data)
	return NonRetryable(err)
}

// LastHeartbeat returns the newest stored details of an earlier attempt, or else initial.
func LastHeartbeat[T any](ctx context.Context, initial T) (T, error) {
	details := attemptIn(ctx).message.Details
	if details == nil || string(details) == "null" {
		return initial, nil
	}
	return decode[T](attemptIn(ctx).codec, details)
}

// Closing reports whether the engine or the step worker is closing, and waits for this step. A
// function that has got true should save its progress and return. Its outcome is then not recorded,
// and it runs again. A function that never asks may finish within the drain.
func Closing(ctx context.Context) bool {
	a := attemptIn(ctx)
	if a.isClosing.Load() {
		a.hasSeenClosing.Store(true)
	}
	return a.hasSeenClosing.Load()
}

// Draining is like [Closing], but the function's outcome still counts after it has got true.
func Draining(ctx context.Context) bool { return attemptIn(ctx).isClosing.Load() }

// A CancelReason says why the context of a step has ended.
type CancelReason string

// The reasons that [CancelReasonOf] returns.
const (
	CancelReasonCancelled CancelReason = "cancelled" // The run no longer wants the step.
	CancelReasonTimeout   CancelReason = "timeout"   // The attempt has timed out. A step in a pool gets CancelReasonCancelled instead.
	CancelReasonShutdown  CancelReason = "shutdown"  // This process closes or has lost the run, and another one goes on.
)

// CancelReasonOf returns why the engine has asked a step to stop, or "" if it has not.
func CancelReasonOf(ctx context.Context) CancelReason {
	if reason := attemptIn(ctx).reason.Load(); reason != nil {
		return *reason
	}
	return ""
}

type attemptKey struct{}

func attemptIn(ctx context.Context) *attempt {
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok {
		return a
	}
	if m, ok := ctx.Value(bridge.AttemptKey{}).(*wire.HostMessage); ok {
		return &attempt{message: m} // That of a unit test, without a session.
	}
	panic("fusee: this context is not that of a step's function; in a unit test, use fuseetest.StepContext")
}
