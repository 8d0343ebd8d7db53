package fusee

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

var errDeclinedLate = RegisterError("DeclinedLate", errors.New("declined late"))

// stoppedAttempt returns an attempt with a timeout of an hour, which was stopped with some time left.
func stoppedAttempt(reason CancelReason, left time.Duration, hasHeartbeat, isInPool bool) *attempt {
	d := newDeadline(context.Background(), time.Hour)
	d.at, d.hasHeartbeat, d.isInPool = time.Now().Add(left), hasHeartbeat, isInPool
	a := &attempt{message: &wire.HostMessage{}, deadline: d}
	a.ctx, a.cancel = context.WithCancelCause(d)
	a.stop(reason)
	a.stop(CancelReasonTimeout) // The first request decides.
	return a
}

func TestOnlyAStopAtTheDeadlineExceedsIt(t *testing.T) {
	for name, c := range map[string]struct {
		*attempt
		want error
	}{
		"a timeout in virtual time": {stoppedAttempt(CancelReasonTimeout, time.Hour, false, false), context.DeadlineExceeded},
		"a timeout with heartbeats": {stoppedAttempt(CancelReasonTimeout, time.Millisecond, true, false), context.DeadlineExceeded},
		"a timeout in a pool":       {stoppedAttempt(CancelReasonCancelled, time.Millisecond, false, true), context.DeadlineExceeded},
		"a missed heartbeat":        {stoppedAttempt(CancelReasonTimeout, time.Hour, true, false), context.Canceled},
		"a cancellation in a pool":  {stoppedAttempt(CancelReasonCancelled, time.Hour, false, true), context.Canceled},
		"a late cancellation":       {stoppedAttempt(CancelReasonCancelled, 0, false, false), context.Canceled},
		"a late shutdown":           {stoppedAttempt(CancelReasonShutdown, 0, false, true), context.Canceled},
	} {
		if err := c.ctx.Err(); err != c.want {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestAFunctionGivesUpAtItsDeadlineAsAtACancellation(t *testing.T) {
	for _, reason := range []CancelReason{CancelReasonTimeout, CancelReasonCancelled} {
		a := stoppedAttempt(reason, 0, false, false)
		for err, want := range map[error]bool{
			a.ctx.Err():                   true,
			context.Cause(a.ctx):          true,
			errors.New("connection lost"): true,
			fmt.Errorf("%w: %w", errDeclinedLate, a.ctx.Err()): true,
			errDeclinedLate: false,
		} {
			if got := a.outcomeOf(nil, err).Stopped; got != want {
				t.Errorf("%s, %v: stopped is %t", reason, err, got)
			}
		}
	}
}
