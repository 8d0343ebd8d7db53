package fusee_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

var (
	fetchFilm  = fusee.RemoteStep[none, string]{Pool: "heavy", Name: "fetch"}
	encodeFilm = fusee.RemoteStep[string, string]{Pool: "heavy", Name: "encode"}
)

type machine struct{ pool string }

func (m *machine) fetch(context.Context, none) (string, error) { return m.pool, nil }

func (m *machine) encode(_ context.Context, film string) (string, error) {
	return film + " on " + m.pool, nil
}

func servingOf(pool string) fusee.ServeConfig {
	m := &machine{pool}
	steps := []fusee.StepDefinition{fetchFilm.Define(m.fetch), encodeFilm.Define(m.encode)}
	return fusee.ServeConfig{Pools: []string{"heavy", pool}, Steps: steps}
}

func convert(ctx *fusee.Context, _ int) (string, error) {
	pool, err := fetchFilm.Call(ctx, none{})
	if err != nil {
		return "", err
	}
	return encodeFilm.Call(ctx, "film", fusee.StepOptions{Pool: pool, PoolTimeout: time.Minute})
}

// serve serves a function in a pool of the test's own, and returns a script that calls it.
func serve(
	t *testing.T, engine *fusee.Engine, slots int, function func(context.Context, none) (string, error), options ...fusee.StepOptions,
) script {
	t.Helper()
	step := fusee.RemoteStep[none, string]{Pool: strings.ReplaceAll(t.Name(), "/", "."), Name: "step"}
	steps := []fusee.StepDefinition{step.Define(function)}
	ok(t, engine.Serve(t.Context(), fusee.ServeConfig{Pools: []string{step.Pool}, Steps: steps, Slots: slots}))
	return func(ctx *fusee.Context, _ int) (string, error) { return step.Call(ctx, none{}, options...) }
}

func TestAnEngineServesPools(t *testing.T) {
	t.Parallel()
	engine := open(t, newConfig())

	t.Run("a private pool gets the further step", func(t *testing.T) {
		ok(t, engine.Serve(t.Context(), servingOf("private:a")))
		returns(t, start(t, engine, convert), "film on private:a")
	})
	t.Run("a pool timeout is final", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			options := fusee.StepOptions{Pool: "private:gone", PoolTimeout: time.Millisecond, Retry: &fusee.Retry{Initial: time.Hour}}
			_, err := encodeFilm.Call(ctx, "film", options)
			return fmt.Sprint(errors.Is(err, fusee.ErrPoolTimeout), errors.Is(err, fusee.ErrStep)), nil
		}), "true true")
	})
	t.Run("a pool timeout without a pool has no effect", func(t *testing.T) {
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return fusee.Step(ctx, "echo", echo, "here", fusee.StepOptions{PoolTimeout: time.Microsecond})
		}), "here")
	})
	t.Run("a function cannot run in a pool", func(t *testing.T) {
		contains(t, heldText(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return fusee.Step(ctx, "encode", echo, "here", fusee.StepOptions{Pool: "heavy"})
		})), `"encode"`, "only a RemoteStep can run in a pool", "serve_test.go")
	})
	t.Run("a step resumes from its heartbeat", func(t *testing.T) {
		run := start(t, engine, serve(t, engine, 0, func(ctx context.Context, _ none) (string, error) {
			if done := must(fusee.LastHeartbeat(ctx, 0)); done > 0 {
				return fusee.AttemptOf(ctx).Headers["tenant"], Items.WriteFromStep(ctx, done)
			}
			return "", errors.Join(fusee.Heartbeat(ctx, 7), errSoldOut)
		}, fusee.StepOptions{Retry: &fusee.Retry{Initial: time.Millisecond}}), fusee.StartOptions{Headers: map[string]string{"tenant": "acme"}})
		returns(t, run, "acme")
		item, err := Items.Latest(t.Context(), run)
		ok(t, err)
		equal(t, item, 7)
	})
	t.Run("a cancellation reaches each slot", func(t *testing.T) {
		var running atomic.Int64
		call := serve(t, engine, 2, func(ctx context.Context, _ none) (string, error) {
			running.Add(1)
			defer running.Add(-1)
			<-ctx.Done()
			return "", ctx.Err()
		})
		run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			fusee.Go(ctx, func(ctx *fusee.Context) (string, error) { return call(ctx, 0) })
			return call(ctx, 0)
		})
		eventually(t, func() bool { return running.Load() == 2 })
		ok(t, run.Cancel(t.Context(), ""))
		is(t, errorOf(run.Result(t.Context())), fusee.ErrWorkflowCancelled)
		eventually(t, func() bool { return running.Load() == 0 })
	})
	t.Run("mistakes are refused", func(t *testing.T) {
		one, other := encodeFilm.Define(echo), encodeFilm.Define((&machine{}).encode)
		refuses := func(text string, pools []string, slots int, steps ...fusee.StepDefinition) {
			t.Helper()
			err := engine.Serve(t.Context(), fusee.ServeConfig{Pools: pools, Steps: steps, Slots: slots})
			is(t, err, fusee.ErrConfig)
			contains(t, err, text)
		}
		pools := []string{"twice"}
		refuses("at least one pool", nil, 0, other)
		refuses("at least one step", pools, 0)
		refuses("must not be negative", pools, -1, other)
		refuses("at most", pools, 1e9, other)
		refuses("listed twice", pools, 0, one, other)
		refuses("its function is nil", pools, 0, encodeFilm.Define(nil))
		for range 2 {
			ok(t, engine.Serve(t.Context(), fusee.ServeConfig{Pools: pools, Steps: []fusee.StepDefinition{one}}))
		}
		refuses("already has another definition", pools, 0, other)
		returns(t, start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
			return encodeFilm.Call(ctx, "film", fusee.StepOptions{Pool: "twice"})
		}), "film")
	})
}

