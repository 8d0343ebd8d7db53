package fusee_test

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// HTTP headers would lose both the case of this name and the letters of this value.
const tenantHeader, tenant = carried("Tenant-ID"), "Zoë's-bakery-東京"

var lookRemotely = fusee.RemoteStep[none, string]{Pool: "go", Name: "remote"}

// A carried is the name of a header, the key of its value in a context, and the propagator between them.
type carried string

func (c carried) in(ctx context.Context, value string) context.Context {
	return context.WithValue(ctx, c, value)
}

func (c carried) Inject(ctx context.Context) map[string]string {
	value, isSet := ctx.Value(c).(string)
	if value == "no start" {
		panic(value)
	}
	if !isSet {
		return nil
	}
	return map[string]string{string(c): value}
}

func (c carried) Extract(ctx context.Context, headers map[string]string) context.Context {
	value := cmp.Or(headers[string(c)], "nobody")
	if value == "no attempt" {
		panic(value)
	}
	return c.in(ctx, value)
}

func look(ctx context.Context, _ none) (string, error) {
	return fmt.Sprint(ctx.Value(tenantHeader)), nil
}

func lookOnce(ctx *fusee.Context, _ int) (string, error) {
	Add.Handle(ctx, func(_ *fusee.Context, n int64) (int64, error) { return n, nil }, nil)
	return fusee.Step(ctx, "look", look, none{})
}

// lookEverywhere continues as new at a signal, and then returns what each kind of attempt has seen.
func lookEverywhere(ctx *fusee.Context, round int) (string, error) {
	if round == 0 {
		return Script.ContinueAsNew(ctx, must(Poke.Wait(ctx, fusee.Forever)))
	}
	retry := must(fusee.Step(ctx, "retry", func(ctx context.Context, _ none) (string, error) {
		if fusee.AttemptOf(ctx).Number == 1 {
			return "", fusee.RetryAfter(io.EOF, time.Millisecond)
		}
		return look(ctx, none{})
	}, none{}, fusee.Attempts(2)))
	_, completion := fusee.AwaitCompletion[none](ctx, "ask", func(ctx context.Context, _ fusee.Completion) error {
		return fmt.Errorf("%v", ctx.Value(tenantHeader))
	})
	child := must(Look.Child(ctx, ctx.UUID(), 0))
	return fmt.Sprintln(retry, completion, child, must(lookRemotely.Call(ctx, none{}))), nil
}

const Look = fusee.Workflow[int, string]("look")

var seenEverywhere = fmt.Sprintln(tenant, tenant, tenant, tenant)

func tenantConfig() fusee.Config {
	config := newConfig(Look.Define(lookOnce))
	config.ContextPropagator = tenantHeader
	return config
}

func startEverywhere(t *testing.T, client fusee.AnyClient) *fusee.Run[string] {
	scripts.Store(t.Name(), lookEverywhere)
	return must(Script.Start(tenantHeader.in(t.Context(), tenant), client, t.Name(), 0))
}

