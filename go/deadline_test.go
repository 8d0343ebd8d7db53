package fusee_test

import (
	"context"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

func TestTheErrorOfAStepsContextAfterATimeout(t *testing.T) {
	t.Parallel()
	engine := fuseetest.Open(t, newConfig())
	for name, c := range map[string]struct {
		options fusee.StepOptions
		want    error
		failure error
	}{
		"timeout":   {fusee.StepOptions{Timeout: time.Hour}, context.DeadlineExceeded, fusee.ErrStepTimeout},
		"heartbeat": {fusee.StepOptions{Timeout: time.Hour, Heartbeat: time.Minute}, context.Canceled, fusee.ErrHeartbeatTimeout},
	} {
		t.Run(name, func(t *testing.T) {
			ended := make(chan []context.Context, 1)
			wait := func(ctx context.Context, _ none) (string, error) {
				child, cancel := context.WithCancel(ctx)
				defer cancel()
				longer, cancel := context.WithTimeout(child, 2*time.Hour)
				defer cancel()
				err := fuseetest.Sleep(ctx, 2*time.Hour)
				<-longer.Done()
				late, cancel := context.WithCancel(ctx)
				defer cancel()
				ended <- []context.Context{ctx, child, longer, late}
				return "", err
			}
			is(t, errorOf(start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				return fusee.Step(ctx, "wait", wait, none{}, c.options)
			}).Result(t.Context())), c.failure)
			for _, ctx := range <-ended {
				equal(t, ctx.Err(), c.want)
				is(t, context.Cause(ctx), c.want, fusee.ErrStepCancelled, context.Canceled)
			}
		})
	}
}
