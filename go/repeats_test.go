package fusee_test

import (
	"context"
	"maps"
	"slices"
	"testing"

	"fusee.invalid/fusee"
)

type payer interface {
	pay(context.Context, int) (string, error)
}

type account struct{ name string }

func (a *account) pay(context.Context, int) (string, error) { return a.name, nil }

func payTo(name string) func(context.Context, int) (string, error) {
	return func(context.Context, int) (string, error) { return name, nil }
}

func TestCallsThatDifferOnlyInTheirClosure(t *testing.T) {
	t.Parallel()
	engine := open(t, newConfig())
	accounts := map[string]*account{"a": {"a"}, "b": {"b"}, "c": {"c"}}
	payers := map[string]payer{"a": accounts["a"], "b": accounts["b"], "c": accounts["c"]}
	cents := map[string]int{"a": 5, "b": 6, "c": 5}

	for name, call := range map[string]func(*fusee.Context, string){
		"no input": func(ctx *fusee.Context, key string) {
			must(fusee.Step(ctx, "pay", func(context.Context, none) (string, error) { return key, nil }, none{}))
		},
		"equal inputs": func(ctx *fusee.Context, key string) { must(fusee.Step(ctx, "pay", payTo(key), cents[key])) },
		"receivers":    func(ctx *fusee.Context, key string) { must(fusee.Step(ctx, "pay", accounts[key].pay, 5)) },
		"interfaces":   func(ctx *fusee.Context, key string) { fusee.StartStep(ctx, "pay", payers[key].pay, 5) },
		"tasks": func(ctx *fusee.Context, key string) {
			task(ctx, func() error { return errorOf(fusee.Step(ctx, "pay", payTo(key), 5)) })
		},
		"completions": func(ctx *fusee.Context, key string) {
			fusee.StartCompletion[int](ctx, "pay", func(context.Context, fusee.Completion) error { return fusee.ErrorKind(key) })
		},
	} {
		t.Run("held with "+name, func(t *testing.T) {
			contains(t, heldText(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				for key := range accounts {
					call(ctx, key)
				}
				return "", mark(ctx, "end")
			})), `two calls of "pay"`, "repeats_test.go:")
		})
	}

	t.Run("loops that a replay cannot confuse run", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (paid string, _ error) {
			hoisted := payers["b"].pay
			for i, key := range slices.Sorted(maps.Keys(accounts)) {
				paid += must(fusee.Step(ctx, "input", payTo(key), i)) +
					must(fusee.Step(ctx, "name-"+key, payTo(key), 5)) +
					must(fusee.Step(ctx, "option", payTo(key), 5, fusee.StepOptions{FixedOrder: true})) +
					must(fusee.Step(ctx, "method", accounts["a"].pay, 5)) +
					must(fusee.Step(ctx, "hoisted", hoisted, 5)) +
					must(fusee.Step(ctx, "literal", func(context.Context, int) (string, error) { return ".", nil }, 5)) +
					must(fusee.Step(ctx, "function", echo, " "))
			}
			return paid + must(fusee.Step(ctx, "pay", payTo("x"), 5)) + must(fusee.Step(ctx, "pay", payTo("y"), 5)), nil
		}), "aaaab. bbbab. cccab. xy")
	})

	t.Run("calls of a handler run", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (paid string, _ error) {
			Poke.Handle(ctx, func(ctx *fusee.Context, _ int) error {
				name, err := fusee.Step(ctx, "pay", payers["a"].pay, 5)
				paid += name
				return err
			})
			err := ctx.Condition(func() bool { return len(paid) == 2 }, fusee.Forever)
			return paid, err
		})
		ok(t, Poke.Send(t.Context(), run, 1))
		ok(t, Poke.Send(t.Context(), run, 2))
		returns(t, run, "aa")
	})

	t.Run("the option continues a held run", func(t *testing.T) {
		loop := func(options fusee.StepOptions) script {
			return func(ctx *fusee.Context, _ int) (paid string, _ error) {
				for _, key := range []string{"a", "b"} {
					paid += must(fusee.Step(ctx, "pay", payTo(key), 5, options))
				}
				return paid, nil
			}
		}
		run := start(t, engine, loop(fusee.StepOptions{}))
		contains(t, heldText(t, run), "FixedOrder")
		scripts.Store(t.Name(), loop(fusee.StepOptions{FixedOrder: true}))
		must(run.Retry(t.Context()))
		returns(t, run, "ab")
	})
}
