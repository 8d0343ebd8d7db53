package fusee

import (
	"context"
	"log/slog"
)

// Logger returns [Config.Logger] with the run's ID. It is quiet while the code replays or is evicted.
func (c *Context) Logger() *slog.Logger {
	return slog.New(quietHandler{c.x.logger().Handler(), c.x})
}

func (x *execution) logger() *slog.Logger {
	return x.session.logger.With("workflow", x.info.Workflow, "id", x.info.ID, "ordinal", x.info.Ordinal)
}

// warn logs a warning of the SDK's own within a turn.
func (x *execution) warn(text string, args ...any) {
	if !x.turn.Replaying {
		x.logger().Warn("fusee: "+text, args...)
	}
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
