package manual

import (
	"context"
	"errors"
	"fmt"
	"time"

	"fusee.invalid/fusee"
)

const Summary = fusee.Workflow[string, fusee.None]("summary")

// begin schedules/time
func summary(ctx *fusee.Context, region string) (fusee.None, error) {
	when := ctx.Info().Schedule.At
	if when.IsZero() { // No schedule has started this run.
		when = ctx.Now()
	}
	text := fmt.Sprintf("sales in %s up to %s", region, when.Format(time.DateOnly))
	return fusee.Step(ctx, "notify", notify, text)
}

// end schedules/time

func nightly(ctx context.Context, client *fusee.Client) error {
	// begin schedules/cron
	when := []fusee.Calendar{{Cron: "30 2 * * *", TZ: "Europe/Berlin"}}
	_, err := Summary.Schedule(ctx, client, "nightly", when, "eu")
	// end schedules/cron
	return err
}

func hourly(ctx context.Context, client *fusee.Client) error {
	// begin schedules/interval
	when := []fusee.Calendar{{Every: time.Hour}}
	options := fusee.ScheduleOptions{Overlap: fusee.OverlapBufferAll}
	_, err := Summary.Schedule(ctx, client, "hourly", when, "us", options)
	// end schedules/interval
	return err
}

func trigger(ctx context.Context, client *fusee.Client) error {
	// begin schedules/trigger
	_, err := client.Schedules().Trigger(ctx, "nightly")
	// end schedules/trigger
	return err
}

func backfill(ctx context.Context, client *fusee.Client, first, last time.Time) error {
	// begin schedules/backfill
	_, err := client.Schedules().Backfill(ctx, "nightly", first, last)
	// end schedules/backfill
	return err
}

func stopSchedules(ctx context.Context, client *fusee.Client) error {
	// begin schedules/stop
	err := errors.Join(
		client.Schedules().Pause(ctx, "nightly", "stocktaking"),
		client.Schedules().Delete(ctx, "hourly", "no longer needed"),
	)
	// end schedules/stop
	return err
}
