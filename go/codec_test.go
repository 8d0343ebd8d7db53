package fusee_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

// privateCodec stores a type that the standard codec refuses, so each call that skips it fails.
type privateCodec struct{}

func (privateCodec) Marshal(value any) ([]byte, error) {
	if p, ok := value.(private); ok {
		value = p.cents
	}
	return fusee.StandardCodec().Marshal(value)
}

func (privateCodec) Unmarshal(data []byte, target any) error {
	if p, ok := target.(*private); ok {
		target = &p.cents
	}
	return fusee.StandardCodec().Unmarshal(data, target)
}

const (
	Relay        = fusee.Workflow[private, private]("relay")
	RelaySignal  = fusee.Signal[private]("signal")
	RelayQuery   = fusee.Query[private, private]("query")
	RelayUpdate  = fusee.Update[private, private]("update")
	RelayedItems = fusee.Stream[private]("items")
)

var RelayRemote = fusee.RemoteStep[private, private]{Pool: "go", Name: "remote"}

// relay passes the value of a signal through a child, a step, a remote step and continue-as-new.
func relay(ctx *fusee.Context, input private) (private, error) {
	switch {
	case input.cents > 0:
		RelayedItems.Write(ctx, input)
		return input, nil
	case input.cents < 0:
		return RelaySignal.Wait(ctx, fusee.Forever)
	}
	RelayQuery.Handle(ctx, func(p private) (private, error) { return p, nil })
	RelayUpdate.Handle(ctx, func(_ *fusee.Context, p private) (private, error) { return p, nil }, nil)
	child := Relay.StartChild(ctx, "child", private{cents: -1})
	must(0, RelaySignal.SendToChild(ctx, child, must(RelaySignal.Wait(ctx, fusee.Forever))))
	return Relay.ContinueAsNew(ctx, must(RelayRemote.Call(ctx, must(fusee.Step(ctx, "resume", resume, must(child.Get()), fusee.StepOptions{
		Retry: &fusee.Retry{Attempts: 20, Initial: time.Millisecond},
	})))))
}

// resume returns its input by way of a heartbeat.
func resume(ctx context.Context, input private) (private, error) {
	if last, err := fusee.LastHeartbeat(ctx, private{}); last == input || err != nil {
		return last, errors.Join(err, RelayedItems.WriteFromStep(ctx, last))
	}
	return private{}, errors.Join(fusee.Heartbeat(ctx, input), errors.New("again"))
}

func checkRelay(t *testing.T, client fusee.AnyClient) {
	ctx, seven := t.Context(), private{cents: 7}
	run, got, err := fusee.UpdateWithStart(ctx, client, Relay, "relay", private{}, RelayUpdate, seven)
	ok(t, err)
	equal(t, got, seven)
	equal(t, must(RelayQuery.Call(ctx, run, seven)), seven)
	equal(t, must(RelayUpdate.Call(ctx, run, seven)), seven)
	ok(t, RelaySignal.Send(ctx, run, seven))
	equal(t, must(run.Result(ctx)), seven)
	equal(t, must(RelayedItems.Latest(ctx, run)), seven)
}

func TestACodecWorksAcrossSimulatedCrashes(t *testing.T) {
	t.Parallel()
	config := newConfig(Relay.Define(relay))
	config.Codec = privateCodec{}
	fuseetest.Seeds(t, config, 2, fuseetest.Faults{Crash: 0.1, Evict: 0.3}, func(t *testing.T, engine *fuseetest.Engine) {
		fuseetest.Stub(engine, "remote", echo[private])
		checkRelay(t, engine)
		equal(t, fuseetest.Effects[private](engine, "remote"), []private{{cents: 7}})
	})
}

func TestValuesOnAServer(t *testing.T) {
	t.Parallel()
	dir, address := must(os.MkdirTemp("", "fusee")), freeAddress() // The path of a socket must be short.
	server := command("server", "--dir", dir)
	ok(t, server.Start())
	t.Cleanup(func() { _, _, _ = server.Process.Kill(), server.Wait(), os.RemoveAll(dir) })
	config, urls := newConfig(Relay.Define(relay)), []string{"http://" + address}
	config.Dir, config.Settings = "fusee+unix://"+dir+"/server.sock", map[string]any{"api": address}
	config.Codec = privateCodec{}
	engine, client := open(t, config), must(fusee.Connect(fusee.ClientConfig{URLs: urls, Token: userToken(), Codec: config.Codec}))
	charge, bank, ended := fusee.RemoteStep[none, float64]{Pool: "go", Name: "charge"}, &brokenBank{}, make(chan error)
	go func() {
		steps := []fusee.StepDefinition{RelayRemote.Define(echo), charge.Define(bank.charge)}
		ended <- fusee.Work(t.Context(), fusee.WorkerConfig{URLs: urls, Steps: steps, Codec: config.Codec, Logger: config.Logger})
	}()
	t.Cleanup(func() { ok(t, <-ended) })

	t.Run("codec", func(t *testing.T) { checkRelay(t, client) })

	t.Run("a step worker's unstorable result", func(t *testing.T) {
		run := start(t, client, func(ctx *fusee.Context, _ int) (string, error) { return fmt.Sprint(charge.Call(ctx, none{})), nil })
		contains(t, heldText(t, run), "has run", "NaN", "unstorable-result")
		bank.isFixed.Store(true)
		must(run.Retry(t.Context()))
		returns(t, run, "1 <nil>")
	})

	t.Run("search by exact values", func(t *testing.T) {
		match := fusee.Search{"customer": "o'n & 100% é", "cents": 5, "due": time.Unix(9, 0), "tags": []string{"a"}}
		equal(t, must(client.CountMatching(t.Context(), "", match)), 0)
		returns(t, start(t, client, func(*fusee.Context, int) (string, error) { return "", nil }, fusee.StartOptions{Search: match}), "")
		equal(t, must(engine.CountMatching(t.Context(), "", match)), 1)
		equal(t, must(engine.CountMatching(t.Context(), "status = 'running'", match)), 0)
		var found []string
		for run, err := range client.ListMatching(t.Context(), "", match) {
			found = append(found, must(run, err).ID)
		}
		equal(t, found, []string{t.Name()})
		is(t, errorOf(client.CountMatching(t.Context(), "", fusee.Search{"cents": math.NaN()})), fusee.ErrEncode)
	})
}

