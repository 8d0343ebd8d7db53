package fuseetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// Stub replaces the function of every step with a name. A remote step needs a stub unless it is
// served. The step's retries and timeouts still apply.
func Stub[I, O any](e *Engine, step string, function func(context.Context, I) (O, error)) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stubs[step] = func(ctx context.Context, data json.RawMessage) (json.RawMessage, error) {
		input, err := values.DecodeStepInput[I](e.codec, data, e.host.RestoreError)
		if err != nil {
			return nil, e.misuse("the stub of %q cannot read the step's input: %v", step, err)
		}
		output, err := function(ctx, input)
		if err != nil {
			return nil, err
		}
		if data, err = values.Encode(e.codec, output, nil); err != nil {
			return nil, e.misuse("the result of the stub of %q cannot be stored: %v", step, err)
		}
		// The workflow reads the result as the step's type, even if the stub declares `any`.
		// If a loss is an error, the host holds the run.
		_, _ = values.EncodeDynamic(e.codec, output, func(loss values.Loss) error { return e.host.ReportLoss(ctx, loss) })
		return data, nil
	}
}

// Serve is like [fusee.Engine.Serve]. A served step runs unless it has a stub, and Slots limits nothing.
func (e *Engine) Serve(config fusee.ServeConfig) {
	e.t.Helper()
	if err := e.engine.Serve(e.t.Context(), config); err != nil {
		e.t.Fatalf("fuseetest: %v", err)
	}
}

func (e *Engine) stubOf(attempt *wire.HostMessage, hasFunction bool) bridge.StepCode {
	e.mu.Lock()
	defer e.mu.Unlock()
	if stub := e.stubs[attempt.Name]; stub != nil || attempt.Pool == "" || hasFunction {
		return stub
	}
	return func(context.Context, json.RawMessage) (json.RawMessage, error) {
		return nil, e.misuse("the remote step %q needs a stub; call fuseetest.Stub, or Serve for its pool %q", attempt.Name, attempt.Pool)
	}
}

// misuse returns the error of a step, and fails the test even if the workflow handles that.
func (e *Engine) misuse(format string, args ...any) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	err := fmt.Errorf(format, args...)
	e.misuses[err.Error()] = true
	return fusee.NonRetryable(err)
}

// Calls returns the input of each call of a step's function, with retries and repeats after crashes.
func Calls[I any](e *Engine, step string) []I {
	e.t.Helper()
	return inputsOf[I](e, step, false)
}

// Effects is like [Calls], but has only the first successful call of each idempotency key. That is
// what a service sees if the step passes it [fusee.Key].
func Effects[I any](e *Engine, step string) []I {
	e.t.Helper()
	return inputsOf[I](e, step, true)
}

func inputsOf[I any](e *Engine, step string, onlyEffects bool) (inputs []I) {
	e.t.Helper()
	for _, call := range e.report(0).Calls {
		if call.Name == step && (call.Effect || !onlyEffects) {
			input, err := values.DecodeStepInput[I](e.codec, call.Input, e.host.RestoreError)
			if err != nil {
				e.t.Fatalf("fuseetest: cannot read the input of the step %q: %v", step, err)
			}
			inputs = append(inputs, input)
		}
	}
	return inputs
}

// Sleep lets a stub take simulated time, as for a timeout or a race. It fails if the step must stop.
func Sleep(ctx context.Context, duration time.Duration) error {
	host, ok := ctx.Value(bridge.TestKey{}).(*bridge.Test)
	if !ok {
		return errors.New("fuseetest: Sleep needs the context of a step in a test engine")
	}
	token := ctx.Value(bridge.AttemptKey{}).(*wire.HostMessage).Token
	_, err := host.Ask(ctx, &wire.SkipMessage{Duration: wire.Duration(duration), Token: token})
	return err
}

// StepContext returns a context with which a test can call a step's function without an engine. It
// is that of a first attempt, and discards heartbeats and the items of streams.
func StepContext(parent context.Context, key string) context.Context {
	return context.WithValue(parent, bridge.AttemptKey{}, &wire.HostMessage{Key: key, Attempt: 1})
}
