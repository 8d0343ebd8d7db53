package fusee

import (
	"cmp"
	"context"
	"net/url"
	"time"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
	"fusee.invalid/fusee/report"
)

// Schedule creates or replaces a schedule that starts the workflow at the times of some calendars.
// It reports whether the schedule is new.
func (w Workflow[I, O]) Schedule(
	ctx context.Context, c AnyClient, name string, when []Calendar, input I, options ...ScheduleOptions,
) (bool, error) {
	o := merged(options)
	codec := values.WithoutZones(c.client().inputCodec(o.NamedArguments))
	data, err := encoded(values.EncodeInput(codec, input, c.client().inputReport(o.NamedArguments)))
	body := struct {
		wire.ScheduleOptions
		When     any    `json:"when"`
		Workflow string `json:"workflow"`
		Input    any    `json:"input,omitzero"`
	}{Workflow: string(w), Input: argumentsOf(data, o.NamedArguments)}
	if err := cmp.Or(err, toWire(&body.When, when), toWire(&body.ScheduleOptions, o)); err != nil {
		return false, err
	}
	r := newRequest("PUT", body, "schedules", name)
	r.mayCreate = true
	answer, err := call[struct{ Created bool }](ctx, c.client(), r)
	return answer.Created, err
}

// Schedules has the calls for the schedules that [Workflow.Schedule] has created.
type Schedules struct{ c *Client }

// Schedules returns the calls for the engine's schedules.
func (c *Client) Schedules() Schedules { return Schedules{c} }

// List returns all schedules.
func (s Schedules) List(ctx context.Context) ([]report.ScheduleSummary, error) {
	answer, err := call[struct{ Schedules []report.ScheduleSummary }](ctx, s.c, newRequest("GET", nil, "schedules"))
	return answer.Schedules, err
}

// Describe returns a schedule with its next times and its last runs.
func (s Schedules) Describe(ctx context.Context, name string) (report.ScheduleInfo, error) {
	return call[report.ScheduleInfo](ctx, s.c, newRequest("GET", nil, "schedules", name))
}

// Pause has a schedule start nothing until Resume.
func (s Schedules) Pause(ctx context.Context, name, reason string) error {
	return s.c.do(ctx, newRequest("POST", reasonBody{reason}, "schedules", name, "pause"))
}

// Resume lets a paused schedule go on.
func (s Schedules) Resume(ctx context.Context, name, reason string) error {
	return s.c.do(ctx, newRequest("POST", reasonBody{reason}, "schedules", name, "resume"))
}

// Trigger starts a run now. It returns its ID, or "" if the overlap policy has started none.
func (s Schedules) Trigger(ctx context.Context, name string, options ...TriggerOptions) (string, error) {
	o := merged(options)
	body := wire.TriggerOptions{Overlap: string(o.Overlap), Reason: o.Reason}
	answer, err := call[struct{ ID string }](ctx, s.c, newRequest("POST", body, "schedules", name, "trigger"))
	return answer.ID, err
}

// Backfill starts the runs of a schedule's times in a past period, which includes both ends.
func (s Schedules) Backfill(
	ctx context.Context, name string, start, end time.Time, options ...TriggerOptions,
) (report.BackfillResult, error) {
	o := merged(options)
	body := wire.BackfillOptions{Start: start, End: end, Overlap: string(o.Overlap), Reason: o.Reason, Repeat: o.Repeat}
	return call[report.BackfillResult](ctx, s.c, newRequest("POST", body, "schedules", name, "backfill"))
}

// Delete deletes a schedule.
func (s Schedules) Delete(ctx context.Context, name, reason string) error {
	r := newRequest("DELETE", nil, "schedules", name)
	r.query = url.Values{"reason": {reason}}
	return s.c.do(ctx, r)
}
