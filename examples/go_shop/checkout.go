package main

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"time"

	"fusee.invalid/fusee"
)

// The prices are in euro cents.
var prices = map[string]int{
	"tea-assam-250g":    990,
	"tea-gyokuro-100g":  2450,
	"tea-rooibos-250g":  720,
	"tea-sencha-200g":   1380,
	"pot-cast-iron-1l":  6400,
	"pot-glass-600ml":   2990,
	"cup-double-wall-2": 1800,
	"strainer-fine":     650,
}

var rates = map[string]float64{"EUR": 1, "CHF": 0.94, "GBP": 0.86, "SEK": 11.2, "USD": 1.09}

// An Order is what a customer sends.
type Order struct {
	ID       string `json:"id"`
	SKU      string `json:"sku"`
	Quantity int    `json:"qty"`
	Currency string `json:"currency"`
}

// A Receipt has the payment service's IDs for the charge, and for its capture or refund.
type Receipt struct {
	Charge     string `json:"charge"`
	Settlement string `json:"settlement"`
	Shipped    bool   `json:"shipped"`
}

const (
	Checkout = fusee.Workflow[Order, Receipt]("checkout")
	Review   = fusee.Signal[bool]("review")
)

// The payment service sometimes fails. A retry is safe, because it repeats the key.
var retried = fusee.StepOptions{
	Retry:   &fusee.Retry{Attempts: 8, Initial: 20 * time.Millisecond, Max: 300 * time.Millisecond},
	Timeout: 5 * time.Second,
}

// A Shop has the services that the workflow's steps call.
type Shop struct{ Payments Payments }

// Checkout charges an order. It then ships it if a reviewer approves in time, or else refunds it.
func (s Shop) Checkout(ctx *fusee.Context, order Order) (Receipt, error) {
	var receipt Receipt
	payment, err := fusee.Step(ctx, "price", price, order, fusee.StepOptions{ReadOnly: true})
	if err != nil {
		return receipt, err
	}
	// A cancellation must not leave an order charged, so it leads to a refund from here on.
	err = ctx.Shield(func() (err error) {
		receipt.Charge, err = fusee.Step(ctx, "charge", s.Payments.Charge, payment, retried)
		return err
	})
	if receipt.Charge == "" {
		return receipt, err
	}
	if err == nil {
		receipt.Shipped, err = isApproved(ctx)
	}
	name, settle := "refund", s.Payments.Refund
	if receipt.Shipped {
		name, settle = "ship", s.Payments.Capture
	}
	settleErr := ctx.Shield(func() (err error) {
		receipt.Settlement, err = fusee.Step(ctx, name, settle, Settlement{order.ID, receipt.Charge}, retried)
		return err
	})
	if settleErr != nil {
		return receipt, settleErr
	}
	return receipt, err
}

// isApproved waits for a review. A real shop would wait for days, with the run parked on disk.
func isApproved(ctx *fusee.Context) (bool, error) {
	agrees, err := Review.Wait(ctx, time.Second)
	if errors.Is(err, fusee.ErrTimeout) {
		return false, nil
	}
	return agrees, err
}

// price is a step because exchange rates move, so that two quotes for one order differ.
func price(_ context.Context, order Order) (Payment, error) {
	rate := rates[order.Currency] * (0.98 + 0.04*rand.Float64())
	cents := math.Round(float64(prices[order.SKU]*order.Quantity) * rate)
	return Payment{order.ID, int64(cents), order.Currency}, nil
}
