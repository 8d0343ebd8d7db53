package fusee

import (
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

// An execution is one load of a run's code. It turns the host's events into outcomes, and the
// code's calls into commands.
type execution struct {
	session *session
	codec   Codec
	number  int // The host's number for this load.
	info    Info
	ctx     *Context

	turns        int // How many turns it has had. The session's turnLock guards this.
	runningTasks int // It is 0 or 1. The lock of running guards this.

	owner  atomic.Uint64 // The goroutine that may use the context now.
	isDead atomic.Bool   // The run is held or evicted.

	mu          sync.Mutex
	isInTurn    bool
	held        string           // What the code has made that holds the run.
	steps       map[int]stepCall // By operation.
	originals   map[int]error    // By operation, the error of a pending step's newest attempt.
	lastSettled int

	// The other fields belong to the goroutine of the open turn, and to the task that it waits for.
	turnLock   sync.Mutex
	turn       *wire.HostMessage
	commands   []wire.Command
	recorded   wire.Recorded
	search     map[string]json.RawMessage // The search attributes that the code reads.
	operations map[int]*promise
	lastID     int
	maps       map[int]int      // How many maps have begun since the operation lastID.
	failed     map[int]*promise // Those whose error the code has not got, by their order.

	yield      chan struct{}
	current    *task // It is nil while code may only read.
	ready      []*task
	tasks      map[int]*task
	conditions []*condition
	lastNumber int
	signals    int // How many signals had arrived before the newest timer or child.
	rank       int // That of the outcomes of this turn.
	main       *root
	ending     []*root

	handlers map[int]*root
	readers  map[readerKey]reader
	checks   []reflect.Type          // The host asks whether a signal has such a type, and else keeps it unread.
	unread   map[int]*promise        // By number, the wait of each signal that no Get has returned.
	putBack  map[string][]wire.Event // By name, the signals of waits that were cancelled.
	next     *wire.ContinueCommand

	putBackHandlers []*promise // The calls of handlers for signals from putBack.
	oldBranches     []string   // The patches whose last answer was false.
	acceptsEdits    bool       // The run has format level 7, so a deploy may change its limits and empty results.
	passesErrors    bool       // The run has format level 8, so the input of a step may hold errors.
	ranksRaces      bool       // The run has format level 9, so the earliest arrival wins a race.
	keepsNetAnswers bool       // The run has format level 9, so a restored error's cause says whether it is a timeout.
	isNextCancelled bool       // There is a cancellation that the code had not got at ContinueAsNew.
}

func newExecution(s *session, number int, begin *wire.Event) *execution {
	x := &execution{
		session:    s,
		codec:      s.config.Codec,
		number:     number,
		info:       Info{Ordinal: begin.Ordinal, Workflow: begin.Workflow, Version: begin.Version, Headers: begin.Headers},
		steps:      map[int]stepCall{},
		originals:  map[int]error{},
		operations: map[int]*promise{},
		failed:     map[int]*promise{},
		yield:      make(chan struct{}),
		tasks:      map[int]*task{},
		handlers:   map[int]*root{},
		readers:    map[readerKey]reader{},
		unread:     map[int]*promise{},
		putBack:    map[string][]wire.Event{},
	}
	if start := begin.Schedule; start != nil {
		at := time.UnixMicro(start.ScheduledAt).In(time.FixedZone("", start.Offset))
		x.info.Schedule = ScheduledStart{start.Name, at, start.IsManual}
	}
	x.ctx, x.acceptsEdits, x.passesErrors = &Context{x}, begin.FormatLevel >= 7, begin.FormatLevel >= 8
	x.keepsNetAnswers = begin.FormatLevel >= 9
	if x.ranksRaces = begin.FormatLevel >= 9; x.ranksRaces {
		x.codec = faithful(x.codec)
	}
	_ = json.Unmarshal(begin.ID, &x.info.ID) // The host has written a string.
	return x
}

// play applies an event, and lets the code run until all of it waits.
func (x *execution) play(turn *wire.HostMessage, event *wire.Event, done chan<- []wire.Command) {
	x.turnLock.Lock()
	hasReturned := false
	defer func() {
		if recovered := recover(); !hasReturned {
			x.holdForPanic(recovered)
		}
		commands := x.commands
		x.commands = nil
		x.owner.Store(0)
		x.turnLock.Unlock()
		done <- commands
	}()
	x.turn = turn
	switch event.Type {
	case "check", "query", "validate":
		x.owner.Store(goroutineID())
		x.commands = append(x.commands, answerOf(func() (json.RawMessage, error) { return x.read(event) }))
	default:
		x.apply(event)
		x.runUntilRest()
	}
	hasReturned = true
}

func (x *execution) apply(event *wire.Event) {
	x.signals = max(x.signals, event.Signals)
	if x.rank = x.signals; x.ranksRaces && event.Type == "result" && event.Number > 0 {
		x.rank = event.Number - 1
	}
	switch event.Type {
	case "begin":
		if event.Recorded != nil {
			x.recorded = *event.Recorded
		}
		x.search = event.Search
		x.main = x.spawnRoot(func() wire.Command { return x.runWorkflow(event.Input) })
	case "result":
		x.deliver(event)
	case "signal", "update":
		x.callHandler(event)
	case "cancel":
		x.isNextCancelled = true
		x.main.first.own.cancel(cancellation(event.Reason, "the run was cancelled"), event.Reason)
	case "cancel_handler":
		x.cancelHandlers(event)
	}
}

func (x *execution) runWorkflow(input json.RawMessage) wire.Command {
	result, err := x.session.definitionOf(x.info).run(x.ctx, input)
	switch {
	case x.isCancellation(err):
		return &wire.CancelledCommand{}
	case err != nil:
		return &wire.FailCommand{Error: *failureOf(err)}
	case x.next != nil:
		return x.next
	}
	return &wire.ReturnCommand{Value: result}
}

// isCancellation reports whether the current task ends because it was cancelled.
func (x *execution) isCancellation(err error) bool {
	return x.current.cancelled != nil && isOnlyCancellation(err)
}

// isOnlyCancellation is false for a cancellation that is joined with, say, the error of a refund.
func isOnlyCancellation(err error) bool {
	wrapped := wrappedBy(err)
	if len(wrapped) == 0 {
		return errors.Is(err, ErrCancelled)
	}
	return !slices.ContainsFunc(wrapped, func(err error) bool { return !isOnlyCancellation(err) })
}

// leave deals with the outcomes that the workflow has not looked at. An error is a reason to leave them.
func (x *execution) leave(hasSucceeded bool) {
	for _, order := range slices.Sorted(maps.Keys(x.failed)) {
		if p := x.failed[order]; p.isCancelled || hasSucceeded && !p.isCompared {
			x.warn("unawaited-failure", "an operation or a task has failed, and the workflow has not called its Get: %v", p.err)
		}
	}
	var hasLost, losesWork bool
	for t := range x.main.tasks {
		hasLost = hasLost || !t.outcome.isCompared
		losesWork = losesWork || !t.outcome.isCompared && slices.ContainsFunc(t.awaited, (*promise).isWork)
	}
	if hasSucceeded && losesWork {
		x.warn("unfinished-tasks", "the workflow ends before some of its tasks, whose further work and cleanup is lost;"+
			" call Get or Cancel on each")
	} else if hasSucceeded && hasLost {
		x.warn("cancelled-tasks", "the workflow ends while some of its tasks still wait, so their further code never runs")
	}
	if x.next != nil {
		for _, number := range slices.Sorted(maps.Keys(x.unread)) {
			x.commands = append(x.commands, &wire.UnreadCommand{Number: number})
		}
	}
}

func (x *execution) deliver(event *wire.Event) {
	id := event.Operation()
	x.mu.Lock()
	// After an early turn, the host may still run this step again, so only the last one's code goes.
	delete(x.steps, x.lastSettled)
	x.lastSettled = id
	original := x.originals[id]
	delete(x.originals, id)
	x.mu.Unlock()
	if event.AsksClasses {
		x.commands = append(x.commands, &wire.ErrorClassesCommand{Restored: registeredNamesIn(event.Error)})
	}
	p := x.operations[id]
	switch {
	case p == nil:
	case event.Error != nil:
		p.settle(withOriginal(errorOf(event.Error, x), original))
	case event.TimedOut:
		for _, earlier := range x.unread {
			x.warnIfForgotten(earlier, p)
		}
		p.settle(errorf(ErrTimeout, "the wait for the signal %q has timed out", p.signal))
	case p.signal != "" && x.next != nil && p.root == x.main:
		delete(x.operations, id)
		x.commands = append(x.commands, &wire.UnreadCommand{Number: event.Number})
	default:
		p.value, p.signalNumber = event.Value, event.Number
		if p.signal != "" {
			x.unread[event.Number] = p
			for _, later := range x.operations {
				x.warnIfForgotten(p, later)
			}
		}
		p.settle(nil)
	}
}

// give adds a command to the turn.
func (x *execution) give(command wire.Command) {
	_, isStep := command.(*wire.StepCommand)
	if x.turn.NeedsSites || x.turn.Replaying && !(isStep && x.turn.OmitSites) {
		command.SetSite(callSite())
	}
	x.commands = append(x.commands, command)
}

type operation interface {
	wire.Command
	SetID(int)
}

// begin begins an operation, whose result the host delivers in a later turn.
func (x *execution) begin(command operation, code stepCode) *promise {
	p := x.newWait()
	if p.isDone() {
		return p
	}
	_, isSleep := command.(*wire.SleepCommand) // Cleanup that must sleep belongs in a shield.
	if t := x.current; isSleep && t.cancelled != nil && t.root.end != nil && !t.isShielded() {
		x.warn("ignored-cancellation", "a cancelled task goes on, and keeps its run open; a loop must return at"+
			" ErrCancelled, at %s", callSite())
	}
	x.lastID++
	p.id, x.operations[x.lastID] = x.lastID, p
	_, isWait := command.(*wire.WaitCommand)
	p.hasEffects = !isSleep && !isWait
	command.SetID(p.id)
	x.give(command)
	if code != nil {
		call := stepCall{code: code}
		if step, ok := command.(*wire.StepCommand); ok {
			call.input, call.hasHeartbeat = step.Input, step.Heartbeat != ""
		}
		x.mu.Lock()
		x.steps[p.id] = call
		x.mu.Unlock()
	}
	return p
}

// refused returns the promise of an operation that cannot begin. The journal does not record it.
func (x *execution) refused(err error, name string) *promise {
	p := &promise{x: x}
	p.settle(errorf(kindOf(err), "%q was not called: %v", name, err))
	return p
}

// newWait returns a promise that the current task's cancellation ends, perhaps at once.
func (x *execution) newWait() *promise {
	p := &promise{x: x, root: x.current.root}
	p.abort = func(err error, reason string) {
		if x.operations[p.id] != nil {
			x.give(&wire.CancelCommand{ID: p.id, Reason: reason})
		}
		p.isCancelled = true
		p.settle(err)
	}
	p.release = x.onCancel(p.abort)
	if err := x.current.interruption(); err != nil {
		p.abort(err, "")
	}
	return p
}

func (x *execution) callOf(operation int) stepCall {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.steps[operation]
}

// awaits reports whether an operation is pending. Call it only between turns.
func (x *execution) awaits(operation int) bool {
	return !x.isDead.Load() && x.operations[operation] != nil
}
