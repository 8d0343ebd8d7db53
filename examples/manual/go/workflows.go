package manual

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fusee.invalid/fusee"
)

const Greet = fusee.Workflow[fusee.None, string]("greet")

// begin workflows/define
type Order struct {
	Item  string `json:"item"`
	Cents int    `json:"cents"`
}

// Each workflow has a constant with its name and its types. Most later examples leave it out.
const Checkout = fusee.Workflow[Order, string]("checkout")

func checkout(ctx *fusee.Context, order Order) (string, error) {
	if _, err := fusee.Step(ctx, "charge", charge, order.Cents); err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", ship, order.Item)
}

// end workflows/define

// begin workflows/start
func start(ctx context.Context, dir string) (string, error) {
	engine, err := fusee.Open(ctx, fusee.Config{
		Dir:       dir,
		Workflows: []fusee.Definition{Checkout.Define(checkout)},
		Codec:     fusee.StandardCodec(),
	})
	if err != nil {
		return "", err
	}
	defer engine.Close()

	client := engine.Client // Share it with the rest of your program.
	run, err := Checkout.Start(ctx, client, "order-1", Order{"tea", 990})
	if err != nil {
		return "", err
	}
	return run.Result(ctx)
}

// end workflows/start

// begin workflows/once
func placeOrder(ctx context.Context, client *fusee.Client, orderID string, order Order) error {
	_, err := Checkout.Start(ctx, client, orderID, order, fusee.StartOptions{RequestID: orderID})
	return err
}

// end workflows/once

// begin workflows/result
func outcome(ctx context.Context, client *fusee.Client, orderID string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	result, err := Checkout.Get(client, orderID).Result(ctx)
	switch {
	case errors.Is(err, fusee.ErrWorkflowFailed), errors.Is(err, fusee.ErrWorkflowTimedOut):
		return "failed", nil // This case is first, because it wraps the run's own error.
	case errors.Is(err, fusee.ErrWorkflowCancelled), errors.Is(err, fusee.ErrWorkflowTerminated):
		return "stopped", nil
	case errors.Is(err, context.DeadlineExceeded):
		return "in progress", nil
	case errors.Is(err, fusee.ErrRunNotFound):
		return "unknown", nil
	}
	return result, err
}

// end workflows/result

// begin workflows/find
func orderFor(ctx context.Context, client *fusee.Client, name, orderID string, order Order) error {
	options := fusee.StartOptions{Search: fusee.Search{"Customer": name}}
	_, err := Checkout.Start(ctx, client, orderID, order, options)
	return err
}

func ordersOf(ctx context.Context, client *fusee.Client, name string) ([]string, error) {
	var ids []string
	match := fusee.Search{"Customer": name}
	for row, err := range client.ListMatching(ctx, "workflow = 'checkout'", match) {
		if err != nil {
			return nil, err
		}
		ids = append(ids, row.ID)
	}
	return ids, nil
}

// end workflows/find

// begin workflows/continue
const Subscription = fusee.Workflow[int, fusee.None]("subscription")

func subscription(ctx *fusee.Context, cents int) (fusee.None, error) {
	for range 12 {
		if _, err := fusee.Step(ctx, "charge", charge, cents); err != nil {
			return fusee.None{}, err
		}
		if err := ctx.Sleep("month", 30*24*time.Hour); err != nil {
			return fusee.None{}, err
		}
	}
	return Subscription.ContinueAsNew(ctx, cents+100)
}

// end workflows/continue

// begin workflows/context
type tenantKey struct{}

type Tenants struct{}

func (Tenants) Inject(ctx context.Context) map[string]string {
	tenant, _ := ctx.Value(tenantKey{}).(string)
	return map[string]string{"tenant": tenant}
}

func (Tenants) Extract(ctx context.Context, headers map[string]string) context.Context {
	return context.WithValue(ctx, tenantKey{}, headers["tenant"])
}

func greet(ctx *fusee.Context, _ fusee.None) (string, error) {
	return fusee.Step(ctx, "greet", func(ctx context.Context, _ fusee.None) (string, error) {
		return fmt.Sprint("hello, ", ctx.Value(tenantKey{})), nil
	}, fusee.None{})
}

func greetTenant(ctx context.Context) (string, error) {
	engine, err := fusee.Open(ctx, fusee.Config{
		Dir:               ":memory:",
		Workflows:         []fusee.Definition{Greet.Define(greet)},
		ContextPropagator: Tenants{},
	})
	if err != nil {
		return "", err
	}
	defer engine.Close()
	ctx = context.WithValue(ctx, tenantKey{}, "acme")
	return Greet.Run(ctx, engine, "greeting-1", fusee.None{}) // hello, acme
}

// end workflows/context
