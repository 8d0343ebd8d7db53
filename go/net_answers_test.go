package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"testing"

	"fusee.invalid/fusee"
)

func askNet(_ context.Context, err error) (string, error) {
	var request *url.Error
	var outer net.Error
	if !errors.As(err, &request) || !errors.As(err, &outer) {
		return "not found", nil
	}
	_, isNetCause := request.Err.(net.Error)
	return fmt.Sprint(request.Timeout(), request.Temporary(), outer.Timeout(), isNetCause,
		errors.Is(request, context.DeadlineExceeded), request), nil
}

func TestARestoredErrorSaysWhetherItsCauseIsATimeout(t *testing.T) {
	t.Parallel()
	engine := open(t, newConfig())
	for name, cause := range map[string]error{
		"deadline":     context.DeadlineExceeded,
		"temporary":    &net.DNSError{IsTemporary: true},
		"neither":      &net.DNSError{},
		"only Timeout": os.NewSyscallError("read", os.ErrDeadlineExceeded),
		"no methods":   errors.New("refused"),
	} {
		t.Run(name, func(t *testing.T) {
			failure := errors.Join(&url.Error{Op: "Get", URL: "/", Err: cause}, errSoldOut)
			want := must(askNet(t.Context(), failure))

			returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				err := failWith(ctx, failure)
				var restored *url.Error
				errors.As(err, &restored)
				return must(askNet(context.Background(), err)) + must(fusee.Step(ctx, "copy", askNet, err)) +
					must(fusee.Step(ctx, "restored", askNet, error(restored))), nil
			}), want+want+want)
		})
	}
}
