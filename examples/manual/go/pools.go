package manual

import (
	"context"

	"fusee.invalid/fusee"
)

const Publish = fusee.Workflow[string, string]("publish")

// begin steps/serve
var Encode = fusee.RemoteStep[string, string]{Pool: "heavy", Name: "encode"}

func encode(_ context.Context, film string) (string, error) {
	return film + ".mp4", nil
}

func publish(ctx *fusee.Context, film string) (string, error) {
	return Encode.Call(ctx, film)
}

func takeWork(ctx context.Context, engine *fusee.Engine) error {
	steps := []fusee.StepDefinition{Encode.Define(encode)}
	return engine.Serve(ctx, fusee.ServeConfig{Pools: []string{"heavy"}, Steps: steps, Slots: 4})
}

// end steps/serve
