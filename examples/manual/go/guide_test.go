package manual

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// A sim is the empty simulated engine of one case.
type sim struct {
	*fuseetest.Engine
	printed func() []string
	logPath string
}

type orderCode = func(*fusee.Context, string) (string, error)

// deployed has the orderCode that OrderFlow runs.
var deployed atomic.Value

type share struct {
	Part     Fraction `json:"part"`
	Customer Customer `json:"customer"`
}

const Share = fusee.Workflow[share, share]("share")

// The cases share a host, because each host takes a second to start.
func TestTheGuide(t *testing.T) {
	printed := captureOutput(t)
	config := configOf(
		Offer.Define(offer), FreeTrial.Define(freeTrial),
		Checkout.Define(checkout), Subscription.Define(subscription),
		Pay.Define(pay), Deposit.Define(deposit), Total.Define(total),
		ShipAll.Define(shipAll), Catalog.Define(catalog),
		Trial.Define(trial), Reminder.Define(reminder), Bargain.Define(bargain),
		Expense.Define(expense), Batch.Define(batch), Delivery.Define(delivery),
		Cart.Define(cart), Signup.Define(signup),
		Parcel.Define(parcel), SmallOrder.Define(smallOrder), LargeOrder.Define(largeOrder),
		Trip.Define(trip), Register.Define(register), Audit.Define(audit),
		Purchase.Define(purchase), Rental.Define(rental),
		Report.Define(report), Restock.Define(restock), Bill.Define(bill),
		Summary.Define(summary), Booking.Define(booking), Chat.Define(chat),
		Overdue.Define(overdue), Export.Define(export),
		Share.Define(func(_ *fusee.Context, input share) (share, error) { return input, nil }),
		OrderFlow.Define(func(ctx *fusee.Context, item string) (string, error) {
			return deployed.Load().(orderCode)(ctx, item)
		}),
	)
	log := must(os.Create(filepath.Join(t.TempDir(), "log")))
	defer log.Close()
	config.Logger = slog.New(slog.NewTextHandler(io.MultiWriter(os.Stderr, log), nil))
	cases := []func(context.Context, *testing.T, sim){
		checkReplay, checkWorkflows, checkSteps, checkTimers, checkMessages, checkChildren,
		checkCancellation, checkLimits, checkSchedules, checkStreams, checkValues,
		checkDeploy(order1, patched, "paid"),
		checkDeploy(patched, retired, "paid", "paid"),
		checkDeploy(order1, renamed),
	}
	test := func(t *testing.T, engine *fuseetest.Engine) {
		_, seed, _ := strings.Cut(t.Name(), "seed=")
		printed()
		cases[must(strconv.Atoi(seed))](t.Context(), t, sim{engine, printed, log.Name()})
	}
	fuseetest.Seeds(t, config, len(cases), fuseetest.Faults{}, test)
}

func checkReplay(ctx context.Context, t *testing.T, s sim) {
	fuseetest.Stub(s.Engine, "notify", slow(notify))
	run := must(Offer.Start(ctx, s, "offer-1", "tea"))
	logging := must(FreeTrial.Start(ctx, s, "trial-1", none))
	s.Skip(time.Second)
	s.Crash()
	text := must(run.Result(ctx))
	equal(t, strings.HasSuffix(text, ": 250") || strings.HasSuffix(text, ": 300"), true)
	equal(t, fuseetest.Calls[string](s.Engine, "notify"), []string{text, text})
	must(logging.Result(ctx))
	equal(t, strings.Count(string(must(os.ReadFile(s.logPath))), "the trial has begun"), 1)
}

func checkWorkflows(ctx context.Context, t *testing.T, s sim) {
	for range 2 {
		ok(t, placeOrder(ctx, s.Client, "order-1", tea))
		equal(t, must(Checkout.Get(s, "order-1").Result(ctx)), "shipped tea")
	}
	equal(t, s.printed(), []string{"charging 990"})

	must(Subscription.Start(ctx, s, "subscription-1", 900))
	s.Skip(365 * day)
	equal(t, s.printed(), append(slices.Repeat([]string{"charging 900"}, 12), "charging 1000"))

	ok(t, orderFor(ctx, s.Client, "acme", "order-2", tea))
	ok(t, orderFor(ctx, s.Client, "globex", "order-3", tea))
	equal(t, must(ordersOf(ctx, s.Client, "acme")), []string{"order-2"})
}

