package manual

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"fusee.invalid/fusee"
)

// These tests cover the programs that open an engine themselves, or need the real clock.

func TestARunIsStartedExportedAndReplayed(t *testing.T) {
	t.Parallel()
	data, journals := t.TempDir(), filepath.Join(t.TempDir(), "journals")
	equal(t, must(start(t.Context(), data)), "shipped tea")
	command := cmp.Or(os.Getenv("FUSEE_COMMAND"), "fusee")
	ok(t, exec.Command(command, "export", journals, "--dir", data).Run())
	replay(t, journals)
}

func TestEachOutcomeIsToldApart(t *testing.T) {
	t.Parallel()
	ctx, config := t.Context(), configOf(Checkout.Define(checkout))
	config.Dir = ":memory:"
	engine := must(fusee.Open(ctx, config))
	defer engine.Close()
	must(Checkout.Start(ctx, engine, "late", tea, fusee.StartOptions{Delay: day}))
	equal(t, must(outcome(ctx, engine.Client, "late")), "in progress")

	must(Checkout.Start(ctx, engine, "light", tea))
	must(Checkout.Start(ctx, engine, "heavy", Order{"piano", 1}))
	equal(t, Checkout.Get(engine, "late").Terminate(ctx, ""), nil)
	outcomes := map[string]string{"late": "stopped", "light": "shipped tea", "heavy": "failed", "other": "unknown"}
	for id, want := range outcomes {
		got := "in progress"
		for got == "in progress" { // On a busy machine, any answer may come too late.
			got = must(outcome(ctx, engine.Client, id))
		}
		equal(t, got, want)
	}
}

func TestTheEngineServesItsOwnPool(t *testing.T) {
	t.Parallel()
	ctx, config := t.Context(), configOf(Publish.Define(publish))
	config.Dir = ":memory:"
	engine := must(fusee.Open(ctx, config))
	defer engine.Close()
	ok(t, takeWork(ctx, engine))
	equal(t, must(must(Publish.Start(ctx, engine, "a", "film")).Result(ctx)), "film.mp4")
}

func TestTheTenantReachesTheStep(t *testing.T) {
	t.Parallel()
	equal(t, must(greetTenant(t.Context())), "hello, acme")
}

func TestUrgentWorkGoesFirstAndCustomersTakeTurns(t *testing.T) {
	ctx, printed := t.Context(), captureOutput(t)
	engine := must(openWithQueue(ctx, ":memory:"))
	defer engine.Close()
	ok(t, engine.Queues().Pause(ctx, "reports", ""))
	ok(t, enqueue(ctx, engine.Client, "acme", "a1"))
	ok(t, enqueue(ctx, engine.Client, "acme", "a2"))
	ok(t, enqueue(ctx, engine.Client, "globex", "g1"))
	ok(t, enqueueUrgent(ctx, engine.Client))
	ok(t, slowDown(ctx, engine.Client))
	must(Report.Get(engine, "report-a2").Result(ctx))
	titles := printed()
	slices.Sort(titles[1:3])
	equal(t, titles, []string{"urgent", "a1", "g1", "a2"})
}

func TestTwoVersionsRunSideBySide(t *testing.T) {
	t.Parallel()
	ctx, config := t.Context(), configOf(OrderFlow.Define(order1))
	config.Dir, config.Settings = t.TempDir(), map[string]any{"build": "old"}
	old := must(fusee.Open(ctx, config))
	must(OrderFlow.Start(ctx, old, "order-1", "tea"))
	ok(t, old.Close())

	engine := must(openWithVersions(ctx, config.Dir))
	defer engine.Close()
	equal(t, must(OrderFlow.Run(ctx, engine, "order-2", "tea")), "shipped tea")
	query := "workflow = 'order' AND version = '1' AND status = 'running'"
	equal(t, must(engine.Count(ctx, query)), 1)
}
