package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"fusee.invalid/fusee"
)

func TestFleetsCallEachOtherByName(t *testing.T) {
	t.Parallel()
	const (
		top       = fusee.Workflow[int, string]("top")
		middle    = fusee.Workflow[int, int]("middle") // This and catalogue are in Python.
		catalogue = fusee.Workflow[string, string]("catalogue")
		leaf      = fusee.Workflow[int, int]("leaf")
		factor    = fusee.Signal[int]("factor")
	)
	url := startServer(t)
	python := command("run", "python_fleet:WORKFLOWS")
	python.Dir, python.Env = "../conformance", append(os.Environ(), "FUSEE_DIR="+url, "FUSEE_FLEET=python")
	ok(t, python.Start())
	t.Cleanup(func() { _, _ = python.Process.Kill(), python.Wait() })
	join := func(settings map[string]any, workflows ...fusee.Definition) *fusee.Engine {
		config := newConfig()
		config.Dir, config.Workflows, config.Settings, settings["wait"] = url, workflows, settings, "ready"
		return open(t, config)
	}
	join(map[string]any{"fleet": "leaves"}, leaf.Define(func(_ *fusee.Context, amount int) (int, error) { return amount + 1, nil }))
	join(map[string]any{"fleet": "tops"}, top.Define(func(ctx *fusee.Context, number int) (string, error) {
		child := middle.StartChild(ctx, "middle", number)
		if err := factor.SendToChild(ctx, child, 10); err != nil {
			return "", err
		}
		return fmt.Sprint(must(child.Get()), must(leaf.Child(ctx, "leaf", number))), nil
	}))
	ctx, client := t.Context(), join(map[string]any{})

	eventually(t, func() bool { // Until the fleet in Python has joined, nobody knows its workflows.
		return !errors.Is(errorOf(middle.Start(ctx, client, "direct", 1)), fusee.ErrUnknownWorkflow)
	})
	direct := middle.Get(client, "direct")
	ok(t, factor.Send(ctx, direct, 3))
	equal(t, must(direct.Result(ctx)), 6)
	returns(t, must(top.Start(ctx, client, "top", 4)), "50 5")

	describe := fusee.RemoteStep[string, map[string]string]{Pool: "shared", Name: "describe"}
	steps := []fusee.StepDefinition{describe.Define(func(_ context.Context, name string) (map[string]string, error) {
		return map[string]string{"name": name}, nil
	})}
	ok(t, client.Serve(ctx, fusee.ServeConfig{Pools: []string{"shared"}, Steps: steps}))
	returns(t, must(catalogue.Start(ctx, client, "tea", "tea")), "{'name': 'tea'}")
}
