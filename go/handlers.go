package fusee

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// A reader is the untyped form of a handler or a validator.
type reader func(value json.RawMessage) (json.RawMessage, error)

// A readerKey has the type of an event, and the name of its message.
type readerKey struct{ event, name string }

// schemaOf returns the number under which the host may ask whether a signal is a T, or 0.
func schemaOf[T any](x *execution, name string) int {
	if values.TakesAnything[T]() {
		return 0
	}
	t := reflect.TypeFor[T]()
	x.require(values.Check(x.codec, t), "the type of the signal", name)
	if i := slices.Index(x.checks, t); i >= 0 {
		return i + 1
	}
	x.checks = append(x.checks, t)
	return len(x.checks)
}

// checkInput returns the input that a start stores. If an Unmarshal method draws a default, such as
// a new ID, that input includes it, because each replay would otherwise draw another.
func checkInput[T any](codec Codec, value json.RawMessage) (json.RawMessage, error) {
	first, err := decode[T](codec, value)
	if second, _ := decode[T](codec, value); err == nil && !reflect.DeepEqual(first, second) {
		if filled, err := values.Encode(codec, first, nil); err == nil {
			return filled, nil
		}
	}
	return value, err
}

// isAnswering reports whether the open turn is that of a query or a validator.
func (x *execution) isAnswering() bool {
	return x.turn.Event.Type == "query" || x.turn.Event.Type == "validate"
}

func (x *execution) read(event *wire.Event) (json.RawMessage, error) {
	if event.Step != 0 {
		if code := x.callOf(event.Step).code; code != nil {
			return code(decodeOnly, event.Value)
		}
		return nil, nil
	}
	if event.Type == "check" {
		// A signal that the run has once left unread must stay so on replay.
		t := x.checks[event.Schema-1]
		if err := values.Fit(x.codec, t, event.Value, event.PassedOver); err != nil {
			return nil, errorf(ErrDecode, "cannot read the value as the type %v: %v", t, err)
		}
		return nil, nil
	}
	return x.readers[readerKey{event.Type, event.Name}](event.Value)
}

// answerOf returns the result of a function that only reads, or its error or panic.
func answerOf(read func() (json.RawMessage, error)) (answer *wire.AnswerCommand) {
	defer func() {
		if recovered := recover(); recovered != nil {
			answer = &wire.AnswerCommand{Error: failureOfPanic(recovered)}
		}
	}()
	value, err := read()
	if err != nil {
		return &wire.AnswerCommand{Error: failureForCaller(err)}
	}
	return &wire.AnswerCommand{Value: value}
}

// failureForCaller returns the error of a handler. The host passes on only one that has a stack.
func failureForCaller(err error) *wire.Error {
	failure := failureOf(err)
	if failure.Stack == "" {
		failure.Stack = failure.Type + ": " + failure.Message
	}
	return failure
}

func (x *execution) callHandler(event *wire.Event) {
	end := &wire.HandledCommand{Handler: event.Handler}
	if event.Type == "signal" && x.next != nil { // The next run's input would lack its effect.
		x.commands = append(x.commands, &wire.UnreadCommand{Number: event.Number}, end)
		return
	}
	if event.Type == "signal" && x.main.end != nil {
		x.warn("late-signal-handler", "a handler gets a signal after the workflow has returned, so the result lacks its"+
			" effect; to take buffered signals at once, use Wait with the timeout 0 for %q", event.Name)
	}
	x.handlers[event.Handler] = x.spawnRoot(func() wire.Command {
		value, err := x.read(event)
		end.Value, end.Cancelled = value, x.isCancellation(err)
		if err != nil && !end.Cancelled {
			end.Error = failureForCaller(err)
		}
		return end
	})
	x.handlers[event.Handler].event = event.Type
}

// cancelHandlers cancels a handler together with the others of its kind, as Python does.
func (x *execution) cancelHandlers(event *wire.Event) {
	named := x.handlers[event.Handler]
	if named == nil || named.isCancelled {
		return
	}
	for _, number := range slices.Sorted(maps.Keys(x.handlers)) {
		if r := x.handlers[number]; r.event == named.event && !r.isCancelled {
			r.isCancelled = true
			r.first.own.cancel(cancellation(event.Reason, "the run has ended"), event.Reason)
		}
	}
}

// readRecorded returns a value of the journal, or holds the run. A replay test also looks for a rename.
func readRecorded[T any](x *execution, recorded json.RawMessage, what, name string) T {
	value, err := values.Decode[T](x.codec, recorded)
	x.require(err, what, name)
	if x.session.open.Replay != "" && !values.TakesAnything[T]() {
		if err := values.Fit(x.codec, reflect.TypeFor[T](), recorded, true); err != nil {
			x.warn("likely-rename", "%s %q may have a renamed field: %v", what, name, err)
		}
	}
	return value
}

// callRecorded calls workflow code with a recorded input, and returns its result for the journal.
func callRecorded[I, O any](
	ctx *Context, name string, code func(*Context, I) (O, error), recorded json.RawMessage,
) (json.RawMessage, error) {
	output, err := code(ctx, readRecorded[I](ctx.x, recorded, "the type for the recorded input of", name))
	if x := ctx.x; err != nil || x.next != nil && x.current == x.main.first {
		return nil, err
	}
	result, err := values.Encode(ctx.x.codec, output, ctx.x.reportLoss)
	ctx.x.require(err, "the result of", name)
	return result, nil
}

// giveBack leaves a signal that the code has not read to the oldest pending wait, or else to the
// next wait or handler.
func (x *execution) giveBack(name string, signal wire.Event) {
	for _, id := range slices.Sorted(maps.Keys(x.operations)) {
		if p := x.operations[id]; p.signal == name && x.next == nil {
			x.give(&wire.CancelCommand{ID: id})
			p.value, p.signalNumber = signal.Value, signal.Number
			p.settle(nil)
			return
		}
	}
	x.putBack[name] = append(x.putBack[name], signal)
	slices.SortFunc(x.putBack[name], func(a, b wire.Event) int { return a.Number - b.Number })
}

// warnIfForgotten warns if a wait has taken a signal while the code awaits only a later wait for it.
func (x *execution) warnIfForgotten(wait, later *promise) {
	if later.signal == wait.signal && len(later.watchers) > 0 && len(wait.watchers) == 0 && wait.err == nil {
		x.warn("forgotten-wait", "an earlier wait has taken the signal that the code awaits; cancel that wait, or use"+
			" Race instead of First for %q", wait.signal)
	}
}
