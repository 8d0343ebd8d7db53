package programs

import (
	"context"
	"errors"
	"strings"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// ErrUnavailable is the error of a service for the input "unavailable".
var ErrUnavailable = fusee.RegisterError("Unavailable", errors.New("unavailable"))

// service stands for a request that takes a second. For the step "ship" and "tea", it answers "ship(tea)".
func service(ctx context.Context, input string) (string, error) {
	if err := fuseetest.Sleep(ctx, time.Second); err != nil {
		return "", err
	}
	if input == "unavailable" {
		return "", ErrUnavailable
	}
	return fusee.AttemptOf(ctx).Step + "(" + input + ")", nil
}

// slowService is like service, but takes ten minutes longer.
func slowService(ctx context.Context, input string) (string, error) {
	if err := fuseetest.Sleep(ctx, 10*time.Minute); err != nil {
		return "", err
	}
	return service(ctx, input)
}

// readyAtThirdPoll reads its progress from the step's key, so that a repeated call gets the same answer.
type readyAtThirdPoll struct{}

func (readyAtThirdPoll) IsReady(ctx context.Context, _ string) (bool, error) {
	return strings.HasSuffix(fusee.Key(ctx), "/5"), nil // Each poll and each sleep takes a position.
}
