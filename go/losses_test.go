package fusee_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

type money struct {
	Currency string
	cents    int
}

const (
	Billing   = fusee.Workflow[money, money]("billing")
	Deposit   = fusee.Signal[money]("deposit")
	Exchange  = fusee.Update[money, money]("exchange")
	Balance   = fusee.Query[money, money]("balance")
	Payments  = fusee.Stream[money]("payments")
	lostCents = "the field fusee_test.money.cents"
)

var (
	fare = money{"EUR", 990}
)

func quoteFare(context.Context, none) (money, error) { return fare, nil }

func chargesTheFare(ctx *fusee.Context, _ int) (string, error) {
	price, err := fusee.Step(ctx, "quote", quoteFare, none{})
	return fmt.Sprint("charged ", price.cents), err
}

// billing loses data at the place that its input names.
func billing(ctx *fusee.Context, input money) (money, error) {
	inStep := func(code func(context.Context) error) error {
		return errorOf(fusee.Step(ctx, "step", func(ctx context.Context, _ none) (none, error) {
			_ = code(ctx) // The hold must not depend on what the function makes of the error.
			return none{}, nil
		}, none{}))
	}
	var err error
	switch input.Currency {
	case "result":
		return fare, nil
	case "continue-as-new":
		return Billing.ContinueAsNew(ctx, fare)
	case "step's input":
		_, err = fusee.Step(ctx, "echo", echo, fare)
	case "step's result":
		_, err = fusee.Step(ctx, "quote", quoteFare, none{})
	case "child":
		_, err = Billing.Child(ctx, "child", fare)
	case "signal":
		err = Deposit.SendTo(ctx, "other", fare)
	case "item":
		Payments.Write(ctx, fare)
	case "step's item":
		err = inStep(func(ctx context.Context) error { return Payments.WriteFromStep(ctx, fare) })
	case "heartbeat":
		err = inStep(func(ctx context.Context) error { return fusee.Heartbeat(ctx, fare) })
	case "handlers":
		Exchange.Handle(ctx, func(*fusee.Context, money) (money, error) { return fare, nil }, nil)
		Balance.Handle(ctx, func(money) (money, error) { return fare, nil })
		_, err = Deposit.Wait(ctx, fusee.Forever)
	}
	return money{}, err
}

func newRefusingConfig() fusee.Config { return newConfig(Billing.Define(billing)) }

func TestWithoutStrictALossWarnsOnce(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := open(t, lenient(config))

	returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		must(fusee.Step(ctx, "zero", echo, money{Currency: "EUR"}))
		must(chargesTheFare(ctx, 0))
		return chargesTheFare(ctx, 0)
	}), "charged 0")

	ok(t, engine.Close())
	contains(t, log, "level=WARN", lostCents, "code=lossy-value")
	equal(t, strings.Count(log.String(), "\n"), 1)
}

func TestAValueThatLosesOnlyItsTypeWarnsAndGoesOn(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := open(t, config)

	run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		fromStep := must(fusee.Step(ctx, "ask", func(context.Context, none) (any, error) { return approval{By: "ann"}, nil }, none{}))
		return fmt.Sprint(fromStep, must(fusee.Signal[any]("any").Wait(ctx, fusee.Forever))), nil
	})
	ok(t, fusee.Signal[any]("any").Send(t.Context(), run, approval{By: "bob"}))

	returns(t, run, "map[by:ann] map[by:bob]")
	logs(t, log, "code=lost-class")
	contains(t, log, "level=WARN", "fusee_test.approval within `any`")
	contains(t, fusee.Signal[any]("any").Send(t.Context(), run, fare), lostCents, "[lossy-value]")
}

