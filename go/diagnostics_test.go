package fusee_test

import (
	"context"
	"io"
	"log/slog"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

type approval struct {
	By   string `json:"by"`
	Note string `json:"note,omitempty"`
}

const (
	Approve      = fusee.Signal[approval]("approve")
	NewerApprove = fusee.Signal[map[string]string]("approve")
)

func newLoggedConfig() (fusee.Config, *logBuffer) {
	config, log := newConfig(), &logBuffer{}
	config.Logger = slog.New(slog.NewTextHandler(log, nil))
	return config, log
}

func logs(t *testing.T, log *logBuffer, text string) {
	t.Helper()
	eventually(t, func() bool { return strings.Contains(log.String(), text) })
}

func leavesATask(ctx *fusee.Context, _ int) (string, error) {
	err := mark(ctx, "a")
	leaveATask(ctx)
	return "done", err
}

// leaveATask returns in the turn in which a task has called a step.
func leaveATask(ctx *fusee.Context) {
	task(ctx, func() error { return mark(ctx, "b") })
	must(task(ctx, func() error { return nil }).Get())
}

func TestEachWarningReachesTheLoggerWithItsCode(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := fuseetest.Open(t, lenient(config))
	for _, c := range []struct {
		code    string
		mistake func(*fusee.Context)
	}{
		{"unawaited-failure", func(ctx *fusee.Context) { task(ctx, func() error { return errSoldOut }) }},
		{"cancelled-tasks", func(ctx *fusee.Context) { task(ctx, func() error { return ctx.Sleep("", fusee.Forever) }) }},
		{"forgotten-wait", func(ctx *fusee.Context) { // The signal comes during the later wait.
			Poke.StartWait(ctx, fusee.Forever)
			_, _ = Poke.Wait(ctx, 24*time.Hour)
		}},
		{"forgotten-wait", func(ctx *fusee.Context) { // It comes before.
			must(fusee.First(ctx, Poke.StartWait(ctx, fusee.Forever), ctx.StartSleep("", 0)))
			_ = ctx.Sleep("", time.Hour)
			_, _ = Poke.Wait(ctx, time.Hour)
		}},
		{"unreadable-signal", func(ctx *fusee.Context) { _, _ = fusee.Signal[string]("poke").Wait(ctx, time.Hour) }},
		{"ignored-cancellation", func(ctx *fusee.Context) {
			f := task(ctx, func() error {
				for range 3 {
					_ = ctx.Sleep("", 24*time.Hour)
				}
				return nil
			})
			_ = ctx.Sleep("", 0)
			f.Cancel()
		}},
		{"handlers-at-continue", func(ctx *fusee.Context) {
			Poke.Handle(ctx, func(ctx *fusee.Context, _ int) error { return ctx.Sleep("", 24*time.Hour) })
		}},
	} {
		t.Run(c.code, func(t *testing.T) {
			before := len(log.String())
			run := start(t, engine, func(ctx *fusee.Context, round int) (string, error) {
				if round == 0 {
					c.mistake(ctx)
				}
				if err := ctx.Sleep("", time.Hour); round > 0 || c.code != "handlers-at-continue" {
					return "", err
				}
				return Script.ContinueAsNew(ctx, 1)
			})
			engine.Skip(time.Minute)
			ok(t, Poke.Send(t.Context(), run, 1))
			returns(t, run, "")
			contains(t, log.String()[before:], "level=WARN", t.Name(), "["+c.code+"]", "code="+c.code)
		})
	}
}

func TestStrictHoldsARunUntilItsCodeIsRelaxed(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	config.Dir = t.TempDir()
	engine := open(t, config)
	contains(t, heldText(t, start(t, engine, leavesATask)), "unfinished-tasks")
	ok(t, engine.Close())

	before := log.String()
	config.Diagnostics = map[string]fusee.Action{"unfinished-tasks": fusee.ActionIgnore}
	engine = open(t, config)
	returns(t, Script.Get(engine, t.Name()), "done")
	ok(t, engine.Close())
	equal(t, log.String(), before)

	config.Diagnostics = map[string]fusee.Action{"unfinished-tasks": "shout"}
	is(t, errorOf(fusee.Open(t.Context(), config)), fusee.ErrConfig)
}

func TestTheSettingSilencesAnUnusedStub(t *testing.T) {
	t.Parallel()
	config, found := newConfig(), &spy{TB: t}
	config.Diagnostics = map[string]fusee.Action{"unused-stub": fusee.ActionIgnore}
	t.Cleanup(func() {
		if len(found.lines) > 0 {
			t.Errorf("the test's log has %q", found.lines)
		}
	})
	fuseetest.Stub(fuseetest.Open(found, config), "spare", echo[int])
}

func TestTheTestEngineTakesActionsAndReportsAnUnusedStub(t *testing.T) {
	t.Parallel()
	config, found := newConfig(), &spy{TB: t}
	config.Diagnostics = map[string]fusee.Action{"unfinished-tasks": fusee.ActionError}
	t.Cleanup(func() {
		contains(t, found.failures, "is held", "unfinished-tasks")
		contains(t, found.lines, `"misspelt" [unused-stub]`)
	})
	engine := fuseetest.Open(found, config)
	fuseetest.Stub(engine, "misspelt", echo[int])
	contains(t, heldText(t, start(t, engine, leavesATask)), "unfinished-tasks")
}

func TestAReplayTestReportsALikelyRename(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	config.Dir = t.TempDir()
	engine, export := open(t, config), t.TempDir()+"/export"
	returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		quote := func(context.Context, none) (any, error) { return map[string]any{"by": "ann", "remark": "ok"}, nil }
		return "", errorOf(fusee.Step(ctx, "quote", quote, none{}))
	}), "")
	ok(t, engine.Close())
	output(t, command("export", export, "--dir", config.Dir))
	scripts.Store(t.Name(), func(ctx *fusee.Context, _ int) (string, error) {
		return "", errorOf(fusee.Step(ctx, "quote", func(context.Context, none) (approval, error) { return approval{}, nil }, none{}))
	})

	fuseetest.Replay(t, lenient(config), export)
	contains(t, log, "remark", "note", "code=likely-rename")
	found := &spy{TB: t}
	fuseetest.Replay(found, config, export)
	contains(t, found.failures, "remark", "likely-rename")
}

