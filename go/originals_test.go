package fusee_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

func TestARunIsHeldIfTheCopyOfAnErrorMatchesUnlikeItsOriginal(t *testing.T) {
	t.Parallel()
	var log logBuffer
	config := newConfig()
	config.Logger = slog.New(slog.NewTextHandler(&log, nil))
	engine := open(t, config)
	noUser, noOrder := errors.New("not found"), errors.New("not found")
	failure := errors.Join(noUser, &declined{51}, &net.DNSError{})
	ask := func(t *testing.T, matches func(error) bool) *fusee.Run[string] {
		return start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			retry := &fusee.Retry{Attempts: 2, Initial: time.Millisecond}
			return fmt.Sprint(matches(failWith(ctx, failure, fusee.StepOptions{Retry: retry}))), nil
		})
	}
	t.Run("equal answers", func(t *testing.T) {
		returns(t, ask(t, func(err error) bool {
			return errors.Is(err, noUser) && !errors.Is(err, errSoldOut) && errors.As(err, new(*declined))
		}), "true")
		equal(t, log.String(), "")
	})
	t.Run("a sentinel with the same text", func(t *testing.T) {
		run := ask(t, func(err error) bool { return errors.Is(err, noOrder) })
		contains(t, heldText(t, run), "errors.Is answers differently", "inexact-error-copy", "originals_test.go:")
	})
	t.Run("an interface", func(t *testing.T) {
		run := ask(t, func(err error) bool { return errors.As(err, new(net.Error)) })
		contains(t, heldText(t, run), "errors.As answers differently")
	})
}