func checkSteps(ctx context.Context, t *testing.T, s sim) {
	equal(t, must(Catalog.Run(ctx, s, "catalog", 4)), 4)
	equal(t, s.printed(), []string{"importing 0", "importing 1", "importing 2", "importing 3"})

	for outages, want := range map[int32]string{4: "payment-990", 5: "needs attention"} {
		id := fmt.Sprint("pay-", outages)
		bank.payments.Clear()
		bank.outages.Store(outages)
		equal(t, must(Pay.Run(ctx, s, id, 990)), want)
		equal(t, maps.Collect(bank.payments.Range), map[any]any{id + "/1/1": 990})
	}

	equal(t, must(Deposit.Run(ctx, s, "large", 50_001)), "declined")
	equal(t, must(Deposit.Run(ctx, s, "small", 990)), "authorized")
	equal(t, fuseetest.Calls[int](s.Engine, "authorize"), []int{50_001, 990})

	equal(t, must(Total.Run(ctx, s, "total", none)), 700)
	shipped := must(ShipAll.Run(ctx, s, "all", []string{"a", "b"}))
	equal(t, shipped, []string{"shipped a", "shipped b"})
}

func checkTimers(ctx context.Context, t *testing.T, s sim) {
	ok(t, startLater(ctx, s.Client))
	s.Skip(time.Hour)
	equal(t, s.printed(), nil)
	s.Skip(14 * day)
	equal(t, s.printed(), []string{"welcome"})
	s.Skip(2 * time.Hour)
	equal(t, s.printed(), []string{"your trial has ended"})

	appointment := s.Skip(0).Add(3 * day)
	must(Reminder.Run(ctx, s, "reminder", appointment))
	equal(t, appointment.Sub(s.Skip(0)).Round(time.Minute), time.Hour)

	equal(t, must(Bargain.Run(ctx, s, "cheap", "tea")), true)
	equal(t, must(Bargain.Run(ctx, s, "dear", "coffee")), false)
	equal(t, len(fuseetest.Calls[string](s.Engine, "price")), 1+24)
	ok(t, startWithLimit(ctx, s.Client))
	is(t, errorOf(Bargain.Get(s, "bargain-1").Result(ctx)), fusee.ErrWorkflowTimedOut)
}

func checkMessages(ctx context.Context, t *testing.T, s sim) {
	signup := must(Signup.Start(ctx, s, "signup-1", none))
	s.Skip(time.Hour)
	_, token, _ := strings.Cut(s.printed()[0], "/confirm/")
	ok(t, confirm(ctx, s.Client, token))
	equal(t, must(signup.Result(ctx)), true)

	expense := must(Expense.Start(ctx, s, "expense-1", none))
	ok(t, approve(ctx, s.Client))
	equal(t, must(expense.Result(ctx)), "paid")

	for _, items := range [][]string{{"a", "b", "c"}, {"d", "e", "f"}} {
		for _, item := range items {
			ok(t, addToBatch(ctx, s.Client, item))
		}
		equal(t, must(Batch.Get(s, "batch-1").Result(ctx)), items)
	}

	delivery := must(Delivery.Start(ctx, s, "delivery-1", none))
	equal(t, must(track(ctx, s.Client)), "on its way")
	must(delivery.Result(ctx))
	equal(t, must(track(ctx, s.Client)), "delivered")

	cart := must(Cart.Start(ctx, s, "cart-1", none))
	equal(t, must(addToCart(ctx, s.Client, "")), "rejected")
	equal(t, must(addToCart(ctx, s.Client, "tea")), "1 in the cart")
	equal(t, must(cart.Result(ctx)), []string{"tea"})
}

func checkChildren(ctx context.Context, t *testing.T, s sim) {
	must(Register.Run(ctx, s, "acme", none))
	must(Trial.Get(s, "acme-trial").Result(ctx))
	equal(t, s.printed(), []string{"welcome", "your trial has ended"})

	equal(t, must(SmallOrder.Run(ctx, s, "small", "tea")), "shipped tea")
	notes := must(LargeOrder.Run(ctx, s, "large", []string{"piano", "tea"}))
	equal(t, notes, []string{"failed", "shipped tea"})

	other := must(Expense.Start(ctx, s, "expense-1", none))
	must(Audit.Run(ctx, s, "audit", other.ID))
	equal(t, must(other.Result(ctx)), "rejected")
	equal(t, must(Trip.Run(ctx, s, "trip", none)), "paid")
}

