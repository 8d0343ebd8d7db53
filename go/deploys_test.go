package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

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
	run := Script.Get(openBuild(t, dir, "b"), t.Name())
	ok(t, Poke.Send(t.Context(), run, 0))
	contains(t, heldText(t, run), "as Gone in build a", "lost-error-class")

	fusee.RegisterError("Gone", errGone)
	returns(t, must(run.Retry(t.Context())), "true")
}
