package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/host"
)

// It counts goroutines, so it must not run beside other tests.
func TestParallelRunsLeaveNoGoroutine(t *testing.T) {
	before := runtime.NumGoroutine()
	const chain = fusee.Workflow[int, int]("chain")
	engine := open(t, lenient(newConfig(chain.Define(func(ctx *fusee.Context, n int) (int, error) {
		task(ctx, func() error { return ctx.Condition(func() bool { return false }, fusee.Forever) })
		for range 5 {
			n = must(fusee.Step(ctx, "add", echo, n+1))
		}
		both := must(fusee.All(ctx, fusee.StartStep(ctx, "a", echo, n), fusee.StartStep(ctx, "b", echo, 1)))
		return both[0] + both[1], nil
	}))))
	var group sync.WaitGroup
	for i := range 100 {
		group.Go(func() {
			if got, err := chain.Run(t.Context(), engine, fmt.Sprint(i), i); got != i+6 {
				t.Error(i, got, err)
			}
		})
	}
	group.Wait()
	eventually(t, func() bool { return runtime.NumGoroutine() < before+10 })
	ok(t, engine.Close())
	eventually(t, func() bool { return runtime.NumGoroutine() <= before })
	is(t, errorOf(chain.Start(t.Context(), engine, "late", 0)), fusee.ErrEngineStopped)
}

func TestStepsSurviveACloseAndTheDeathOfTheHost(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Dir, config.Settings = t.TempDir(), map[string]any{"drain": 2 * time.Second}
	engine := open(t, config)
	calls, closing, mayEnd := make(chan string, 10), make(chan none), make(chan none)
	step := func(ctx context.Context, name string) (string, error) {
		calls <- name
		switch progress := must(fusee.LastHeartbeat(ctx, "")); {
		case name == "drains":
			<-closing
		case name == "killed" && progress == "":
			<-closing
			return "", errors.Join(fusee.Heartbeat(ctx, "again"), exec.Command("sh", "-c", "exit 143").Run())
		case name == "resumes" && progress == "":
			for !fusee.Closing(ctx) {
				time.Sleep(time.Millisecond)
			}
			close(closing)
			return "partial", fusee.Heartbeat(ctx, "half")
		default:
			select {
			case <-ctx.Done():
				calls <- "stopped"
				return "", errors.New("a library's own error")
			case <-mayEnd:
				name += progress
			}
		}
		return name, nil
	}
	start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		results, err := fusee.Map(ctx, []string{"drains", "resumes", "stops", "killed"}, 4,
			func(ctx *fusee.Context, name string) (string, error) { return fusee.Step(ctx, name, step, name) })
		return fmt.Sprint(results), err
	})
	contains(t, <-calls+<-calls+<-calls+<-calls, "drains", "resumes", "stops", "killed")
	ok(t, engine.Close())
	equal(t, <-calls, "stopped")

	engine = open(t, config)
	contains(t, <-calls+<-calls+<-calls, "resumes", "stops", "killed")
	ok(t, syscall.Kill(engine.HostPID(), syscall.SIGKILL))
	is(t, errorOf(engine.Get(t.Name()).Result(t.Context())), fusee.ErrEngineStopped)
	<-engine.Done()
	is(t, engine.Err(), fusee.ErrEngineStopped)
	equal(t, <-calls+<-calls+<-calls, "stoppedstoppedstopped")

	close(mayEnd)
	returns(t, Script.Get(open(t, config), t.Name()), "[drains resumeshalf stops killedagain]")
}

func TestStepsThatADeadlineOrACloseDisturbs(t *testing.T) {
	t.Parallel()
	config := newConfig()
	config.Dir = t.TempDir()
	first := open(t, config)
	is(t, errorOf(start(t, first, func(ctx *fusee.Context, _ int) (string, error) {
		return fusee.Step(ctx, "socket", func(ctx context.Context, _ none) (string, error) {
			deadline, _ := ctx.Deadline()
			time.Sleep(time.Until(deadline) - 4*time.Millisecond)
			return "", os.ErrDeadlineExceeded
		}, none{}, fusee.StepOptions{Timeout: 100 * time.Millisecond})
	}).Result(t.Context())), fusee.ErrStepTimeout)

	begun := make(chan none)
	start(t, first, func(ctx *fusee.Context, _ int) (string, error) {
		return fusee.Step(ctx, "notify", func(ctx context.Context, _ none) (string, error) {
			close(begun)
			for errorOf(first.Count(ctx, "")) == nil {
			}
			return "", errors.New("cannot notify")
		}, none{})
	}, fusee.StartOptions{Reuse: fusee.ReuseAllowFailedOnly})
	<-begun
	ok(t, first.Close())
	scripts.Store(t.Name(), func(ctx *fusee.Context, _ int) (string, error) { return "again", mark(ctx, "notify") })
	returns(t, Script.Get(open(t, config), t.Name()), "again")
}

