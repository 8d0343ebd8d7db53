package fusee

import (
	"context"
	"fmt"
	"log/slog"

	"fusee.invalid/fusee/internal/wire"
)

// Logger returns [Config.Logger] with the run's ID. It is quiet while the code replays or is evicted.
func (c *Context) Logger() *slog.Logger {
	return slog.New(quietHandler{c.x.logger().Handler(), c.x})
}

func (x *execution) logger() *slog.Logger {
	return x.session.logger.With("workflow", x.info.Workflow, "id", x.info.ID, "ordinal", x.info.Ordinal)
}

// warn reports a diagnostic within a turn. The host logs it once, or holds the run.
func (x *execution) warn(code, format string, args ...any) {
	x.commands = append(x.commands, &wire.DiagnosticCommand{Code: code, Text: fmt.Sprintf(format, args...)})
}

// warnStrictly is like warn, for a mistake that is certain, and so holds the run by default.
func (x *execution) warnStrictly(code, format string, args ...any) {
	x.commands = append(x.commands, &wire.DiagnosticCommand{Code: code, Text: fmt.Sprintf(format, args...), Strict: true})
}

type quietHandler struct {
	slog.Handler
	x *execution
}

func (h quietHandler) Enabled(ctx context.Context, level slog.Level) bool {
	x := h.x
	if !h.Handler.Enabled(ctx, level) {
		return false
	}
	if x.owner.Load() != goroutineID() {
		return true // A step does not replay.
	}
	return !x.isDead.Load() && (!x.turn.Replaying || x.isAnswering())
}

func (h quietHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietHandler{h.Handler.WithAttrs(attrs), h.x}
}

func (h quietHandler) WithGroup(name string) slog.Handler {
	return quietHandler{h.Handler.WithGroup(name), h.x}
}
