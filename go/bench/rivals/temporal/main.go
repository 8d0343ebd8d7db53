// This program measures Temporal as its client and its worker, with eager starts and eager activities.
package main

import (
	"context"
	"log/slog"
	"os"
	"time"

	"fusee.invalid/fusee/bench"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
)

const queue = "bench"

// chain uses ordinary activities, because a local one is not durable before the next begins.
func chain(ctx workflow.Context, left int) (steps int, err error) {
	ctx = workflow.WithStartToCloseTimeout(ctx, time.Minute)
	for ; left > 0 && err == nil; steps++ {
		err = workflow.ExecuteActivity(ctx, bench.CountDown, left).Get(ctx, &left)
	}
	return steps, err
}

func main() {
	quiet := slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError})
	temporal := bench.Must(client.Dial(client.Options{
		HostPort:                bench.Settings[struct{ Address string }]().Address,
		Logger:                  log.NewStructuredLogger(slog.New(quiet)),
		WorkerHeartbeatInterval: -1, // The worker sends no reports about itself.
	}))
	tasks := worker.New(temporal, queue, worker.Options{})
	tasks.RegisterWorkflow(chain)
	tasks.RegisterActivity(bench.CountDown)
	bench.Check(tasks.Start())

	ctx := context.Background()
	run := bench.Run(func(id string, steps int) (counted int, err error) {
		options := client.StartWorkflowOptions{ID: id, TaskQueue: queue, EnableEagerStart: true}
		started, err := temporal.ExecuteWorkflow(ctx, options, chain, steps)
		if err == nil {
			err = started.Get(ctx, &counted)
		}
		return counted, err
	})
	bench.Serve(bench.Methods{"burst": run.Burst})
}
