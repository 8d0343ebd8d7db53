package fusee

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

// Config has the options of [Open].
type Config struct {
	// Dir is a directory, ":memory:" or the URL of a server. Without Dir and File, the engine reads
	// the file fusee.toml and the FUSEE_* variables.
	Dir string
	// Workflows has every version that an open run needs. Leave it empty for the client of a server.
	Workflows []Definition
	Queues    []Queue
	Limits    []Limit
	// Codec converts values. The default writes them as encoding/json does.
	Codec Codec

	// Each diagnostic that can mean a wrong result is an error, unless Settings has "strict": false.
	// Strict applies that also to the replays of runs that began before release 0.7.
	Strict bool
	// Diagnostics has the action for some codes, such as "unfinished-tasks". It outranks Strict.
	Diagnostics map[string]Action
	// DeployCheck gives this build no work until it has replayed a sample of the open runs.
	// A replica or a worker makes that check unless Settings has "deploy_check": false.
	DeployCheck bool

	// File is the path of a configuration file.
	File string
	// Settings override that file, under its names, such as "api", "build", "cluster", "drain" and
	// "encryption_key_file".
	Settings map[string]any

	// Command starts the host, as in {"uv", "run", "fusee"}. The default is the first of: the variable
	// FUSEE_COMMAND, the bundle in the folder fusee beside the program, and `fusee` on the PATH.
	Command []string
	// HostLog gets the host's log, with its warnings and errors. The default is [os.Stderr], which
	// gets those only if you have set Logger, because the default logger writes there too.
	HostLog io.Writer
	// Logger gets the lines of [Context.Logger] and of the SDK, and the warnings and errors of the
	// host, whose attribute "code" names their diagnostic. The default is [slog.Default].
	Logger *slog.Logger

	// ContextPropagator carries values such as a tenant from each start into the run's steps. The
	// entries of Inject become the run's headers, unless [StartOptions.Headers] has the same name.
	// Extract gets those headers before each attempt, even if there are none.
	ContextPropagator Propagator
	// Propagator carries a trace. For any other value, use ContextPropagator.
	Propagator Propagator

	// TurnTimeout is how long workflow code may run without waiting for its context, while all other
	// runs stand still. The third such turn in a row holds its run. The default is two seconds; a
	// debugger needs [Forever].
	TurnTimeout time.Duration
	// LoadedMax is how many runs may be in memory before the engine evicts those that only wait. The
	// default is 1,000. Raise it if more runs are active at a time, because each eviction costs a replay.
	LoadedMax int
}

// An Action says what a diagnostic does, for [Config.Diagnostics].
type Action string

// The actions.
const (
	ActionIgnore Action = "ignore"
	ActionWarn   Action = "warn"
	ActionError  Action = "error" // It holds the run, or refuses the call or the opening.
)

// An Engine is this program's workflows together with the host that makes them durable.
type Engine struct {
	*Client
	session *session
}

// Open starts a host, and returns once its engine is open and continues its runs. The context only
// limits that wait. The engine runs until Close, and installs no signal handler.
func Open(ctx context.Context, config Config) (*Engine, error) {
	open := &wire.OpenMessage{Dir: config.Dir, Config: config.File, LoadedMax: cmp.Or(config.LoadedMax, 1000)}
	for i, d := range config.Workflows {
		if d.checkTypes != nil {
			d.err = cmp.Or(d.err, d.checkTypes(config.Codec))
		}
		if d.err != nil {
			return nil, errorf(ErrConfig, "the workflow %q cannot be defined: %v", d.fields.Name, d.err)
		}
		open.Workflows = append(open.Workflows, d.fields)
		if d.check != nil {
			open.Checked = append(open.Checked, i)
		}
	}
	if path, err := os.Executable(); err == nil {
		open.Program = []string{path} // Its digest is the default build.
	}
	var err error
	open.Settings, err = encodeSettings(config.Settings)
	if err := cmp.Or(err, toWire(&open.Queues, config.Queues), toWire(&open.Limits, config.Limits)); err != nil {
		return nil, errorf(ErrConfig, "%v", err)
	}
	if config.Strict {
		open.Settings["strict"] = []byte("true")
	}
	if config.DeployCheck {
		open.Settings["deploy_check"] = []byte("true")
	}
	if config.Diagnostics != nil {
		open.Settings["diagnostics"], _ = wire.Marshal(config.Diagnostics) // It has only strings.
	}
	if config.TurnTimeout != 0 && config.TurnTimeout < watchTick {
		return nil, errorf(ErrConfig, "TurnTimeout must be at least %v, not %v", watchTick, config.TurnTimeout)
	}
	open.Features = []string{"batches", "busy_poll", "loaded_max", "read", "run_calls"}
	open.StepThreads = true
	s, err := openSession(ctx, config, open, nil)
	if err != nil {
		return nil, err
	}
	return &Engine{&Client{&s.calls, config.Propagator, config.ContextPropagator, faithful(config.Codec)}, s}, nil
}

// Close waits for running steps, up to the setting "drain" (10 seconds), and ends the host. Open runs
// go on at the next Open, or on another replica or worker. Close kills a host that takes 30 seconds
// longer than the steps, and returns what [Engine.Err] does.
func (e *Engine) Close() error { return e.session.close("") }

// Done is closed when the host has ended, by Close or otherwise.
func (e *Engine) Done() <-chan struct{} { return e.session.done }

// Err returns an [ErrEngineStopped] if the host has died, and else nil. The SDK does not restart it:
// exit the program, or call Open again.
func (e *Engine) Err() error {
	if !isClosed(e.session.done) {
		return nil
	}
	return e.session.err
}

// HostPID returns the ID of the host's process.
func (e *Engine) HostPID() int { return e.session.host.PID() }
