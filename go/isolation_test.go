package fusee_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

type tenantKey struct{}

func TestAStepGetsItsRunsHeadersAndNoValueOfAnotherContext(t *testing.T) {
	t.Parallel()
	read := func(ctx context.Context, _ none) (string, error) {
		return fmt.Sprint(ctx.Value(tenantKey{}), fusee.AttemptOf(ctx).Headers["tenant"]), ctx.Err()
	}
	const job = fusee.Workflow[none, string]("job")
	opening, cancel := context.WithCancel(context.WithValue(t.Context(), tenantKey{}, "first user"))
	engine := must(fusee.Open(opening, newConfig(job.Define(func(ctx *fusee.Context, _ none) (string, error) {
		return fusee.Step(ctx, "read", read, none{})
	}))))
	defer engine.Close()
	cancel()
	runs := map[string]*fusee.Run[string]{}
	for _, tenant := range []string{"acme", "zenith"} {
		options := fusee.StartOptions{Headers: map[string]string{"tenant": tenant}}
		runs[tenant] = must(job.Start(context.WithValue(t.Context(), tenantKey{}, tenant), engine, tenant, none{}, options))
	}
	runs[""] = must(job.Start(t.Context(), engine, "nobody", none{}))
	for tenant, run := range runs {
		returns(t, run, "<nil>"+tenant)
	}
}

// The SDK takes a shortcut while only one task runs in the process, so this test must run alone.
func TestOnlyARunsOwnTasksMayUseItsContext(t *testing.T) {
	config := newConfig()
	config.TurnTimeout = time.Minute
	first, second := open(t, config), open(t, newConfig())
	for name, engine := range map[string]*fusee.Engine{"between turns": first, "within a turn": second, "a goroutine": nil} {
		t.Run(name, func(t *testing.T) {
			shared, used := make(chan *fusee.Context, 1), make(chan none)
			use := func(*fusee.Context, int) (string, error) {
				defer close(used)
				return (<-shared).UUID(), nil
			}
			run := start(t, first, func(ctx *fusee.Context, _ int) (string, error) {
				must(Poke.Wait(ctx, fusee.Forever))
				if shared <- ctx; engine != first {
					<-used
				}
				return "", errorOf(Poke.Wait(ctx, fusee.Forever))
			})
			go Poke.Send(t.Context(), run, 1) // The answer may wait for the end of the turn.
			shared <- <-shared
			if engine == nil {
				go use(nil, 0)
			} else {
				scripts.Store(name, use)
				must(Script.Start(t.Context(), engine, name, 0))
			}
			contains(t, heldText(t, run), "foreign goroutine")
		})
	}
}