// startServer returns the URL of a server that ends with the test.
func startServer(t *testing.T) string {
	t.Helper()
	dir := must(os.MkdirTemp("", "fusee")) // The path of a socket must be short.
	server := command("server", "--dir", dir)
	ok(t, server.Start())
	t.Cleanup(func() { _, _, _ = server.Process.Kill(), server.Wait(), os.RemoveAll(dir) })
	return "fusee+unix://" + dir + "/server.sock"
}

func TestAClientServesAnEncryptedPoolAndFinishesItsStepBeforeItCloses(t *testing.T) {
	t.Parallel()
	key, config := filepath.Join(t.TempDir(), "key"), newConfig()
	output(t, command("keys", "add", key))
	config.Dir, config.Settings = startServer(t), map[string]any{"wait": "ready", "encryption_key_file": key, "drain": time.Minute}
	worker := open(t, config)
	config.Workflows = nil
	client := open(t, config)
	var calls atomic.Int64
	isClosing := make(chan none)
	run := start(t, worker, serve(t, client, 0, func(context.Context, none) (string, error) {
		calls.Add(1)
		<-isClosing
		time.Sleep(300 * time.Millisecond)
		return "finished", nil
	}))
	eventually(t, func() bool { return calls.Load() == 1 })

	close(isClosing)
	ok(t, client.Close())

	returns(t, run, "finished")
	is(t, client.Serve(t.Context(), servingOf("private:late")), fusee.ErrEngineStopped)
}

func TestASimulationRunsTheServedStepsThatHaveNoStub(t *testing.T) {
	t.Parallel()
	fuseetest.Seeds(t, newConfig(), 3, fuseetest.Faults{Crash: 0.2}, func(t *testing.T, engine *fuseetest.Engine) {
		engine.Serve(servingOf("private:a")) // Each seed begins without the definitions of the last one.
		returns(t, start(t, engine, convert), "film on private:a")
		fuseetest.Stub(engine, "encode", echo[string])
		t.Run("stub", func(t *testing.T) { returns(t, start(t, engine, convert), "film") })
	})
}
