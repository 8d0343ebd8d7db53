package fusee

import (
	"cmp"
	"context"
	"encoding/json"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

type stepCode = bridge.StepCode

// A stepCall is what the attempts of an operation need. The host need not send the input back.
type stepCall struct {
	code  stepCode
	input json.RawMessage

	hasHeartbeat bool
}

// Step calls a function outside the workflow, records its input and its outcome, and returns a copy
// of that outcome. A replay returns the same without calling the function.
//
// A crash can interrupt the function, which then runs again. Pass [Key] to the service that it
// calls, so that its effect happens once. The function runs on a goroutine of its own, and must not
// use the workflow's variables. A panic in it counts as an error.
//
// In a loop, pass the item as the input. A replay checks that, but cannot see a captured variable.
func Step[I, O any](
	ctx *Context, name string, function func(context.Context, I) (O, error), input I, options ...StepOptions,
) (O, error) {
	return StartStep(ctx, name, function, input, options...).get()
}

// StartStep is like [Step], but does not wait. The steps of a run can thus run in parallel.
func StartStep[I, O any](
	ctx *Context, name string, function func(context.Context, I) (O, error), input I, options ...StepOptions,
) *Future[O] {
	x := ctx.act()
	if function == nil {
		x.refuse("a step %q whose function is nil", name)
	}
	chosen := merged(options)
	if chosen.Pool != "" {
		x.refuse("a step %q with a function and a Pool (only a RemoteStep can run in a pool)", name)
	}
	return startStep[O](x, &wire.StepCommand{Name: name}, codeOf(x.codec, function), input, chosen)
}

func startStep[O, I any](x *execution, command *wire.StepCommand, code stepCode, input I, options StepOptions) *Future[O] {
	mistake := checkStepTypes[I, O](x.codec)
	if !x.passesErrors {
		mistake = checkTypes[I, O](x.codec)
	}
	x.require(cmp.Or(mistake, toWire(command, options)), "the step", command.Name)
	codec := x.codec
	if code == nil { // The engine sends plain JSON to a pool.
		codec = values.WithoutZones(codec)
	}
	var err error
	if command.Input, err = encodeStepInput(x, codec, input); err != nil {
		return &Future[O]{p: x.refused(err, command.Name)}
	}
	command.Readable = values.HasOrdinaryNumbers(command.Input)
	return &Future[O]{p: x.begin(command, code), name: command.Name, takesNull: x.acceptsEdits && code != nil}
}

// decodeOnly is the context with which the code of a step decodes its input, and calls nothing.
var decodeOnly = context.WithValue(context.Background(), attemptKey{}, nil)

// undecodable is the error of a step whose function was not called, because its input does not fit.
type undecodable struct{ error }

func codeOf[I, O any](codec Codec, function func(context.Context, I) (O, error)) stepCode {
	return func(ctx context.Context, data json.RawMessage) (json.RawMessage, error) {
		input, err := decodeStepInput[I](codec, data)
		if err != nil {
			return nil, undecodable{NonRetryable(err)}
		}
		if ctx == decodeOnly {
			return nil, nil
		}
		output, err := function(ctx, input)
		if err != nil {
			return nil, err
		}
		return encodeResult(codec, output, attemptIn(ctx))
	}
}

// unstorable is the error of a step whose function has succeeded, but whose result cannot be stored.
type unstorable struct{ error }

func encodeResult[O any](codec Codec, output O, a *attempt) (data json.RawMessage, err error) {
	defer func() {
		if recovered := recover(); recovered != nil {
			err = unstorable{errorf(ErrEncode, "the codec or a method of %T has panicked: %v", output, recovered)}
		}
	}()
	if m := a.message; m != nil && m.Run == 0 && !m.Hosted { // Python refuses null for a list.
		codec = values.Unwrapped(codec)
	}
	if data, err = values.EncodeResult(codec, output, a.reportLoss); err != nil {
		return nil, unstorable{errorf(ErrEncode, "%v", err)}
	}
	return data, nil
}

// A RemoteStep is a step that the step workers of a pool run, in any language. See [Work] and
// [Engine.Serve].
type RemoteStep[I, O any] struct{ Pool, Name string }

// Call is like [Step].
func (r RemoteStep[I, O]) Call(ctx *Context, input I, options ...StepOptions) (O, error) {
	return r.Start(ctx, input, options...).get()
}

// Start is like [StartStep].
func (r RemoteStep[I, O]) Start(ctx *Context, input I, options ...StepOptions) *Future[O] {
	x, chosen := ctx.act(), merged(options)
	if r.Pool == "" && chosen.Pool == "" {
		x.refuse("a remote step %q without a pool", r.Name)
	}
	return startStep[O](x, &wire.StepCommand{Name: r.Name, Pool: r.Pool}, nil, input, chosen)
}

// A Completion is what the outside world needs to complete an operation. The token is a credential.
type Completion struct {
	_ struct{} `fusee:"lenient"` // Without public_url, the host sends null as the URL.

	Token string `json:"token"`
	URL   string `json:"url"` // The token's route, if the setting public_url is there.
}

// AwaitCompletion runs handOut as a step, and waits until someone calls [Client.Complete] or
// [Client.Fail] with its token.
func AwaitCompletion[O any](
	ctx *Context, name string, handOut func(context.Context, Completion) error, options ...CompletionOptions,
) (O, error) {
	return StartCompletion[O](ctx, name, handOut, options...).get()
}

// StartCompletion is like [AwaitCompletion], but does not wait.
func StartCompletion[O any](
	ctx *Context, name string, handOut func(context.Context, Completion) error, options ...CompletionOptions,
) *Future[O] {
	x, command := ctx.act(), &wire.CompletionCommand{Name: name}
	x.require(cmp.Or(checkTypes[None, O](x.codec), toWire(command, merged(options))), "the completion", name)
	if handOut == nil {
		x.refuse("a completion %q whose function is nil", name)
	}
	// The host writes this input, so the application's codec does not read it.
	code := codeOf(nil, func(ctx context.Context, c Completion) (None, error) { return None{}, handOut(ctx, c) })
	return &Future[O]{p: x.begin(command, code), name: name}
}
