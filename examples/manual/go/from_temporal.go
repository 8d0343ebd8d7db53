package manual

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fusee.invalid/fusee"
)

const (
	Payment    = fusee.Workflow[int, string]("payment")
	Debouncer  = fusee.Workflow[fusee.None, int]("debouncer")
	Manager    = fusee.Workflow[int, int]("manager")
	Mirror     = fusee.Workflow[string, string]("mirror")
	DropMirror = fusee.Workflow[string, string]("drop_mirror")
)

// capture stands for the function of Sentry that reports an error.
func capture(err error, workflow, step string, attempt int) {
	fmt.Printf("%s/%s, attempt %d: %v\n", workflow, step, attempt, err)
}

func callBank(ctx context.Context, cents int) (string, error) {
	if fusee.AttemptOf(ctx).Number < 3 {
		return "", errors.New("no answer")
	}
	return fmt.Sprint("paid ", cents), nil
}

// begin from-temporal/reports
func reported[I, O any]( // Go infers both types: those of the input and the result.
	step func(context.Context, I) (O, error),
) func(context.Context, I) (O, error) {
	return func(ctx context.Context, input I) (O, error) {
		result, err := step(ctx, input)
		isClosing := fusee.Draining(ctx) || fusee.CancelReasonOf(ctx) == fusee.CancelReasonShutdown
		if err != nil && !isClosing {
			attempt := fusee.AttemptOf(ctx)
			capture(err, attempt.Workflow, attempt.Step, attempt.Number)
		}
		return result, err
	}
}

func payment(ctx *fusee.Context, cents int) (string, error) {
	retry := &fusee.Retry{Attempts: 3, Initial: 10 * time.Second}
	return fusee.Step(ctx, "charge", reported(callBank), cents, fusee.StepOptions{Retry: retry})
}

// end from-temporal/reports

// begin from-temporal/debounce
const Changed = fusee.Signal[fusee.None]("changed")

func debouncer(ctx *fusee.Context, _ fusee.None) (syncs int, err error) {
	isDirty := false
	Changed.Handle(ctx, func(*fusee.Context, fusee.None) error {
		isDirty = true
		return nil
	})
	if err := ctx.Sleep("", 0); err != nil { // The handler gets the signal of the start here.
		return 0, err
	}
	for isDirty {
		isDirty = false
		if err := ctx.Sleep("quiet", time.Minute); err != nil {
			return 0, err
		}
		if !isDirty {
			if _, err := fusee.Step(ctx, "notify", notify, "syncing"); err != nil {
				return 0, err
			}
			syncs++
		}
	}
	return syncs, nil
}

func markChanged(ctx context.Context, client *fusee.Client, id string) error {
	_, err := fusee.SignalWithStart(ctx, client, Debouncer, id, fusee.None{}, Changed, fusee.None{},
		fusee.StartOptions{Reuse: fusee.ReuseAllow})
	return err
}

// end from-temporal/debounce

// begin from-temporal/fork
const Stop = fusee.Signal[fusee.None]("stop")

func manager(ctx *fusee.Context, day int) (int, error) {
	work := fusee.Go(ctx, func(ctx *fusee.Context) (int, error) {
		if _, err := fusee.Step(ctx, "notify", notify, fmt.Sprint("day ", day)); err != nil {
			return 0, err
		}
		return day + 1, ctx.Sleep("day", 24*time.Hour)
	})
	winner, err := fusee.Race(ctx, work, Stop.StartWait(ctx, fusee.Forever))
	if err != nil || winner == 1 {
		return day, err
	}
	nextDay, err := work.Get()
	if err != nil {
		return day, err
	}
	return Manager.ContinueAsNew(ctx, nextDay)
}

// end from-temporal/fork

func dropMirror(ctx *fusee.Context, table string) (string, error) {
	if err := ctx.Sleep("grace", time.Hour); err != nil {
		return "", err
	}
	_, err := fusee.Step(ctx, "notify", notify, "dropping "+table)
	return "dropped " + table, err
}

// begin from-temporal/another
const Deleted = fusee.Signal[fusee.None]("deleted")

func mirror(ctx *fusee.Context, table string) (string, error) {
	if _, err := Deleted.Wait(ctx, fusee.Forever); err != nil {
		return "", err
	}
	return DropMirror.Child(ctx, ctx.Info().ID+"-drop", table)
}

// end from-temporal/another