func TestAStringThatIsCutWithinACharacterWarnsAndOtherBytesHold(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := open(t, config)
	passes := func(text string) script {
		return func(ctx *fusee.Context, _ int) (string, error) {
			result := must(fusee.Step(ctx, "cut", func(context.Context, none) (string, error) { return text, nil }, none{}))
			return result + " " + must(fusee.Step(ctx, "echo", echo, []string{text}))[0], nil
		}
	}
	t.Run("cut", func(t *testing.T) {
		returns(t, start(t, engine, passes("Blåbær"[:3])), "Bl\ufffd Bl\ufffd")
		logs(t, log, "code=lost-class")
		contains(t, log, "level=WARN", "cut within a UTF-8 character")
	})
	t.Run("binary", func(t *testing.T) {
		contains(t, heldText(t, start(t, engine, passes("\xff\x00"))), "is not UTF-8", "lossy-value")
	})
}

func TestAsAnErrorALossHoldsTheRunAtEachPlace(t *testing.T) {
	t.Parallel()
	engine := open(t, newRefusingConfig())
	for _, place := range []string{
		"result", "continue-as-new", "step's input", "step's result", "child", "signal", "item", "step's item", "heartbeat", "handlers",
	} {
		t.Run(place, func(t *testing.T) {
			must(Billing.Start(t.Context(), engine, place, money{Currency: place}))
			run := Script.Get(engine, place)
			if place == "handlers" {
				go func() { _, _ = Exchange.Call(t.Context(), run, money{}) }()
			}

			contains(t, heldText(t, run), lostCents)
			equal(t, must(run.Describe(t.Context())).Held, "diagnostic:lossy-value")
			ok(t, run.Terminate(t.Context(), ""))
			for entry := range Payments.Read(t.Context(), run, 0) {
				equal(t, entry.Value, money{})
			}
		})
	}
}

func TestALossHoldsItsRunAgainUntilTheSettingAcceptsIt(t *testing.T) {
	t.Parallel()
	for name, code := range map[string]script{
		"in a step": chargesTheFare,
		"in a turn": func(ctx *fusee.Context, _ int) (string, error) {
			must(0, mark(ctx, "a"))
			return fmt.Sprint("charged ", must(fusee.Step(ctx, "echo", echo, fare)).cents), nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			config := newRefusingConfig()
			config.Dir = t.TempDir()
			engine := open(t, config)
			run := start(t, engine, code)
			contains(t, heldText(t, run), lostCents)
			must(run.Retry(t.Context()))
			contains(t, heldText(t, run), lostCents)
			ok(t, engine.Close())
			engine = open(t, config)
			contains(t, heldText(t, Script.Get(engine, t.Name())), lostCents)
			ok(t, engine.Close())

			config.Diagnostics = map[string]fusee.Action{"lossy-value": fusee.ActionWarn}
			returns(t, Script.Get(open(t, config), t.Name()), "charged 0")
		})
	}
}

func TestARecordedLossReplaysUnderTheError(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Dir = t.TempDir()
	engine := open(t, lenient(config))
	run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		must(fusee.Step(ctx, "echo", echo, fare))
		charged, _ := chargesTheFare(ctx, 0)
		must(0, mark(ctx, "a"))
		return charged, errorOf(Poke.Wait(ctx, fusee.Forever))
	})
	eventually(t, func() bool { return stepsOf(t, run) == "a" })
	ok(t, engine.Close())

	run = Script.Get(open(t, config), t.Name())
	ok(t, Poke.Send(t.Context(), run, 1))

	returns(t, run, "charged 0")
}

func TestAsAnErrorALossRefusesEachCallOfAClient(t *testing.T) {
	t.Parallel()
	engine, ctx := open(t, newRefusingConfig()), t.Context()
	run := must(Billing.Start(ctx, engine, "open", money{Currency: "handlers"}))
	_, _, withUpdate := fusee.UpdateWithStart(ctx, engine, Billing, "new", money{}, Exchange, fare)

	for _, err := range []error{
		errorOf(Billing.Start(ctx, engine, "new", fare)),
		errorOf(Billing.Schedule(ctx, engine, "new", []fusee.Calendar{{Every: time.Hour}}, fare)),
		errorOf(fusee.SignalWithStart(ctx, engine, Billing, "new", money{}, Deposit, fare)),
		withUpdate,
		Deposit.Send(ctx, run, fare),
		errorOf(Exchange.Call(ctx, run, fare)),
		errorOf(Balance.Call(ctx, run, fare)),
		errorOf(Balance.Call(ctx, run, money{})),
		engine.Complete(ctx, "token", fare),
		engine.Heartbeat(ctx, "token", fare),
	} {
		is(t, err, fusee.ErrEncode)
		contains(t, err, lostCents, "[lossy-value]")
	}
	equal(t, must(engine.Count(ctx, "")), 1)
}

