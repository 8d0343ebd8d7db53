package manual

import (
	"context"
	"slices"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// begin testing/stub
func configOf(workflows ...fusee.Definition) fusee.Config {
	return fusee.Config{Workflows: workflows, Codec: fusee.StandardCodec()}
}

func fakeCharge(context.Context, int) (string, error) { return "payment-1", nil }

func TestAnOrderIsChargedAndShipped(t *testing.T) {
	engine := fuseetest.Open(t, configOf(Checkout.Define(checkout)))
	fuseetest.Stub(engine, "charge", fakeCharge)

	result, err := Checkout.Run(t.Context(), engine, "order-1", Order{"tea", 990})
	if result != "shipped tea" {
		t.Fatalf("got %q, %v", result, err)
	}
	if calls := fuseetest.Calls[int](engine, "charge"); !slices.Equal(calls, []int{990}) {
		t.Errorf("got the charges %v", calls)
	}
}

// end testing/stub

// begin testing/time
func TestAnExpenseExpires(t *testing.T) {
	engine := fuseetest.Open(t, configOf(Expense.Define(expense)))
	run, err := Expense.Start(t.Context(), engine, "expense-1", fusee.None{})
	if err != nil {
		t.Fatal(err)
	}
	engine.Skip(4 * 24 * time.Hour)
	if result, err := run.Result(t.Context()); result != "expired" {
		t.Errorf("got %q, %v", result, err)
	}
}

// end testing/time

// begin testing/crash
func TestARentalIsRefundedAfterACrash(t *testing.T) {
	engine := fuseetest.Open(t, configOf(Rental.Define(rental)))
	fuseetest.Stub(engine, "refund", func(context.Context, string) (fusee.None, error) {
		return fusee.None{}, nil
	})
	run, err := Rental.Start(t.Context(), engine, "rental-1", 990)
	if err != nil {
		t.Fatal(err)
	}
	engine.Skip(24 * time.Hour)
	engine.Crash()
	if err := run.Cancel(t.Context(), "plans changed"); err != nil {
		t.Fatal(err)
	}
	engine.Skip(time.Minute)
	if refunds := fuseetest.Effects[string](engine, "refund"); len(refunds) != 1 {
		t.Errorf("got the refunds %v", refunds)
	}
}

// end testing/crash

// begin testing/seeds
func TestAnOrderIsChargedOnce(t *testing.T) {
	config, faults := configOf(Checkout.Define(checkout)), fuseetest.Faults{Crash: 0.2}
	fuseetest.Seeds(t, config, 10, faults, func(t *testing.T, engine *fuseetest.Engine) {
		fuseetest.Stub(engine, "charge", fakeCharge)
		if _, err := Checkout.Run(t.Context(), engine, "order-1", Order{"tea", 990}); err != nil {
			t.Fatal(err)
		}
		if charges := fuseetest.Effects[int](engine, "charge"); len(charges) != 1 {
			t.Errorf("got the charges %v", charges)
		}
	})
}

// end testing/seeds

func replay(t *testing.T, journals string) {
	// begin testing/replay
	fuseetest.Replay(t, configOf(Checkout.Define(checkout)), journals)
	// end testing/replay
}
