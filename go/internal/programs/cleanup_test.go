package programs

import (
	"errors"
	"time"

	"fusee.invalid/fusee"
)

// A trip books its parts, and undoes them in reverse order if one fails.
const Trip = fusee.Workflow[[]string, string]("trip")

func trip(ctx *fusee.Context, parts []string) (_ string, err error) {
	for _, part := range parts {
		if _, err := fusee.Step(ctx, "book", service, part); err != nil {
			return "", err
		}
		defer func() {
			if err != nil {
				_, undone := fusee.Step(ctx, "undo", service, part, fusee.Attempts(10))
				err = errors.Join(err, undone)
			}
		}()
	}
	return "booked", nil
}

var _ = program("saga", func(t test) {
	fails(t, start(t, Trip, []string{"flight", "hotel", "unavailable"}), ErrUnavailable)
	t.performed("undo", "hotel", "flight")
}, Trip.Define(trip))

// A rental releases its machine even if it is cancelled.
const Rental = fusee.Workflow[string, fusee.None]("rental")

func rental(ctx *fusee.Context, machine string) (_ fusee.None, err error) {
	shielded := func(step string) error {
		return ctx.Shield(func() error {
			_, err := fusee.Step(ctx, step, service, machine)
			return err
		})
	}
	defer func() { err = errors.Join(err, shielded("release")) }()
	if err := shielded("acquire"); err != nil {
		return fusee.None{}, err
	}
	return fusee.None{}, ctx.Sleep("lease", 24*time.Hour)
}

var _ = program("cancellation with cleanup", func(t test) {
	run := start(t, Rental, "gpu")
	t.ok(run.Cancel(t.Context(), "no longer needed"))
	fails(t, run, fusee.ErrWorkflowCancelled)
	t.performed("release", "gpu")
}, Rental.Define(rental))

// A subscription bills each month, and ends with a farewell when it is cancelled.
const Subscription = fusee.Workflow[string, int]("subscription")

func subscription(ctx *fusee.Context, customer string) (months int, err error) {
	for ; err == nil; months++ {
		if _, err = fusee.Step(ctx, "bill", service, customer); err == nil {
			err = ctx.Sleep("month", 30*24*time.Hour)
		}
	}
	if errors.Is(err, fusee.ErrCancelled) {
		_, err = fusee.Step(ctx, "farewell", service, customer)
	}
	return months, err
}

var _ = program("cancellation as an outcome", func(t test) {
	run := start(t, Subscription, "ann")
	t.wait(45 * 24 * time.Hour)
	t.ok(run.Cancel(t.Context(), ""))
	returns(t, run, 2)
	t.performed("farewell", "ann")
}, Subscription.Define(subscription))

// A campaign begins no further item once it is cancelled.
const Campaign = fusee.Workflow[[]string, []fusee.None]("campaign")

func campaign(ctx *fusee.Context, readers []string) ([]fusee.None, error) {
	return fusee.Map(ctx, readers, 1, func(ctx *fusee.Context, reader string) (fusee.None, error) {
		if _, err := fusee.Step(ctx, "mail", service, reader); err != nil {
			return fusee.None{}, err
		}
		return fusee.None{}, ctx.Sleep("pause", 24*time.Hour)
	})
}

var _ = program("cancelled batch", func(t test) {
	run := start(t, Campaign, []string{"ann", "bo", "cy"})
	t.wait(time.Hour)
	t.ok(run.Cancel(t.Context(), ""))
	fails(t, run, fusee.ErrWorkflowCancelled)
	t.performed("mail", "ann")
}, Campaign.Define(campaign))

// An invoice sends reminders in the background until it is paid.
const (
	Invoice = fusee.Workflow[string, int]("invoice")
	Paid    = fusee.Signal[int]("paid")
)

func invoice(ctx *fusee.Context, customer string) (int, error) {
	reminders := fusee.Go(ctx, func(ctx *fusee.Context) (_ string, err error) {
		for err == nil {
			if err = ctx.Sleep("day", 24*time.Hour); err == nil {
				_, err = fusee.Step(ctx, "remind", service, customer)
			}
		}
		return "", err
	})
	defer reminders.Cancel()
	return Paid.Wait(ctx, fusee.Forever)
}

var _ = program("background task", func(t test) {
	run := start(t, Invoice, "ann")
	t.wait(60 * time.Hour)
	t.ok(Paid.Send(t.Context(), run, 990))
	returns(t, run, 990)
	t.performed("remind", "ann", "ann")
}, Invoice.Define(invoice))
