package bench

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
)

var orderIDs atomic.Int64

// An Order has about 1 KB of JSON for every ten lines. Left counts the steps that its run has left.
// Coupon is always null, because real values have nulls, and those can cost a decoder more.
type Order struct {
	ID     string  `json:"id"`
	Coupon *string `json:"coupon"`
	Note   string  `json:"note"`
	Left   int     `json:"left"`
	Lines  []Line  `json:"lines"`
}

// A Line is one product of an order.
type Line struct {
	SKU      string  `json:"sku"`
	Title    string  `json:"title"`
	Quantity int     `json:"quantity"`
	Price    float64 `json:"price"`
}

// A Size is the input of a run that passes an order from step to step.
type Size struct{ Steps, Lines int }

// Advance is the step function for orders. No two results are equal, so that no cache can serve them.
func Advance(ctx context.Context, order Order) (_ Order, err error) {
	order.ID = fmt.Sprint("order-", orderIDs.Add(1))
	order.Left, err = CountDown(ctx, order.Left)
	return order, err
}

// PassOrder passes a new order through an engine's steps, and returns their number.
func PassOrder(size Size, step func(Order) (Order, error)) (steps int, err error) {
	order := Order{ID: "order-7", Note: strings.Repeat("n", 12*size.Lines), Left: size.Steps}
	for number := range size.Lines {
		order.Lines = append(order.Lines, Line{fmt.Sprint("SKU-", 100000+number), "A product with a fair name", number, 9.95})
	}
	for ; order.Left > 0 && err == nil; steps++ {
		order, err = step(order)
	}
	if len(order.Lines) != size.Lines || order.Coupon != nil {
		return 0, err // The trial then fails, whereas an engine might retry an error.
	}
	return steps, err
}

// Orders returns a method like Burst, whose runs pass an order of args[2] lines.
func Orders(run func(id string, size Size) (int, error)) func(args []int) any {
	return func(args []int) any {
		return Run(func(id string, steps int) (int, error) { return run(id, Size{steps, args[2]}) }).Burst(args)
	}
}
