package fusee

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// A Signal is the name of a message to a run, with the type of its value. The run buffers a signal
// until its code reads it. One whose value has another type stays unread.
type Signal[T any] string

// Wait returns the next value, or [ErrTimeout]. The timeout may be [Forever]. With one of zero or
// less, Wait only takes a signal that is already there.
func (s Signal[T]) Wait(ctx *Context, timeout time.Duration) (T, error) {
	return s.StartWait(ctx, timeout).get()
}

// StartWait is like [Signal.Wait], but does not wait. The future takes a signal even if nothing
// calls its Get, so cancel one that you no longer want, as [Race] does.
func (s Signal[T]) StartWait(ctx *Context, timeout time.Duration) *Future[T] {
	x, name := ctx.act(), string(s)
	x.refuseAfterContinue()
	var p *promise
	if left := x.putBack[name]; len(left) > 0 && x.next == nil && x.current.interruption() == nil {
		p, x.putBack[name] = &promise{x: x, value: left[0].Value, signalNumber: left[0].Number}, left[1:]
		if p.settle(nil); x.ranksRaces {
			p.rank = p.signalNumber - 1
		}
	} else {
		command := &wire.WaitCommand{Name: name, Schema: schemaOf[T](x, name)}
		if timeout != Forever {
			command.Timeout = wire.Duration(timeout)
		}
		p = x.begin(command, nil)
	}
	p.signal = name
	return &Future[T]{p: p, name: name}
}

// Handle has a function called for each value, in a task of its own. The host logs its error, and
// holds the run if that follows the failure of a step. It gets buffered signals once the caller waits.
func (s Signal[T]) Handle(ctx *Context, handler func(*Context, T) error) {
	x, name := ctx.act(), string(s)
	x.give(&wire.OnSignalCommand{Name: name, Schema: schemaOf[T](x, name)})
	code := func(ctx *Context, value T) (None, error) { return None{}, handler(ctx, value) }
	x.readers[readerKey{"signal", name}] = func(value json.RawMessage) (json.RawMessage, error) {
		return callRecorded(ctx, name, code, value)
	}
	for len(x.putBack[name]) > 0 && x.next == nil && x.current.interruption() == nil {
		wait := s.StartWait(ctx, 0) // The host has delivered this one to a wait, and will not do so again.
		handling := startTask(x, func(ctx *Context) (None, error) {
			value, _ := wait.get()
			return code(ctx, value)
		})
		x.putBackHandlers = append(x.putBackHandlers, handling.p)
	}
}

// SendTo sends the signal from workflow code to the newest run of an ID.
func (s Signal[T]) SendTo(ctx *Context, id string, value T) error {
	x := ctx.act()
	data, err := encodeCall(x, x.codec, value, true)
	if err := cmp.Or(err, checkID(id)); err != nil {
		return err
	}
	return x.begin(&wire.SendCommand{Name: string(s), Value: data, WorkflowID: id}, nil).await()
}

// SendToChild sends the signal from workflow code to a child, after that has started.
func (s Signal[T]) SendToChild(ctx *Context, child AnyChild, value T) error {
	x := ctx.act()
	data, err := encodeCall(x, x.codec, value, true)
	if err != nil {
		return err
	}
	p := promisesOf(x, []AnyChild{child})[0]
	return x.callChild(p, &wire.SendCommand{Name: string(s), Value: data, Child: p.id})
}

// ErrInputDiffers says that a run has dropped a signal or an update, because an earlier one with
// its ID had another name or value.
const ErrInputDiffers ErrorKind = "InputDiffers"

// Send sends the signal from outside a workflow, and returns once it is durable.
func (s Signal[T]) Send(ctx context.Context, run AnyRun, value T, options ...SignalOptions) error {
	o, target := merged(options), run.target()
	data, err := encoded(values.Encode(target.client.codec, value, target.client.transport.reportLoss))
	if err != nil {
		return err
	}
	r := target.request("POST", data, "signals", string(s))
	r.key, r.withoutWorker = o.ID, o.WithoutWorker
	sent, err := call[struct {
		InputDiffers bool `json:"input_differs"`
	}](ctx, target.client, r)
	if sent.InputDiffers {
		return errorf(ErrInputDiffers, "run %s has dropped the signal %q, because another one had the ID %q",
			target.id, string(s), o.ID)
	}
	return err
}
