package manual

import "testing"

func TestAStepStartsARunAndKnowsItsOwnID(t *testing.T) {
	ctx := t.Context()
	engine := must(openScanner(ctx, ":memory:"))
	t.Cleanup(func() { ok(t, engine.Close()) })
	equal(t, must(Scan.Run(ctx, engine, "acme/scan/1", "tea")), "enqueued by acme/scan/1")
	equal(t, must(Job.Get(engine, "job-tea").Result(ctx)), "done with tea")
}
