package fusee_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/host"
)

// unpackRelease takes a release from git. It returns its folder, and the command of its host.
func unpackRelease(t *testing.T, commit string) (dir, command string) {
	dir = t.TempDir()
	output(t, exec.Command("sh", "-c", `git -C .. archive "$1" fusee go | tar -x -C "$0"`, dir, commit))
	launcher := "#!/bin/sh\nPYTHONPATH='" + dir + "' exec '" + host.Command(nil)[0] + "' \"$@\"\n"
	ok(t, os.WriteFile(dir+"/launcher", []byte(launcher), 0o600))
	// Another process makes the copy, because this one's forks would keep it open for writing.
	output(t, exec.Command("install", dir+"/launcher", dir+"/host"))
	return dir, dir + "/host"
}

func TestTheReleases(t *testing.T) {
	t.Parallel()
	// The releases take turns, because their runs have the same IDs in the table of scripts.
	t.Run("0.4.0", func(t *testing.T) { testRelease(t, "dbf1cead", true) })
	t.Run("0.5.0", func(t *testing.T) { testRelease(t, "dc66346a", false) })
	t.Run("0.6.0", func(t *testing.T) { testRelease(t, "52e3cb36", false) })
}

// testRelease continues the runs that a release has left. The first release of the SDK held runs, refused
// values and skipped signals that the later ones accept.
func testRelease(t *testing.T, commit string, isFirst bool) {
	release, oldHost := unpackRelease(t, commit)

	t.Run("its runs go on", func(t *testing.T) {
		config, log := newLoggedConfig()
		config.Dir, config.Codec = t.TempDir(), fusee.StandardCodec()
		old := exec.Command("go", "run", must(os.Getwd())+"/testdata/release/main.go", config.Dir)
		old.Dir, old.Env = release+"/go", append(os.Environ(), "FUSEE_COMMAND="+oldHost)
		oldLog := output(t, old)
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
	})
}