func TestOneSlowTurnIsTriedAgain(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	config.TurnTimeout = time.Second
	var tries atomic.Int32
	mayEnd := make(chan none)
	defer close(mayEnd)
	returns(t, start(t, open(t, config), func(ctx *fusee.Context, _ int) (string, error) {
		if must(0, mark(ctx, "a")); tries.Add(1) == 1 {
			<-mayEnd
		}
		return "done", nil
	}), "done")
	contains(t, log, "code=slow-turn", "diagnostics_test.go:")
}

func TestTheHostReportsABlockedProgram(t *testing.T) {
	t.Parallel()
	config, log, mayEnd := newConfig(), &logBuffer{}, make(chan none)
	config.HostLog, config.Settings = log, map[string]any{"blocked_after": "50ms"}
	defer close(mayEnd)
	run := start(t, open(t, config), func(ctx *fusee.Context, _ int) (string, error) {
		_, err := Poke.Wait(ctx, fusee.Forever)
		<-mayEnd
		return "", err
	})
	go func() { _ = Poke.Send(t.Context(), run, 1) }()
	logs(t, log, "[blocked-program]")
}

func TestAStepThatOutlivesItsEngineIsReported(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	config.Settings = map[string]any{"drain": time.Millisecond}
	engine, begun, mayEnd := open(t, config), make(chan none), make(chan none)
	defer close(mayEnd)
	hang := func(context.Context, none) (string, error) {
		close(begun)
		<-mayEnd
		return "", nil
	}
	start(t, engine, func(ctx *fusee.Context, _ int) (string, error) { return fusee.Step(ctx, "hang", hang, none{}) })
	<-begun
	ok(t, engine.Close())
	contains(t, log, "[step-outlives-engine]")
}

