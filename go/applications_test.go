package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
	"fusee.invalid/fusee/internal/host"
)

type failedPost struct {
	ID      int64
	Err     error `json:"error"`
	Earlier error
}

func describeError(_ context.Context, err error) (string, error) {
	var card *declined
	if !errors.Is(err, fusee.ErrRetriesExhausted) || !errors.As(err, &card) {
		return fmt.Sprint(err), nil
	}
	return fmt.Sprint("code ", card.Code), nil
}

func describePost(ctx context.Context, post failedPost) (string, error) {
	return fmt.Sprint(post.ID, " ", must(describeError(ctx, post.Err)), " ", post.Earlier), nil
}

func TestAStepGetsACaughtError(t *testing.T) {
	t.Parallel()
	remote := fusee.RemoteStep[error, string]{Pool: "far", Name: "remote"}
	fuseetest.Seeds(t, newConfig(), 3, fuseetest.Faults{Crash: 0.3}, func(t *testing.T, engine *fuseetest.Engine) {
		engine.Serve(fusee.ServeConfig{Pools: []string{"far"}, Steps: []fusee.StepDefinition{remote.Define(describeError)}})
		fuseetest.Stub(engine, "stubbed", describePost)
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			err := fmt.Errorf("not posted: %w", failWith(ctx, &declined{51}, fusee.Attempts(2)))
			return fmt.Sprintf("%q", []string{
				must(fusee.Step(ctx, "alone", describeError, err)),
				must(fusee.Step(ctx, "nil", describeError, nil)),
				must(remote.Call(ctx, err)),
				must(fusee.Step(ctx, "field", describePost, failedPost{ID: 1 << 60, Err: err})),
				must(fusee.Step(ctx, "stubbed", describePost, failedPost{Earlier: errSoldOut})),
			}), nil
		}), `["code 51" "<nil>" "code 51" "1152921504606846976 code 51 <nil>" "0 <nil> sold out"]`)
		is(t, fuseetest.Calls[error](engine, "alone")[0], fusee.ErrRetriesExhausted)
	})
}

// atLevel returns the command of a host whose runs seem to have a format level.
func atLevel(level int) []string {
	filter := fmt.Sprintf(`"$0" "$@" | sed -u -E 's/"format_level":[0-9]+/"format_level":%d/'`, level)
	return []string{"sh", "-c", filter, host.Command(nil)[0]}
}

func TestARunBelowFormatLevel8StillRefusesAnError(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Command = atLevel(7)
	run := start(t, open(t, config), func(ctx *fusee.Context, _ int) (string, error) {
		return fusee.Step(ctx, "field", describePost, failedPost{Err: errSoldOut})
	})
	is(t, errorOf(run.Result(t.Context())), fusee.ErrEncode)
}

func TestTheMessagesNameTheLineToWrite(t *testing.T) {
	t.Parallel()
	const other, changed = fusee.Workflow[int, string]("other"), fusee.Signal[none]("changed")
	config, log := newLoggedConfig()
	config.Workflows = append(config.Workflows, other.Define(func(*fusee.Context, int) (string, error) { return "other", nil }))
	engine := open(t, lenient(config))

	t.Run("a continuation as another workflow", func(t *testing.T) {
		contains(t, heldText(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return other.ContinueAsNew(ctx, 1)
		})), "can continue only as its own", "return Other.Child(", "applications_test.go")
	})
	t.Run("a handover to a child", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return other.Child(ctx, ctx.Info().ID+"-next", 1)
		}), "other")
	})
	t.Run("a continuation in a task", func(t *testing.T) {
		contains(t, heldText(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return fusee.Go(ctx, func(ctx *fusee.Context) (string, error) { return Script.ContinueAsNew(ctx, 1) }).Get()
		})), "in a task or a handler", "return Flow.ContinueAsNew(ctx, input)")
	})
	for _, waits := range []bool{true, false} {
		t.Run("the signal of a start", func(t *testing.T) {
			scripts.Store(t.Name(), func(ctx *fusee.Context, _ int) (_ string, err error) {
				isDirty := false
				changed.Handle(ctx, func(*fusee.Context, none) error { isDirty = true; return nil })
				if waits {
					err = ctx.Sleep("", 0)
				}
				return fmt.Sprint(isDirty), err
			})
			returns(t, must(fusee.SignalWithStart(t.Context(), engine, Script, t.Name(), 0, changed, none{})), fmt.Sprint(waits))
		})
	}
	logs(t, log, "so follow its registration with `ctx.Sleep(")
}
