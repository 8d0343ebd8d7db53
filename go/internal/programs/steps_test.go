package programs

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// A checkout calls one step after the other, and passes each result on.
const Checkout = fusee.Workflow[string, string]("checkout")

func checkout(ctx *fusee.Context, item string) (string, error) {
	reservation, err := fusee.Step(ctx, "reserve", service, item)
	if err != nil {
		return "", err
	}
	return fusee.Step(ctx, "ship", service, reservation)
}

var _ = program("sequence", func(t test) {
	returns(t, start(t, Checkout, "tea"), "ship(reserve(tea))")
}, Checkout.Define(checkout))

// A delivery retries a step with a growing delay, and obeys the delay that the service asks for.
const Delivery = fusee.Workflow[string, int]("delivery")

func delivery(ctx *fusee.Context, url string) (int, error) {
	return fusee.Step(ctx, "post", post, url, fusee.StepOptions{Retry: &fusee.Retry{Attempts: 5, Initial: time.Minute}})
}

func post(ctx context.Context, _ string) (int, error) {
	switch attempt := fusee.AttemptOf(ctx).Number; attempt {
	case 1:
		return 0, errors.New("connection refused")
	case 2:
		return 0, fusee.RetryAfter(errors.New("too many requests"), time.Hour)
	default:
		return attempt, nil
	}
}

var _ = program("retries", func(t test) {
	returns(t, start(t, Delivery, "/hook"), 3)
}, Delivery.Define(delivery))

// A payment tries another card after an error of its own type.
const Payment = fusee.Workflow[[]string, string]("payment")

type Declined struct{ Code string }

func (e *Declined) Error() string { return "declined: " + e.Code }

func init() { fusee.RegisterErrorType[*Declined]("Declined") }

func payment(ctx *fusee.Context, cards []string) (string, error) {
	for _, card := range cards {
		receipt, err := fusee.Step(ctx, "charge", chargeCard, card, fusee.Attempts(3))
		if declined := (*Declined)(nil); !errors.As(err, &declined) {
			return receipt, err
		}
	}
	return "", errors.New("every card was declined")
}

func chargeCard(ctx context.Context, card string) (string, error) {
	if card == "expired" {
		return "", fusee.NonRetryable(&Declined{"54"})
	}
	return service(ctx, card)
}

var _ = program("typed errors", func(t test) {
	returns(t, start(t, Payment, []string{"expired", "visa"}), "charge(visa)")
}, Payment.Define(payment))

// A watcher polls a job through an interface, with the same input each time.
const WatchJob = fusee.Workflow[string, int]("watch-job")

type Jobs interface {
	IsReady(ctx context.Context, job string) (bool, error)
}

type Watcher struct{ Jobs Jobs }

func (w Watcher) watch(ctx *fusee.Context, job string) (int, error) {
	for polls := 1; ; polls++ {
		if isReady, err := fusee.Step(ctx, "poll", w.Jobs.IsReady, job); isReady || err != nil {
			return polls, err
		}
		if err := ctx.Sleep("pause", time.Minute); err != nil {
			return 0, err
		}
	}
}

var _ = program("polling", func(t test) {
	returns(t, start(t, WatchJob, "job-1"), 3)
}, WatchJob.Define(Watcher{readyAtThirdPoll{}}.watch))

// A newsletter loops over a list, and its step is a closure.
const Newsletter = fusee.Workflow[[]string, []string]("newsletter")

func newsletter(ctx *fusee.Context, readers []string) (receipts []string, _ error) {
	for _, reader := range readers {
		receipt, err := fusee.Step(ctx, "mail", func(ctx context.Context, _ fusee.None) (string, error) {
			return service(ctx, reader)
		}, fusee.None{})
		if err != nil {
			return nil, err
		}
		receipts = append(receipts, receipt)
	}
	return receipts, nil
}

var _ = program("closures in a loop", func(t test) {
	returns(t, start(t, Newsletter, []string{"ann", "bo"}), []string{"mail(ann)", "mail(bo)"})
}, Newsletter.Define(newsletter))

// A payroll visits a map in the order of its keys.
const Payroll = fusee.Workflow[map[string]int, int]("payroll")

func payroll(ctx *fusee.Context, wages map[string]int) (total int, _ error) {
	for _, name := range slices.Sorted(maps.Keys(wages)) {
		if _, err := fusee.Step(ctx, "pay", service, fmt.Sprint(name, ":", wages[name])); err != nil {
			return 0, err
		}
		total += wages[name]
	}
	return total, nil
}

var _ = program("sorted map", func(t test) {
	returns(t, start(t, Payroll, map[string]int{"cy": 3, "ann": 1, "bo": 2}), 6)
	t.performed("pay", "ann:1", "bo:2", "cy:3")
}, Payroll.Define(payroll))

