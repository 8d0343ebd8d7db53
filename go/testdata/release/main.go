// This program runs on the SDK and the host of a release, and leaves four open runs in a directory.
// tests/compat/record_sdk_runs.py stores them.
package main

import (
	"context"
	"os"
	"time"

	"fusee.invalid/fusee"
)

const Script = fusee.Workflow[int, string]("script")

type approval struct {
	By   string `json:"by"`
	Note string `json:"note,omitempty"`
}

func script(ctx *fusee.Context, _ int) (string, error) {
	pay := func(to string) {
		must(fusee.Step(ctx, "pay", func(context.Context, int) (string, error) { return "old " + to, nil }, 5))
	}
	approve := fusee.Signal[approval]("approve")
	switch ctx.Info().ID {
	case "held":
		for _, to := range []string{"a", "b"} {
			pay(to)
		}
	case "open":
		pay("a")
	case "values":
		_, _ = fusee.Step(ctx, "refused", echo, map[string]any{"tags": []string{"a"}})
		must(fusee.Step(ctx, "nil", echo, nil))
	case "stale":
		must(fusee.Signal[fusee.None]("go").Wait(ctx, fusee.Forever))
		_, _ = approve.Wait(ctx, time.Millisecond)
	}
	ctx.SetStatus("waiting")
	return must(approve.Wait(ctx, fusee.Forever)).By, nil
}

func echo(_ context.Context, value map[string]any) (map[string]any, error) { return value, nil }

func main() {
	ctx := context.Background()
	engine := must(fusee.Open(ctx, fusee.Config{Dir: os.Args[1], Workflows: []fusee.Definition{Script.Define(script)}}))
	for _, id := range []string{"held", "open", "stale", "values"} {
		run := must(Script.Start(ctx, engine, id, 0))
		if id == "stale" {
			must(0, fusee.Signal[map[string]string]("approve").Send(ctx, run, map[string]string{"by": "stale", "via": "web"}))
			must(0, fusee.Signal[fusee.None]("go").Send(ctx, run, fusee.None{}))
		}
		for info := must(run.Describe(ctx)); info.Held == "" && info.StatusText == ""; info = must(run.Describe(ctx)) {
			time.Sleep(10 * time.Millisecond)
		}
	}
	must(0, engine.Close())
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
