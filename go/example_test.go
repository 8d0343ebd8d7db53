package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"fusee.invalid/fusee"
)

func Example() {
	const Checkout = fusee.Workflow[int, string]("checkout")
	charge := func(ctx context.Context, cents int) (string, error) {
		return fmt.Sprintf("paid %d as %s", cents, fusee.Key(ctx)), nil
	}
	checkout := Checkout.Define(func(ctx *fusee.Context, cents int) (string, error) {
		return fusee.Step(ctx, "charge", charge, cents, fusee.Attempts(5))
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{checkout}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Checkout.Run(ctx, engine, "order-7", 990))
	// Output: paid 990 as order-7/1/1 <nil>
}

// A service takes its settings from fusee.toml, and runs until it gets SIGTERM or its host dies.
func ExampleOpen() {
	var workflows []fusee.Definition // Every version that an open run needs.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	engine, err := fusee.Open(ctx, fusee.Config{Workflows: workflows, Codec: fusee.StandardCodec()})
	if err != nil {
		log.Fatal(err)
	}
	select {
	case <-ctx.Done():
	case <-engine.Done():
	}
	if err := engine.Close(); err != nil {
		log.Fatal(err)
	}
}

func ExampleConnect() {
	const Checkout = fusee.Workflow[int, string]("checkout")
	client, err := fusee.Connect(fusee.ClientConfig{URLs: []string{"http://127.0.0.1:7118"}, Token: os.Getenv("API_TOKEN")})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(Checkout.Run(context.Background(), client, "order-7", 990))
}

func ExampleWork() {
	double := fusee.RemoteStep[int, int]{Pool: "maths", Name: "double"} // A workflow calls double.Call(ctx, 21).
	step := double.Define(func(_ context.Context, n int) (int, error) { return 2 * n, nil })
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	config := fusee.WorkerConfig{URLs: []string{"http://127.0.0.1:7118"}, Steps: []fusee.StepDefinition{step}}
	if err := fusee.Work(ctx, config); err != nil {
		log.Fatal(err)
	}
}

// A repeated start with the same request ID returns the first run.
func ExampleWorkflow() {
	const Greet = fusee.Workflow[string, string]("greet")
	greet := Greet.Define(func(_ *fusee.Context, name string) (string, error) { return "hello, " + name, nil })

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{greet}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	for range 2 {
		run, err := Greet.Start(ctx, engine, "greeting-1", "world", fusee.StartOptions{RequestID: "click-1"})
		if err != nil {
			log.Fatal(err)
		}
		result, err := run.Result(ctx)
		fmt.Println(run.Ordinal, result, err)
	}
	// Output:
	// 1 hello, world <nil>
	// 1 hello, world <nil>
}

// The workflow gets a recorded copy of the step's error, which errors.Is recognises.
func ExampleStep() {
	const Deposit = fusee.Workflow[int, string]("deposit")
	errOverLimit := errors.New("over the card's limit")
	authorize := func(context.Context, int) (string, error) { return "", errOverLimit }
	deposit := Deposit.Define(func(ctx *fusee.Context, cents int) (string, error) {
		code, err := fusee.Step(ctx, "authorize", authorize, cents, fusee.StepOptions{Timeout: time.Minute})
		if errors.Is(err, errOverLimit) {
			return "declined", nil
		}
		return code, err
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{deposit}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Deposit.Run(ctx, engine, "deposit-1", 90_000))
	// Output: declined <nil>
}

func ExampleRetry() {
	const Pay = fusee.Workflow[int, int]("pay")
	charge := func(ctx context.Context, cents int) (int, error) {
		attempt := fusee.AttemptOf(ctx).Number
		fmt.Println("attempt", attempt, "has the key", fusee.Key(ctx))
		if attempt == 1 {
			return 0, errors.New("the bank does not answer")
		}
		return cents, nil
	}
	pay := Pay.Define(func(ctx *fusee.Context, cents int) (int, error) {
		retry := &fusee.Retry{Attempts: 5, Initial: 10 * time.Millisecond, Max: time.Minute}
		return fusee.Step(ctx, "charge", charge, cents, fusee.StepOptions{Retry: retry})
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{pay}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Pay.Run(ctx, engine, "order-7", 990))
	// Output:
	// attempt 1 has the key order-7/1/1
	// attempt 2 has the key order-7/1/1
	// 990 <nil>
}

func ExampleMap() {
	const Quote = fusee.Workflow[[]string, []int]("quote")
	price := func(_ context.Context, item string) (int, error) { return 100 * len(item), nil }
	quote := Quote.Define(func(ctx *fusee.Context, items []string) ([]int, error) {
		return fusee.Map(ctx, items, 8, func(ctx *fusee.Context, item string) (int, error) {
			return fusee.Step(ctx, "price", price, item)
		})
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{quote}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Quote.Run(ctx, engine, "quote-1", []string{"tea", "milk"}))
	// Output: [300 400] <nil>
}

func ExampleContext_Sleep() {
	const Trial = fusee.Workflow[time.Duration, string]("trial")
	trial := Trial.Define(func(ctx *fusee.Context, length time.Duration) (string, error) {
		if err := ctx.Sleep("trial", length); err != nil {
			return "", err // The run was cancelled.
		}
		return "your trial has ended", nil
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{trial}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Trial.Run(ctx, engine, "trial-1", 50*time.Millisecond))
	// Output: your trial has ended <nil>
}

func ExampleSignal() {
	const Expense = fusee.Workflow[fusee.None, bool]("expense")
	const Approved = fusee.Signal[bool]("approved")
	expense := Expense.Define(func(ctx *fusee.Context, _ fusee.None) (bool, error) {
		return Approved.Wait(ctx, 72*time.Hour)
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{expense}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	run, err := Expense.Start(ctx, engine, "expense-1", fusee.None{})
	if err != nil {
		log.Fatal(err)
	}
	if err := Approved.Send(ctx, run, true); err != nil {
		log.Fatal(err)
	}
	fmt.Println(run.Result(ctx))
	// Output: true <nil>
}

func ExampleQuery() {
	const Delivery = fusee.Workflow[string, fusee.None]("delivery")
	const Stage = fusee.Query[fusee.None, string]("stage")
	delivery := Delivery.Define(func(ctx *fusee.Context, city string) (fusee.None, error) {
		Stage.Handle(ctx, func(fusee.None) (string, error) { return "on its way to " + city, nil })
		return fusee.None{}, ctx.Sleep("transit", 48*time.Hour)
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{delivery}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	run, err := Delivery.Start(ctx, engine, "delivery-1", "Bern")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(Stage.Call(ctx, run, fusee.None{}))
	// Output: on its way to Bern <nil>
}

func ExampleUpdate() {
	const Auction = fusee.Workflow[int, int]("auction")
	const Bid = fusee.Update[int, string]("bid")
	auction := Auction.Define(func(ctx *fusee.Context, highest int) (int, error) {
		Bid.Handle(ctx, func(_ *fusee.Context, cents int) (string, error) {
			highest = cents
			return "you lead", nil
		}, func(cents int) error {
			if cents <= highest {
				return errors.New("bid more")
			}
			return nil
		})
		err := ctx.Sleep("bidding", time.Hour)
		return highest, err
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{auction}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	run, err := Auction.Start(ctx, engine, "auction-1", 100)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(Bid.Call(ctx, run, 250))
	_, err = Bid.Call(ctx, run, 200)
	fmt.Println(errors.Is(err, fusee.ErrUpdateRejected))
	// Output:
	// you lead <nil>
	// true
}

func ExampleWorkflow_Child() {
	const Order = fusee.Workflow[string, string]("order")
	const Parcel = fusee.Workflow[string, string]("parcel")
	order := Order.Define(func(ctx *fusee.Context, item string) (string, error) {
		return Parcel.Child(ctx, ctx.Info().ID+"-parcel", item)
	})
	parcel := Parcel.Define(func(ctx *fusee.Context, item string) (string, error) {
		return item + " is in " + ctx.Info().ID, nil
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{order, parcel}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Order.Run(ctx, engine, "order-7", "tea"))
	// Output: tea is in order-7-parcel <nil>
}

// Two reports run at a time, and at most one for each customer.
func ExampleQueue() {
	const Report = fusee.Workflow[string, string]("report")
	report := Report.Define(func(_ *fusee.Context, title string) (string, error) { return title + " is ready", nil })

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{
		Dir:       ":memory:",
		Workflows: []fusee.Definition{report},
		Queues:    []fusee.Queue{{Name: "reports", Concurrency: 2, ConcurrencyPerKey: 1}},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Report.Run(ctx, engine, "report-1", "June", fusee.StartOptions{Queue: "reports", QueueKey: "acme"}))
	// Output: June is ready <nil>
}

func ExampleWorkflow_Schedule() {
	const Summary = fusee.Workflow[string, string]("summary")
	summary := Summary.Define(func(ctx *fusee.Context, region string) (string, error) {
		return fmt.Sprint("sales in ", region, " up to ", ctx.Info().Schedule.At), nil
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{summary}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	if _, err := Summary.Schedule(ctx, engine, "nightly", []fusee.Calendar{{Cron: "30 2 * * *"}}, "eu"); err != nil {
		log.Fatal(err)
	}
	info, err := engine.Schedules().Describe(ctx, "nightly")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(info.Upcoming[0].UTC().Format(time.TimeOnly))
	// Output: 02:30:00
}

func ExampleStream() {
	const Tour = fusee.Workflow[[]string, fusee.None]("tour")
	const Progress = fusee.Stream[string]("progress")
	tour := Tour.Define(func(ctx *fusee.Context, cities []string) (fusee.None, error) {
		for _, city := range cities {
			Progress.Write(ctx, "in "+city)
		}
		return fusee.None{}, nil
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{Dir: ":memory:", Workflows: []fusee.Definition{tour}})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	run, err := Tour.Start(ctx, engine, "tour-1", []string{"Bern", "Basel"})
	if err != nil {
		log.Fatal(err)
	}
	for entry, err := range Progress.Read(ctx, run, 0) {
		fmt.Println(entry.Value, err)
	}
	// Output:
	// in Bern <nil>
	// in Basel <nil>
}
