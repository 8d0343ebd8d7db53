package fusee

// This file has the checks that turn a mistake in workflow code into a held run.

import (
	"bytes"
	"fmt"
	"path"
	"runtime"
	"slices"
	"strings"

	"fusee.invalid/fusee/internal/wire"
)

const (
	stacksBytesMax = 64 << 20
	framesMax      = 48
)

// sourceFolder is that of this package, as the stack names it.
var sourceFolder = func() string {
	_, file, _, _ := runtime.Caller(0)
	return path.Dir(file)
}()

// observe returns the execution to code that only reads. It ends any goroutine but the current one.
func (c *Context) observe() *execution {
	var counters [framesMax]uintptr
	return c.enter(counters[:runtime.Callers(2, counters[:])])
}

// enter is observe for a caller that has read its stack.
func (c *Context) enter(stack []uintptr) *execution {
	x := c.x
	if x == nil {
		panic("fusee: only an engine can make a Context; run the workflow with fuseetest.Open")
	}
	if !x.isOwner(stack) {
		site := callSite()
		x.logger().Error("fusee: a step or a foreign goroutine has used a workflow's context", "site", site)
		x.hold("a call of its context from a step or a foreign goroutine at "+site+
			"; use fusee.Go instead of `go`, range instead of iter.Pull, and pass a step what it needs as its input", site)
	}
	if x.isDead.Load() {
		runtime.Goexit()
	}
	return x
}

// act returns the execution to code that gives commands or waits.
func (c *Context) act() *execution {
	var counters [framesMax]uintptr
	stack := counters[:runtime.Callers(2, counters[:])]
	x := c.enter(stack)
	if x.current == nil {
		panic(errorf(ErrReadOnlyViolation,
			"a query handler, a validator or a predicate must not wait or change the run, as at %s", callSite()))
	}
	// If a deferred function recorded an operation, the fixed code could not continue the run.
	if i := slices.Index(stack, panicCall); i >= 0 {
		x.refuse("a panic at %s, and then a call in a deferred function", siteIn(slices.Clone(stack[i:])))
	}
	return x
}

// panicCall is the program counter at which a panic calls deferred functions.
var panicCall = func() (counter uintptr) {
	defer func() {
		var caller [1]uintptr
		runtime.Callers(2, caller[:])
		counter, _ = caller[0], recover()
	}()
	panic("fusee: this panic is recovered at once")
}()

// hold has the host hold the run. The text continues "the code has made". Any goroutine may call it.
func (x *execution) hold(what, site string) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.isDead.Swap(true) {
		return
	}
	x.held = what
	if !x.isInTurn {
		x.session.send(&wire.StrayMessage{Run: x.number, Site: site + " (in a step or a foreign goroutine)"})
	}
}

// refuse holds the run for a mistake of the calling task, and ends that task.
func (x *execution) refuse(format string, args ...any) {
	what := fmt.Sprintf(format, args...)
	if site := callSite(); site != "" {
		what += ", at " + site
	}
	x.hold(what, "")
	runtime.Goexit()
}

// require refuses the caller's use of something if err is not nil.
func (x *execution) require(err error, what, name string) {
	if err != nil {
		x.refuse("a mistake in %s %q (%v)", what, name, err)
	}
}

// holdForPanic holds the run after a goroutine of its turn has not returned.
func (x *execution) holdForPanic(recovered any) {
	if x.isDead.Load() {
		return
	}
	failure := failureOfPanic(recovered)
	x.logger().Error("fusee: workflow code has panicked", "panic", failure.Message, "stack", failure.Stack)
	if x.current == x.main.first {
		if _, isWorded := recovered.(*Error); !isWorded {
			failure.Message += ", at " + callSite()
		}
		x.commands = append(x.commands, &wire.FailCommand{Error: *failure, Hold: true})
		x.isDead.Store(true)
		return
	}
	x.hold(fmt.Sprintf("a panic (%s) at %s", failure.Message, callSite()), "")
}

// stackOf returns the frames of another goroutine, without the SDK's. It briefly stops the program.
func stackOf(goroutine uint64) string {
	buffer := make([]byte, min(stacksBytesMax, 64<<10+runtime.NumGoroutine()<<12))
	_, stack, _ := bytes.Cut(buffer[:runtime.Stack(buffer, true)], fmt.Appendf(nil, "\ngoroutine %d ", goroutine))
	stack, _, _ = bytes.Cut(stack, []byte("\n\n"))
	var frames strings.Builder
	lines := strings.Split(string(stack), "\n")
	for i := 2; i < len(lines); i += 2 {
		place, _, _ := strings.Cut(strings.TrimSpace(lines[i]), " +0x")
		if !isOwn(place) {
			frames.WriteString("\n    " + place)
		}
	}
	return frames.String()
}

func isOwn(file string) bool {
	return path.Dir(file) == sourceFolder && !strings.Contains(path.Base(file), "_test.go")
}

// callSite returns the nearest line of the application on the stack, or "".
func callSite() string {
	var counters [24]uintptr
	return siteIn(counters[:runtime.Callers(2, counters[:])])
}

func siteIn(stack []uintptr) string {
	frames := runtime.CallersFrames(stack)
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		library, _, _ := strings.Cut(frame.Function, ".")
		if !isOwn(frame.File) && library != "runtime" && library != "errors" && !strings.HasPrefix(library, "internal/") {
			return fmt.Sprintf("%s:%d in %s", path.Base(frame.File), frame.Line, path.Base(frame.Function))
		}
	}
	return ""
}
