// begin quickstart/program

package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"fusee.invalid/fusee"
)

func charge(_ context.Context, cents int) (string, error) {
	fmt.Println("charging", cents)
	return "payment-1", nil
}

func ship(_ context.Context, payment string) (string, error) {
	return "shipped, paid by " + payment, nil
}

const Checkout = fusee.Workflow[int, string]("checkout")

// begin replay/workflow
func checkout(ctx *fusee.Context, cents int) (string, error) {
	payment, err := fusee.Step(ctx, "charge", charge, cents)
	if err != nil {
		return "", err
	}
	if err := ctx.Sleep("cool-off", 5*time.Second); err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", ship, payment)
}

// end replay/workflow

func main() {
	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{
		Dir:       "data",
		Workflows: []fusee.Definition{Checkout.Define(checkout)},
		Codec:     fusee.StandardCodec(),
	})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	once := fusee.StartOptions{RequestID: "click-1"}
	result, err := Checkout.Run(ctx, engine, "order-1", 990, once)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(result)
}

// end quickstart/program
