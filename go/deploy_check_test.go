package fusee_test

import (
	"testing"

	"fusee.invalid/fusee"
)

func TestTheDeployCheckRefusesOnlyABuildThatCannotContinueARun(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Dir, config.DeployCheck = t.TempDir(), true
	release := func(build, before, after string) script {
		config.Settings = map[string]any{"build": build}
		code := func(ctx *fusee.Context, _ int) (string, error) {
			if err := mark(ctx, before); err != nil {
				return "", err
			}
			return after, errorOf(Poke.Wait(ctx, fusee.Forever))
		}
		scripts.Store(t.Name(), code)
		return code
	}
	code := release("one", "reserve", "shipped")
	engine := open(t, config)
	run := start(t, engine, code)
	eventually(t, func() bool { return stepsOf(t, run) == "reserve" })
	ok(t, engine.Close())

	release("two", "screen", "shipped")
	_, err := fusee.Open(t.Context(), config)
	is(t, err, fusee.ErrDirectoryRefused)
	contains(t, err, "failed its deploy check", t.Name()+"/1", "helpers_test.go:")

	release("three", "reserve", "sent")
	run = Script.Get(open(t, config), t.Name())
	ok(t, Poke.Send(t.Context(), run, 1))
	returns(t, run, "sent")
}
