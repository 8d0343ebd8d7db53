package fusee_test

import (
	"context"
	"testing"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

type payer interface {
	pay(context.Context, int) (string, error)
}

type account struct{ name string }

func (a *account) pay(context.Context, int) (string, error) { return a.name, nil }

func payTo(name string) func(context.Context, int) (string, error) {
	return func(context.Context, int) (string, error) { return name, nil }
}

func TestALoopMayRepeatACallWithAnotherClosure(t *testing.T) {
	t.Parallel()
	engine := fuseetest.Open(t, newConfig())
	for name, call := range map[string]func(*fusee.Context, string) (string, error){
		"literals": func(ctx *fusee.Context, key string) (string, error) { return fusee.Step(ctx, "pay", payTo(key), 5) },
		"interfaces": func(ctx *fusee.Context, key string) (string, error) {
			return fusee.Step(ctx, "pay", payer(&account{key}).pay, 5)
		},
		"completions": func(ctx *fusee.Context, key string) (string, error) {
			return fusee.AwaitCompletion[string](ctx, "pay", func(ctx context.Context, c fusee.Completion) error {
				return engine.Complete(ctx, c.Token, key)
			})
		},
	} {
		t.Run(name, func(t *testing.T) {
			returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (paid string, _ error) {
				for _, key := range []string{"a", "b", "c"} {
					paid += must(call(ctx, key))
				}
				return paid, nil
			}), "abc")
		})
	}
}
