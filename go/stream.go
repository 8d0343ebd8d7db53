package fusee

import (
	"context"
	"iter"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// A Stream is the name of a run's output that clients read while it grows, with the type of its items.
type Stream[T any] string

// Write adds an item from workflow code. A replay does not repeat it.
func (s Stream[T]) Write(ctx *Context, item T) {
	x := ctx.act()
	data, err := values.Encode(x.codec, item, x.reportLoss)
	x.require(err, "an item of the stream", string(s))
	x.give(&wire.WriteCommand{Stream: string(s), Value: data})
}

// WriteFromStep adds an item from a step's function. It waits until the engine has room for more,
// and not for the disk. If the step runs again, readers get a restart.
func (s Stream[T]) WriteFromStep(ctx context.Context, item T) error {
	a := attemptIn(ctx)
	data, err := encoded(values.Encode(a.codec, item, a.reportLoss))
	if err != nil {
		return NonRetryable(err)
	}
	return a.write(string(s), data)
}

// An Entry is an item of a stream, or a restart, which takes earlier items back.
type Entry[T any] struct {
	Value     T
	IsRestart bool
	Offset    int // Pass the last one to [Stream.Read] to resume.
	Position  int // That of the step, or 0 if workflow code has written the item.
	Attempt   int
	Ordinal   int

	voidAfter     int
	codeVoidAfter *int
}

// Voids reports whether this entry is a restart that takes an item back. That is every earlier
// item of its step, so do not use it for a step that resumes from a heartbeat.
func (e Entry[T]) Voids(item Entry[T]) bool {
	if !e.IsRestart || item.Offset >= e.Offset {
		return false
	}
	if item.Position == 0 {
		return e.codeVoidAfter != nil && item.Offset > *e.codeVoidAfter
	}
	return item.Position == e.Position && item.Offset > e.voidAfter
}

// Read yields the entries after an offset, or for 0 all, each once and in order, until the run has
// ended. It goes on through failovers and continue-as-new. An error is the last thing that it yields.
func (s Stream[T]) Read(ctx context.Context, run AnyRun, after int) iter.Seq2[Entry[T], error] {
	target := run.target()
	return func(yield func(Entry[T], error) bool) {
		from := wire.ReadMessage{
			WorkflowID: target.id, Ordinal: target.ordinal, Stream: string(s), After: after, AllRestarts: true,
		}
		err := target.client.transport.read(ctx, from, func(e wire.StreamEntry) bool {
			var value T
			var err error
			if !e.Restart {
				value, err = decode[T](target.client.codec, e.Value)
			}
			entry := Entry[T]{value, e.Restart, e.Offset, e.Position, e.Attempt, e.Ordinal, e.VoidAfter, e.CodeVoidAfter}
			return yield(entry, err) && err == nil
		})
		if err != nil {
			yield(Entry[T]{}, err)
		}
	}
}

// Latest returns the newest item that is not void, and waits if there is none.
func (s Stream[T]) Latest(ctx context.Context, run AnyRun) (zero T, _ error) {
	target := run.target()
	r := target.request("GET", nil, "streams", string(s), "latest")
	r.waits = true
	for {
		answer, err := call[struct{ Item *wire.StreamEntry }](ctx, target.client, r)
		if err != nil {
			return zero, err
		}
		if answer.Item != nil {
			return decode[T](target.client.codec, answer.Item.Value)
		}
	}
}
