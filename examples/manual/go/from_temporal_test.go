package manual

import (
	"context"
	"errors"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

const Waiting = fusee.Workflow[fusee.None, fusee.None]("waiting")

// The cases share a host, because each host takes a second to start.
func TestTheRecipesSurviveACrash(t *testing.T) {
	s := sim{printed: captureOutput(t)}
	s.Engine = fuseetest.Open(t, configOf(
		Payment.Define(payment), Debouncer.Define(debouncer), Manager.Define(manager),
		Mirror.Define(mirror), DropMirror.Define(dropMirror),
	))
	checkReports(t.Context(), t, s)
	checkDebouncer(t.Context(), t, s)
	checkFork(t.Context(), t, s)
	checkAnotherWorkflow(t.Context(), t, s)
}

func checkReports(ctx context.Context, t *testing.T, s sim) {
	run := must(Payment.Start(ctx, s, "payment-1", 990))
	s.Skip(time.Second)
	equal(t, s.printed(), []string{"payment/charge, attempt 1: no answer"})
	s.Crash()
	equal(t, must(run.Result(ctx)), "paid 990")
	equal(t, s.printed(), []string{"payment/charge, attempt 2: no answer"})
}

func checkDebouncer(ctx context.Context, t *testing.T, s sim) {
	ok(t, markChanged(ctx, s.Client, "thread"))
	equal(t, must(Debouncer.Get(s, "thread").Result(ctx)), 1)
	equal(t, s.printed(), []string{"syncing"})

	ok(t, markChanged(ctx, s.Client, "thread"))
	s.Skip(30 * time.Second)
	ok(t, markChanged(ctx, s.Client, "thread"))
	s.Crash()
	s.Skip(time.Minute)
	equal(t, s.printed(), nil)
	equal(t, must(Debouncer.Get(s, "thread").Result(ctx)), 1)
	equal(t, s.printed(), []string{"syncing"})
}

func checkFork(ctx context.Context, t *testing.T, s sim) {
	run := must(Manager.Start(ctx, s, "manager-1", 1))
	s.Skip(36 * time.Hour)
	s.Crash()
	s.Skip(day)
	ok(t, Stop.Send(ctx, Manager.Get(s, "manager-1"), none))
	equal(t, must(run.Result(ctx)), 3)
	equal(t, s.printed(), []string{"day 1", "day 2", "day 3"})

	run = must(Manager.Start(ctx, s, "manager-2", 1))
	s.Skip(time.Hour)
	ok(t, run.Cancel(ctx, ""))
	is(t, errorOf(run.Result(ctx)), fusee.ErrWorkflowCancelled)
	equal(t, s.printed(), []string{"day 1"})
}

func checkAnotherWorkflow(ctx context.Context, t *testing.T, s sim) {
	run := must(Mirror.Start(ctx, s, "mirror-1", "orders"))
	ok(t, Deleted.Send(ctx, run, none))
	s.Skip(time.Minute)
	s.Crash()
	equal(t, must(run.Result(ctx)), "dropped orders")
	equal(t, must(DropMirror.Get(s, "mirror-1-drop").Result(ctx)), "dropped orders")
	equal(t, s.printed(), []string{"dropping orders"})
}

// openFailing opens an engine whose workflow calls a reported step, which fails once wait returns.
// The step sends a message before and after.
func openFailing(t *testing.T, drain time.Duration, wait func(context.Context)) (*fusee.Engine, <-chan bool) {
	events := make(chan bool, 4)
	fail := reported(func(ctx context.Context, _ fusee.None) (fusee.None, error) {
		wait(ctx)
		return none, errors.New("stopped")
	})
	step := func(ctx context.Context, _ fusee.None) (fusee.None, error) {
		events <- true
		defer func() { events <- true }()
		return fail(ctx, none)
	}
	config := configOf(Waiting.Define(func(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
		return fusee.Step(ctx, "wait", step, none)
	}))
	config.Dir, config.Settings = ":memory:", map[string]any{"drain": drain}
	engine := must(fusee.Open(t.Context(), config))
	t.Cleanup(func() { ok(t, engine.Close()) })
	return engine, events
}

func TestAStoppedStepIsReportedUnlessItsProcessCloses(t *testing.T) {
	printed := captureOutput(t)
	engine, events := openFailing(t, time.Millisecond, func(ctx context.Context) { <-ctx.Done() })

	run := must(Waiting.Start(t.Context(), engine, "cancelled", none))
	<-events
	ok(t, run.Cancel(t.Context(), ""))
	<-events
	equal(t, printed(), []string{"waiting/wait, attempt 1: stopped"})

	must(Waiting.Start(t.Context(), engine, "closed", none))
	<-events
	ok(t, engine.Close())
	<-events
	equal(t, printed(), nil)
}

func TestAStepThatLeavesDuringTheDrainIsNotReported(t *testing.T) {
	printed := captureOutput(t)
	engine, events := openFailing(t, time.Minute, func(ctx context.Context) {
		for !fusee.Closing(ctx) {
			time.Sleep(10 * time.Millisecond)
		}
	})

	must(Waiting.Start(t.Context(), engine, "closed", none))
	<-events
	ok(t, engine.Close())
	<-events
	equal(t, printed(), nil)
}