func TestAProgramFindsTheBundleAndASignalEndsBoth(t *testing.T) {
	if os.Getenv("IS_CHILD") != "" {
		open(t, newConfig())
		_ = syscall.Kill(os.Getpid(), syscall.SIGTERM)
		select {}
	}
	t.Parallel()
	dir := t.TempDir()
	launcher := fmt.Sprintf("#!/bin/sh\n%q host\n: > %q\n", must(exec.LookPath(host.Command(nil)[0])), dir+"/ended")
	ok(t, os.WriteFile(dir+"/launcher", []byte(launcher), 0o700))
	// Another process makes the copies, because this one's forks would keep them open for writing.
	output(t, exec.Command("sh", "-c", `cd "$0" && mkdir -p fusee/bin && cp launcher fusee/bin/fusee && cp "$1" program`,
		dir, must(os.Executable())))
	child := exec.Command(dir+"/program", "-test.run", t.Name())
	child.Env = []string{"IS_CHILD=1"}
	contains(t, child.Run(), "terminated")
	eventually(t, func() bool { return errorOf(os.Stat(dir+"/ended")) == nil })
}

func TestOpenSaysWhatIsWrong(t *testing.T) {
	t.Parallel()
	older := `"$0" "$@" | sed -u '1s/,"zones"//'`
	bad := fusee.Workflow[private, int]("bad").Define(func(*fusee.Context, private) (int, error) { return 0, nil })
	for want, config := range map[string]fusee.Config{
		"make bundle":          {Command: []string{filepath.Join(t.TempDir(), "fusee")}},
		"upgrade the host":     {Command: []string{"sh", "-c", older, command().Path}},
		"last words":           {Command: []string{"sh", "-c", "echo last words >&2"}},
		"no_such_setting":      {Settings: map[string]any{"no_such_setting": 1}},
		"must not be negative": {Workflows: []fusee.Definition{Counter.Define(counter, fusee.WorkflowOptions{Retention: -1})}},
		"unexported field":     {Workflows: []fusee.Definition{bad}},
	} {
		config.Dir, config.HostLog = ":memory:", io.Discard
		_, err := fusee.Open(t.Context(), config)
		is(t, err, fusee.ErrEngine)
		contains(t, err, want)
	}
}

func TestAKeyThatWouldBeIgnoredIsRefused(t *testing.T) {
	t.Setenv("FUSEE_ENCRYPTION_KEY_FILE", "keys")
	contains(t, errorOf(fusee.Open(t.Context(), fusee.Config{Dir: t.TempDir()})), "plain text")
}

// The conformance suite has the replicas of a group.
func TestAWorkerAClientAndAStepWorkerEncrypt(t *testing.T) {
	t.Parallel()
	dir, address := must(os.MkdirTemp("", "fusee")), freeAddress() // The path of a socket must be short.
	t.Cleanup(func() { os.RemoveAll(dir) })
	keys := dir + "/keys"
	output(t, command("keys", "add", keys))
	server := command("server", "--dir", dir+"/data")
	ok(t, server.Start())
	stopServer := sync.OnceFunc(func() { _, _ = server.Process.Kill(), server.Wait() })
	t.Cleanup(stopServer)

	config := newConfig()
	config.Dir, config.Settings = "fusee+unix://"+dir+"/data/server.sock", map[string]any{"encryption_key_file": keys}
	worker := open(t, config)
	config.Workflows, config.Settings["api"] = nil, address
	client := open(t, config)
	remote := fusee.RemoteStep[string, string]{Pool: "go", Name: "echo"}
	failing := fusee.RemoteStep[none, none]{Pool: "go", Name: "fail"}
	fail := func(context.Context, none) (none, error) { return none{}, fmt.Errorf("bank: %w", &declined{51}) }
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	slow := fusee.RemoteStep[string, string]{Pool: "go", Name: "slow"}
	partial := func(ctx context.Context, _ string) (string, error) {
		stop()
		<-ctx.Done()
		return "partial", nil
	}
	next, stopNext := context.WithCancel(t.Context())
	defer stopNext()
	ended := make(chan error, 1)
	go func() {
		steps := []fusee.StepDefinition{remote.Define(echo), failing.Define(fail), slow.Define(partial)}
		config := fusee.WorkerConfig{URLs: []string{"http://" + address}, Steps: steps, KeyFile: keys, Drain: time.Millisecond}
		err := fusee.Work(ctx, config)
		steps[2] = slow.Define(echo)
		ended <- errors.Join(err, fusee.Work(next, config))
	}()
	returns(t, start(t, client, func(ctx *fusee.Context, _ int) (string, error) {
		var found *declined
		if _, err := failing.Call(ctx, none{}); !errors.As(err, &found) {
			return "", err
		}
		return slow.Call(ctx, must(remote.Call(ctx, fmt.Sprint("classified ", found.Code))))
	}), "classified 51")
	stopNext()
	ok(t, errors.Join(<-ended, client.Close(), worker.Close()))
	stopServer()

	var stored strings.Builder
	ok(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			stored.Write(must(os.ReadFile(path)))
		}
		return err
	}))
	equal(t, strings.Contains(stored.String(), t.Name()) && !strings.Contains(stored.String(), "classified"), true)
}
