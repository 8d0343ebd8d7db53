package fusee_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// The clocks change in the night after this morning.
var morning = time.Date(2027, 3, 27, 9, 0, 0, 0, must(time.LoadLocation("Europe/Berlin")))

type itinerary struct {
	Stops []time.Time
	ByDay map[int]*sql.NullTime
}

func newItinerary() itinerary {
	paris := must(time.LoadLocation("Europe/Paris"))
	return itinerary{
		[]time.Time{morning, morning.In(paris), morning.Local(), morning.UTC(), morning.In(time.FixedZone("CET", 3600))},
		map[int]*sql.NullTime{1: {Time: morning, Valid: true}},
	}
}

// String has each location, and the result of calendar arithmetic in it.
func (i itinerary) String() (text string) {
	for _, at := range append([]time.Time{i.ByDay[1].Time}, i.Stops...) {
		text += fmt.Sprintln(at.Location(), at.Location() == time.Local, at.AddDate(0, 0, 1))
	}
	return text
}

const (
	Trip    = fusee.Workflow[itinerary, []itinerary]("trip")
	Leg     = fusee.Workflow[itinerary, itinerary]("leg")
	Detour  = fusee.Signal[itinerary]("detour")
	Rebook  = fusee.Update[itinerary, itinerary]("rebook")
	Visited = fusee.Query[itinerary, []itinerary]("visited")
	Diary   = fusee.Stream[itinerary]("diary")
)

func trip(ctx *fusee.Context, input itinerary) ([]itinerary, error) {
	seen := []itinerary{input}
	Visited.Handle(ctx, func(given itinerary) ([]itinerary, error) { return append([]itinerary{given}, seen...), nil })
	Rebook.Handle(ctx, func(_ *fusee.Context, given itinerary) (itinerary, error) { return given, nil }, nil)
	Diary.Write(ctx, input)
	seen = append(seen, must(fusee.Step(ctx, "echo", echo, input)))
	seen = append(seen, must(Leg.Child(ctx, ctx.Info().ID+"-leg", input)))
	seen = append(seen, must(Detour.Wait(ctx, fusee.Forever)), must(Detour.Wait(ctx, fusee.Forever)))
	return seen, nil
}

func tripConfig() fusee.Config {
	return newConfig(Trip.Define(trip), Leg.Define(func(_ *fusee.Context, i itinerary) (itinerary, error) { return i, nil }))
}

func TestATimeKeepsItsLocationWhereverItIsStored(t *testing.T) {
	t.Parallel()
	config, given, address := tripConfig(), newItinerary(), freeAddress()
	config.Dir, config.Settings = t.TempDir(), map[string]any{"api": address}
	engine := open(t, config)
	run := must(fusee.SignalWithStart(t.Context(), engine, Trip, "trip", given, Detour, given))
	copies := []itinerary{must(Rebook.Call(t.Context(), run, given))}
	ok(t, Detour.Send(t.Context(), run, given))
	copies = append(copies, must(run.Result(t.Context()))...)
	copies = append(copies, must(Leg.Run(t.Context(), engine, "alone", given)))
	for entry, err := range Diary.Read(t.Context(), run, 0) {
		copies = append(copies, must(entry, err).Value)
	}

	for path, key := range map[string]string{"alone/result": "result", "trip/streams/diary": "value"} {
		request := must(http.NewRequest("GET", "http://"+address+"/api/v1/runs/"+path, nil))
		request.Header.Set("Authorization", "Bearer "+userToken())
		answer := must(http.DefaultClient.Do(request))
		contains(t, string(must(io.ReadAll(answer.Body))), fmt.Sprintf("%q:%s", key, must(json.Marshal(given))))
		ok(t, answer.Body.Close())
	}

	ok(t, engine.Close())
	copies = append(copies, must(Visited.Call(t.Context(), Trip.Get(open(t, config), "trip"), given))...) // This replays.
	equal(t, len(copies), 14)
	for _, one := range copies {
		equal(t, one.String(), given.String())
	}
}

