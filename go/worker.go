package fusee

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

// A StepDefinition is a remote step with its function, for [WorkerConfig.Steps] or [ServeConfig.Steps].
type StepDefinition struct {
	fields   wire.PoolStepFields
	function *stepFunction
}

type stepFunction struct {
	code func(Codec) (stepCode, error)
}

// Define gives the step its function.
func (r RemoteStep[I, O]) Define(function func(context.Context, I) (O, error)) StepDefinition {
	d := StepDefinition{fields: wire.PoolStepFields(r)}
	if function != nil {
		d.function = &stepFunction{func(codec Codec) (stepCode, error) {
			return codeOf(codec, function), checkStepTypes[I, O](codec)
		}}
	}
	return d
}

// codeFor returns the code of a step for a list, which may have that step already.
func (d StepDefinition) codeFor(codec Codec, isListed bool) (code stepCode, err error) {
	switch {
	case isListed:
		err = errors.New("it is listed twice")
	case d.function == nil:
		err = errors.New("its function is nil")
	default:
		code, err = d.function.code(codec)
	}
	if err != nil {
		return nil, errorf(ErrConfig, "the step %q cannot be defined: %v", d.fields.Name, err)
	}
	return code, nil
}

// WorkerConfig has the options of [Work]. Those without a comment are as in [Config].
type WorkerConfig struct {
	URLs     []string         // The addresses of the HTTP API, one for each replica.
	Steps    []StepDefinition // The steps that this worker runs.
	Slots    int              // How many functions run at a time. The default is 1.
	Token    string           // It needs the role work.
	CAFile   string           // The authority of the API's certificate, as PEM.
	CertFile string           // A client certificate with its private key, as PEM.
	KeyFile  string           // The engine's encryption keys.
	Drain    time.Duration    // How long the end waits for running functions. The default is 10 seconds.

	// KillAfter is how long a function may ignore the end of its context. Work then fails, because
	// only a restart of the program frees that slot. The default is a minute.
	KillAfter time.Duration

	Command           []string
	HostLog           io.Writer
	Logger            *slog.Logger
	ContextPropagator Propagator
	Propagator        Propagator
	Codec             Codec
}

// Work runs remote steps until ctx ends, drains, and returns nil. It starts a host, which polls the
// engine and waits through its outages.
func Work(ctx context.Context, config WorkerConfig) error {
	fields, codes := &wire.WorkFields{URLs: []string{}}, map[wire.PoolStepFields]stepCode{}
	if len(config.Steps) == 0 {
		return errorf(ErrConfig, "a step worker needs Steps")
	}
	for _, d := range config.Steps {
		code, err := d.codeFor(faithful(config.Codec), codes[d.fields] != nil)
		if err != nil {
			return err
		}
		codes[d.fields] = code
		fields.Steps = append(fields.Steps, d.fields)
	}
	config.Steps = nil
	var end wire.CloseMessage
	if err := cmp.Or(toWire(fields, config), toWire(&end, config)); err != nil {
		return errorf(ErrConfig, "%v", err)
	}
	shared := Config{
		Command: config.Command, HostLog: config.HostLog, Logger: config.Logger, Codec: config.Codec,
		ContextPropagator: config.ContextPropagator, Propagator: config.Propagator,
	}
	s, err := openSession(ctx, shared, &wire.OpenMessage{Work: fields, Features: []string{"work"}}, codes)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return err
	}
	select {
	case <-ctx.Done():
	case <-s.done:
	}
	return s.close(end.Drain)
}
