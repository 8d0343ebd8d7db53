package programs

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"fusee.invalid/fusee"
)

// An expense waits for an approval, and expires without one.
const (
	Expense = fusee.Workflow[int, string]("expense")
	Approve = fusee.Signal[Approval]("approve")
)

type Approval struct {
	By   string `json:"by"`
	Note string `json:"note,omitempty"`
}

func expense(ctx *fusee.Context, _ int) (string, error) {
	approval, err := Approve.Wait(ctx, 72*time.Hour)
	if errors.Is(err, fusee.ErrTimeout) {
		return "expired", nil
	}
	return "approved by " + approval.By, err
}

var _ = program("approval with a timeout", func(t test) {
	returns(t, start(t, Expense, 990), "expired")
}, Expense.Define(expense))

var _ = program("a newer sender", func(t test) {
	run := start(t, Expense, 990)
	t.ok(fusee.Signal[map[string]string]("approve").Send(t.Context(), run, map[string]string{"by": "ann", "channel": "web"}))
	returns(t, run, "approved by ann")
})

// A ticket escalates after a day. An answer during the escalation comes too late.
const (
	Ticket = fusee.Workflow[string, string]("ticket")
	Answer = fusee.Signal[string]("answer")
)

func ticket(ctx *fusee.Context, subject string) (string, error) {
	answer := Answer.StartWait(ctx, fusee.Forever)
	winner, err := fusee.First(ctx, answer, ctx.StartSleep("day", 24*time.Hour))
	if err != nil {
		return "", err
	}
	if winner == 0 {
		return answer.Get()
	}
	return fusee.Step(ctx, "escalate", slowService, subject)
}

var _ = program("signal or timer", func(t test) {
	run := start(t, Ticket, "printer")
	t.wait(24*time.Hour + time.Minute)
	t.ok(Answer.Send(t.Context(), run, "restart it"))
	returns(t, run, "escalate(printer)")
}, Ticket.Define(ticket))

// A digest collects events until an hour passes without one.
const (
	Digest = fusee.Workflow[fusee.None, string]("digest")
	Event  = fusee.Signal[string]("event")
)

func digest(ctx *fusee.Context, _ fusee.None) (string, error) {
	var events []string
	for {
		event, err := Event.Wait(ctx, time.Hour)
		if errors.Is(err, fusee.ErrTimeout) {
			return fusee.Step(ctx, "mail", service, strings.Join(events, " "))
		} else if err != nil {
			return "", err
		}
		events = append(events, event)
	}
}

var _ = program("signal with start", func(t test) {
	for _, event := range []string{"like", "reply"} {
		_, err := fusee.SignalWithStart(t.Context(), t, Digest, "ann", fusee.None{}, Event, event)
		t.ok(err)
		t.wait(time.Minute)
	}
	returns(t, Digest.Get(t, "ann"), "mail(like reply)")
}, Digest.Define(digest))

// A release waits until two people have voted, and a query shows who has.
const (
	Release = fusee.Workflow[int, []string]("release")
	Vote    = fusee.Signal[string]("vote")
	Voters  = fusee.Query[fusee.None, []string]("voters")
)

func release(ctx *fusee.Context, quorum int) (voters []string, _ error) {
	Voters.Handle(ctx, func(fusee.None) ([]string, error) { return voters, nil })
	Vote.Handle(ctx, func(_ *fusee.Context, name string) error {
		voters = append(voters, name)
		return nil
	})
	err := ctx.Condition(func() bool { return len(voters) >= quorum }, 24*time.Hour)
	return voters, err
}

var _ = program("handlers, a condition and a query", func(t test) {
	run := start(t, Release, 2)
	t.ok(Vote.Send(t.Context(), run, "ann"))
	t.wait(time.Minute)
	voters, err := Voters.Call(t.Context(), run, fusee.None{})
	t.ok(err)
	t.equal(voters, []string{"ann"})
	t.ok(Vote.Send(t.Context(), run, "bo"))
	returns(t, run, []string{"ann", "bo"})
}, Release.Define(release))

// A cart takes updates, and rejects those that are invalid.
const (
	Cart = fusee.Workflow[fusee.None, []string]("cart")
	Add  = fusee.Update[string, int]("add")
	Buy  = fusee.Signal[fusee.None]("buy")
)

func cart(ctx *fusee.Context, _ fusee.None) (items []string, _ error) {
	Add.Handle(ctx, func(ctx *fusee.Context, item string) (int, error) {
		reservation, err := fusee.Step(ctx, "reserve", service, item)
		if err == nil {
			items = append(items, reservation)
		}
		return len(items), err
	}, func(item string) error {
		if item == "" {
			return errors.New("the item needs a name")
		}
		return nil
	})
	if _, err := Buy.Wait(ctx, fusee.Forever); err != nil {
		return nil, err
	}
	err := ctx.Condition(ctx.HandlersDone, fusee.Forever)
	return items, err
}

var _ = program("updates", func(t test) {
	run, count, err := fusee.UpdateWithStart(t.Context(), t, Cart, "cart", fusee.None{}, Add, "tea")
	t.ok(err)
	t.Crash()
	_, err = Add.Call(t.Context(), run, "")
	t.equal([]any{count, errors.Is(err, fusee.ErrUpdateRejected)}, []any{1, true})
	_, err = Add.Start(t.Context(), run, "cup")
	t.ok(cmp.Or(err, Buy.Send(t.Context(), run, fusee.None{})))
	returns(t, run, []string{"reserve(tea)", "reserve(cup)"})
}, Cart.Define(cart))

