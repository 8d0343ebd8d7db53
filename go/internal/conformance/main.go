// Command conformance answers the requests of the conformance suite's runner, through the SDK's
// public API. conformance/README.md defines the requests and the instructions.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"time"

	"fusee.invalid/fusee"
)

var engine *fusee.Engine

func main() {
	for lines := json.NewDecoder(os.Stdin); ; {
		var number int
		var request fields
		if lines.Decode(&[]any{&number, &request}) != nil {
			return
		}
		go func() {
			result, err := answer(context.Background(), request)
			if err != nil {
				result = map[string]string{"error": namesOf(err)}
			}
			fmt.Printf("%s\n", jsonOf([]any{number, result}))
		}()
	}
}

func answer(ctx context.Context, it fields) (result any, err error) {
	switch token := it.text("token"); it.text("call") {
	case "open":
		engine = must(fusee.Open(ctx, configOf(it)))
	case "look":
		locked(func() { result = jsonOf(&steps) })
	case "finish":
		finish(it.text("key"))
	case "work":
		go work(ctx, it)
	case "start":
		if it.has("input") {
			return nil, start(ctx, it, it["input"])
		}
		return nil, start(ctx, it, fusee.None{})
	case "complete":
		err = engine.Complete(ctx, token, it["value"])
	case "fail":
		err = engine.Fail(ctx, token, it.text("message"))
	case "heartbeat":
		err = engine.Heartbeat(ctx, token, it["details"])
	case "queue":
		err = changeQueue(ctx, it)
	case "schedule":
		return changeSchedule(ctx, it)
	default:
		return callRun(ctx, fusee.Workflow[value, value]("main").Get(engine, it.text("id")), it)
	}
	return result, err
}

func configOf(it fields) fusee.Config {
	config := fusee.Config{Dir: it.text("dir"), File: it.text("config"), Logger: slog.New(slog.DiscardHandler)}
	for _, queue := range get[[]fields](it, "queues") {
		config.Queues = append(config.Queues, optionsOf[fusee.Queue](queue))
	}
	code, known := get[map[string]map[string]program](it, "code"), map[string]bool{}
	for _, workflows := range code {
		for key := range workflows {
			known[key] = true
		}
	}
	for key := range known {
		name, version, _ := strings.Cut(key, "@")
		run := func(ctx *fusee.Context, input value) (value, error) {
			return interpret(ctx, code[rootOf(ctx)][key], input)
		}
		definition := fusee.Workflow[value, value](name).Define(run, fusee.WorkflowOptions{Version: version})
		config.Workflows = append(config.Workflows, definition)
	}
	return config
}

func work(ctx context.Context, it fields) {
	config := fusee.WorkerConfig{URLs: []string{it.text("url")}, Slots: 4}
	for _, plan := range get[[]fields](it, "steps") {
		step := fusee.RemoteStep[value, value]{Pool: it.text("pool"), Name: plan.text("name")}
		config.Steps = append(config.Steps, step.Define(plan.runStep))
	}
	must(0, fusee.Work(ctx, config))
}

func start[I any](ctx context.Context, it fields, input I) (err error) {
	workflow, signal := fusee.Workflow[I, value]("main"), fusee.Signal[value](it.text("signal"))
	options := []fusee.StartOptions{{Version: "1"}, optionsOf[fusee.StartOptions](get[fields](it, "options"))}
	if signal == "" {
		_, err = workflow.Start(ctx, engine, it.text("id"), input, options...)
	} else {
		_, err = fusee.SignalWithStart(ctx, engine, workflow, it.text("id"), input, signal, it["value"], options...)
	}
	return err
}

func changeQueue(ctx context.Context, it fields) error {
	queue := optionsOf[fusee.Queue](get[fields](it, "options"))
	queue.Name = it.text("name")
	switch it.text("action") {
	case "pause":
		return engine.Queues().Pause(ctx, queue.Name, "")
	case "resume":
		return engine.Queues().Resume(ctx, queue.Name, "")
	}
	return engine.Queues().Set(ctx, queue, "")
}

func changeSchedule(ctx context.Context, it fields) (any, error) {
	schedules, name := engine.Schedules(), it.text("name")
	switch it.text("action") {
	case "put":
		when := []fusee.Calendar{optionsOf[fusee.Calendar](get[fields](it, "when"))}
		options := optionsOf[fusee.ScheduleOptions](get[fields](it, "options"))
		_, err := fusee.Workflow[value, value]("main").Schedule(ctx, engine, name, when, it["input"], options)
		return nil, err
	case "backfill":
		result, err := schedules.Backfill(ctx, name, it.time("start_ms"), it.time("end_ms"))
		return result.Accepted, err
	case "trigger":
		id, err := schedules.Trigger(ctx, name)
		if id == "" {
			return nil, err
		}
		return id, nil
	}
	return nil, schedules.Delete(ctx, name, "")
}

func callRun(ctx context.Context, run *fusee.Run[value], it fields) (any, error) {
	switch it.text("call") {
	case "signal":
		return nil, fusee.Signal[value](it.text("signal")).Send(ctx, run, it["value"])
	case "query":
		return fusee.Query[value, value](it.text("name")).Call(ctx, run, it["value"])
	case "update":
		return update(ctx, run, it)
	case "control":
		retry := func(ctx context.Context, reason string) error {
			_, err := run.Retry(ctx, fusee.RetryRunOptions{Reason: reason})
			return err
		}
		return nil, map[string]func(context.Context, string) error{
			"cancel": run.Cancel, "terminate": run.Terminate, "pause": run.Pause, "resume": run.Resume, "retry": retry,
		}[it.text("action")](ctx, it.text("reason"))
	case "reset":
		_, err := run.Reset(ctx, fusee.ResetOptions{To: it["to"], RepeatEffects: true})
		return nil, err
	case "result":
		return run.Result(ctx)
	case "read":
		items := []value{}
		for entry, err := range out.Read(ctx, run, 0) {
			if !must(entry, err).IsRestart {
				items = append(items, entry.Value)
			}
		}
		return items, nil
	case "describe":
		_, err := run.Describe(ctx)
		return nil, err
	case "list":
		ids := []string{}
		for found, err := range engine.List(ctx, it.text("query")) {
			if err != nil {
				return nil, err
			}
			ids = append(ids, found.ID)
		}
		return ids, nil
	case "held":
		return held(ctx, run), nil
	}
	panic("there is no request " + it.text("call"))
}

func update(ctx context.Context, run fusee.AnyRun, it fields) (any, error) {
	send := func() (*fusee.AcceptedUpdate[value], error) {
		options := fusee.UpdateOptions{ID: it.text("update_id")}
		return fusee.Update[value, value](it.text("name")).Start(ctx, run, it["value"], options)
	}
	if it.is("is_deferred") {
		go send()
		return nil, nil
	}
	accepted, err := send()
	if err != nil || !it.is("waits") {
		return nil, err
	}
	return accepted.Result(ctx)
}

func held(ctx context.Context, run *fusee.Run[value]) []string {
	_, _ = fusee.Query[value, value]("state").Call(ctx, run, nil) // It loads a parked run.
	for ; ; time.Sleep(10 * time.Millisecond) {
		if info := must(run.Describe(ctx)); info.Held != "" {
			return []string{info.Held, regexp.MustCompile(`\n| at `).Split(info.HeldText, 2)[0]}
		} else if !info.ClosedAt.IsZero() {
			return nil
		}
	}
}
