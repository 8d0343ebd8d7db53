package fusee

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"strings"

	"fusee.invalid/fusee/internal/wire"
	"fusee.invalid/fusee/report"
)

// A Run is the handle of a run, for callers outside workflow code.
//
// The handle of a start names one run. Results and messages follow it through continue-as-new, but
// Describe, Journal, Retry, Reset and Delete do not; [Workflow.Get] reaches the newest run.
type Run[O any] struct {
	ID           string
	Ordinal      int  // With 0, each call goes to the newest run of the ID. Set it to reach another.
	Started      bool // The start has created this run, and not found it.
	InputDiffers bool // The start has found a run with another input.

	client *Client
}

// AnyRun is a [Run] of any type.
type AnyRun interface{ target() runTarget }

type runTarget struct {
	client  *Client
	id      string
	ordinal int
}

func (r *Run[O]) target() runTarget { return runTarget{r.client, r.ID, r.Ordinal} }

func (t runTarget) request(method string, body any, path ...string) request {
	r := newRequest(method, body, append([]string{"runs", t.id}, path...)...)
	r.ordinal = t.ordinal
	return r
}

// Result waits for the end of the run, and returns its result or an [ErrWorkflow].
// [ErrWorkflowFailed] wraps the workflow's own error. A run that is held has not ended.
func (r *Run[O]) Result(ctx context.Context) (zero O, _ error) {
	wanted := r.target().request("GET", nil, "result")
	wanted.waits, wanted.direct = true, &wire.ResultMessage{WorkflowID: r.ID, Ordinal: r.Ordinal}
	for {
		answer, err := call[struct {
			Status         report.RunStatus
			Result         json.RawMessage
			Error, Failure *wire.Error
		}](ctx, r.client, wanted)
		failure := cmp.Or(answer.Failure, answer.Error)
		switch {
		case err != nil:
			return zero, err
		case answer.Status == report.RunStatusCompleted:
			return decode[O](r.client.codec, answer.Result)
		case answer.Status == report.RunStatusRunning:
		case failure == nil:
			return zero, errorf(ErrEngine, "the answer about run %s has the status %q and no error", r.ID, answer.Status)
		case answer.Status == report.RunStatusFailed:
			cause := errorOf(failure, nil)
			return zero, &Error{Kind: ErrWorkflowFailed, Message: fmt.Sprintf("run %s failed: %v", r.ID, cause), Cause: cause}
		default:
			text := fmt.Sprintf("run %s has the status %s: %s", r.ID, answer.Status, failure.Message)
			return zero, &Error{Kind: ErrorKind(failure.Type), Message: strings.TrimSuffix(text, ": ")}
		}
	}
}

// Describe returns the run's status, what it waits for, and why it is held.
func (r *Run[O]) Describe(ctx context.Context) (report.RunInfo, error) {
	return call[report.RunInfo](ctx, r.client, r.target().request("GET", nil))
}

// Journal returns the run's operations, in the order of their calls.
func (r *Run[O]) Journal(ctx context.Context) ([]report.JournalEntry, error) {
	answer, err := call[struct{ Entries []report.JournalEntry }](ctx, r.client, r.target().request("GET", nil, "journal"))
	return answer.Entries, err
}

// Tree returns the run with those that are linked to it, such as its children.
func (r *Run[O]) Tree(ctx context.Context) (report.RunTree, error) {
	return call[report.RunTree](ctx, r.client, r.target().request("GET", nil, "tree"))
}

// Cancel asks the run to stop. Its code can clean up.
func (r *Run[O]) Cancel(ctx context.Context, reason string) error {
	return r.control(ctx, "cancel", reason)
}

// Terminate ends the run at once, without cleanup.
func (r *Run[O]) Terminate(ctx context.Context, reason string) error {
	return r.control(ctx, "terminate", reason)
}

// Pause keeps the run from making progress until Resume.
func (r *Run[O]) Pause(ctx context.Context, reason string) error {
	return r.control(ctx, "pause", reason)
}

// Resume lets a paused run go on.
func (r *Run[O]) Resume(ctx context.Context, reason string) error {
	return r.control(ctx, "resume", reason)
}

type reasonBody struct {
	Reason string `json:"reason,omitzero"`
}

func (r *Run[O]) control(ctx context.Context, action, reason string) error {
	return r.client.do(ctx, r.target().request("POST", reasonBody{reason}, action))
}

// Retry continues a failed or held run without repeating its finished steps. It returns the run
// that goes on, which after a failure is a new one.
func (r *Run[O]) Retry(ctx context.Context, options ...RetryRunOptions) (*Run[O], error) {
	result, err := r.restart(ctx, "retry", &wire.RetryRunOptions{}, merged(options))
	if err != nil {
		return nil, err
	}
	return &Run[O]{ID: r.ID, Ordinal: result.Ordinal, client: r.client}, nil
}

// Reset starts the next run from an earlier position of this one.
func (r *Run[O]) Reset(ctx context.Context, options ResetOptions) (report.ResetResult, error) {
	return r.restart(ctx, "reset", &wire.ResetOptions{}, options)
}

func (r *Run[O]) restart(ctx context.Context, action string, body, options any) (report.ResetResult, error) {
	if err := toWire(body, options); err != nil {
		return report.ResetResult{}, err
	}
	return call[report.ResetResult](ctx, r.client, r.target().request("POST", body, action))
}

// Delete deletes a run that has ended.
func (r *Run[O]) Delete(ctx context.Context, reason string) error {
	deletion := r.target().request("DELETE", nil)
	deletion.query = url.Values{"reason": {reason}}
	if r.Ordinal == 0 { // With the ordinal, a repeated request cannot delete the run before this one.
		info, err := r.Describe(ctx)
		if err != nil {
			return err
		}
		deletion.ordinal = info.Ordinal
	}
	return r.client.do(ctx, deletion)
}