// An import reports its progress, so that its next attempt resumes there.
const Import = fusee.Workflow[int, string]("import")

func importFile(ctx *fusee.Context, rows int) (string, error) {
	return fusee.Step(ctx, "import", importRows, rows, fusee.Attempts(3), fusee.StepOptions{Heartbeat: time.Minute})
}

func importRows(ctx context.Context, rows int) (string, error) {
	first, err := fusee.LastHeartbeat(ctx, 0)
	for row := first; err == nil && row < rows; row++ {
		if row == 3 && fusee.AttemptOf(ctx).Number == 1 {
			return "", errors.New("the connection has broken")
		}
		err = fusee.Heartbeat(ctx, row+1)
	}
	return fmt.Sprint("resumed: ", first >= 3), err
}

var _ = program("heartbeats", func(t test) {
	returns(t, start(t, Import, 5), "resumed: true")
}, Import.Define(importFile))

// A quote falls back on a default if its step takes too long.
const Quote = fusee.Workflow[string, string]("quote")

func quote(ctx *fusee.Context, item string) (string, error) {
	price, err := fusee.Step(ctx, "price", slowService, item, fusee.StepOptions{Timeout: time.Minute})
	if errors.Is(err, fusee.ErrStepTimeout) {
		return "list price", nil
	}
	return price, err
}

var _ = program("step timeout", func(t test) {
	returns(t, start(t, Quote, "tea"), "list price")
}, Quote.Define(quote))

// A signature hands out a token, and waits until another system completes it.
const Signature = fusee.Workflow[string, string]("signature")

func signature(ctx *fusee.Context, document string) (string, error) {
	signer, err := fusee.AwaitCompletion[string](ctx, "sign", mailToken, fusee.CompletionOptions{Timeout: 72 * time.Hour})
	return document + " signed by " + signer, err
}

func mailToken(ctx context.Context, completion fusee.Completion) error {
	_, err := service(ctx, completion.Token)
	return err
}

var _ = program("completion", func(t test) {
	run := start(t, Signature, "lease")
	t.wait(time.Hour)
	t.ok(t.Complete(t.Context(), fuseetest.Effects[fusee.Completion](t.Engine, "sign")[0].Token, "ann"))
	returns(t, run, "lease signed by ann")
}, Signature.Define(signature))

// A thumbnail is made by a step worker, which may be in another language.
const Thumbnail = fusee.Workflow[string, string]("thumbnail")

var Resize = fusee.RemoteStep[string, string]{Pool: "images", Name: "resize"}

func thumbnail(ctx *fusee.Context, image string) (string, error) {
	return Resize.Call(ctx, image, fusee.Attempts(3))
}

var _ = program("remote step", func(t test) {
	fuseetest.Stub(t.Engine, "resize", service)
	returns(t, start(t, Thumbnail, "cat.png"), "resize(cat.png)")
}, Thumbnail.Define(thumbnail))

// A voucher draws an ID, a number and the time, which stay the same after a crash.
const Voucher = fusee.Workflow[fusee.None, string]("voucher")

func voucher(ctx *fusee.Context, _ fusee.None) (string, error) {
	code := fmt.Sprint(ctx.UUID(), int(ctx.Random()*100), ctx.Now().Unix())
	ctx.Logger().Info("issuing a voucher", "code", code)
	_, err := fusee.Step(ctx, "issue", service, code)
	return code, err
}

var _ = program("drawn values", func(t test) {
	code, err := start(t, Voucher, fusee.None{}).Result(t.Context())
	t.ok(err)
	t.performed("issue", code)
}, Voucher.Define(voucher))

// An onboarding has two versions, and the second has a patch.
const Onboarding = fusee.Workflow[string, string]("onboarding")

func onboardingByLetter(ctx *fusee.Context, user string) (string, error) {
	return fusee.Step(ctx, "letter", service, user)
}

func onboarding(ctx *fusee.Context, user string) (_ string, err error) {
	if ctx.Patched("verify-first") {
		if user, err = fusee.Step(ctx, "verify", service, user); err != nil {
			return "", err
		}
	}
	return fusee.Step(ctx, "mail", service, user)
}

var _ = program("versions and patches", func(t test) {
	old, err := Onboarding.Start(t.Context(), t, "old", "ann", fusee.StartOptions{Version: "1"})
	t.ok(err)
	returns(t, start(t, Onboarding, "bo"), "mail(verify(bo))")
	returns(t, old, "letter(ann)")
}, Onboarding.Define(onboardingByLetter), Onboarding.Define(onboarding, fusee.WorkflowOptions{Version: "2"}))
