package fuseetest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// The examples stand in a test of an application with these declarations.
var (
	t      *testing.T
	config fusee.Config
)

const Checkout = fusee.Workflow[int, string]("checkout")

// This is the body of a test. The stub fails, and the delays between its attempts take no time.
func Example() {
	engine := fuseetest.Open(t, config)
	fuseetest.Stub(engine, "charge", func(context.Context, int) (string, error) {
		return "", errors.New("the bank does not answer")
	})
	if _, err := Checkout.Run(t.Context(), engine, "order-7", 990); !errors.Is(err, fusee.ErrRetriesExhausted) {
		t.Errorf("got %v after the calls %v", err, fuseetest.Calls[int](engine, "charge"))
	}
}

func ExampleSeeds() {
	fuseetest.Seeds(t, config, 10, fuseetest.Faults{Crash: 0.2}, func(t *testing.T, engine *fuseetest.Engine) {
		_, err := Checkout.Run(t.Context(), engine, "order-7", 990)
		if charges := fuseetest.Effects[int](engine, "charge"); err != nil || len(charges) != 1 {
			t.Errorf("got %v after the charges %v", err, charges)
		}
	})
}

func ExampleReplay() {
	// Write this folder with: fusee export testdata/journals --dir data
	fuseetest.Replay(t, config, "testdata/journals")
}

func ExampleStepContext() {
	charge := func(ctx context.Context, cents int) (string, error) {
		return fmt.Sprintf("paid %d as %s", cents, fusee.Key(ctx)), nil
	}
	fmt.Println(charge(fuseetest.StepContext(context.Background(), "key-1"), 990))
	// Output: paid 990 as key-1 <nil>
}
