package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// callerOf returns a script that calls a function, either itself or in a pool that the engine serves.
func callerOf(
	t *testing.T, engine *fusee.Engine, isServed bool, function func(context.Context, none) (string, error), options fusee.StepOptions,
) script {
	if isServed {
		return serve(t, engine, 2, function, options)
	}
	return func(ctx *fusee.Context, _ int) (string, error) {
		return fusee.Step(ctx, "step", function, none{}, options)
	}
}

func inBothPlaces(t *testing.T, test func(t *testing.T, isServed bool)) {
	t.Parallel()
	t.Run("local", func(t *testing.T) { test(t, false) })
	t.Run("served", func(t *testing.T) { test(t, true) })
}

func TestAnAtMostOnceStepIsNotCalledAgainAfterAKill(t *testing.T) {
	inBothPlaces(t, func(t *testing.T, isServed bool) {
		config, events := newConfig(), make(chan string, 10)
		config.Dir = t.TempDir()
		send := func(ctx context.Context, _ none) (string, error) {
			events <- "called"
			<-ctx.Done()
			events <- string(fusee.CancelReasonOf(ctx))
			return "", ctx.Err()
		}
		killed := open(t, config)
		call := callerOf(t, killed, isServed, send, fusee.StepOptions{AtMostOnce: true})
		start(t, killed, func(ctx *fusee.Context, _ int) (string, error) {
			return fmt.Sprint(errors.Is(errorOf(call(ctx, 0)), fusee.ErrStepInterrupted)), nil
		})
		equal(t, <-events, "called")
		ok(t, must(os.FindProcess(killed.HostPID())).Kill())
		equal(t, <-events, "shutdown")
		is(t, killed.Close(), fusee.ErrEngineStopped)

		engine := open(t, config)
		callerOf(t, engine, isServed, send, fusee.StepOptions{})

		returns(t, Script.Get(engine, t.Name()), "true")
		equal(t, len(events), 0)
	})
}

func TestASimulationCallsNoAtMostOnceAttemptTwice(t *testing.T) {
	t.Parallel()
	retries := 0
	fuseetest.Seeds(t, newConfig(), 10, fuseetest.Faults{Crash: 0.3}, func(t *testing.T, engine *fuseetest.Engine) {
		attempts := make(chan int, 1000)
		send := func(ctx context.Context, _ none) (string, error) {
			attempts <- fusee.AttemptOf(ctx).Number
			return fusee.AttemptOf(ctx).Workflow, nil
		}
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return fusee.Step(ctx, "send", send, none{}, fusee.Attempts(fusee.Unlimited), fusee.StepOptions{AtMostOnce: true})
		}), "script")
		var seen []int
		for len(attempts) > 0 {
			number := <-attempts
			equal(t, slices.Contains(seen, number), false)
			seen = append(seen, number)
		}
		retries += slices.Max(seen) - 1
	})
	equal(t, retries > 0, true)
}

func TestAStepThatHasSeenDrainingStillCounts(t *testing.T) {
	inBothPlaces(t, func(t *testing.T, isServed bool) {
		config, begun := newConfig(), make(chan bool, 10)
		config.Dir, config.Settings = t.TempDir(), map[string]any{"drain": time.Minute}
		closed := open(t, config)
		start(t, closed, callerOf(t, closed, isServed, func(ctx context.Context, _ none) (string, error) {
			for begun <- fusee.Draining(ctx); !fusee.Draining(ctx) && ctx.Err() == nil; {
				time.Sleep(time.Millisecond)
			}
			return "drained in " + fusee.AttemptOf(ctx).Workflow + string(fusee.CancelReasonOf(ctx)), nil
		}, fusee.StepOptions{}))
		equal(t, <-begun, false)
		ok(t, closed.Close())

		returns(t, Script.Get(open(t, config), t.Name()), "drained in script")
		equal(t, len(begun), 0)
	})
}

func TestAStepLearnsWhyItMustStop(t *testing.T) {
	t.Parallel()
	config, reasons := newConfig(), make(chan fusee.CancelReason, 10)
	config.Settings = map[string]any{"drain": time.Millisecond}
	engine := open(t, config)
	wait := func(ctx context.Context, _ none) (string, error) {
		reasons <- ""
		<-ctx.Done()
		reasons <- fusee.CancelReasonOf(ctx)
		return "", ctx.Err()
	}
	begin := func(id string, isServed bool, timeout time.Duration) *fusee.Run[string] {
		scripts.Store(t.Name()+id, callerOf(t, engine, isServed, wait, fusee.StepOptions{Timeout: timeout}))
		run := must(Script.Start(t.Context(), engine, t.Name()+id, 0))
		<-reasons
		return run
	}

	begin("a", false, time.Second)
	equal(t, <-reasons, fusee.CancelReasonTimeout)
	ok(t, begin("b", false, 0).Cancel(t.Context(), ""))
	equal(t, <-reasons, fusee.CancelReasonCancelled)
	begin("c", false, 0)
	begin("d", true, 0)
	ok(t, engine.Close())
	equal(t, []fusee.CancelReason{<-reasons, <-reasons}, []fusee.CancelReason{fusee.CancelReasonShutdown, fusee.CancelReasonShutdown})
}

func TestOutcomeWaitsUntilACancelledStepHasStopped(t *testing.T) {
	t.Parallel()
	config := newConfig()
	engine := open(t, config)

	for name, ending := range map[string]struct{ returned, seen error }{
		"returns": {}, "fails": {errSoldOut, errSoldOut}, "stops": {context.Canceled, fusee.ErrStepCancelled},
	} {
		for _, cancelsRun := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				var hasStopped atomic.Bool
				begun := make(chan none)
				replicate := func(ctx context.Context, _ none) (string, error) {
					close(begun)
					<-ctx.Done()
					time.Sleep(100 * time.Millisecond)
					hasStopped.Store(true)
					return "flushed", ending.returned
				}
				run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
					work := fusee.StartStep(ctx, "replicate", replicate, none{})
					_, _ = Poke.Wait(ctx, fusee.Forever)
					work.Cancel()
					value, err := work.Outcome()
					after, _ := fusee.StartStep(ctx, "alter", func(context.Context, none) (bool, error) { return hasStopped.Load(), nil }, none{}).Outcome()
					return fmt.Sprint(value == "flushed" || err != nil, errors.Is(err, ending.seen), after), nil
				})
				<-begun
				if cancelsRun {
					ok(t, run.Cancel(t.Context(), ""))
				} else {
					ok(t, Poke.Send(t.Context(), run, 1))
				}
				returns(t, run, "true true true")
			})
		}
	}
}
