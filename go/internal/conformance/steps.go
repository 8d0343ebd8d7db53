package main

import (
	"context"
	"fmt"
	"sync"

	"fusee.invalid/fusee"
)

const out = fusee.Stream[value]("out")

type (
	declined struct{ Text string }
	refused  struct{ Text string }
)

func (e declined) Error() string { return e.Text }
func (e refused) Error() string  { return e.Text }

func init() {
	fusee.RegisterErrorType[declined]("Declined")
	fusee.RegisterErrorType[refused]("Refused")
}

// steps has what the request `look` reports, by idempotency key.
var steps = struct {
	sync.Mutex
	Running   map[string]string    `json:"running"`
	Tokens    map[string][2]string `json:"tokens"`
	finishers map[string]chan struct{}
}{Running: map[string]string{}, Tokens: map[string][2]string{}, finishers: map[string]chan struct{}{}}

func locked(code func()) {
	steps.Lock()
	defer steps.Unlock()
	code()
}

// finish lets a waiting function go on.
func finish(key string) {
	locked(func() {
		if finished := steps.finishers[key]; finished != nil {
			close(finished)
		}
		delete(steps.Running, key)
		delete(steps.finishers, key)
	})
}

func waitForEnd(ctx context.Context, plan fields) error {
	key, finished := fusee.Key(ctx), make(chan struct{})
	if plan.text("ends") != "on_stop" {
		locked(func() { steps.Running[key], steps.finishers[key] = plan.text("name"), finished })
	}
	select {
	case <-finished:
		return nil
	case <-ctx.Done():
	}
	if plan.text("ends") != "only_on_finish" {
		finish(key)
		return ctx.Err()
	}
	locked(func() {
		if steps.Running[key] != "" {
			steps.Running[key] += " (stopping)"
		}
	})
	<-finished
	return nil
}

// failure returns the error that the plan has for this attempt, or nil.
func (f fields) failure(ctx context.Context) error {
	number := fusee.AttemptOf(ctx).Number
	text := fmt.Sprintf("attempt %d of %s", number, f.text("name"))
	switch {
	case number > get[int](f, "fails"):
		return nil
	case f.has("retry_after"):
		err := &fusee.Error{Kind: "RetryAfter", Message: "retry after " + f.text("retry_after")}
		return fusee.RetryAfter(err, f.duration("retry_after"))
	case f.is("is_final"):
		return fusee.NonRetryable(refused{text})
	}
	return declined{text}
}

func (f fields) runStep(ctx context.Context, input value) (value, error) {
	if f.has("beats") {
		must(0, fusee.Heartbeat(ctx, f["beats"]))
	}
	for _, item := range get[[]value](f, "writes") {
		if err := out.WriteFromStep(ctx, item); err != nil {
			return nil, err
		}
	}
	if f.has("ends") {
		if err := waitForEnd(ctx, f); err != nil {
			return nil, err
		}
	}
	result := f["name"]
	if attempt := fusee.AttemptOf(ctx); f.is("echoes") {
		result = jsonOf([]any{fusee.Key(ctx), attempt.Number, input, must(fusee.LastHeartbeat(ctx, null)), object(attempt.Headers)})
	} else if f.has("returns") {
		result = f["returns"]
	}
	return result, f.failure(ctx)
}

func object(headers map[string]string) any {
	if headers == nil {
		return struct{}{}
	}
	return headers
}

func (f fields) handOut(ctx context.Context, completion fusee.Completion) error {
	err := f.failure(ctx)
	if err == nil {
		locked(func() { steps.Tokens[fusee.Key(ctx)] = [2]string{f.text("name"), completion.Token} })
	}
	return err
}
