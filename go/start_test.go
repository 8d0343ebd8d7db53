package fusee_test

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

type invoice struct{ ID string }

func (i *invoice) UnmarshalJSON(data []byte) error {
	i.ID = rand.Text()
	return json.Unmarshal(data, (*struct{ ID string })(i))
}

func TestWhatARunGetsFromItsStart(t *testing.T) {
	t.Parallel()
	const (
		bill    = fusee.Workflow[invoice, bool]("bill")
		raw     = fusee.Workflow[json.RawMessage, string]("raw")
		nightly = fusee.Workflow[none, fusee.ScheduledStart]("nightly")
	)
	engine := fuseetest.Open(t, newConfig(
		bill.Define(func(ctx *fusee.Context, given invoice) (bool, error) {
			return must(fusee.Step(ctx, "create", echo, given.ID)) == given.ID, ctx.Sleep("", time.Hour)
		}),
		raw.Define(func(_ *fusee.Context, given json.RawMessage) (string, error) { return string(given), nil }),
		nightly.Define(func(ctx *fusee.Context, _ none) (fusee.ScheduledStart, error) { return ctx.Info().Schedule, nil }),
	))
	ctx := t.Context()

	t.Run("a default that the input draws is stored", func(t *testing.T) {
		run := must(fusee.Workflow[map[string]int, bool](bill).Start(ctx, engine, "bill", nil))
		engine.Skip(time.Minute)
		engine.Crash()
		equal(t, must(run.Result(ctx)), true)
	})
	t.Run("a field without a value is null or absent", func(t *testing.T) {
		type order struct {
			Refund *bool   `json:"refund"`
			Coupon *string `json:"coupon,omitzero"`
		}
		returns(t, must(fusee.Workflow[order, string](raw).Start(ctx, engine, "raw", order{})), `{"refund":null}`)
	})
	t.Run("a scheduled run knows its time", func(t *testing.T) {
		equal(t, must(nightly.Run(ctx, engine, "plain", none{})), fusee.ScheduledStart{})
		must(nightly.Schedule(ctx, engine, "report", []fusee.Calendar{{Cron: "0 1 * * *", TZ: "Asia/Kolkata"}}, none{}))
		due := must(engine.Schedules().Describe(ctx, "report")).NextAt
		engine.Skip(25 * time.Hour)
		got := must(nightly.Get(engine, "report@"+due.UTC().Format(time.RFC3339)).Result(ctx))
		equal(t, fmt.Sprintln(got.Name, got.At.Equal(due), got.At.Format("15:04Z07:00"), got.IsManual), "report true 01:00+05:30 false\n")
		triggered := nightly.Get(engine, must(engine.Schedules().Trigger(ctx, "report")))
		equal(t, must(triggered.Result(ctx)).IsManual, true)
		ok(t, engine.Schedules().Delete(ctx, "report", ""))
	})
}
