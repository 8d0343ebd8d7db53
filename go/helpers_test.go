package fusee_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/host"
	"fusee.invalid/fusee/report"
)

type none = fusee.None

const (
	// Script runs the function that a test has stored under the run's ID, so that tests share a host.
	Script = fusee.Workflow[int, string]("script")
	Poke   = fusee.Signal[int]("poke")
	Items  = fusee.Stream[int]("items")
)

type script = func(*fusee.Context, int) (string, error)

var (
	scripts    sync.Map
	errSoldOut = fusee.RegisterError("SoldOut", errors.New("sold out"))
)

type declined struct{ Code int64 }

func (e *declined) Error() string { return fmt.Sprint("declined with ", e.Code) }

func init() {
	fusee.RegisterErrorType[*declined]("Declined")
	fusee.RegisterErrorType[*url.Error]("URLError")
}

func newConfig(more ...fusee.Definition) fusee.Config {
	run := func(ctx *fusee.Context, input int) (string, error) {
		code, _ := scripts.Load(ctx.Info().ID)
		return code.(script)(ctx, input)
	}
	return fusee.Config{
		Dir: ":memory:", Workflows: append(more, Script.Define(run)),
		HostLog: io.Discard, Logger: slog.New(slog.DiscardHandler),
	}
}

// lenient returns a copy of a configuration in which a mistake only warns.
func lenient(config fusee.Config) fusee.Config {
	settings := map[string]any{"strict": false}
	maps.Copy(settings, config.Settings)
	config.Settings = settings
	return config
}

func open(t *testing.T, config fusee.Config) *fusee.Engine {
	t.Helper()
	engine, err := fusee.Open(t.Context(), config)
	ok(t, err)
	t.Cleanup(func() { engine.Close() })
	return engine
}

func start(t *testing.T, client fusee.AnyClient, code script, options ...fusee.StartOptions) *fusee.Run[string] {
	t.Helper()
	scripts.Store(t.Name(), code)
	run, err := Script.Start(t.Context(), client, t.Name(), 0, options...)
	ok(t, err)
	return run
}

func echo[T any](_ context.Context, value T) (T, error) { return value, nil }

func mark(ctx *fusee.Context, name string) error {
	return errorOf(fusee.Step(ctx, name, echo, none{}))
}

func task(ctx *fusee.Context, code func() error) *fusee.Future[none] {
	return fusee.Go(ctx, func(*fusee.Context) (none, error) { return none{}, code() })
}

func failWith(ctx *fusee.Context, err error, options ...fusee.StepOptions) error {
	return errorOf(fusee.Step(ctx, "fail", func(context.Context, none) (int, error) { return 0, err }, none{}, options...))
}

func errorOf[T any](_ T, err error) error { return err }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func ok(t *testing.T, err error) {
	t.Helper()
	is(t, err, nil)
}

func is(t *testing.T, err error, targets ...error) {
	t.Helper()
	for _, target := range targets {
		if !errors.Is(err, target) {
			t.Fatalf("got the error %#v, want %v", err, target)
		}
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

func contains(t *testing.T, text any, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(text), part) {
			t.Fatalf("%q is not in: %v", part, text)
		}
	}
}

func returns(t *testing.T, run *fusee.Run[string], want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	got, err := run.Result(ctx)
	ok(t, err)
	equal(t, got, want)
}

func eventually(t *testing.T, holds func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the condition has not held within a minute")
		}
	}
}

func heldText(t *testing.T, run *fusee.Run[string]) string {
	t.Helper()
	var info report.RunInfo
	eventually(t, func() bool {
		info = must(run.Describe(t.Context()))
		return info.Held != "" || info.Status != report.RunStatusRunning
	})
	return info.HeldText
}

// stepsOf returns the names of the marks that have completed.
func stepsOf(t *testing.T, run *fusee.Run[string]) string {
	var names []string
	for _, entry := range must(run.Journal(t.Context())) {
		if entry.Kind == "step" && entry.Outcome == "null" {
			names = append(names, entry.Name)
		}
	}
	return strings.Join(names, " ")
}

func freeAddress() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return listener.Addr().String()
}

// userToken returns the token of engines without configured authentication. Open one first.
func userToken() string {
	state := cmp.Or(os.Getenv("XDG_STATE_HOME"), must(os.UserHomeDir())+"/.local/state")
	return strings.TrimSpace(string(must(os.ReadFile(state + "/fusee/web-token"))))
}

func command(args ...string) *exec.Cmd { return exec.Command(host.Command(nil)[0], args...) }

func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	text, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, text)
	}
	return string(text)
}

type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