func checkCancellation(ctx context.Context, t *testing.T, s sim) {
	fuseetest.Stub(s.Engine, "charge", slow(charge))
	rentFor := func(duration time.Duration) *fusee.Run[fusee.None] {
		run := must(Rental.Start(ctx, s, "rental-1", 990, fusee.StartOptions{Reuse: fusee.ReuseAllow}))
		s.Skip(duration)
		return run
	}
	run := rentFor(time.Second)
	ok(t, cancelRental(ctx, s.Client))
	is(t, errorOf(run.Result(ctx)), fusee.ErrWorkflowCancelled)
	equal(t, s.printed(), []string{"charging 990", "refunding payment-990"})

	run = rentFor(day)
	ok(t, terminateRental(ctx, s.Client))
	is(t, errorOf(run.Result(ctx)), fusee.ErrWorkflowTerminated)
	equal(t, s.printed(), []string{"charging 990"})

	equal(t, must(Purchase.Run(ctx, s, "light", "tea")), "shipped tea")
	equal(t, s.printed(), []string{"reserving tea", "charging 990"})
	is(t, errorOf(Purchase.Run(ctx, s, "heavy", "piano")), fusee.ErrWorkflowFailed)
	equal(t, s.printed()[2:], []string{"refunding payment-990", "releasing piano"})

	run = rentFor(day)
	ok(t, setPaused(ctx, s.Client, true))
	s.Skip(8 * day)
	equal(t, must(run.Describe(ctx)).Status, "running")
	ok(t, setPaused(ctx, s.Client, false))
	ok(t, errorOf(run.Result(ctx)))
}

func checkLimits(ctx context.Context, t *testing.T, s sim) {
	ok(t, saveDraft(ctx, s.Client, "dra"))
	ok(t, saveDraft(ctx, s.Client, "draft"))
	s.Skip(time.Minute)
	equal(t, s.printed(), []string{"draft"})

	fuseetest.Stub(s.Engine, "reserve", slow(reserve))
	for n := range 5 {
		must(Restock.Start(ctx, s, fmt.Sprint("restock-", n), "tea"))
		must(Bill.Start(ctx, s, fmt.Sprint("bill-", n), 990))
	}
	s.Skip(1500 * time.Millisecond)
	equal(t, len(fuseetest.Calls[string](s.Engine, "reserve")), 3)
	equal(t, len(fuseetest.Calls[int](s.Engine, "charge")), 2)
}

func checkSchedules(ctx context.Context, t *testing.T, s sim) {
	const sales = "sales in eu up to "
	ok(t, nightly(ctx, s.Client))
	ok(t, trigger(ctx, s.Client))
	today := s.Skip(time.Second).Format(time.DateOnly)
	first := time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)
	ok(t, backfill(ctx, s.Client, first, first.Add(2*day)))
	s.Skip(time.Minute)
	equal(t, s.printed(), []string{sales + today, sales + "2025-01-01", sales + "2025-01-02"})

	ok(t, hourly(ctx, s.Client))
	s.Skip(day)
	ok(t, stopSchedules(ctx, s.Client))
	s.Skip(2 * day)
	lines := fmt.Sprint(s.printed())
	equal(t, []int{strings.Count(lines, " eu "), strings.Count(lines, " us ")}, []int{1, 24})
}

func checkStreams(ctx context.Context, t *testing.T, s sim) {
	must(Booking.Run(ctx, s, "booking-1", none))
	ok(t, follow(ctx, s.Client))
	equal(t, s.printed(), []string{"charging 990", "charging", "booked"})
	equal(t, must(latestProgress(ctx, s.Client)), "booked")

	must(Chat.Start(ctx, s, "chat-1", "How do I get to Bern?"))
	equal(t, must(readAnswer(ctx, s.Client)), "Take the train.")
}

func checkValues(ctx context.Context, t *testing.T, s sim) {
	items, due := []string{"tea"}, time.Date(2026, 6, 2, 0, 0, 0, 0, time.UTC)
	invoice := must(Overdue.Run(ctx, s, "invoice", Invoice{items, 990, due}))
	equal(t, invoice, Invoice{items, 1240, due.Add(7 * day)})

	var stored any = map[string]any{"part": "1/3", "customer": map[string]any{"name": "acme"}}
	equal(t, must(fusee.Workflow[any, any](Share).Run(ctx, s, "share", stored)), stored)
	equal(t, must(Share.Get(s, "share").Result(ctx)), share{Fraction{1, 3}, Customer{Name: "acme"}})

	path := must(Export.Run(ctx, s, "export", t.TempDir()))
	equal(t, must(os.Stat(path)).Size(), 8_000_000)
}

// checkDeploy returns a case in which one order sleeps through a deploy, and another follows it.
func checkDeploy(before, after orderCode, notes ...string) func(context.Context, *testing.T, sim) {
	return func(ctx context.Context, t *testing.T, s sim) {
		deployed.Store(before)
		run := must(OrderFlow.Start(ctx, s, "order-1", "tea"))
		s.Skip(time.Hour)
		deployed.Store(after)
		s.Crash()
		equal(t, must(run.Result(ctx)), "shipped tea")
		equal(t, must(OrderFlow.Run(ctx, s, "order-2", "tea")), "shipped tea")
		equal(t, fuseetest.Calls[string](s.Engine, "notify"), notes)
	}
}
