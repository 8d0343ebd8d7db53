package fusee_test

import (
	"context"
	"errors"
	"io/fs"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

type private struct{ cents int }

func TestAMistakeHoldsOnlyItsRunAndNamesItsLine(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := open(t, config)
	for want, mistake := range map[string]func(*fusee.Context){
		"foreign goroutine": func(ctx *fusee.Context) {
			done := make(chan none)
			go func() {
				defer close(done)
				ctx.UUID()
			}()
			<-done
		},
		"a step or a foreign": func(ctx *fusee.Context) { time.AfterFunc(50*time.Millisecond, func() { ctx.UUID() }) },
		"blocks every run":    func(*fusee.Context) { <-t.Context().Done() },
		"out of range":        func(ctx *fusee.Context) { _ = []int{}[ctx.Info().Ordinal] },
		"in a task":           func(ctx *fusee.Context) { task(ctx, func() error { panic("in a task") }) },
		"unexported field":    func(ctx *fusee.Context) { fusee.StartStep(ctx, "a", echo, private{cents: 1}) },
		"NaN":                 func(ctx *fusee.Context) { fusee.Stream[float64]("a").Write(ctx, math.NaN()) },
		"give it a unit":      func(ctx *fusee.Context) { fusee.StartStep(ctx, "a", echo, 1, fusee.StepOptions{Timeout: 30}) },
		"without futures":     func(ctx *fusee.Context) { _, _ = fusee.Race(ctx) },
		"after ContinueAsNew": func(ctx *fusee.Context) { _, _ = Script.ContinueAsNew(ctx, 1) },
		"continuation after": func(ctx *fusee.Context) {
			for ctx.Sleep("", 0) == nil {
				_, _ = Script.ContinueAsNew(ctx, 1)
			}
		},
		"Now in a predicate": func(ctx *fusee.Context) {
			_ = ctx.Condition(func() bool { return ctx.Now().IsZero() }, fusee.Forever)
		},
		"deferred function": func(ctx *fusee.Context) {
			defer mark(ctx, "release")
			panic("a bug")
		},
		"an earlier Race": func(ctx *fusee.Context) {
			for deadline := ctx.StartSleep("", time.Hour); ; {
				must(fusee.Race(ctx, fusee.StartStep(ctx, "a", echo, 1), deadline))
			}
		},
		"must not wait": func(ctx *fusee.Context) {
			calls := 0
			_ = ctx.Condition(func() bool { calls++; return calls > 1 && ctx.Sleep("", 0) == nil }, fusee.Forever)
		},
		"RegisterErrorType": func(ctx *fusee.Context) {
			defer func() { _ = recover() }()
			errors.As(failWith(ctx, &fs.PathError{Err: fs.ErrClosed}), new(*fs.PathError))
		},
	} {
		t.Run("", func(t *testing.T) {
			contains(t, heldText(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				mistake(ctx)
				return "", errorOf(Poke.Wait(ctx, fusee.Forever))
			})), want, "mistakes_test.go:")
		})
	}
	t.Run("a query may not wait or block", func(t *testing.T) {
		const query = fusee.Query[bool, int]("query")
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			query.Handle(ctx, func(blocks bool) (int, error) {
				if blocks {
					<-t.Context().Done()
				}
				return 0, mark(ctx, "a")
			})
			return "fine", errorOf(Poke.Wait(ctx, fusee.Forever))
		})
		is(t, errorOf(query.Call(t.Context(), run, false)), fusee.ErrQueryFailed, fusee.ErrReadOnlyViolation)
		is(t, errorOf(query.Call(t.Context(), run, true)), fusee.ErrReadOnlyViolation)
		ok(t, Poke.Send(t.Context(), run, 1))
		returns(t, run, "fine")
	})
	t.Run("the log warns of an input that a replay changes", func(t *testing.T) {
		engine := open(t, lenient(config))
		var isFixed atomic.Bool
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			must(fusee.Step(ctx, "create-invoice", echo, time.Now()))
			if must(0, mark(ctx, "a")); !isFixed.Load() {
				panic("a bug")
			}
			return "", nil
		})
		contains(t, heldText(t, run), "a bug")
		isFixed.Store(true)
		must(run.Retry(t.Context()))
		returns(t, run, "")
		logs(t, log, "create-invoice")
	})
	t.Run("a changed type holds the run until it is changed back", func(t *testing.T) {
		var deploy atomic.Int32
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			if deploy.Load() == 1 {
				must(fusee.Step(ctx, "quote", echo, struct{ Amount int }{5}))
			} else if must(fusee.Step(ctx, "quote", echo, struct{ Cents int }{5})); deploy.Load() == 0 {
				must(0, mark(ctx, "a"))
				panic("a bug")
			}
			return "fixed", mark(ctx, "a")
		})
		for _, want := range []string{"a bug", `lacks the key "Amount"`} {
			contains(t, heldText(t, run), want)
			deploy.Add(1)
			must(run.Retry(t.Context()))
		}
		returns(t, run, "fixed")
	})
}

func TestAStepThatUsesItsWorkflowsContextRunsAgainAfterTheFix(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Dir = t.TempDir()
	engine := open(t, config)
	contains(t, heldText(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		return fusee.Step(ctx, "a", func(context.Context, string) (string, error) { return ctx.UUID(), nil }, "fixed")
	})), "mistakes_test.go:")
	ok(t, engine.Close())
	scripts.Store(t.Name(), func(ctx *fusee.Context, _ int) (string, error) { return fusee.Step(ctx, "a", echo, "fixed") })
	returns(t, Script.Get(open(t, config), t.Name()), "fixed")
}
