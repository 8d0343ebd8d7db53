// Package programs has ordinary, correct programs. Each must run across crashes, with default
// settings, without a hold and without a warning. Below each program is the check of its result.
package programs

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

type registered struct {
	name  string
	check func(test)
}

var (
	programs  []registered
	workflows []fusee.Definition
)

// program adds a program's workflows, and the function that drives them and checks their results.
func program(name string, check func(test), definitions ...fusee.Definition) bool {
	programs, workflows = append(programs, registered{name, check}), append(workflows, definitions...)
	return true
}

func TestCorrectPrograms(t *testing.T) {
	if len(programs) < 30 {
		t.Fatalf("there are only %d programs", len(programs))
	}
	runEach(t, workflows, programs)
}

// The test runs itself in another process, which must fail.
func TestTheHarnessFailsForAHoldAndForAWarning(t *testing.T) {
	if os.Getenv("IS_CHILD") == "" {
		child := exec.Command(os.Args[0], "-test.run", t.Name())
		child.Env = append(os.Environ(), "IS_CHILD=1")
		text, _ := child.CombinedOutput()
		for _, want := range []string{"FAIL: .*/hold/", "run careless is held", "FAIL: .*/warning/", "code=ignored-cancellation"} {
			if !regexp.MustCompile(want).Match(text) {
				t.Errorf("%q is not in:\n%s", want, text)
			}
		}
		return
	}
	const careless = fusee.Workflow[bool, string]("careless")
	definition := careless.Define(func(ctx *fusee.Context, leavesTask bool) (string, error) {
		if leavesTask {
			fusee.Go(ctx, func(ctx *fusee.Context) (string, error) { return checkout(ctx, "tea") })
			return "", nil
		}
		_ = ctx.Sleep("", time.Hour)
		if ctx.Info().Ordinal > 1 {
			return "", nil
		}
		return careless.ContinueAsNew(ctx, false)
	})
	for name, check := range map[string]func(test){
		"hold":    func(t test) { start(t, careless, true) },
		"warning": func(t test) { t.ok(start(t, careless, false).Cancel(t.Context(), "")) },
	} {
		t.Run(name, func(t *testing.T) { runEach(t, []fusee.Definition{definition}, []registered{{name, check}}) })
	}
}

// runEach runs each program on an empty engine, with random crashes besides the
// program's own. It fails the test for each hold and each warning.
func runEach(t *testing.T, workflows []fusee.Definition, programs []registered) {
	var log syncBuffer
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
	config := fusee.Config{Workflows: workflows, Logger: logger, HostLog: &log, TurnTimeout: time.Minute}
	faults := fuseetest.Faults{Crash: 0.1, Evict: 0.2, DeathsMax: 3}
	fuseetest.Seeds(t, config, len(programs), faults, func(t *testing.T, engine *fuseetest.Engine) {
		seed, _ := strconv.Atoi(t.Name()[strings.LastIndex(t.Name(), "=")+1:]) // The name ends with "seed=7".
		t.Log(programs[seed].name)
		own := test{t, engine}
		programs[seed].check(own)
		own.equal(engine.Crashes() > 0, true)
		for run, err := range engine.List(t.Context(), "") {
			if own.ok(err); run.Held != "" {
				fmt.Fprintf(&log, "run %s is held: %s\n", run.ID, run.Held)
			}
		}
		if problems := log.take(); problems != "" {
			t.Error(problems)
		}
	})
}

type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(line)
}

func (b *syncBuffer) take() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer b.text.Reset()
	return b.text.String()
}

// A test is what a program's check gets. It is also a client of the engine.
type test struct {
	*testing.T
	*fuseetest.Engine
}

// Skip moves the engine's clock. It does not skip the test.
func (t test) Skip(duration time.Duration) time.Time { return t.Engine.Skip(duration) }

// wait lets time pass, and then crashes the engine.
func (t test) wait(duration time.Duration) {
	t.Skip(duration)
	t.Crash()
}

func (t test) ok(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (t test) equal(got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// performed checks the inputs with which a step has had its effect.
func (t test) performed(step string, inputs ...string) {
	t.Helper()
	t.equal(fuseetest.Effects[string](t.Engine, step), inputs)
}

// start starts a run under the workflow's name, and crashes the engine when the run first waits.
func start[I, O any](t test, workflow fusee.Workflow[I, O], input I) *fusee.Run[O] {
	t.Helper()
	run, err := workflow.Start(t.Context(), t, string(workflow), input)
	t.ok(err)
	t.Crash()
	return run
}

func returns[O any](t test, run *fusee.Run[O], want O) {
	t.Helper()
	got, err := run.Result(t.Context())
	t.ok(err)
	t.equal(got, want)
}

func fails[O any](t test, run *fusee.Run[O], want error) {
	t.Helper()
	if got, err := run.Result(t.Context()); !errors.Is(err, want) {
		t.Fatalf("got %v and %v, want the error %v", got, err, want)
	}
}
