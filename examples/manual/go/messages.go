package manual

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fusee.invalid/fusee"
)

const (
	Expense  = fusee.Workflow[fusee.None, string]("expense")
	Batch    = fusee.Workflow[fusee.None, []string]("batch")
	Delivery = fusee.Workflow[fusee.None, fusee.None]("delivery")
	Cart     = fusee.Workflow[fusee.None, []string]("cart")
	Signup   = fusee.Workflow[fusee.None, bool]("signup")
)

// begin messages/wait
const Approved = fusee.Signal[bool]("approved")

func expense(ctx *fusee.Context, _ fusee.None) (string, error) {
	isApproved, err := Approved.Wait(ctx, 3*24*time.Hour)
	switch {
	case errors.Is(err, fusee.ErrTimeout):
		return "expired", nil
	case err != nil:
		return "", err
	case isApproved:
		return "paid", nil
	}
	return "rejected", nil
}

// end messages/wait

func approve(ctx context.Context, client *fusee.Client) error {
	// begin messages/send
	run := Expense.Get(client, "expense-1")
	err := Approved.Send(ctx, run, true, fusee.SignalOptions{ID: "click-1"})
	// end messages/send
	return err
}

// begin messages/handler
const Added = fusee.Signal[string]("added")

func batch(ctx *fusee.Context, _ fusee.None) ([]string, error) {
	var items []string
	Added.Handle(ctx, func(_ *fusee.Context, item string) error {
		items = append(items, item)
		return nil
	})
	err := ctx.Condition(func() bool { return len(items) >= 3 }, fusee.Forever)
	return items, err
}

// end messages/handler

func addToBatch(ctx context.Context, client *fusee.Client, item string) error {
	// begin messages/with-start
	_, err := fusee.SignalWithStart(ctx, client, Batch, "batch-1", fusee.None{}, Added, item,
		fusee.StartOptions{Reuse: fusee.ReuseAllow})
	// end messages/with-start
	return err
}

// begin messages/query
const Stage = fusee.Query[fusee.None, string]("stage")

func delivery(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
	current := "on its way"
	Stage.Handle(ctx, func(fusee.None) (string, error) { return current, nil })
	err := ctx.Sleep("transit", 48*time.Hour)
	if err == nil {
		current = "delivered"
	}
	return fusee.None{}, err
}

func track(ctx context.Context, client *fusee.Client) (string, error) {
	return Stage.Call(ctx, Delivery.Get(client, "delivery-1"), fusee.None{})
}

// end messages/query

// begin messages/update
const AddItem = fusee.Update[string, int]("addItem")

func cart(ctx *fusee.Context, _ fusee.None) ([]string, error) {
	var items []string
	add := func(ctx *fusee.Context, item string) (int, error) {
		if _, err := fusee.Step(ctx, "reserve", reserve, item); err != nil {
			return 0, err
		}
		items = append(items, item)
		return len(items), nil
	}
	validate := func(item string) error {
		if item == "" {
			return errors.New("name an item")
		}
		return nil
	}
	AddItem.Handle(ctx, add, validate)
	if err := ctx.Sleep("shopping", time.Hour); err != nil {
		return nil, err
	}
	err := ctx.Condition(ctx.HandlersDone, fusee.Forever)
	return items, err
}

func addToCart(ctx context.Context, client *fusee.Client, item string) (string, error) {
	count, err := AddItem.Call(ctx, Cart.Get(client, "cart-1"), item)
	if errors.Is(err, fusee.ErrUpdateRejected) {
		return "rejected", nil
	}
	return fmt.Sprint(count, " in the cart"), err
}

// end messages/update

// begin messages/token
func ask(ctx context.Context, completion fusee.Completion) error {
	_, err := notify(ctx, "https://shop.example/confirm/"+completion.Token)
	return err
}

func signup(ctx *fusee.Context, _ fusee.None) (bool, error) {
	options := fusee.CompletionOptions{Timeout: 3 * 24 * time.Hour}
	return fusee.AwaitCompletion[bool](ctx, "confirmation", ask, options)
}

func confirm(ctx context.Context, client *fusee.Client, token string) error {
	return client.Complete(ctx, token, true)
}

// end messages/token
