package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"fusee.invalid/fusee"
)

var null = value("null")

// A branch is what the instructions of the workflow, or of one call of a handler, have in common.
type branch struct {
	*interpreter
	number int
	input  value
}

// An interpreter is the state of one run while it executes its program.
type interpreter struct {
	ctx      *fusee.Context
	seen     []value
	handles  map[string]handle
	waiting  []*waiter
	branches int
	end      func() (value, error)
}

type handle struct {
	get    func() (value, error)
	cancel func()
	child  fusee.AnyChild
	step   *fusee.Future[value]
}

func interpret(ctx *fusee.Context, code program, input value) (value, error) {
	run := &interpreter{ctx: ctx, seen: []value{}, handles: map[string]handle{}}
	run.end = func() (value, error) { return jsonOf(run.seen), nil }
	if _, err := (branch{run, 0, input}).execute(code); err != nil {
		return nil, err
	}
	return run.end()
}

// execute executes instructions in order, and returns the last result.
func (b branch) execute(code program) (value, error) {
	last := null
	for _, it := range code {
		if err := b.takeTurn(it, always); err != nil {
			return nil, err
		}
		result, err := b.do(it)
		if err != nil {
			return nil, err
		}
		if result != nil {
			last, b.seen = result, append(b.seen, result)
		}
	}
	return last, nil
}

func (b branch) value(it fields, name string) value {
	switch string(it[name]) {
	case `"$seen"`:
		return jsonOf(b.seen)
	case `"$count"`:
		return jsonOf(len(b.seen))
	case `"$input"`:
		return b.input
	}
	return it[name]
}

func rootOf(ctx *fusee.Context) string { return strings.Split(ctx.Info().ID, "-")[0] }

func (b branch) id(it fields) string { return strings.Replace(it.text("id"), "@", rootOf(b.ctx), 1) }

func doomed(message string) error { return &fusee.Error{Kind: "Doomed", Message: message} }

// namesOf returns the kind of an error, and those of its causes.
func namesOf(err error) string {
	var e *fusee.Error
	if !errors.As(err, &e) {
		panic(err)
	}
	if e.Cause != nil && (e.Kind == fusee.ErrRetriesExhausted || e.Kind == fusee.ErrWorkflowFailed) {
		return string(e.Kind) + " < " + namesOf(e.Cause)
	}
	return string(e.Kind)
}

// do executes an instruction. Its result is nil if it adds nothing to `seen`.
func (b branch) do(it fields) (value, error) {
	ctx, name, signal := b.ctx, it.text("name"), fusee.Signal[value](it.text("signal"))
	switch it.text("do") {
	case "step", "sleep", "wait", "completion", "child":
		if it.has("until_ms") {
			return null, ctx.SleepUntil(name, it.time("until_ms"))
		}
		if !it.has("as") {
			return b.begin(it).get()
		}
		b.handles[it.text("as")] = b.begin(it)
	case "offer":
		deadline := ctx.StartSleep("", it.duration("duration"))
		if err := b.block(it, "body"); err != nil {
			return nil, err
		}
		wait := signal.StartWait(ctx, fusee.Forever)
		if winner, err := fusee.Race(ctx, deadline, wait); winner != 1 {
			return jsonOf("expired"), err
		}
		return wait.Get()
	case "await":
		h := b.handles[it.text("handle")]
		defer h.cancel() // In Python, the cancellation of a task reaches what it awaits.
		return h.get()
	case "cancel":
		b.handles[it.text("handle")].cancel()
	case "outcome":
		return b.handles[it.text("handle")].step.Outcome()
	case "condition":
		size := len(b.seen) + get[int](it, "more")
		err := ctx.Condition(func() bool { return len(b.seen) >= size }, it.duration("timeout"))
		return orAtTimeout(jsonOf(true), err, false)
	case "started":
		return null, b.handles[it.text("child")].child.Started()
	case "send":
		if it.has("child") {
			return null, signal.SendToChild(ctx, b.handles[it.text("child")].child, b.value(it, "value"))
		}
		return null, signal.SendTo(ctx, b.id(it), b.value(it, "value"))
	case "cancel_run":
		return null, ctx.CancelRun(b.id(it), it.text("reason"))
	case "decode", "encode":
		text, err := converters[it.text("type")](ctx, it)
		return jsonOf(text), err
	case "now":
		return fmt.Appendf(nil, `"<%d>"`, ctx.Now().UnixMilli()), nil
	case "random":
		return fmt.Appendf(nil, `"<%d>"`, int64(ctx.Random()*(1<<53))), nil
	case "uuid":
		return fmt.Appendf(nil, `"<%s>"`, ctx.UUID()), nil
	case "info":
		info := ctx.Info()
		return jsonOf([]any{info.ID, info.Ordinal, object(info.Headers), ctx.ShouldContinueAsNew()}), nil
	case "note":
		return b.value(it, "value"), nil
	case "search":
		ctx.SetSearch(get[fusee.Search](it, "attributes"))
	case "write":
		out.Write(ctx, b.value(it, "value"))
	case "status":
		ctx.SetStatus(it.text("text"))
	case "log":
		ctx.Logger().Debug(it.text("text"))
	case "patch_retired":
		ctx.PatchRetired(name)
	case "defer_updates":
		ctx.DeferUpdates()
	case "on_signal", "on_query", "on_update":
		b.register(it)
	default:
		return b.control(it)
	}
	return nil, nil
}

