package fusee

import (
	"context"
	"time"
)

// The host begins to count a timeout before this process does, so its request to stop can come early.
const deadlineSkewMax = 250 * time.Millisecond

// A deadline is the parent of the context of an attempt that has a timeout. It has no timer, because
// the host decides when the timeout has passed.
//
// A CancelFunc can only give context.Canceled. But a context takes its error from a parent that has
// ended, and passes it on to the contexts that are derived from it.
type deadline struct {
	context.Context // It has the values, and the cause for context.Cause.
	setCause        context.CancelCauseFunc
	done            chan struct{}
	endChild        func()

	at                     time.Time
	skew                   time.Duration
	hasHeartbeat, isInPool bool
}

func newDeadline(parent context.Context, timeout time.Duration) *deadline {
	d := &deadline{done: make(chan struct{}), at: time.Now().Add(timeout), skew: min(deadlineSkewMax, timeout/4)}
	d.Context, d.setCause = context.WithCancelCause(parent)
	return d
}

func (d *deadline) Done() <-chan struct{} { return d.done }

func (d *deadline) Err() error {
	if isClosed(d.done) {
		return context.DeadlineExceeded
	}
	return nil
}

// AfterFunc saves the package context a goroutine. That package calls it once, for the only child.
func (d *deadline) AfterFunc(endChild func()) (stop func() bool) {
	d.endChild = endChild
	return func() bool { return !isClosed(d.done) }
}

// explains reports whether a request to stop is due to this deadline. A missed heartbeat has the
// same reason as a timeout, and so has a cancellation in a pool. In those cases, the clock decides.
func (d *deadline) explains(reason CancelReason) bool {
	isNear := time.Until(d.at) < d.skew
	if reason == CancelReasonTimeout {
		return !d.hasHeartbeat || isNear
	}
	return reason == CancelReasonCancelled && d.isInPool && isNear
}

// expire ends the child with context.DeadlineExceeded. Call it at most once.
func (d *deadline) expire(cause error) {
	d.setCause(cause)
	close(d.done)
	d.endChild()
}

// withDeadline tells libraries of a step's timeout. The SDK's own waits use the context without it,
// so that their shorter limits also apply after the deadline.
type withDeadline struct {
	context.Context
	at time.Time
}

func (c withDeadline) Deadline() (time.Time, bool) { return c.at, true }