// An alarm has a timer that a signal can move.
const (
	Alarm  = fusee.Workflow[time.Duration, time.Duration]("alarm")
	Snooze = fusee.Signal[time.Duration]("snooze")
)

func alarm(ctx *fusee.Context, delay time.Duration) (time.Duration, error) {
	began := ctx.Now()
	for {
		snooze := Snooze.StartWait(ctx, fusee.Forever)
		winner, err := fusee.Race(ctx, snooze, ctx.StartSleep("alarm", began.Add(delay).Sub(ctx.Now())))
		if err != nil || winner == 1 {
			return ctx.Now().Sub(began).Round(time.Hour), err
		}
		more, _ := snooze.Get() // Race has returned its error.
		delay += more
	}
}

var _ = program("updatable timer", func(t test) {
	run := start(t, Alarm, 2*time.Hour)
	t.ok(Snooze.Send(t.Context(), run, 3*time.Hour))
	returns(t, run, 5*time.Hour)
}, Alarm.Define(alarm))

// A mutex is a run that grants its lock to one other run at a time.
const (
	Mutex   = fusee.Workflow[fusee.None, int]("mutex")
	Migrate = fusee.Workflow[fusee.None, fusee.None]("migrate")
	Lock    = fusee.Signal[string]("lock")
	Granted = fusee.Signal[fusee.None]("granted")
	Unlock  = fusee.Signal[fusee.None]("unlock")
)

func mutex(ctx *fusee.Context, none fusee.None) (int, error) {
	for grants := 0; ; grants++ {
		holder, err := Lock.Wait(ctx, time.Hour)
		if errors.Is(err, fusee.ErrTimeout) {
			return grants, nil
		}
		if err == nil {
			err = Granted.SendTo(ctx, holder, none)
		}
		if err == nil {
			_, err = Unlock.Wait(ctx, 24*time.Hour)
		}
		if err != nil {
			return 0, err
		}
	}
}

func migrate(ctx *fusee.Context, none fusee.None) (_ fusee.None, err error) {
	if err := Lock.SendTo(ctx, "mutex", ctx.Info().ID); err != nil {
		return none, err
	}
	if _, err := Granted.Wait(ctx, fusee.Forever); err != nil {
		return none, err
	}
	defer func() { err = errors.Join(err, Unlock.SendTo(ctx, "mutex", none)) }()
	for _, phase := range []string{"begin", "end"} {
		if _, err := fusee.Step(ctx, "migrate", service, phase); err != nil {
			return none, err
		}
	}
	return none, nil
}

var _ = program("mutex", func(t test) {
	run := start(t, Mutex, fusee.None{})
	for _, id := range []string{"first", "second"} {
		_, err := Migrate.Start(t.Context(), t, id, fusee.None{})
		t.ok(err)
	}
	t.Crash()
	returns(t, run, 2)
	t.performed("migrate", "begin", "end", "begin", "end")
}, Mutex.Define(mutex), Migrate.Define(migrate))

// A build shows its progress as a status, a search attribute and a stream.
const (
	Build    = fusee.Workflow[[]string, fusee.None]("build")
	Progress = fusee.Stream[string]("progress")
)

func build(ctx *fusee.Context, stages []string) (fusee.None, error) {
	for _, stage := range stages {
		ctx.SetStatus("running " + stage)
		ctx.SetSearch(fusee.Search{"stage": stage})
		done, err := fusee.Step(ctx, "run", service, stage)
		if err != nil {
			return fusee.None{}, err
		}
		Progress.Write(ctx, done)
	}
	return fusee.None{}, nil
}

var _ = program("progress", func(t test) {
	var lines []string
	for entry, err := range Progress.Read(t.Context(), start(t, Build, []string{"lint", "test"}), 0) {
		t.ok(err)
		lines = append(lines, entry.Value)
	}
	t.equal(lines, []string{"run(lint)", "run(test)"})
}, Build.Define(build))

// A chat streams its answer from a step. If the step runs again, its reader starts over.
const (
	Chat  = fusee.Workflow[string, fusee.None]("chat")
	Words = fusee.Stream[string]("words")
)

func chat(ctx *fusee.Context, answer string) (fusee.None, error) {
	return fusee.Step(ctx, "answer", func(ctx context.Context, answer string) (_ fusee.None, err error) {
		for word := range strings.FieldsSeq(answer) {
			if err = Words.WriteFromStep(ctx, word); err == nil {
				_, err = service(ctx, word)
			}
			if err != nil {
				break
			}
		}
		return fusee.None{}, err
	}, answer)
}

var _ = program("stream from a step", func(t test) {
	var words []string
	for entry, err := range Words.Read(t.Context(), start(t, Chat, "tea is ready"), 0) {
		t.ok(err)
		if words = append(words, entry.Value); entry.IsRestart {
			words = nil
		}
	}
	t.equal(words, []string{"tea", "is", "ready"})
}, Chat.Define(chat))
