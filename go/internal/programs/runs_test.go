package programs

import (
	"fmt"
	"time"

	"fusee.invalid/fusee"
)

// A wholesale order starts a checkout for each item, as a child.
const Wholesale = fusee.Workflow[[]string, []string]("wholesale")

func wholesale(ctx *fusee.Context, items []string) ([]string, error) {
	return fusee.Map(ctx, items, fusee.Unlimited, func(ctx *fusee.Context, item string) (string, error) {
		return Checkout.Child(ctx, ctx.Info().ID+"-"+item, item)
	})
}

var _ = program("children", func(t test) {
	returns(t, start(t, Wholesale, []string{"tea", "cup"}), []string{"ship(reserve(tea))", "ship(reserve(cup))"})
}, Wholesale.Define(wholesale))

// A purchase approves the expense that it has started as a child.
const Purchase = fusee.Workflow[int, string]("purchase")

func purchase(ctx *fusee.Context, cents int) (string, error) {
	child := Expense.StartChild(ctx, ctx.Info().ID+"-expense", cents)
	if err := Approve.SendToChild(ctx, child, Approval{By: "the parent"}); err != nil {
		return "", err
	}
	return child.Get()
}

var _ = program("signal to a child", func(t test) {
	returns(t, start(t, Purchase, 990), "approved by the parent")
}, Purchase.Define(purchase))

// A signup starts a gift that outlives it.
const Signup = fusee.Workflow[string, string]("signup")

func signup(ctx *fusee.Context, user string) (string, error) {
	later := fusee.ChildOptions{ClosePolicy: fusee.ClosePolicyAbandon, Delay: 24 * time.Hour}
	return "welcome", Checkout.StartChild(ctx, "gift-"+user, "mug", later).Started()
}

var _ = program("abandoned child", func(t test) {
	returns(t, start(t, Signup, "ann"), "welcome")
	returns(t, Checkout.Get(t, "gift-ann"), "ship(reserve(mug))")
}, Signup.Define(signup))

// An export handles one page in each run, so that its journal stays short.
const Export = fusee.Workflow[int, int]("export")

func export(ctx *fusee.Context, page int) (int, error) {
	if _, err := fusee.Step(ctx, "export", service, fmt.Sprint(page)); err != nil || page == 3 {
		return page, err
	}
	return Export.ContinueAsNew(ctx, page+1)
}

var _ = program("continue-as-new", func(t test) {
	returns(t, start(t, Export, 1), 3)
	t.performed("export", "1", "2", "3")
}, Export.Define(export))

// An account lives for ever. It lets its handlers end before it continues as new.
const (
	Account = fusee.Workflow[int, int]("account")
	Deposit = fusee.Update[int, int]("deposit")
)

func account(ctx *fusee.Context, balance int) (int, error) {
	deposits := 0
	Deposit.Handle(ctx, func(ctx *fusee.Context, cents int) (int, error) {
		deposits++
		_, err := fusee.Step(ctx, "book", service, fmt.Sprint(cents))
		if err == nil {
			balance += cents
		}
		return balance, err
	}, nil)
	if err := ctx.Condition(func() bool { return deposits >= 2 || ctx.ShouldContinueAsNew() }, fusee.Forever); err != nil {
		return 0, err
	}
	ctx.DeferUpdates()
	if err := ctx.Condition(ctx.HandlersDone, fusee.Forever); err != nil {
		return 0, err
	}
	return Account.ContinueAsNew(ctx, balance)
}

var _ = program("entity", func(t test) {
	run := start(t, Account, 0)
	for _, want := range []int{5, 10, 15} {
		balance, err := Deposit.Call(t.Context(), run, 5)
		t.ok(err)
		t.equal(balance, want)
	}
}, Account.Define(account))

// A backup starts from a schedule, and names its file after the time that it is for.
const Backup = fusee.Workflow[fusee.None, string]("backup")

func backup(ctx *fusee.Context, _ fusee.None) (string, error) {
	return fusee.Step(ctx, "dump", service, ctx.Info().Schedule.At.Format("15:04"))
}

var _ = program("schedule", func(t test) {
	_, err := Backup.Schedule(t.Context(), t, "nightly", []fusee.Calendar{{Cron: "30 3 * * *"}}, fusee.None{})
	t.ok(err)
	t.wait(24 * time.Hour)
	t.wait(24 * time.Hour)
	t.performed("dump", "03:30", "03:30")
}, Backup.Define(backup))

// A render waits in a queue, which admits one run at a time, by priority.
const Render = fusee.Workflow[string, string]("render")

var Renders = fusee.Queue{Name: "renders", Concurrency: 1}

func render(ctx *fusee.Context, film string) (string, error) {
	return fusee.Step(ctx, "render", slowService, film)
}

var _ = program("queue", func(t test) {
	start(t, Render, "first")
	for priority, film := range []string{"ordinary", "urgent"} {
		_, err := Render.Start(t.Context(), t, film, film, fusee.StartOptions{Priority: priority})
		t.ok(err)
	}
	returns(t, Render.Get(t, "ordinary"), "render(ordinary)")
	t.performed("render", "first", "urgent", "ordinary")
}, Render.Define(render, fusee.WorkflowOptions{Queue: &Renders}))

// A reindex runs once for several quick edits, with the last one's input.
const Reindex = fusee.Workflow[string, string]("reindex")

func reindex(ctx *fusee.Context, text string) (string, error) {
	return fusee.Step(ctx, "index", service, text)
}

var _ = program("debounce", func(t test) {
	for _, text := range []string{"draft", "final"} {
		_, err := Reindex.Start(t.Context(), t, "page", text, fusee.StartOptions{Debounce: time.Hour})
		t.ok(err)
		t.wait(time.Minute)
	}
	returns(t, Reindex.Get(t, "page"), "index(final)")
	t.performed("index", "final")
}, Reindex.Define(reindex))
