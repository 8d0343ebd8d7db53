package manual

import (
	"context"
	"time"

	"fusee.invalid/fusee"
)

const (
	Report  = fusee.Workflow[string, fusee.None]("report")
	Restock = fusee.Workflow[string, fusee.None]("restock")
	Bill    = fusee.Workflow[int, string]("bill")
)

// begin queues/define
func report(ctx *fusee.Context, title string) (fusee.None, error) {
	return fusee.Step(ctx, "notify", notify, title)
}

func openWithQueue(ctx context.Context, dir string) (*fusee.Engine, error) {
	return fusee.Open(ctx, fusee.Config{
		Dir:       dir,
		Workflows: []fusee.Definition{Report.Define(report)},
		Queues:    []fusee.Queue{{Name: "reports", Concurrency: 2, ConcurrencyPerKey: 1}},
	})
}

// end queues/define

func enqueue(ctx context.Context, client *fusee.Client, customer, title string) error {
	// begin queues/start
	options := fusee.StartOptions{Queue: "reports", QueueKey: customer}
	_, err := Report.Start(ctx, client, "report-"+title, title, options)
	// end queues/start
	return err
}

func enqueueUrgent(ctx context.Context, client *fusee.Client) error {
	// begin queues/priority
	options := fusee.StartOptions{Queue: "reports", Priority: 5}
	_, err := Report.Start(ctx, client, "report-urgent", "urgent", options)
	// end queues/priority
	return err
}

// begin queues/change
func slowDown(ctx context.Context, client *fusee.Client) error {
	queues, reason := client.Queues(), "the database is busy"
	if err := queues.Pause(ctx, "reports", reason); err != nil {
		return err
	}
	if err := queues.Set(ctx, fusee.Queue{Name: "reports", Concurrency: 1}, reason); err != nil {
		return err
	}
	return queues.Resume(ctx, "reports", reason)
}

// end queues/change

func saveDraft(ctx context.Context, client *fusee.Client, title string) error {
	// begin queues/debounce
	options := fusee.StartOptions{Debounce: 5 * time.Second, DebounceMax: time.Minute}
	_, err := Report.Start(ctx, client, "report-draft", title, options)
	// end queues/debounce
	return err
}

// begin queues/limit
var warehouse = fusee.Limit{Name: "warehouse", Size: 3}

func restock(ctx *fusee.Context, item string) (fusee.None, error) {
	options := fusee.StepOptions{Limits: []fusee.Limit{warehouse}}
	return fusee.Step(ctx, "reserve", reserve, item, options)
}

// end queues/limit

// begin queues/rate
var bankRate = fusee.Limit{Name: "bank", Size: 60, Per: time.Minute}

func bill(ctx *fusee.Context, cents int) (string, error) {
	options := fusee.StepOptions{Limits: []fusee.Limit{bankRate}}
	return fusee.Step(ctx, "charge", charge, cents, options)
}

// end queues/rate
