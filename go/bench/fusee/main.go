// This program measures Fusee with default settings, standalone.
package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"sync/atomic"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/bench"
)

const (
	chainWorkflow = fusee.Workflow[int, int]("chain")
	orderWorkflow = fusee.Workflow[bench.Size, int]("orders")
	waitsWorkflow = fusee.Workflow[fusee.None, fusee.None]("waits")
	wake          = fusee.Signal[fusee.None]("wake")
	startsAtOnce  = 100
)

// These count the starts, loads and evictions of waiting runs. The host may load a run twice.
var started, loads, evicted atomic.Int64

func chain(ctx *fusee.Context, left int) (steps int, err error) {
	for ; left > 0 && err == nil; steps++ {
		left, err = fusee.Step(ctx, "count_down", bench.CountDown, left)
	}
	return steps, err
}

func orders(ctx *fusee.Context, size bench.Size) (int, error) {
	return bench.PassOrder(size, func(order bench.Order) (bench.Order, error) {
		return fusee.Step(ctx, "advance", bench.Advance, order)
	})
}

func waits(ctx *fusee.Context, _ fusee.None) (fusee.None, error) {
	loads.Add(1)
	defer evicted.Add(1)
	return wake.Wait(ctx, fusee.Forever)
}

// fill starts runs that wait for a signal, until there are so many. It returns the engine's count.
func fill(ctx context.Context, engine *fusee.Engine, total int64) int {
	bench.Parallel(startsAtOnce, func() {
		for number := started.Add(1); number <= total; number = started.Add(1) {
			bench.Must(waitsWorkflow.Start(ctx, engine, fmt.Sprint("waits-", number), fusee.None{}))
		}
	})
	started.Store(total)
	return bench.Must(engine.Count(ctx, ""))
}

// memory collects all garbage. It returns the sizes in bytes, and how many runs are still loaded.
func memory([]int) any {
	loaded := max(started.Load(), loads.Load()) - evicted.Load()
	runtime.GC() // A sync.Pool keeps its items for one more collection.
	debug.FreeOSMemory()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	var pages, residentPages int
	bench.Must(fmt.Sscan(string(bench.Must(os.ReadFile("/proc/self/statm"))), &pages, &residentPages))
	return map[string]any{"resident": residentPages * os.Getpagesize(), "heap": stats.HeapAlloc, "loaded": loaded}
}

func main() {
	ctx, config := context.Background(), bench.Settings[fusee.Config]()
	config.Workflows = []fusee.Definition{chainWorkflow.Define(chain), orderWorkflow.Define(orders), waitsWorkflow.Define(waits)}
	engine := bench.Must(fusee.Open(ctx, config))
	run := bench.Run(func(id string, steps int) (int, error) { return chainWorkflow.Run(ctx, engine, id, steps) })
	bench.Serve(bench.Methods{
		"burst":  run.Burst,
		"orders": bench.Orders(func(id string, size bench.Size) (int, error) { return orderWorkflow.Run(ctx, engine, id, size) }),
		"fill":   func(args []int) any { return fill(ctx, engine, int64(args[0])) },
		"memory": memory,
	})
	bench.Check(engine.Close())
}
