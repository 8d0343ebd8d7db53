// begin replicas/program

package main

import (
	"context"
	"fmt"
	"log"
	"os/signal"
	"syscall"

	"fusee.invalid/fusee"
)

const (
	Checkout = fusee.Workflow[fusee.None, string]("checkout")
	Approved = fusee.Signal[bool]("approved")
)

func charge(_ context.Context, cents int) (string, error) {
	fmt.Println("charging", cents)
	return "payment-1", nil
}

func checkout(ctx *fusee.Context, _ fusee.None) (string, error) {
	payment, err := fusee.Step(ctx, "charge", charge, 990)
	if err != nil {
		return "", err
	}
	isApproved, err := Approved.Wait(ctx, fusee.Forever)
	if !isApproved {
		return "rejected", err
	}
	return payment, nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	engine, err := fusee.Open(ctx, fusee.Config{
		Workflows: []fusee.Definition{Checkout.Define(checkout)},
		Codec:     fusee.StandardCodec(),
	})
	if err != nil {
		log.Fatal(err)
	}
	select { // A real application serves its requests here.
	case <-ctx.Done():
	case <-engine.Done():
	}
	if err := engine.Close(); err != nil {
		log.Fatal(err)
	}
}

// end replicas/program
