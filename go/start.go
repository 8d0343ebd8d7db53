package fusee

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"reflect"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// Start starts a run, and returns once the start is durable.
func (w Workflow[I, O]) Start(ctx context.Context, c AnyClient, id string, input I, options ...StartOptions) (*Run[O], error) {
	run, _, err := w.start(ctx, c.client(), startBody{ID: id}, input, merged(options))
	return run, err
}

// Run starts a run, and waits for its result.
func (w Workflow[I, O]) Run(ctx context.Context, c AnyClient, id string, input I, options ...StartOptions) (zero O, _ error) {
	run, err := w.Start(ctx, c, id, input, options...)
	if err != nil {
		return zero, err
	}
	return run.Result(ctx)
}

// Get returns a handle of an ID's newest run. It sends nothing.
func (w Workflow[I, O]) Get(c AnyClient, id string) *Run[O] {
	return &Run[O]{ID: id, client: c.client()}
}

// SignalWithStart sends a signal to the open run of an ID, and starts a run with it if there is none.
func SignalWithStart[I, O, T any](
	ctx context.Context, c AnyClient, w Workflow[I, O], id string, input I, signal Signal[T], value T, options ...StartOptions,
) (*Run[O], error) {
	data, err := encoded(values.Encode(c.client().codec, value, c.client().transport.reportLoss))
	if err != nil {
		return nil, err
	}
	body := startBody{ID: id, Signal: &startMessage{string(signal), data}}
	run, _, err := w.start(ctx, c.client(), body, input, merged(options))
	return run, err
}

// UpdateWithStart is like [SignalWithStart] for an update, whose result it waits for. If the update
// is rejected or fails, the run still exists.
func UpdateWithStart[I, O, T, R any](
	ctx context.Context, c AnyClient, w Workflow[I, O], id string, input I, update Update[T, R], value T, options ...StartOptions,
) (run *Run[O], result R, err error) {
	data, err := encoded(values.EncodeInput(c.client().codec, value, c.client().transport.reportLoss))
	if err != nil {
		return nil, result, err
	}
	body := startBody{ID: id, Update: &startMessage{string(update), data}}
	if run, data, err = w.start(ctx, c.client(), body, input, merged(options)); err == nil {
		result, err = decode[R](c.client().codec, data)
	}
	return run, result, err
}

type startBody struct {
	wire.StartOptions
	ID       string        `json:"id"`
	Workflow string        `json:"workflow"`
	Input    any           `json:"input,omitzero"`
	Signal   *startMessage `json:"signal,omitzero"`
	Update   *startMessage `json:"update,omitzero"`
}

type startMessage struct {
	Name  string          `json:"name"`
	Value json.RawMessage `json:"value,omitzero"`
}

// argumentsOf returns an input as the API takes it: the workflow's arguments by name.
func argumentsOf(input json.RawMessage, areNamed bool) any {
	switch {
	case input == nil:
		return nil
	case areNamed:
		return input
	}
	return map[string]json.RawMessage{"input": input}
}

// headersOf returns the headers of a new run: those of the caller's context, and the start's own.
func (c *Client) headersOf(ctx context.Context, own map[string]string) map[string]string {
	if c.contextPropagator == nil {
		return own
	}
	headers := maps.Clone(c.contextPropagator.Inject(ctx))
	if len(headers) == 0 {
		return own
	}
	maps.Copy(headers, own)
	return headers
}

// start returns the run, and the result of the body's update.
func (w Workflow[I, O]) start(
	ctx context.Context, c *Client, body startBody, input I, o StartOptions,
) (*Run[O], json.RawMessage, error) {
	if body.Signal != nil || body.Update != nil {
		o.OnConflict = cmp.Or(o.OnConflict, OnConflictUseExisting)
	}
	o.Headers = c.headersOf(ctx, o.Headers)
	data, err := encoded(values.EncodeInput(c.inputCodec(o.NamedArguments), input, c.inputReport(o.NamedArguments)))
	if err := cmp.Or(err, checkID(body.ID), toWire(&body.StartOptions, o)); err != nil {
		return nil, nil, err
	}
	body.Workflow, body.Input = string(w), argumentsOf(data, o.NamedArguments)
	r := newRequest("POST", body, "runs")
	r.key, r.waits, r.withoutWorker = o.RequestID, body.Update != nil, o.WithoutWorker
	o.RequestID, o.Version = "", ""
	if reflect.ValueOf(o).IsZero() {
		r.direct = &wire.StartMessage{Workflow: string(w), WorkflowID: body.ID, Version: body.Version, Input: data}
	}
	answer, err := call[struct {
		ID            string
		Ordinal       int
		Started       bool
		InputDiffers  bool `json:"input_differs"`
		UpdateDiffers bool `json:"update_differs"`
		Result        json.RawMessage
	}](ctx, c, r)
	if err != nil {
		return nil, nil, err
	}
	if answer.ID == "" {
		return nil, nil, errorf(ErrEngine, "the answer to the start names no run, so it is not from Fusee")
	}
	if answer.UpdateDiffers && body.Update != nil {
		err = errorOfReusedID(body.ID, body.Update.Name, r.key)
	}
	return &Run[O]{body.ID, answer.Ordinal, answer.Started, answer.InputDiffers, c}, answer.Result, err
}
