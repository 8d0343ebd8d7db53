package fusee

import (
	"cmp"
	"encoding/json"
	"errors"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// A Workflow is the name of a workflow, with the types of its input and its result.
type Workflow[I, O any] string

// A Definition is one version of a workflow with its code, for [Config.Workflows].
type Definition struct {
	fields wire.WorkflowFields
	run    func(*Context, json.RawMessage) (json.RawMessage, error)
	check  func(Codec, json.RawMessage) (json.RawMessage, error) // It is nil if the workflow takes any input.

	// Open reports these errors.
	checkTypes func(Codec) error
	err        error
}

// Define gives the workflow its code. An error of that code fails the run. A panic holds it, so
// that it can go on once the code is fixed.
func (w Workflow[I, O]) Define(code func(*Context, I) (O, error), options ...WorkflowOptions) Definition {
	d := Definition{fields: wire.WorkflowFields{Name: string(w), Version: "1"}}
	d.checkTypes, d.err = checkTypes[I, O], toWire(&d.fields, merged(options))
	if code == nil {
		d.err = errors.New("its function is nil")
	}
	d.run = func(ctx *Context, input json.RawMessage) (json.RawMessage, error) {
		return callRecorded(ctx, string(w), code, input)
	}
	if !values.TakesAnything[I]() {
		d.check = checkInput[I]
	}
	return d
}

// ContinueAsNew ends this run, and begins the next with an empty journal. The workflow's function
// must return its results, whose error is nil:
//
//	return Counter.ContinueAsNew(ctx, total)
//
// The run is held if a task or a handler calls it, or if w is not the run's own workflow. To hand
// over to another workflow, use [Workflow.Child].
//
// From this call on, signals and updates go to the next run. Handlers that are running can no
// longer change the input, so first call [Context.DeferUpdates] and wait for [Context.HandlersDone].
func (w Workflow[I, O]) ContinueAsNew(ctx *Context, input I, options ...ContinueOptions) (zero O, _ error) {
	x := ctx.act()
	if string(w) != x.info.Workflow {
		x.refuse("a call of ContinueAsNew for the workflow %q, but a run of %q can continue only as its own; to hand over,"+
			" write `return Other.Child(ctx, ctx.Info().ID+\"-next\", input)`", string(w), x.info.Workflow)
	}
	if x.current != x.main.first {
		x.refuse("a call of ContinueAsNew in a task or a handler, which cannot end the run; pass the next input to the" +
			" workflow's own function, and there write `return Flow.ContinueAsNew(ctx, input)`")
	}
	x.refuseAfterContinue()
	data, err := values.EncodeInput(x.codec, input, x.reportLoss)
	x.require(err, "the next input of", string(w))
	if len(x.handlers) > 0 {
		x.warn("handlers-at-continue", "handlers still run at ContinueAsNew, and the next input lacks what they change; first call"+
			" ctx.DeferUpdates() and ctx.Condition(ctx.HandlersDone, fusee.Forever) at %s", callSite())
	}
	if x.current.cancelled != nil && x.current.unseen == nil {
		x.warn("ignored-cancellation", "a cancelled run continues as new, and the next run is not cancelled; return"+
			" ctx.Err() at %s", callSite())
	}
	x.isNextCancelled = x.current.unseen != nil
	x.next = &wire.ContinueCommand{Input: data, Version: merged(options).Version, Site: callSite()}
	x.give(&wire.DeferUpdatesCommand{})
	return zero, nil
}

// refuseAfterContinue holds a run whose function goes on as if it had not continued as new.
func (x *execution) refuseAfterContinue() {
	if x.next != nil && x.current == x.main.first {
		x.refuse("another wait or continuation after ContinueAsNew (%s), whose results it must return", x.next.Site)
	}
}

// A Child is a run that workflow code has started. Its Get fails with an [ErrWorkflow] or an [ErrStart].
type Child[O any] struct{ *Future[O] }

// AnyChild is a [Child] of any type.
type AnyChild interface {
	AnyFuture
	Started() error
}

// Child starts the workflow as a separate run, and waits for its result.
func (w Workflow[I, O]) Child(ctx *Context, id string, input I, options ...ChildOptions) (O, error) {
	return w.StartChild(ctx, id, input, options...).get()
}

// StartChild is like [Workflow.Child], but does not wait.
func (w Workflow[I, O]) StartChild(ctx *Context, id string, input I, options ...ChildOptions) *Child[O] {
	x := ctx.act()
	data, err := encodeCall(x, x.codec, input, false)
	command := &wire.ChildCommand{Workflow: string(w), WorkflowID: id, Input: data, Options: &wire.ChildFields{}}
	x.require(cmp.Or(checkTypes[I, O](x.codec), toWire(command.Options, merged(options))), "the child", id)
	if err := cmp.Or(err, checkID(id)); err != nil {
		return &Child[O]{&Future[O]{p: x.refused(err, id)}}
	}
	return &Child[O]{&Future[O]{p: x.begin(command, nil), name: id}}
}

// GetChild returns a child that an earlier run of this ID has started before it continued as new.
func (w Workflow[I, O]) GetChild(ctx *Context, id string) *Child[O] {
	command := &wire.ChildCommand{Workflow: string(w), WorkflowID: id, Existing: true}
	return &Child[O]{&Future[O]{p: ctx.act().begin(command, nil), name: id}}
}

// Started waits until the child's start is durable.
func (c *Child[O]) Started() error {
	return c.p.x.ctx.act().callChild(c.p, &wire.ChildStartedCommand{Child: c.p.id})
}

func (x *execution) callChild(child *promise, command operation) error {
	if child.id == 0 { // A cancellation or a bad input has prevented its start.
		return child.await()
	}
	return x.begin(command, nil).await()
}
