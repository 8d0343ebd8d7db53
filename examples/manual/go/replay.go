package manual

import (
	"fmt"
	"time"

	"fusee.invalid/fusee"
)

const (
	Offer     = fusee.Workflow[string, string]("offer")
	FreeTrial = fusee.Workflow[fusee.None, fusee.None]("free_trial")
)

// begin replay/recorded-values
func offer(ctx *fusee.Context, item string) (string, error) {
	code := ctx.UUID()       // not uuid.New()
	year := ctx.Now().Year() // not time.Now()

	cents, err := fusee.Step(ctx, "price", price, item) // not a query or a request
	if err != nil {
		return "", err
	}
	if ctx.Random() < 0.5 { // not rand.Float64()
		cents -= 50
	}
	text := fmt.Sprintf("offer %d/%s: %d", year, code, cents)
	_, err = fusee.Step(ctx, "notify", notify, text)
	return text, err
}

// end replay/recorded-values

// begin replay/log
func freeTrial(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
	ctx.Logger().Info("the trial has begun")
	return fusee.None{}, ctx.Sleep("trial", 14*24*time.Hour)
}

// end replay/log
