package manual

import (
	"context"
	"time"

	"fusee.invalid/fusee"
)

const (
	Trial    = fusee.Workflow[fusee.None, fusee.None]("trial")
	Reminder = fusee.Workflow[time.Time, fusee.None]("reminder")
	Bargain  = fusee.Workflow[string, bool]("bargain")
)

// begin timers/sleep
func trial(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
	if _, err := fusee.Step(ctx, "notify", notify, "welcome"); err != nil {
		return fusee.None{}, err
	}
	if err := ctx.Sleep("trial", 14*24*time.Hour); err != nil {
		return fusee.None{}, err
	}
	return fusee.Step(ctx, "notify", notify, "your trial has ended")
}

// end timers/sleep

// begin timers/until
func reminder(ctx *fusee.Context, appointment time.Time) (fusee.None, error) {
	if err := ctx.SleepUntil("due", appointment.Add(-time.Hour)); err != nil {
		return fusee.None{}, err
	}
	return fusee.Step(ctx, "notify", notify, "see you in an hour")
}

// end timers/until

// begin timers/poll
func bargain(ctx *fusee.Context, item string) (bool, error) {
	deadline := ctx.Now().Add(24 * time.Hour)
	for ctx.Now().Before(deadline) {
		cents, err := fusee.Step(ctx, "price", price, item)
		if err != nil {
			return false, err
		}
		if cents < 400 {
			return true, nil
		}
		if err := ctx.Sleep("poll", time.Hour); err != nil {
			return false, err
		}
	}
	return false, nil
}

// end timers/poll

func startLater(ctx context.Context, client *fusee.Client) error {
	// begin timers/delay
	options := fusee.StartOptions{Delay: 2 * time.Hour}
	_, err := Trial.Start(ctx, client, "trial-1", fusee.None{}, options)
	// end timers/delay
	return err
}

func startWithLimit(ctx context.Context, client *fusee.Client) error {
	// begin timers/timeout
	options := fusee.StartOptions{Timeout: 6 * time.Hour}
	_, err := Bargain.Start(ctx, client, "bargain-1", "coffee", options)
	// end timers/timeout
	return err
}