func TestAStepThatFailsWhileItsEngineClosesRunsAgain(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Dir, config.Settings = t.TempDir(), map[string]any{"drain": time.Minute}
	engine, begun, breaks := open(t, config), make(chan none), make(chan none)
	var calls atomic.Int32
	upload := func(context.Context, none) (string, error) {
		if calls.Add(1) > 1 {
			return "stored", nil
		}
		close(begun)
		<-breaks
		return "", io.ErrUnexpectedEOF
	}
	start(t, engine, func(ctx *fusee.Context, _ int) (string, error) { return fusee.Step(ctx, "put", upload, none{}) })
	<-begun
	// The host then reads the error right behind the request to close, unless the SDK delays the error.
	ok(t, syscall.Kill(engine.HostPID(), syscall.SIGSTOP))
	time.AfterFunc(time.Second, func() {
		close(breaks)
		time.Sleep(100 * time.Millisecond)
		_ = syscall.Kill(engine.HostPID(), syscall.SIGCONT)
	})
	ok(t, engine.Close())
	returns(t, Script.Get(open(t, config), t.Name()), "stored")
}

func TestARunRecordsTheSettingBuildOrADigestOfTheExecutable(t *testing.T) {
	t.Parallel()
	buildOf := func(config fusee.Config) string {
		run := start(t, open(t, config), func(*fusee.Context, int) (string, error) { return "", nil })
		must(run.Result(t.Context()))
		return must(run.Describe(t.Context())).Build
	}
	config := newConfig()
	if runtime.GOOS == "linux" { // Only an ELF file has a digest that is cheap to read.
		equal(t, len(buildOf(config)), 8)
	}
	config.Settings = map[string]any{"build": "v1"}
	equal(t, buildOf(config), "v1")
}

func TestAWorkflowThatReturnsTheFirstErrorOfParallelStepsFails(t *testing.T) {
	t.Parallel()
	begun := make(chan none)
	fail := func(context.Context, none) (none, error) {
		<-begun
		return none{}, errSoldOut
	}
	// The engine cancels this step after the workflow's failure, so nothing awaits its error.
	hang := func(ctx context.Context, _ none) (none, error) {
		close(begun)
		<-ctx.Done()
		return none{}, ctx.Err()
	}

	run := start(t, open(t, newConfig()), func(ctx *fusee.Context, _ int) (string, error) {
		first, second := fusee.StartStep(ctx, "fail", fail, none{}), fusee.StartStep(ctx, "hang", hang, none{})
		if _, err := first.Get(); err != nil {
			return "", err
		}
		return "", errorOf(second.Get())
	})

	equal(t, heldText(t, run), "")
	is(t, errorOf(run.Result(t.Context())), errSoldOut)
}

func TestTheEndOfAWorkflowReportsTheWorkThatItLoses(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := fuseetest.Open(t, lenient(config))
	returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		fusee.StartStep(ctx, "slow", func(ctx context.Context, _ none) (none, error) {
			return none{}, fuseetest.Sleep(ctx, time.Hour)
		}, none{})
		return "", nil
	}), "")
	logs(t, log, "[abandoned-steps]")

	t.Run("handler", func(t *testing.T) {
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			err := ctx.Sleep("", time.Hour)
			Poke.Handle(ctx, func(*fusee.Context, int) error { return nil })
			return "", err
		})
		ok(t, Poke.Send(t.Context(), run, 1))
		returns(t, run, "")
		logs(t, log, "[late-signal-handler]")
	})
}

func TestALoserOfFirstMayFailAfterTheWorkflowsEnd(t *testing.T) {
	t.Parallel()
	returned := make(chan none)
	end := sync.OnceFunc(func() { close(returned) })
	late := func(context.Context, none) (none, error) {
		<-returned
		return none{}, errSoldOut
	}

	run := start(t, open(t, newConfig()), func(ctx *fusee.Context, _ int) (string, error) {
		defer end()
		_, err := fusee.First(ctx, fusee.StartStep(ctx, "late", late, none{}), ctx.StartSleep("", 0))
		return "done", err
	})

	equal(t, must(run.Result(t.Context())), "done")
}