// A brokenBank returns NaN until it is fixed. Then it returns 1, but only for the same key.
type brokenBank struct {
	isFixed atomic.Bool
	key     atomic.Value
}

func (b *brokenBank) charge(ctx context.Context, _ none) (float64, error) {
	if !b.isFixed.Load() {
		b.key.Store(fusee.Key(ctx))
		return math.NaN(), nil
	}
	if b.key.Load() != fusee.Key(ctx) {
		return 0, errors.New("another key")
	}
	return 1, nil
}

func TestADeployFixesAnUnstorableResultAndChangesTheCodec(t *testing.T) {
	t.Parallel()
	config, bank := newConfig(), &brokenBank{}
	config.Dir, config.Settings = t.TempDir(), map[string]any{"build": "1"}
	config.Command = atLevel(8) // There the default codec stores a nil slice as an empty one.
	engine := open(t, config)
	run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
		isNil := func(list []int) bool { return must(fusee.Step(ctx, "list", echo, list)) == nil }
		before := fmt.Sprint(isNil(nil), isNil([]int{}))
		paid, err := fusee.Step(ctx, "charge", bank.charge, none{})
		return fmt.Sprint(before, " ", paid, err, isNil(nil)), nil
	})
	// After the deploy, this run passes the JSON that it has recorded for another call.
	scripts.Store("moved", func(ctx *fusee.Context, _ int) (string, error) {
		must(fusee.Step(ctx, "list", echo, []int(nil)))
		must(Poke.Wait(ctx, fusee.Forever))
		return fmt.Sprint(fusee.Step(ctx, "list", echo, []int{})), nil
	})
	moved := must(Script.Start(t.Context(), engine, "moved", 0))
	eventually(t, func() bool { return len(must(moved.Journal(t.Context()))) >= 2 })
	contains(t, heldText(t, run), "has run", "NaN", "unstorable-result")
	ok(t, engine.Close())

	bank.isFixed.Store(true)
	config.Codec, config.Settings["build"] = fusee.StandardCodec(), "2"
	engine = open(t, config)
	returns(t, Script.Get(engine, run.ID), "false false 1 <nil> true")

	moved = Script.Get(engine, "moved")
	ok(t, Poke.Send(t.Context(), moved, 1))
	contains(t, heldText(t, moved), "would repeat that call")
	must(moved.Retry(t.Context(), fusee.RetryRunOptions{AcceptInputs: true}))
	returns(t, moved, "[] <nil>")
}

type panicking struct{}

func (panicking) MarshalJSON() ([]byte, error) { panic("a bug") }

func TestAnUnstorableResultSaysThatItsStepHasRun(t *testing.T) {
	t.Parallel()
	config, log := newLoggedConfig()
	engine := open(t, lenient(config))
	for want, result := range map[string]any{
		"NaN":    math.NaN(),
		"a bug":  panicking{},
		"levels": json.RawMessage(strings.Repeat("[", 61) + strings.Repeat("]", 61)),
		"bytes":  strings.Repeat("a", 4<<20+1),
	} {
		t.Run(want, func(t *testing.T) {
			var calls atomic.Int32
			run := start(t, engine, func(ctx *fusee.Context, _ int) (string, error) {
				charge := func(context.Context, none) (any, error) { calls.Add(1); return result, nil }
				_, err := fusee.Step(ctx, "charge", charge, none{}, fusee.Attempts(3))
				return fmt.Sprint(errors.Is(err, fusee.ErrPayload), err), nil
			})
			contains(t, must(run.Result(t.Context())), "true step 'charge' has run, but its result cannot be stored: ", want)
			equal(t, calls.Load(), 1)
		})
	}
	logs(t, log, "code=unstorable-result")
}
