package fusee

import (
	"context"

	"fusee.invalid/fusee/internal/wire"
	"fusee.invalid/fusee/report"
)

// Queues has the calls that watch and change an engine's queues.
type Queues struct{ c *Client }

// Queues returns the calls for the engine's queues.
func (c *Client) Queues() Queues { return Queues{c} }

// List returns all queues.
func (q Queues) List(ctx context.Context) ([]report.QueueInfo, error) {
	answer, err := call[struct{ Queues []report.QueueInfo }](ctx, q.c, newRequest("GET", nil, "queues"))
	return answer.Queues, err
}

// Set changes the bounds that are not zero in queue, until Reset.
func (q Queues) Set(ctx context.Context, queue Queue, reason string) error {
	body := wire.QueueSettings{Reason: reason}
	if err := toWire(&body, queue); err != nil {
		return err
	}
	return q.c.do(ctx, newRequest("PUT", body, "queues", queue.Name))
}

// Reset returns to the bounds in the code.
func (q Queues) Reset(ctx context.Context, name, reason string) error {
	return q.c.do(ctx, newRequest("POST", reasonBody{reason}, "queues", name, "reset"))
}

// Pause has a queue admit no run until Resume.
func (q Queues) Pause(ctx context.Context, name, reason string) error {
	return q.c.do(ctx, newRequest("POST", reasonBody{reason}, "queues", name, "pause"))
}

// Resume lets a paused queue go on.
func (q Queues) Resume(ctx context.Context, name, reason string) error {
	return q.c.do(ctx, newRequest("POST", reasonBody{reason}, "queues", name, "resume"))
}

// Limits has the calls that watch and change an engine's limits.
type Limits struct{ c *Client }

// Limits returns the calls for the engine's limits.
func (c *Client) Limits() Limits { return Limits{c} }

// List returns all limits.
func (l Limits) List(ctx context.Context) ([]report.LimitInfo, error) {
	answer, err := call[struct{ Limits []report.LimitInfo }](ctx, l.c, newRequest("GET", nil, "limits"))
	return answer.Limits, err
}

// Set changes a limit for all its keys, until Reset.
func (l Limits) Set(ctx context.Context, limit Limit, reason string) error {
	if limit.Key != "" {
		return errorf(errInvalid, "the limit %q has one size for all keys, so leave Key empty", limit.Name)
	}
	body := wire.LimitSettings{Reason: reason}
	if err := toWire(&body, limit); err != nil {
		return err
	}
	return l.c.do(ctx, newRequest("PUT", body, "limits", limit.Name))
}

// Reset returns to the size in the code.
func (l Limits) Reset(ctx context.Context, name, reason string) error {
	return l.c.do(ctx, newRequest("POST", reasonBody{reason}, "limits", name, "reset"))
}