func TestContextPropagator(t *testing.T) {
	t.Parallel()
	const trace, traceID = carried("traceparent"), "0123456789abcdef0123456789abcdef"
	config := tenantConfig()
	config.Propagator = trace
	engine, ctx := open(t, config), tenantHeader.in(t.Context(), tenant)

	t.Run("each kind of start", func(t *testing.T) {
		returns(t, must(Look.Start(ctx, engine, "plain", 0)), tenant)
		returns(t, must(fusee.SignalWithStart(ctx, engine, Look, "signal", 0, Poke, 1)), tenant)
		run, _, err := fusee.UpdateWithStart(ctx, engine, Look, "update", 0, Add, 1)
		returns(t, must(run, err), tenant)
	})
	t.Run("the start's own headers win", func(t *testing.T) {
		for name, want := range map[string]string{"Tenant-ID": "own", "tenant-id": tenant} {
			own := map[string]string{name: "own"}
			returns(t, must(Look.Start(ctx, engine, name, 0, fusee.StartOptions{Headers: own})), want)
			equal(t, len(own), 1)
		}
	})
	t.Run("no run sees another's value", func(t *testing.T) {
		runs := map[string]*fusee.Run[string]{}
		for name := range strings.FieldsSeq("a b c d") {
			runs[name] = must(Look.Start(tenantHeader.in(ctx, name), engine, name, 0))
		}
		runs["nobody"] = must(Look.Start(t.Context(), engine, "nobody", 0))
		for name, run := range runs {
			returns(t, run, name)
		}
	})
	t.Run("beside a trace", func(t *testing.T) {
		scripts.Store(t.Name(), func(ctx *fusee.Context, _ int) (string, error) {
			return fusee.Step(ctx, "both", func(ctx context.Context, _ none) (string, error) {
				return fmt.Sprintln(ctx.Value(tenantHeader), ctx.Value(trace), fusee.AttemptOf(ctx).Headers), nil
			}, none{})
		})
		traced := trace.in(ctx, "00-"+traceID+"-0123456789abcdef-01")
		contains(t, must(Script.Run(traced, engine, t.Name(), 0)), tenant+" 00-"+traceID, "map[Tenant-ID:"+tenant+"]")
	})
	t.Run("a panic of Inject starts no run", func(t *testing.T) {
		defer func() {
			equal(t, recover(), "no start")
			is(t, errorOf(engine.Get(t.Name()).Describe(ctx)), fusee.ErrRunNotFound)
		}()
		must(Look.Start(tenantHeader.in(ctx, "no start"), engine, t.Name(), 0))
	})
	t.Run("a panic of Extract fails the attempt", func(t *testing.T) {
		_, err := Look.Run(tenantHeader.in(ctx, "no attempt"), engine, t.Name(), 0)
		is(t, err, fusee.ErrWorkflowFailed)
		contains(t, err, "no attempt")
	})
}

func TestContextReachesEachAttemptInTheSimulator(t *testing.T) {
	t.Parallel()
	engine := fuseetest.Open(t, tenantConfig())
	fuseetest.Stub(engine, lookRemotely.Name, look)
	run := startEverywhere(t, engine)
	engine.Crash()
	ok(t, Poke.Send(tenantHeader.in(t.Context(), "the sender"), run, 1))
	returns(t, run, seenEverywhere)
}

func TestEncryptedContextCrossesProcessesARestartAndAReset(t *testing.T) {
	t.Parallel()
	dir, address := must(os.MkdirTemp("", "fusee")), freeAddress() // The path of a socket must be short.
	keys, data, urls := dir+"/keys", dir+"/data", []string{"http://" + address}
	output(t, command("keys", "add", keys))
	server := command("server", "--dir", data)
	ok(t, server.Start())
	t.Cleanup(func() { _, _, _ = server.Process.Kill(), server.Wait(), os.RemoveAll(dir) })
	config := tenantConfig()
	config.Dir = "fusee+unix://" + data + "/server.sock"
	config.Settings = map[string]any{"api": address, "encryption_key_file": keys, "web": map[string]any{"decrypt": true}}
	first := open(t, config)
	client := must(fusee.Connect(fusee.ClientConfig{URLs: urls, Token: userToken(), ContextPropagator: tenantHeader}))
	run := startEverywhere(t, client)
	ok(t, first.Close())

	open(t, config)
	ended := make(chan error)
	go func() {
		steps := []fusee.StepDefinition{lookRemotely.Define(look)}
		ended <- fusee.Work(t.Context(), fusee.WorkerConfig{URLs: urls, Steps: steps, KeyFile: keys, ContextPropagator: tenantHeader})
	}()
	t.Cleanup(func() { ok(t, <-ended) })
	ok(t, Poke.Send(t.Context(), run, 1))
	returns(t, run, seenEverywhere)

	newest := Script.Get(client, run.ID)
	equal(t, must(newest.Reset(t.Context(), fusee.ResetOptions{To: 1, RepeatEffects: true})).Ordinal, 3)
	returns(t, newest, seenEverywhere)
	output(t, exec.Command("sh", "-c", `grep -rq "$1" "$0" && ! grep -r bakery "$0"`, data, run.ID))
}