func TestNamedArgumentsMayHaveAnyType(t *testing.T) {
	t.Parallel()
	engine, named := open(t, newRefusingConfig()), fusee.StartOptions{NamedArguments: true}
	const billing = fusee.Workflow[map[string]any, money](Billing)

	ok(t, errorOf(billing.Start(t.Context(), engine, "kept", map[string]any{"input": money{}}, named)))
	contains(t, errorOf(billing.Start(t.Context(), engine, "lost", map[string]any{"input": fare}, named)), lostCents)
}

func TestTheTestEngineReportsTheLossesOfStepsStubsAndCalls(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := fuseetest.Open(t, lenient(config))
	type voucher struct{ Code, by string }
	fuseetest.Stub(engine, "voucher", func(context.Context, none) (any, error) { return voucher{"a", "b"}, nil })

	run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		must(fusee.RemoteStep[none, voucher]{Pool: "go", Name: "voucher"}.Call(ctx, none{}))
		must(fusee.Signal[any]("any").Wait(ctx, fusee.Forever))
		return chargesTheFare(ctx, 0)
	})
	ok(t, fusee.Signal[any]("any").Send(t.Context(), run, approval{}))

	returns(t, run, "charged 0")
	contains(t, log, lostCents, "voucher.by", "fusee_test.approval within `any`")
	equal(t, strings.Count(log.String(), "code=lossy-value"), 2)
	equal(t, strings.Count(log.String(), "code=lost-class"), 1)
}

func TestInTheTestEngineTheErrorHoldsTheRun(t *testing.T) {
	t.Parallel()
	found := &spy{TB: t}
	t.Cleanup(func() { contains(t, found.failures, "is held", "lossy-value") })

	contains(t, heldText(t, start(t, fuseetest.Open(found, newRefusingConfig()), chargesTheFare)), lostCents)
}

func TestAStepWorkerReportsALossAndFollowsItsVariable(t *testing.T) {
	t.Parallel()
	config, address := newConfig(), freeAddress()
	config.Settings = map[string]any{"api": address}
	engine := open(t, config)
	for _, action := range []string{"warn", "error"} {
		t.Run(action, func(t *testing.T) {
			log, ended := &logBuffer{}, make(chan error)
			remote := fusee.RemoteStep[none, money]{Pool: action, Name: "quote"}
			go func() {
				ended <- fusee.Work(t.Context(), fusee.WorkerConfig{
					URLs: []string{"http://" + address}, Steps: []fusee.StepDefinition{remote.Define(quoteFare)}, HostLog: log,
					Command: []string{"env", "FUSEE_DIAGNOSTICS=lossy-value=" + action, command().Path}, Logger: config.Logger,
				})
			}()
			t.Cleanup(func() { ok(t, <-ended) })

			run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				return fmt.Sprint(remote.Call(ctx, none{})), nil
			})

			if action == "warn" {
				returns(t, run, "{EUR 0} <nil>")
			} else {
				contains(t, heldText(t, run), "has run", lostCents)
			}
			logs(t, log, lostCents)
		})
	}
}

// This test is not parallel, because it replaces the default logger.
func TestAClientOverHTTPWarnsOnce(t *testing.T) {
	config, address, log := newRefusingConfig(), freeAddress(), &logBuffer{}
	config.Settings = map[string]any{"api": address}
	open(t, config)
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	client := must(fusee.Connect(fusee.ClientConfig{URLs: []string{"http://" + address}, Token: userToken()}))

	must(Billing.Start(t.Context(), client, "first", fare))
	must(Billing.Start(t.Context(), client, "second", fare))

	equal(t, strings.Count(log.String(), lostCents), 1)
}