func orAtTimeout(result value, err error, otherwise any) (value, error) {
	if errors.Is(err, fusee.ErrTimeout) {
		return jsonOf(otherwise), nil
	}
	return result, err
}

func (b branch) begin(it fields) handle {
	switch it.text("do") {
	case "sleep":
		f := b.ctx.StartSleep(it.text("name"), it.duration("duration"))
		return handle{cancel: f.Cancel, get: func() (value, error) {
			_, err := f.Get()
			return null, err
		}}
	case "wait":
		f := fusee.Signal[value](it.text("signal")).StartWait(b.ctx, it.duration("timeout"))
		return handle{cancel: f.Cancel, get: func() (value, error) {
			result, err := f.Get()
			return orAtTimeout(result, err, "timed out")
		}}
	case "completion":
		options := optionsOf[fusee.CompletionOptions](get[fields](it, "options"))
		f := fusee.StartCompletion[value](b.ctx, it.text("name"), it.handOut, options)
		return handle{get: f.Get, cancel: f.Cancel}
	}
	if it.has("input") {
		return beginWith(b, it, b.value(it, "input"))
	}
	return beginWith(b, it, fusee.None{})
}

// beginWith begins a step or a child.
func beginWith[I any](b branch, it fields, input I) handle {
	given := get[fields](it, "options")
	if it.text("do") == "child" {
		c := fusee.Workflow[I, value](it.text("workflow")).
			StartChild(b.ctx, b.id(it), input, fusee.ChildOptions{Version: "1"}, optionsOf[fusee.ChildOptions](given))
		return handle{get: c.Get, cancel: c.Cancel, child: c}
	}
	options := optionsOf[fusee.StepOptions](given)
	for i := range options.Limits {
		options.Limits[i].Key = b.ctx.Info().ID
	}
	if given.has("pool") {
		f := fusee.RemoteStep[I, value]{Pool: given.text("pool"), Name: it.text("name")}.Start(b.ctx, input, options)
		return handle{get: f.Get, cancel: f.Cancel, step: f}
	}
	f := fusee.StartStep(b.ctx, it.text("name"), func(ctx context.Context, input I) (value, error) {
		raw, _ := any(input).(value)
		return it.runStep(ctx, raw)
	}, input, options)
	return handle{get: f.Get, cancel: f.Cancel, step: f}
}

func (b branch) register(it fields) {
	handler := func(_ *fusee.Context, input value) (value, error) {
		if !it.is("is_silent") {
			b.seen = append(b.seen, input)
		}
		b.branches++
		return branch{b.interpreter, b.branches, input}.execute(get[program](it, "body"))
	}
	switch it.text("do") {
	case "on_signal":
		fusee.Signal[value](it.text("signal")).Handle(b.ctx, func(ctx *fusee.Context, input value) error {
			_, err := handler(ctx, input)
			return err
		})
	case "on_query":
		fusee.Query[value, value](it.text("name")).Handle(b.ctx, func(input value) (value, error) {
			if string(input) == `"bad"` {
				return nil, doomed("a bad query")
			}
			return jsonOf([]any{input, b.seen}), nil
		})
	case "on_update":
		fusee.Update[value, value](it.text("name")).Handle(b.ctx, handler, func(input value) error {
			if string(input) == string(it["rejects"]) {
				return doomed("a bad update")
			}
			return nil
		})
	}
}
