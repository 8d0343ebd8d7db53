package fusee_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee"
)

// TestTheReleases continues the runs that testdata/release/main.go has left under each release.
func TestTheReleases(t *testing.T) {
	t.Parallel()
	const prefix, suffix = "../tests/compat/fixtures/sdks/go-", ".tar.xz"
	archives := must(filepath.Glob(prefix + "*" + suffix))
	equal(t, len(archives) > 0, true)
	// The releases take turns, because their runs have the same IDs in the table of scripts.
	for _, archive := range archives {
		release := archive[len(prefix) : len(archive)-len(suffix)]
		t.Run(release, func(t *testing.T) { testRelease(t, archive, release == "0.4.0") })
	}
}

// testRelease continues the runs in an archive. The first release of the SDK held runs, refused
// values and skipped signals that the later ones accept.
func testRelease(t *testing.T, archive string, isFirst bool) {
	dir := t.TempDir()
	output(t, exec.Command("tar", "-xf", archive, "-C", dir))
	config, log := newLoggedConfig()
	config.Dir, config.Codec = dir+"/data", fusee.StandardCodec()
	oldLog := string(must(os.ReadFile(dir + "/printed.txt")))
	results := map[string]string{
		"held": "old a, old b, ann", "open": "old a, ann", "stale": "ann", "values": "true false, true true",
	}
	warning := "changed-by-deploy"
	if isFirst {
		warning = "changed-input" // That release records no builds.
		contains(t, oldLog, "differ only in their closure", "leaves signal 1 unread")
		results["held"], results["values"] = "old a, new b, ann", "false false, true true"
	}

	for id, payees := range map[string][]string{"held": {"a", "b"}, "open": {"a"}, "stale": nil} {
		scripts.Store(id, func(ctx *fusee.Context, _ int) (paid string, _ error) {
			for _, to := range payees {
				paid += must(fusee.Step(ctx, "pay", func(context.Context, int) (string, error) { return "new " + to, nil }, 5)) + ", "
			}
			if id == "stale" {
				must(fusee.Signal[none]("go").Wait(ctx, fusee.Forever))
				_, _ = Approve.Wait(ctx, time.Millisecond)
			}
			ctx.SetStatus("waiting")
			return paid + must(Approve.Wait(ctx, fusee.Forever)).By, nil
		})
	}
	const outcome = fusee.Query[none, string]("outcome")
	scripts.Store("values", func(ctx *fusee.Context, _ int) (string, error) {
		round := func() string {
			_, err := fusee.Step(ctx, "refused", echo, map[string]any{"tags": []string{"a"}})
			return fmt.Sprint(err == nil, must(fusee.Step(ctx, "nil", echo, map[string]any(nil))) == nil)
		}
		before := round()
		ctx.SetStatus("waiting")
		must(Approve.Wait(ctx, fusee.Forever))
		after := round()
		outcome.Handle(ctx, func(none) (string, error) { return after, nil })
		return before + ", " + after, nil
	})
	engine := open(t, config)
	for id, want := range results {
		ok(t, NewerApprove.Send(t.Context(), Script.Get(engine, id), map[string]string{"by": "ann", "via": "web"}))
		returns(t, Script.Get(engine, id), want)
	}
	equal(t, must(outcome.Call(t.Context(), engine.Get("values"), none{})), "true true") // This replays the run.
	ok(t, engine.Close())
	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "values/1") {
			contains(t, line, "step 'nil'", warning) // The program has also changed its codec.
		} else {
			contains(t, line, "stale/1", "unread")
		}
	}
}
