package fuseetest

import (
	"context"
	"maps"
	"slices"
	"testing"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/wire"
)

// Replay checks that the workflows of config can continue the runs that `fusee export` has written
// to a directory. It calls no step.
//
// It fails the test for a run that would be held or has no code, and if there is no run. It logs
// each run whose code now passes another input, which a deploy may do. A value whose optional field
// seems renamed is the diagnostic likely-rename, which by default fails the test.
func Replay(t testing.TB, config fusee.Config, dir string) {
	t.Helper()
	replay(t, config, dir)
}

// ReplayOpen is like [Replay], but leaves out the runs that have ended, which no engine continues.
func ReplayOpen(t testing.TB, config fusee.Config, dir string) {
	t.Helper()
	replay(t, config, dir, "open_only")
}

func replay(t testing.TB, config fusee.Config, dir string, features ...string) {
	t.Helper()
	if dir == "" {
		t.Fatal("fuseetest: Replay needs the directory of an export")
	}
	host := &bridge.Test{Prepare: func(m *wire.OpenMessage) {
		m.Dir, m.Replay, m.Features = "", dir, append(m.Features, features...)
	}}
	engine, err := fusee.Open(context.WithValue(t.Context(), bridge.TestKey{}, host), config)
	if err == nil {
		err = engine.Close()
	}
	if err != nil {
		t.Fatalf("fuseetest: %v", err)
	}
	found := host.Replayed
	for _, key := range slices.Sorted(maps.Keys(found.Different)) {
		t.Errorf("fuseetest: run %s: %s", key, found.Different[key])
	}
	for _, key := range found.WithoutCode {
		t.Errorf("fuseetest: run %s needs a workflow or a version that is not in config.Workflows", key)
	}
	for _, key := range slices.Sorted(maps.Keys(found.ChangedInputs)) {
		t.Logf("fuseetest: run %s: %s", key, found.ChangedInputs[key])
	}
	if found.Same+len(found.Different)+len(found.WithoutCode)+len(found.ChangedInputs) == 0 {
		t.Errorf("fuseetest: %s has no run to replay", dir)
	}
}
