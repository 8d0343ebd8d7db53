package fusee_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/report"
)

const (
	Counter = fusee.Workflow[int64, int64]("counter")
	Add     = fusee.Update[int64, int64]("add")
	Total   = fusee.Query[none, int64]("total")
)

func counter(ctx *fusee.Context, total int64) (int64, error) {
	Total.Handle(ctx, func(none) (int64, error) { return total, nil })
	Add.Handle(ctx, func(_ *fusee.Context, n int64) (int64, error) {
		if n == 0 {
			return 0, errSoldOut
		}
		total += n
		return total, nil
	}, func(n int64) error {
		if n < 0 {
			return &declined{n}
		}
		return nil
	})
	n, err := Poke.Wait(ctx, fusee.Forever)
	return total + int64(n), err
}

// lossyProxy drops the first answer to each write, and ends each stream within its third event.
func lossyProxy(t *testing.T, address string) string {
	var seen sync.Map
	proxy := &httputil.ReverseProxy{
		Rewrite:      func(r *httputil.ProxyRequest) { r.SetURL(&url.URL{Scheme: "http", Host: address}) },
		ErrorLog:     log.New(io.Discard, "", 0),
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
		ModifyResponse: func(answer *http.Response) error {
			key := answer.Request.Header.Get("Idempotency-Key")
			if r := answer.Request; r.Method == "DELETE" || r.Method == "PUT" {
				key = fmt.Sprint(r.Method, r.URL.Path, r.ContentLength)
			}
			if _, isRepeat := seen.LoadOrStore(key, true); key != "" && !isRepeat {
				return io.EOF
			}
			if strings.HasPrefix(answer.Header.Get("Content-Type"), "text/event-stream") {
				answer.Body = http.MaxBytesReader(nil, answer.Body, 200)
			}
			return nil
		},
	}
	server := httptest.NewServer(proxy)
	t.Cleanup(server.Close)
	return server.URL
}

func TestClients(t *testing.T) {
	t.Parallel()
	address := freeAddress()
	config := newConfig(Counter.Define(counter, fusee.WorkflowOptions{Retention: fusee.Forever}))
	config.Settings = map[string]any{"api": address}
	config.Queues, config.Limits = []fusee.Queue{{Name: "jobs", Concurrency: 1}}, []fusee.Limit{{Name: "bank", Size: 2}}
	engine := open(t, config)
	t.Run("host", func(t *testing.T) { testClient(t, engine.Client) })
	t.Run("http", func(t *testing.T) {
		testClient(t, must(fusee.Connect(fusee.ClientConfig{URLs: []string{lossyProxy(t, address)}, Token: userToken()})))
	})
	t.Run("another server", func(t *testing.T) {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "{}") }))
		defer server.Close()
		client := must(fusee.Connect(fusee.ClientConfig{URLs: []string{server.URL}}))
		contains(t, errorOf(Counter.Start(t.Context(), client, "a", 1)), "not from Fusee")
		var last error
		for _, last = range Items.Read(t.Context(), client.Get("a"), 0) {
		}
		contains(t, last, "not from Fusee")
	})
	t.Run("an outage", func(t *testing.T) {
		try := func(retryFor time.Duration, urls ...string) error {
			client := must(fusee.Connect(fusee.ClientConfig{URLs: urls, Token: userToken(), RetryFor: retryFor}))
			return errorOf(Counter.Start(t.Context(), client, "outage", 1))
		}
		dead := "http://" + freeAddress()
		equal(t, try(-1, dead).(*fusee.Error).Kind, fusee.ErrEngine)
		is(t, try(-1, lossyProxy(t, address)), fusee.ErrOutcomeUnknown)
		is(t, try(0, dead, "http://"+address), fusee.ErrAlreadyRunning)
		is(t, errorOf(fusee.Connect(fusee.ClientConfig{URLs: []string{address}})), fusee.ErrConfig)
	})
}

