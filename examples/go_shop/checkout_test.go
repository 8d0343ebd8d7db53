package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

func TestACancelledOrderIsRefunded(t *testing.T) {
	workflows := []fusee.Definition{Checkout.Define(Shop{}.Checkout)}
	engine := fuseetest.Open(t, fusee.Config{Codec: fusee.StandardCodec(), Workflows: workflows})
	fuseetest.Stub(engine, "charge", func(ctx context.Context, _ Payment) (string, error) {
		return "charge-1", fuseetest.Sleep(ctx, time.Second)
	})
	fuseetest.Stub(engine, "refund", func(context.Context, Settlement) (string, error) {
		return "refund-1", nil
	})
	for earlier, id := range []string{"during-the-charge", "during-the-review"} {
		run, err := Checkout.Start(t.Context(), engine, id, Order{id, "strainer-fine", 1, "EUR"})
		if err != nil {
			t.Fatal(err)
		}
		engine.Skip(time.Second/2 + time.Duration(earlier)*time.Second)
		if err := run.Cancel(t.Context(), "the customer has asked"); err != nil {
			t.Fatal(err)
		}
		_, err = run.Result(t.Context())
		refunds := fuseetest.Effects[Settlement](engine, "refund")
		if !errors.Is(err, fusee.ErrWorkflowCancelled) || len(refunds) != earlier+1 {
			t.Fatalf("%s: got the error %v and the refunds %v", id, err, refunds)
		}
	}
}
