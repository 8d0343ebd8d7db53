package fusee

import (
	"cmp"
	"context"
	"encoding/json"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// A Query is the name of a question to a run, with the types of its input and its answer.
type Query[I, O any] string

// Handle has a function answer the query. The function must not change anything.
func (q Query[I, O]) Handle(ctx *Context, handler func(I) (O, error)) {
	x, name := ctx.act(), string(q)
	x.require(checkTypes[I, O](x.codec), "the types of the query", name)
	x.give(&wire.OnQueryCommand{Name: name})
	x.readers[readerKey{"query", name}] = func(value json.RawMessage) (json.RawMessage, error) {
		input, err := decode[I](x.codec, value)
		if err != nil {
			return nil, err
		}
		output, err := handler(input)
		if err != nil {
			return nil, err
		}
		return encoded(values.Encode(x.codec, output, x.session.calls.reportLoss)) // A query cannot hold its run.
	}
}

// Call returns the answer of a run's handler. A run that has ended answers too.
func (q Query[I, O]) Call(ctx context.Context, run AnyRun, input I) (zero O, _ error) {
	target := run.target()
	data, err := encoded(values.EncodeInput(target.client.codec, input, target.client.transport.reportLoss))
	if err != nil {
		return zero, err
	}
	return callForResult[O](ctx, target.client, target.request("POST", data, "queries", string(q)))
}

// An Update is the name of a request that changes a run, with the types of its input and its result.
type Update[I, O any] string

// Handle has a function called for each update, in a task of its own. Its error fails only the update.
//
// The validator may be nil. It runs first, and must not change anything. Its error rejects the
// update, which then leaves no trace in the journal.
func (u Update[I, O]) Handle(ctx *Context, handler func(*Context, I) (O, error), validator func(I) error) {
	x, name := ctx.act(), string(u)
	x.require(checkTypes[I, O](x.codec), "the types of the update", name)
	x.give(&wire.OnUpdateCommand{Name: name, Validates: validator != nil || !values.TakesAnything[I]()})
	x.readers[readerKey{"update", name}] = func(value json.RawMessage) (json.RawMessage, error) {
		return callRecorded(ctx, name, handler, value)
	}
	x.readers[readerKey{"validate", name}] = func(value json.RawMessage) (json.RawMessage, error) {
		input, err := decode[I](x.codec, value)
		if err != nil || validator == nil {
			return nil, err
		}
		return nil, validator(input)
	}
}

// Call sends the update, and waits for its result. [ErrUpdateRejected] wraps the validator's error,
// and [ErrUpdateFailed] the handler's.
func (u Update[I, O]) Call(ctx context.Context, run AnyRun, input I, options ...UpdateOptions) (zero O, _ error) {
	accepted, err := u.Start(ctx, run, input, options...)
	if err != nil {
		return zero, err
	}
	return accepted.Result(ctx)
}

// Start sends the update, and waits only until the run accepts it.
func (u Update[I, O]) Start(ctx context.Context, run AnyRun, input I, options ...UpdateOptions) (*AcceptedUpdate[O], error) {
	target := run.target()
	data, err := values.EncodeInput(target.client.codec, input, target.client.transport.reportLoss)
	if _, err := encoded(data, cmp.Or(err, checkTypes[I, O](target.client.codec))); err != nil {
		return nil, err
	}
	r := target.request("POST", data, "updates", string(u), "start")
	r.key, r.waits = merged(options).ID, true
	answer, err := call[struct {
		UpdateID     string `json:"update_id"`
		Ordinal      int
		InputDiffers bool `json:"input_differs"`
	}](ctx, target.client, r)
	if err != nil {
		return nil, err
	}
	if answer.InputDiffers {
		return nil, errorOfReusedID(target.id, string(u), r.key)
	}
	target.ordinal = answer.Ordinal
	return &AcceptedUpdate[O]{answer.UpdateID, string(u), target}, nil
}

func errorOfReusedID(run, update, id string) error {
	return errorf(ErrInputDiffers, "run %s has dropped the update %q, because one with another input had the ID %q", run, update, id)
}

// Get returns the handle of an update that was sent earlier. It sends nothing.
func (u Update[I, O]) Get(run AnyRun, id string) *AcceptedUpdate[O] {
	return &AcceptedUpdate[O]{id, string(u), run.target()}
}

// An AcceptedUpdate is an update whose handler has begun.
type AcceptedUpdate[O any] struct {
	ID string

	name string
	run  runTarget
}

// Result waits for the end of the handler.
func (a *AcceptedUpdate[O]) Result(ctx context.Context) (O, error) {
	r := a.run.request("GET", nil, "updates", a.name, "results", a.ID)
	r.waits = true
	return callForResult[O](ctx, a.run.client, r)
}

func callForResult[O any](ctx context.Context, c *Client, r request) (zero O, _ error) {
	answer, err := call[struct{ Result json.RawMessage }](ctx, c, r)
	if err != nil {
		return zero, err
	}
	return decode[O](c.codec, answer.Result)
}
