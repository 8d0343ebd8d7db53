package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

func openBuild(t *testing.T, dir, build string) *fusee.Engine {
	config := newConfig()
	config.Dir, config.Settings = dir, map[string]any{"build": build}
	return open(t, config)
}

func TestADeployMayChangeALimitTheReadsOfTheTimeAndAnEmptyResult(t *testing.T) {
	t.Parallel()
	var progress, stamp atomic.Int64
	define := func(limit int) script {
		logs := limit%2 == 1
		return func(ctx *fusee.Context, _ int) (string, error) {
			first, done, running := 0, 0, 0
			if logs {
				ctx.Now()
			}
			if limit == 4 {
				must(fusee.Step(ctx, "notify", echo, none{}))
			} else {
				first = must(fusee.Step(ctx, "notify", func(context.Context, none) (int, error) { return 1, nil }, none{}))
			}
			stamp.Store(ctx.Now().UnixMicro())
			_, err := fusee.Map(ctx, make([]none, 24), limit, func(ctx *fusee.Context, _ none) (int, error) {
				if logs {
					ctx.Now()
				}
				running++
				progress.Store(int64(100*done + running))
				defer func() { done, running = done+1, running-1 }()
				return Poke.Wait(ctx, fusee.Forever)
			})
			return fmt.Sprint(first, done), err
		}
	}
	dir, stamps := t.TempDir(), map[int64]bool{}
	for round, limit := range []int{4, 1, 5, 2} {
		scripts.Store(t.Name(), define(limit))
		engine := openBuild(t, dir, fmt.Sprint(round))
		run := Script.Get(engine, t.Name())
		if round == 0 {
			run = start(t, engine, define(limit))
		}
		for range 5 {
			ok(t, Poke.Send(t.Context(), run, 0))
		}
		eventually(t, func() bool { return progress.Load() == int64(500*(round+1)+limit) })
		stamps[stamp.Load()] = true
		if round == 3 {
			for range 4 {
				ok(t, Poke.Send(t.Context(), run, 0))
			}
			returns(t, run, "0 24")
		}
		ok(t, engine.Close())
	}
	equal(t, len(stamps), 1)
}

func TestARunIsHeldUntilABuildHasTheErrorThatItSaw(t *testing.T) {
	t.Parallel()
	dir, errGone := t.TempDir(), fusee.RegisterError("Gone", errors.New("gone"))
	defer fusee.Unregister("Gone")
	var hasFailed atomic.Bool
	engine := openBuild(t, dir, "a")
	start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		isGone := errors.Is(failWith(ctx, errGone), errGone)
		must(fusee.Step(ctx, "note", func(context.Context, none) (bool, error) { return hasFailed.Swap(true), nil }, none{}))
		_, err := Poke.Wait(ctx, fusee.Forever)
		return fmt.Sprint(isGone), err
	})
	eventually(t, hasFailed.Load)
	ok(t, engine.Close())

	fusee.Unregister("Gone")
	config, log := newLoggedConfig()
	config.Dir, config.Settings = dir, map[string]any{"build": "a"} // No deploy explains the loss.
	engine = open(t, lenient(config))
	ok(t, fusee.Signal[int]("other").Send(t.Context(), Script.Get(engine, t.Name()), 0))
	logs(t, log, "[missing-error-class]")
	ok(t, engine.Close())

	run := Script.Get(openBuild(t, dir, "b"), t.Name())
	ok(t, Poke.Send(t.Context(), run, 0))
	contains(t, heldText(t, run), "as Gone in build a", "lost-error-class")

	fusee.RegisterError("Gone", errGone)
	returns(t, must(run.Retry(t.Context())), "true")
}

type payee struct{ ID string }

// payout returns code whose step takes a T, and waits for its retry unless isUp is set.
func payout[T any](input T, isUp *atomic.Bool, calls *atomic.Int64) script {
	return func(ctx *fusee.Context, _ int) (string, error) {
		return fusee.Step(ctx, "pay", func(context.Context, T) (string, error) {
			if calls.Add(1); !isUp.Load() {
				return "", errors.New("the bank is down")
			}
			return "paid", nil
		}, input, fusee.StepOptions{Retry: &fusee.Retry{Attempts: fusee.Unlimited, Initial: 50 * time.Millisecond, Factor: 1}})
	}
}

func TestAStepThatCannotDecodeItsAcceptedInputWaitsForARollback(t *testing.T) {
	t.Parallel()
	var isUp atomic.Bool
	var calls atomic.Int64
	dir := t.TempDir()
	engine := openBuild(t, dir, "a")
	start(t, engine, payout("ann", &isUp, &calls))
	eventually(t, func() bool { return calls.Load() > 1 })
	ok(t, engine.Close())

	before := calls.Load()
	scripts.Store(t.Name(), payout(payee{"ann"}, &isUp, &calls))
	config := newConfig()
	config.Dir, config.DeployCheck, config.Settings = dir, true, map[string]any{"build": "b"}
	_, err := fusee.Open(t.Context(), config)
	contains(t, err, "failed its deploy check", "step 'pay'", "cannot decode its input")
	engine = openBuild(t, dir, "b")
	contains(t, heldText(t, Script.Get(engine, t.Name())), "unreadable-input", "payee")
	ok(t, engine.Close())

	scripts.Store(t.Name(), payout("ann", &isUp, &calls))
	isUp.Store(true)
	config.Settings["build"] = "c"
	returns(t, Script.Get(open(t, config), t.Name()), "paid")
	equal(t, calls.Load(), before+1)
}

func TestAPatchIsSplitOnlyIfTwoPlacesGetDifferentAnswers(t *testing.T) {
	t.Parallel()
	ids := []string{t.Name() + "-split", t.Name() + "-loop"}
	config := newConfig()
	config.Dir = t.TempDir()
	engine := open(t, config)
	for _, id := range ids {
		scripts.Store(id, script(func(ctx *fusee.Context, _ int) (string, error) {
			return "", errors.Join(mark(ctx, "charge"), errorOf(Poke.Wait(ctx, fusee.Forever)))
		}))
		run := must(Script.Start(t.Context(), engine, id, 0))
		eventually(t, func() bool { return stepsOf(t, run) == "charge" })
	}
	ok(t, engine.Close())

	scripts.Store(ids[0], script(func(ctx *fusee.Context, _ int) (string, error) {
		if !ctx.Patched("later") {
			_ = mark(ctx, "charge")
		}
		if must(Poke.Wait(ctx, fusee.Forever)); ctx.Patched("later") {
			_ = mark(ctx, "charge")
		}
		return "done", nil
	}))
	scripts.Store(ids[1], script(func(ctx *fusee.Context, _ int) (string, error) {
		for !ctx.Patched("later") {
			_ = mark(ctx, "charge")
			must(Poke.Wait(ctx, fusee.Forever))
		}
		return "done", nil
	}))
	engine = open(t, config)
	split, loop := Script.Get(engine, ids[0]), Script.Get(engine, ids[1])
	ok(t, errors.Join(Poke.Send(t.Context(), split, 0), Poke.Send(t.Context(), loop, 0)))
	contains(t, heldText(t, split), "split-patch", "deploys_test.go:")
	equal(t, stepsOf(t, split), "charge")
	returns(t, loop, "done")
}
