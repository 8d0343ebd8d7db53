package manual

import (
	"context"
	"time"

	"fusee.invalid/fusee"
)

// begin changing-code/before
const OrderFlow = fusee.Workflow[string, string]("order")

func order1(ctx *fusee.Context, item string) (string, error) {
	if _, err := fusee.Step(ctx, "charge", charge, 990); err != nil {
		return "", err
	}
	if err := ctx.Sleep("cool-off", 24*time.Hour); err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", ship, item)
}

// end changing-code/before

// begin changing-code/patch
func patched(ctx *fusee.Context, item string) (string, error) {
	if _, err := fusee.Step(ctx, "charge", charge, 990); err != nil {
		return "", err
	}
	if ctx.Patched("receipt") {
		if _, err := fusee.Step(ctx, "notify", notify, "paid"); err != nil {
			return "", err
		}
	}
	if err := ctx.Sleep("cool-off", 24*time.Hour); err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", ship, item)
}

// end changing-code/patch

func retired(ctx *fusee.Context, item string) (string, error) {
	if _, err := fusee.Step(ctx, "charge", charge, 990); err != nil {
		return "", err
	}
	// begin changing-code/retire
	ctx.PatchRetired("receipt")
	if _, err := fusee.Step(ctx, "notify", notify, "paid"); err != nil {
		return "", err
	}
	// end changing-code/retire
	if err := ctx.Sleep("cool-off", 24*time.Hour); err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", ship, item)
}

// begin changing-code/version
func order2(ctx *fusee.Context, item string) (string, error) {
	receipt, err := fusee.Step(ctx, "ship", ship, item)
	if err != nil {
		return "", err
	}
	_, err = fusee.Step(ctx, "charge", charge, 990)
	return receipt, err
}

func openWithVersions(ctx context.Context, dir string) (*fusee.Engine, error) {
	workflows := []fusee.Definition{
		OrderFlow.Define(order1),
		OrderFlow.Define(order2, fusee.WorkflowOptions{Version: "2"}),
	}
	return fusee.Open(ctx, fusee.Config{Dir: dir, Workflows: workflows, DeployCheck: true})
}

// end changing-code/version

func renamed(ctx *fusee.Context, item string) (string, error) {
	// begin changing-code/rename
	_, err := fusee.Step(ctx, "charge", chargeCard, 990)
	// end changing-code/rename
	if err != nil {
		return "", err
	}
	if err := ctx.Sleep("cool-off", 24*time.Hour); err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", ship, item)
}
