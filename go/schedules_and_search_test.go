package fusee_test

import (
	"fmt"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

func TestAScheduleGivesItsHeadersToABackfillAndToItsRepeat(t *testing.T) {
	t.Parallel()
	const tenant = fusee.Workflow[none, string]("tenant")
	engine := open(t, newConfig(tenant.Define(func(ctx *fusee.Context, _ none) (string, error) {
		return ctx.Info().Headers["tenant"], nil
	})))
	options := fusee.ScheduleOptions{Headers: map[string]string{"tenant": "acme"}, Paused: true}
	must(tenant.Schedule(t.Context(), engine, "s", []fusee.Calendar{{Every: 24 * time.Hour}}, none{}, options))

	day, accepted := time.Date(2024, 5, 1, 0, 0, 0, 0, time.UTC), ""
	for _, repeat := range []bool{false, false, true} {
		result := must(engine.Schedules().Backfill(t.Context(), "s", day, day, fusee.TriggerOptions{Repeat: repeat}))
		accepted += fmt.Sprint(result.Accepted)
	}

	equal(t, accepted, "101")
	eventually(t, func() bool { return must(engine.Schedules().Describe(t.Context(), "s")).Started == 2 })
	returns(t, tenant.Get(engine, "s@2024-05-01T00:00:00Z"), "acme")
	returns(t, tenant.Get(engine, "s@2024-05-01T00:00:00Z-repeat-1"), "acme")
}

func TestAReplayReadsTheRecordedSearchAttributes(t *testing.T) {
	t.Parallel()
	reads := make(chan string, 10)
	due := time.Date(2026, 6, 1, 9, 0, 0, 2500, time.FixedZone("", 7200))
	staged := func(stage string) script {
		return func(ctx *fusee.Context, _ int) (string, error) {
			first := fmt.Sprintln(fusee.GetSearch[string](ctx, "Stage")) + fmt.Sprintln(fusee.GetSearch[bool](ctx, "Paid"))
			ctx.SetSearch(fusee.Search{"Stage": stage, "Due": due, "Tags": []string{"a"}, "Total": 5.0, "Paid": nil})
			reads <- first + fmt.Sprintln(fusee.GetSearch[string](ctx, "Stage")) +
				fmt.Sprintln(fusee.GetSearch[time.Time](ctx, "Due")) + fmt.Sprintln(fusee.GetSearch[[]string](ctx, "Tags")) +
				fmt.Sprintln(fusee.GetSearch[float64](ctx, "Total")) + fmt.Sprintln(fusee.GetSearch[bool](ctx, "Paid"))
			_, err := Poke.Wait(ctx, time.Hour)
			ctx.SetSearch(fusee.Search{"Stage": "done"})
			last, _ := fusee.GetSearch[string](ctx, "Stage")
			return last, err
		}
	}
	want := "new true\nfalse true\npacked true\n2026-06-01 07:00:00.000003 +0000 UTC true\n[a] true\n5 true\nfalse false\n"
	config := newConfig()
	config.Dir = t.TempDir()
	first := open(t, config)
	run := start(t, first, staged("packed"), fusee.StartOptions{Search: fusee.Search{"Stage": "new", "Paid": false}})
	equal(t, <-reads, want)
	eventually(t, func() bool { return len(must(run.Describe(t.Context())).Pending) > 0 })
	ok(t, first.Close())

	scripts.Store(t.Name(), staged("boxed"))
	run = Script.Get(open(t, config), t.Name())
	ok(t, Poke.Send(t.Context(), run, 1))

	returns(t, run, "done")
	equal(t, <-reads, want)
}

func TestASearchAttributeOfAnotherTypeHoldsTheRun(t *testing.T) {
	t.Parallel()
	run := start(t, open(t, newConfig()), func(ctx *fusee.Context, _ int) (string, error) {
		return fmt.Sprint(fusee.GetSearch[int](ctx, "Stage")), nil
	}, fusee.StartOptions{Search: fusee.Search{"Stage": "new"}})

	contains(t, heldText(t, run), `the type of the search attribute "Stage"`)
}