func testClient(t *testing.T, client *fusee.Client) {
	ctx := t.Context()
	t.Run("messages", func(t *testing.T) {
		id := t.Name() + "/../ü?#%"
		once := fusee.StartOptions{RequestID: "once"}
		run, total, err := fusee.UpdateWithStart(ctx, client, Counter, id, 1<<62, Add, 1, once)
		ok(t, err)
		_, _, err = fusee.UpdateWithStart(ctx, client, Counter, id, 1<<62, Add, 9, once)
		is(t, err, fusee.ErrInputDiffers)
		equal(t, total, 1<<62+1)
		equal(t, must(Add.Call(ctx, run, 2, fusee.UpdateOptions{ID: "u"})), 1<<62+3)
		equal(t, must(Add.Call(ctx, run, 2, fusee.UpdateOptions{ID: "u"})), 1<<62+3)
		is(t, errorOf(Add.Call(ctx, run, 9, fusee.UpdateOptions{ID: "u"})), fusee.ErrInputDiffers)
		equal(t, must(Add.Get(run, "u").Result(ctx)), must(Total.Call(ctx, run, none{})))
		is(t, errorOf(Add.Call(ctx, run, 0)), fusee.ErrUpdateFailed, errSoldOut)
		var found *declined
		equal(t, errors.As(errorOf(Add.Call(ctx, run, -4)), &found) && found.Code == -4, true)
		is(t, errorOf(fusee.Update[string, int]("add").Call(ctx, run, "x")), fusee.ErrUpdateRejected)
		is(t, errorOf(fusee.Workflow[string, int]("counter").Start(ctx, client, "bad", "x")), fusee.ErrPayloadMismatch)
		ok(t, fusee.Signal[int]("other").Send(ctx, run, 1, fusee.SignalOptions{ID: "s"}))
		is(t, Poke.Send(ctx, run, 1, fusee.SignalOptions{ID: "s"}), fusee.ErrInputDiffers)

		short, cancel := context.WithTimeout(ctx, 20*time.Millisecond)
		defer cancel()
		is(t, errorOf(run.Result(short)), context.DeadlineExceeded)
		equal(t, must(must(fusee.SignalWithStart(ctx, client, Counter, id, 0, Poke, 4)).Result(ctx)), 1<<62+7)
	})
	t.Run("control", func(t *testing.T) {
		due := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
		options := fusee.StartOptions{Search: fusee.Search{"Test": t.Name(), "Due": due}, Memo: map[string]any{"for": "Ada"}}
		run := must(Counter.Start(ctx, client, t.Name(), 1, options))
		must(Total.Call(ctx, run, none{}))
		ok(t, run.Pause(ctx, "why"))
		info := must(run.Describe(ctx))
		equal(t, []any{info.Paused, info.Memo["for"], time.Since(info.StartedAt) < time.Hour}, []any{true, "Ada", true})
		query := fmt.Sprintf("Test = '%s' AND Due > '2029-01-01T00:00:00Z'", t.Name())
		eventually(t, func() bool { return must(client.Count(ctx, query)) == 1 })
		var ids []string
		for summary, err := range client.List(ctx, query) {
			ids = append(ids, must(summary, err).ID)
		}
		equal(t, ids, []string{must(run.Tree(ctx)).Branches[0].ID})
		ok(t, cmp.Or(run.Resume(ctx, ""), run.Terminate(ctx, "enough")))
		is(t, errorOf(run.Result(ctx)), fusee.ErrWorkflowTerminated)
		must(run.Reset(ctx, fusee.ResetOptions{To: 1, NewID: t.Name() + "2"}))
		equal(t, must(client.Get(t.Name()+"2").Describe(ctx)).Status, report.RunStatusRunning)
		ok(t, client.Get(t.Name()).Delete(ctx, ""))
		is(t, errorOf(run.Describe(ctx)), fusee.ErrRunNotFound)
	})
	t.Run("streams", func(t *testing.T) {
		seen := make(chan none)
		run := start(t, client, func(ctx *fusee.Context, _ int) (string, error) {
			Items.Write(ctx, 0)
			return fusee.Step(ctx, "count", func(ctx context.Context, _ none) (string, error) {
				n := fusee.AttemptOf(ctx).Number
				if err := cmp.Or(Items.WriteFromStep(ctx, n), Items.WriteFromStep(ctx, 10*n)); n > 1 {
					return "", err
				}
				<-seen
				return "", io.EOF
			}, none{}, fusee.StepOptions{Retry: &fusee.Retry{Initial: time.Millisecond}})
		})
		var kept []fusee.Entry[int]
		for entry, err := range Items.Read(ctx, run, 0) {
			kept = slices.DeleteFunc(kept, must(entry, err).Voids)
			if !entry.IsRestart {
				kept = append(kept, entry)
			}
			if entry.Value == 10 {
				close(seen)
			}
		}
		equal(t, []int{len(kept), kept[0].Value, kept[1].Value, must(Items.Latest(ctx, run))}, []int{3, 0, 2, 20})
		var last error
		for _, last = range Items.Read(ctx, client.Get("nobody"), 0) {
		}
		is(t, last, fusee.ErrRunNotFound)
	})
	t.Run("queues and limits", func(t *testing.T) {
		queues, limits := client.Queues(), client.Limits()
		sizes := func() []int { return []int{*must(queues.List(ctx))[0].Concurrency, must(limits.List(ctx))[0].Size} }
		ok(t, queues.Set(ctx, fusee.Queue{Name: "jobs", Concurrency: 5}, ""))
		ok(t, limits.Set(ctx, fusee.Limit{Name: "bank", Size: 6}, ""))
		equal(t, sizes(), []int{5, 6})
		ok(t, cmp.Or(queues.Reset(ctx, "jobs", ""), limits.Reset(ctx, "bank", "")))
		equal(t, sizes(), []int{1, 2})
	})
	t.Run("schedules", func(t *testing.T) {
		first := time.Now().UTC().Truncate(24 * time.Hour).Add(48 * time.Hour)
		options := fusee.ScheduleOptions{Starts: first, Skip: []fusee.Calendar{{At: []time.Time{first}}}}
		equal(t, must(Counter.Schedule(ctx, client, "daily", []fusee.Calendar{{Cron: "0 0 * * *"}}, 1, options)), true)
		equal(t, must(Counter.Schedule(ctx, client, "daily", []fusee.Calendar{{Cron: "0 0 * * *"}}, 10, options)), false)
		schedules := client.Schedules()
		ok(t, schedules.Pause(ctx, "daily", ""))
		equal(t, must(schedules.List(ctx))[0].IsPaused, true)
		ok(t, schedules.Resume(ctx, "daily", ""))
		equal(t, must(schedules.Describe(ctx, "daily")).Upcoming[0].Sub(first), 24*time.Hour)
		ok(t, schedules.Delete(ctx, "daily", ""))
	})
}
