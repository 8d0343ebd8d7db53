// Package fuseetest runs workflows inside `go test`, on the real engine with a simulated machine.
//
// The clock jumps whenever the test waits for a run, so a month takes no time. At the end of a test,
// the engine replays each run 20 times, and fails the test if a call, an input or a result differs.
// That finds a loop over a map, time.Now and math/rand in workflow code.
package fuseetest

import (
	"context"
	"encoding/json"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const replays = 20

// Faults has the probability of each fault, from 0 to 1. The seed decides where they occur.
type Faults struct {
	Crash     float64 // The process crashes around a step, an answer to a client, or a write.
	FlushFail float64 // A write to the disk fails, which ends the process.
	Evict     float64 // A run is removed from memory, and replayed.
	DeathsMax int     // After so many ends of the process, there are no more. The default is 20.
}

// An Engine is a client of a simulated engine. Its own methods fail the test at an error, so call
// them from the test's goroutine.
type Engine struct {
	*fusee.Client

	t      testing.TB
	engine *fusee.Engine
	host   *bridge.Test
	codec  fusee.Codec

	mu      sync.Mutex
	stubs   map[string]bridge.StepCode
	misuses map[string]bool
}

// Open returns an engine without faults, which closes at the end of the test. It ignores config.Dir.
func Open(t testing.TB, config fusee.Config) *Engine {
	t.Helper()
	e := open(t, config, Faults{})
	e.begin(t)
	return e
}

// Seeds runs a test with faults, once for each seed below count and each time on an empty engine.
// The subtests are named after their seeds, so `go test -run 'TestName/^seed=7$'` repeats one.
// They share a host, and must not call t.Parallel.
func Seeds(t *testing.T, config fusee.Config, count int, faults Faults, test func(*testing.T, *Engine)) {
	t.Helper()
	if count < 1 {
		t.Fatalf("fuseetest: Seeds needs a count of at least 1, not %d", count)
	}
	e := open(t, config, faults)
	for seed := range count {
		isOpen := false
		hasPassed := t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			isOpen = true
			defer func() { isOpen = false }()
			e.begin(t)
			e.ask(&wire.ReseedMessage{Seed: seed}, new(any))
			e.host.ForgetServed()
			test(t, e)
		})
		if isOpen {
			t.Fatal("fuseetest: the function of Seeds must not call t.Parallel")
		}
		if !hasPassed {
			return
		}
	}
}

func open(t testing.TB, config fusee.Config, faults Faults) *Engine {
	t.Helper()
	// The clock of a bubble never moves while a goroutine reads from the host, so the test would hang.
	if header, _, _ := strings.Cut(string(debug.Stack()), "\n"); strings.Contains(header, "synctest") {
		t.Fatal("fuseetest: open the engine outside synctest.Test; the engine skips time by itself")
	}
	fields := &wire.FaultFields{Crash: faults.Crash, FlushFail: faults.FlushFail, Evict: faults.Evict}
	if faults.DeathsMax != 0 {
		fields.DeathsMax = faults.DeathsMax
	}
	e := &Engine{codec: values.Faithful{Codec: config.Codec}}
	e.host = &bridge.Test{Stub: e.stubOf, Prepare: func(m *wire.OpenMessage) {
		m.Dir, m.Simulation = ":memory:", &wire.SimulationFields{Faults: fields}
		m.Features = append(m.Features, "simulation")
	}}
	engine, err := fusee.Open(context.WithValue(t.Context(), bridge.TestKey{}, e.host), config)
	if err != nil {
		t.Fatalf("fuseetest: %v", err)
	}
	t.Cleanup(func() {
		if err := engine.Close(); err != nil {
			t.Errorf("fuseetest: %v", err)
		}
	})
	e.Client, e.engine = engine.Client, engine
	return e
}

// begin gives the engine to a test, and checks its runs at that test's end.
func (e *Engine) begin(t testing.TB) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.t, e.stubs, e.misuses = t, map[string]bridge.StepCode{}, map[string]bool{}
	t.Cleanup(func() {
		t.Helper()
		report := e.report(replays)
		e.mu.Lock()
		defer e.mu.Unlock()
		for text := range e.misuses {
			t.Errorf("fuseetest: %s", text)
		}
		for name := range e.stubs {
			isUsed := slices.ContainsFunc(report.Calls, func(call wire.StepCall) bool { return call.Name == name })
			if !isUsed && e.host.Actions["unused-stub"] != string(fusee.ActionIgnore) {
				t.Logf("fuseetest: no step has used the stub %q [%s]", name, "unused-stub")
			}
		}
		if len(report.Problems) > 0 {
			t.Errorf("fuseetest: %s", strings.Join(report.Problems, "\n"))
		}
		if t.Failed() {
			t.Log(report.Trace)
		}
	})
}

func (e *Engine) ask(question bridge.Question, answer any) {
	e.t.Helper()
	body, err := e.host.Ask(context.Background(), question)
	if err == nil && body != nil {
		err = json.Unmarshal(body, answer)
	}
	if err != nil {
		e.t.Fatalf("fuseetest: %v", err)
	}
}

func (e *Engine) report(replays int) (report wire.SimulationReport) {
	e.t.Helper()
	e.ask(&wire.ReportMessage{Replays: replays}, &report)
	return report
}

// Skip moves the clock, fires the timers on the way, and returns the new time. Skip(0) only reads it.
func (e *Engine) Skip(duration time.Duration) time.Time {
	e.t.Helper()
	var micros int64
	e.ask(&wire.SkipMessage{Duration: wire.Duration(duration)}, &micros)
	return time.UnixMicro(micros).UTC()
}

// Crash kills the simulated process. The next one recovers the runs.
func (e *Engine) Crash() {
	e.t.Helper()
	e.ask(&wire.CrashMessage{}, new(any))
}

// Crashes returns how many simulated processes have ended.
func (e *Engine) Crashes() int {
	e.t.Helper()
	return e.report(0).Crashes
}
