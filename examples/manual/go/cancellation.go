package manual

import (
	"context"
	"errors"
	"time"

	"fusee.invalid/fusee"
)

const (
	Purchase = fusee.Workflow[string, string]("purchase")
	Rental   = fusee.Workflow[int, fusee.None]("rental")
)

// begin cancellation/saga
func purchase(ctx *fusee.Context, item string) (receipt string, err error) {
	insist := &fusee.Retry{Attempts: fusee.Unlimited, Max: 5 * time.Minute}
	undo := func(name string, step func(context.Context, string) (fusee.None, error), id string) {
		if err == nil {
			return // All went well, so undo nothing.
		}
		err = errors.Join(err, ctx.Shield(func() error {
			_, err := fusee.Step(ctx, name, step, id, fusee.StepOptions{Retry: insist})
			return err
		}))
	}

	if _, err := fusee.Step(ctx, "reserve", reserve, item); err != nil {
		return "", err
	}
	defer undo("release", release, item)
	payment, err := fusee.Step(ctx, "charge", charge, 990)
	if err != nil {
		return "", err
	}
	defer undo("refund", refund, payment)
	return fusee.Step(ctx, "ship", ship, item)
}

// end cancellation/saga

// begin cancellation/cleanup
func rental(ctx *fusee.Context, cents int) (fusee.None, error) {
	var payment string
	err := ctx.Shield(func() (err error) {
		payment, err = fusee.Step(ctx, "charge", charge, cents)
		return err
	})
	if err == nil { // After the charge, Shield returns a cancellation that has come meanwhile.
		err = ctx.Sleep("rent", 7*24*time.Hour)
	}
	if errors.Is(err, fusee.ErrCancelled) && payment != "" {
		err = errors.Join(err, ctx.Shield(func() error {
			_, err := fusee.Step(ctx, "refund", refund, payment)
			return err
		}))
	}
	return fusee.None{}, err
}

// end cancellation/cleanup

func cancelRental(ctx context.Context, client *fusee.Client) error {
	// begin cancellation/cancel
	err := Rental.Get(client, "rental-1").Cancel(ctx, "plans changed")
	// end cancellation/cancel
	return err
}

func terminateRental(ctx context.Context, client *fusee.Client) error {
	// begin cancellation/terminate
	err := Rental.Get(client, "rental-1").Terminate(ctx, "a duplicate")
	// end cancellation/terminate
	return err
}

// begin cancellation/pause
func setPaused(ctx context.Context, client *fusee.Client, isPaused bool) error {
	run := Rental.Get(client, "rental-1")
	if isPaused {
		return run.Pause(ctx, "under review")
	}
	return run.Resume(ctx, "reviewed")
}

// end cancellation/pause
