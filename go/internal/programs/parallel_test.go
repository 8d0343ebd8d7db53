package programs

import (
	"errors"
	"time"

	"fusee.invalid/fusee"
)

// A comparison asks all shops at once.
const Comparison = fusee.Workflow[[]string, []string]("comparison")

func comparison(ctx *fusee.Context, shops []string) ([]string, error) {
	var offers []*fusee.Future[string]
	for _, shop := range shops {
		offers = append(offers, fusee.StartStep(ctx, "offer", service, shop))
	}
	return fusee.All(ctx, offers...)
}

var _ = program("fan-out", func(t test) {
	returns(t, start(t, Comparison, []string{"a", "b", "c"}), []string{"offer(a)", "offer(b)", "offer(c)"})
}, Comparison.Define(comparison))

// A batch works on two items at a time, and begins the next when one ends.
const Batch = fusee.Workflow[[]string, []string]("batch")

func batch(ctx *fusee.Context, files []string) ([]string, error) {
	return fusee.Map(ctx, files, 2, func(ctx *fusee.Context, file string) (string, error) {
		text, err := fusee.Step(ctx, "read", service, file)
		if err != nil {
			return "", err
		}
		return fusee.Step(ctx, "index", service, text)
	})
}

var _ = program("sliding window", func(t test) {
	returns(t, start(t, Batch, []string{"a", "b", "c"}), []string{"index(read(a))", "index(read(b))", "index(read(c))"})
}, Batch.Define(batch))

// A broadcast lets every step end, and counts those that fail.
const Broadcast = fusee.Workflow[[]string, int]("broadcast")

func broadcast(ctx *fusee.Context, phones []string) (failures int, _ error) {
	var texts []*fusee.Future[string]
	for _, phone := range phones {
		texts = append(texts, fusee.StartStep(ctx, "text", service, phone))
	}
	for _, text := range texts {
		if _, err := text.Get(); errors.Is(err, ErrUnavailable) {
			failures++
		} else if err != nil {
			return 0, err
		}
	}
	return failures, nil
}

var _ = program("all settled", func(t test) {
	returns(t, start(t, Broadcast, []string{"unavailable", "1", "unavailable"}), 2)
}, Broadcast.Define(broadcast))

// A stock check needs all its answers, and reports the first error if several steps have failed.
const StockCheck = fusee.Workflow[[]string, string]("stock-check")

func stockCheck(ctx *fusee.Context, items []string) (string, error) {
	first, second := fusee.StartStep(ctx, "stock", service, items[0]), fusee.StartStep(ctx, "stock", service, items[1])
	if _, err := fusee.Step(ctx, "address", slowService, "home"); err != nil {
		return "", err
	}
	_, err := fusee.All(ctx, first, second)
	if errors.Is(err, ErrUnavailable) {
		return "back order", nil
	}
	return "in stock", err
}

var _ = program("several failures", func(t test) {
	returns(t, start(t, StockCheck, []string{"unavailable", "unavailable"}), "back order")
}, StockCheck.Define(stockCheck))

// A transfer has two steps in parallel, and fails with the first error that it meets.
const Transfer = fusee.Workflow[string, string]("transfer")

func transfer(ctx *fusee.Context, account string) (string, error) {
	fraud := fusee.StartStep(ctx, "fraud", service, account)
	if _, err := fusee.Step(ctx, "balance", slowService, account); err != nil {
		return "", err
	}
	return fraud.Get()
}

var _ = program("early return", func(t test) {
	fails(t, start(t, Transfer, "unavailable"), ErrUnavailable)
}, Transfer.Define(transfer))

// A download takes the mirror that answers first, and cancels the other.
const Download = fusee.Workflow[string, string]("download")

func download(ctx *fusee.Context, file string) (string, error) {
	mirrors := []*fusee.Future[string]{
		fusee.StartStep(ctx, "far", slowService, file), fusee.StartStep(ctx, "near", service, file),
	}
	winner, err := fusee.Race(ctx, mirrors[0], mirrors[1])
	if err != nil {
		return "", err
	}
	return mirrors[winner].Get()
}

var _ = program("pick first", func(t test) {
	returns(t, start(t, Download, "a.zip"), "near(a.zip)")
}, Download.Define(download))

// A report has a deadline for several steps together.
const Report = fusee.Workflow[string, string]("report")

func report(ctx *fusee.Context, month string) (string, error) {
	work := fusee.Go(ctx, func(ctx *fusee.Context) (string, error) {
		figures, err := fusee.Step(ctx, "collect", slowService, month)
		if err != nil {
			return "", err
		}
		return fusee.Step(ctx, "render", service, figures)
	})
	if winner, err := fusee.Race(ctx, work, ctx.StartSleep("deadline", time.Minute)); err != nil || winner == 1 {
		return "too late", err
	}
	return work.Get()
}

var _ = program("race with a timer", func(t test) {
	returns(t, start(t, Report, "may"), "too late")
}, Report.Define(report))

// An order apologises if it takes long, and leaves that timer behind if it does not.
const SlowOrder = fusee.Workflow[string, string]("slow-order")

func slowOrder(ctx *fusee.Context, item string) (string, error) {
	order := fusee.StartStep(ctx, "process", service, item)
	apology := fusee.Go(ctx, func(ctx *fusee.Context) (string, error) {
		if err := ctx.Sleep("patience", time.Hour); err != nil {
			return "", err
		}
		return fusee.Step(ctx, "apologise", service, item)
	})
	if _, err := fusee.First(ctx, order, apology); err != nil {
		return "", err
	}
	return order.Get()
}

var _ = program("first with a timer", func(t test) {
	returns(t, start(t, SlowOrder, "tea"), "process(tea)")
	t.performed("apologise")
}, SlowOrder.Define(slowOrder))

// A crawl shares a limit with all other runs.
const Crawl = fusee.Workflow[[]string, []string]("crawl")

func crawl(ctx *fusee.Context, pages []string) ([]string, error) {
	polite := fusee.StepOptions{Limits: []fusee.Limit{{Name: "site", Size: 1, Per: time.Minute}}}
	return fusee.Map(ctx, pages, fusee.Unlimited, func(ctx *fusee.Context, page string) (string, error) {
		return fusee.Step(ctx, "fetch", service, page, polite)
	})
}

var _ = program("rate limit", func(t test) {
	began := t.Skip(0)
	returns(t, start(t, Crawl, []string{"a", "b", "c"}), []string{"fetch(a)", "fetch(b)", "fetch(c)"})
	t.equal(t.Skip(0).Sub(began) >= 2*time.Minute, true)
}, Crawl.Define(crawl))
