// Package bench is the Go side of a trial of `python -m bench.engines.go`.
//
// Each engine has a program of its own. bench/engines/sdk_trial.py describes what it must answer.
package bench

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// A Run runs a chain of so many steps, and returns how many the workflow has counted.
type Run func(id string, steps int) (int, error)

// Methods are the requests that a program answers, by name.
type Methods map[string]func(args []int) any

var (
	began   = time.Now()
	lastRun atomic.Int64
	mu      sync.Mutex
	stamps  []float64
)

// CountDown is the step function of every engine. It returns how many steps its run has left.
func CountDown(_ context.Context, left int) (int, error) {
	mu.Lock()
	defer mu.Unlock()
	stamps = append(stamps, time.Since(began).Seconds())
	return left - 1, nil
}

func takeStamps() (taken []float64) {
	mu.Lock()
	defer mu.Unlock()
	taken, stamps = stamps, nil
	return taken
}

// Burst starts args[0] runs of args[1] steps at once, and waits for their results.
func (run Run) Burst(args []int) any {
	takeStamps()
	var steps atomic.Int64
	start := time.Now()
	Parallel(args[0], func() {
		steps.Add(int64(Must(run(fmt.Sprint("run-", lastRun.Add(1)), args[1]))))
	})
	return map[string]any{"seconds": time.Since(start).Seconds(), "stamps": takeStamps(), "steps": steps.Load()}
}

// Settings decodes the program's argument.
func Settings[T any]() (settings T) {
	if len(os.Args) != 2 {
		log.Fatal("run `python -m bench.engines.go`, which starts this program")
	}
	Check(json.Unmarshal([]byte(os.Args[1]), &settings))
	return settings
}

// Serve answers requests until the input ends.
func Serve(methods Methods) {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var request []any
		Check(json.Unmarshal(lines.Bytes(), &request))
		var args []int
		for _, number := range request[1:] {
			args = append(args, int(number.(float64)))
		}
		Check(json.NewEncoder(os.Stdout).Encode(methods[request[0].(string)](args)))
	}
}

// Parallel calls a function on so many goroutines, and waits for them.
func Parallel(count int, work func()) {
	var group sync.WaitGroup
	group.Add(count)
	for range count {
		go func() {
			defer group.Done()
			work()
		}()
	}
	group.Wait()
}

// Check ends the trial at an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Must returns the value, or ends the trial at an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}
