package fusee_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

// An edit is workflow code before or after a deploy, which comes while the run is in awaitDeploy.
type edit func(ctx *fusee.Context, isNew bool) any

const Echo = fusee.Workflow[bool, bool]("echo")

func awaitDeploy(ctx *fusee.Context) {
	must(0, mark(ctx, "arrive"))
	ctx.SetStatus("waiting")
	must(Poke.Wait(ctx, fusee.Forever))
}

// beforeAndAfter runs some code on both sides of the deploy, and returns both results.
func beforeAndAfter(code edit) edit {
	return func(ctx *fusee.Context, isNew bool) any {
		first := code(ctx, isNew)
		awaitDeploy(ctx)
		return []any{first, code(ctx, isNew)}
	}
}

func pick[T any](isNew bool, before, after T) T {
	if isNew {
		return after
	}
	return before
}

func stepsBecome(names string) edit {
	return beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		for _, name := range pick(isNew, "ab", names) {
			must(0, mark(ctx, string(name)))
		}
		return nil
	})
}

func updateGetsErrors(ofValidator, ofHandler error) edit {
	return func(ctx *fusee.Context, isNew bool) (added any) {
		Add.Handle(ctx, func(_ *fusee.Context, n int64) (int64, error) {
			added = n
			return n, pick(isNew, nil, ofHandler)
		}, func(int64) error { return pick(isNew, nil, ofValidator) })
		awaitDeploy(ctx)
		return added
	}
}

// These are the rows of the table in docs/guide/changing-code.md that deploys_test.go does not have.
var edits = map[string]struct {
	outcome string // The run's result, or the reason of its hold.
	code    edit
}{
	"a step's body, function and options": {"[false true]", beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		negate := func(_ context.Context, other bool) (bool, error) { return !other, nil }
		return must(fusee.Step(ctx, "work", pick(isNew, echo[bool], negate), false, pick(isNew, fusee.StepOptions{}, fusee.Attempts(3))))
	})},
	"the code between operations": {"[20 20]", beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		return must(fusee.Step(ctx, "work", echo, 2)) * pick(isNew, 1, 10)
	})},
	"inputs": {"[[false false] [true true]]", beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		return []bool{must(fusee.Step(ctx, "work", echo, isNew)), must(Echo.Child(ctx, ctx.UUID(), isNew))}
	})},
	"the length of a sleep": {"1", func(ctx *fusee.Context, isNew bool) any {
		begun := ctx.StartSleep("", pick(isNew, 24*time.Hour, time.Millisecond))
		awaitDeploy(ctx)
		return must(fusee.Race(ctx, begun, ctx.StartSleep("", 10*time.Millisecond)))
	}},
	"a further field": {"[{tea 0} {tea 2}]", beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		if !isNew {
			return must(fusee.Step(ctx, "load", echo, struct{ Item string }{"tea"}))
		}
		type order struct {
			Item  string
			Count int
		}
		return must(fusee.Step(ctx, "load", echo, order{"tea", 2}))
	})},
	"further handlers": {"done", func(ctx *fusee.Context, isNew bool) any {
		if isNew {
			fusee.Signal[int]("note").Handle(ctx, func(*fusee.Context, int) error { return nil })
			Add.Handle(ctx, func(*fusee.Context, int64) (int64, error) { return 0, nil }, nil)
			Total.Handle(ctx, func(none) (int64, error) { return 0, nil })
		}
		awaitDeploy(ctx)
		return "done"
	}},
	"a later step": {"true", func(ctx *fusee.Context, isNew bool) any {
		awaitDeploy(ctx)
		return isNew && must(fusee.Step(ctx, "added", echo, true))
	}},
	"an update's validator": {"5", updateGetsErrors(errSoldOut, nil)},
	"an update's handler":   {"nondeterminism", updateGetsErrors(nil, errSoldOut)},
	"an added step":         {"nondeterminism", stepsBecome("acb")},
	"a removed step":        {"nondeterminism", stepsBecome("b")},
	"reordered steps":       {"nondeterminism", stepsBecome("ba")},
	"a renamed step":        {"nondeterminism", stepsBecome("ac")},
	"a removed version":     {"no-code", stepsBecome("ab")},
	"a moved input": {"moved-input", beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		return []bool{must(fusee.Step(ctx, "work", echo, isNew)), must(fusee.Step(ctx, "work", echo, !isNew))}
	})},
	"the order of tasks": {"[[b=a a=b] [b=b a=a]]", beforeAndAfter(func(ctx *fusee.Context, isNew bool) any {
		return must(fusee.Map(ctx, strings.Fields(pick(isNew, "a b", "b a")), 2, func(ctx *fusee.Context, name string) (string, error) {
			got, err := fusee.Step(ctx, "name", func(context.Context, none) (string, error) { return name, nil }, none{})
			return name + "=" + got, err
		}))
	})},
}

func TestEachEditHasTheEffectThatTheGuideStates(t *testing.T) {
	t.Parallel()
	const Edited = fusee.Workflow[string, string]("edited")
	ctx, dir := t.Context(), t.TempDir()
	build := func(isNew bool) *fusee.Engine {
		code := func(ctx *fusee.Context, name string) (string, error) {
			return fmt.Sprint(edits[name].code(ctx, isNew)), nil
		}
		config := newConfig(
			Edited.Define(code),
			Edited.Define(code, fusee.WorkflowOptions{Version: pick(isNew, "2", "3")}),
			Echo.Define(func(_ *fusee.Context, value bool) (bool, error) { return value, nil }),
		)
		config.Dir, config.Settings = dir, map[string]any{"build": pick(isNew, "old", "new")}
		return open(t, config)
	}
	engine := build(false)
	for name := range edits {
		options := fusee.StartOptions{Version: "1"}
		if name == "a removed version" {
			options.Version = "2"
		}
		run := must(Edited.Start(ctx, engine, name, name, options))
		eventually(t, func() bool { return must(run.Describe(ctx)).StatusText == "waiting" })
		if strings.Contains(name, "update") {
			must(Add.Call(ctx, run, 5))
		}
	}
	ok(t, engine.Close())

	engine = build(true)
	for name, row := range edits {
		t.Run(name, func(t *testing.T) {
			run := Edited.Get(engine, name)
			ok(t, Poke.Send(ctx, run, 0))
			if heldText(t, run) == "" {
				returns(t, run, row.outcome)
			} else {
				equal(t, must(run.Describe(ctx)).Held, row.outcome)
			}
		})
	}
}