func TestASimulationKeepsLocations(t *testing.T) {
	t.Parallel()
	fuseetest.Seeds(t, tripConfig(), 2, fuseetest.Faults{Crash: 0.2}, func(t *testing.T, engine *fuseetest.Engine) {
		given := newItinerary()
		run := must(fusee.SignalWithStart(t.Context(), engine, Trip, "trip", given, Detour, given))
		ok(t, Detour.Send(t.Context(), run, given))
		for _, one := range must(run.Result(t.Context())) {
			equal(t, one.String(), given.String())
		}
	})
}

func TestARunBelowFormatLevel9GetsOnlyTheOffset(t *testing.T) {
	t.Parallel()
	config := tripConfig()
	config.Command = atLevel(8)
	engine := open(t, config)

	returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		at, err := fusee.Step(ctx, "echo", echo, morning)
		return at.AddDate(0, 0, 1).Format(time.RFC3339), err
	}), "2027-03-28T09:00:00+01:00")
	equal(t, must(Leg.Run(t.Context(), engine, "leg", newItinerary())).Stops[0].Location().String(), "")
}

func TestARemoteStepGetsOnlyTheOffsetWithAWarning(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine, step := open(t, config), fusee.RemoteStep[time.Time, []time.Time]{Pool: "clocks", Name: "locate"}
	served := step.Define(func(_ context.Context, at time.Time) ([]time.Time, error) { return []time.Time{at, morning}, nil })
	ok(t, engine.Serve(t.Context(), fusee.ServeConfig{Pools: []string{"clocks"}, Steps: []fusee.StepDefinition{served}}))

	returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		times, err := step.Call(ctx, morning)
		return fmt.Sprint(times), err
	}), "[2027-03-27 09:00:00 +0100 +0100 2027-03-27 09:00:00 +0100 CET]")

	ok(t, engine.Close())
	contains(t, log, "not its Location", "code=lost-class")
}

func TestALocationThatCannotBeStoredHoldsTheRun(t *testing.T) {
	t.Parallel()
	contains(t, heldText(t, start(t, open(t, newConfig()), func(ctx *fusee.Context, _ int) (string, error) {
		return "", errorOf(fusee.Step(ctx, "echo", echo, map[time.Time]int{morning: 1}))
	})), "a map's key", "lossy-value")
}

func TestAStepWorkersResultItemsAndHeartbeatsKeepTheirLocations(t *testing.T) {
	t.Parallel()
	config, address, given := newConfig(), freeAddress(), newItinerary()
	config.Settings = map[string]any{"api": address}
	engine, step, ended := open(t, config), fusee.RemoteStep[none, itinerary]{Pool: "plans", Name: "plan"}, make(chan error)
	plan := step.Define(func(ctx context.Context, _ none) (itinerary, error) {
		if last, err := fusee.LastHeartbeat(ctx, itinerary{}); last.Stops != nil || err != nil {
			return last, cmp.Or(err, Diary.WriteFromStep(ctx, last))
		}
		return itinerary{}, cmp.Or(fusee.Heartbeat(ctx, given), errSoldOut)
	})
	go func() {
		steps := []fusee.StepDefinition{plan}
		ended <- fusee.Work(t.Context(), fusee.WorkerConfig{URLs: []string{"http://" + address}, Steps: steps, Logger: config.Logger})
	}()
	t.Cleanup(func() { ok(t, <-ended) })

	run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		planned, err := step.Call(ctx, none{}, fusee.StepOptions{Retry: &fusee.Retry{Attempts: 2, Initial: time.Millisecond}})
		return fmt.Sprint(planned), err
	})

	returns(t, run, given.String())
	var written []string
	for entry, err := range Diary.Read(t.Context(), run, 0) {
		if !must(entry, err).IsRestart {
			written = append(written, entry.Value.String())
		}
	}
	equal(t, written, []string{given.String()})
}
