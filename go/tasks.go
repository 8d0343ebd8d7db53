package fusee

// This file decides the order in which a run's tasks go on, and so the order of their calls. Stored
// runs depend on that order, so it must not change.

import (
	"cmp"
	"maps"
	"runtime"
	"slices"

	"fusee.invalid/fusee/internal/wire"
)

// A task is a goroutine of workflow code. It runs only while the scheduler waits for it.
type task struct {
	number    int
	root      *root
	own       *scope
	scope     *scope // That of its calls: own, or that of a shield.
	code      func() error
	outcome   *promise
	resume    chan struct{} // It is nil until the task has begun.
	goroutine uint64
	isReady   bool
	awaited   []*promise // What it waits for now.
	cancelled error      // Its newest cancellation.
	unseen    error      // That cancellation, until a call has returned it.
}

// A root is the workflow's function or one call of a handler, with the tasks that it has started.
type root struct {
	first *task
	tasks map[*task]bool
	end   wire.Command // It reports how the first task has ended.

	event       string // The type of the event that has called a handler.
	isCancelled bool
}

// A scope is what one cancellation reaches. It also lists the members of the scopes below it.
type scope struct {
	parent *scope
	tasks  map[int]*task
	waits  map[int]func(err error, reason string) // Each ends a wait. The keys give the order.
}

func newScope(parent *scope) *scope {
	return &scope{parent, map[int]*task{}, map[int]func(error, string){}}
}

// lineage yields the scope and those above it.
func (s *scope) lineage(yield func(*scope) bool) {
	for s != nil && yield(s) {
		s = s.parent
	}
}

func (s *scope) cancel(err error, reason string) {
	for _, t := range s.tasks {
		t.cancelled, t.unseen, t.outcome.isCancelled = err, err, true
	}
	for _, number := range slices.Sorted(maps.Keys(s.waits)) {
		if end := s.waits[number]; end != nil {
			end(err, reason)
		}
	}
}

func cancellation(reason, otherwise string) error {
	return &Error{Kind: ErrCancelled, Message: cmp.Or(reason, otherwise)}
}

// onCancel has a cancellation of the current task call end, until the result is called.
func (x *execution) onCancel(end func(error, string)) (remove func()) {
	number, lowest := x.nextNumber(), x.current.scope
	for s := range lowest.lineage {
		s.waits[number] = end
	}
	return func() {
		for s := range lowest.lineage {
			delete(s.waits, number)
		}
	}
}

func (x *execution) nextNumber() int {
	x.lastNumber++
	return x.lastNumber
}

func (t *task) isShielded() bool { return t.scope != t.own }

// interruption returns the cancellation with which the task's next call must fail, or nil.
func (t *task) interruption() error {
	if t.isShielded() {
		return nil
	}
	return t.unseen
}

// takeInterruption is like interruption, but lets the later calls work.
func (t *task) takeInterruption() error {
	err := t.interruption()
	if err != nil {
		t.unseen = nil
	}
	return err
}

// spawn adds a task, which begins after those that are ready.
func (x *execution) spawn(r *root, parent *scope, code func() error) *task {
	own := newScope(parent)
	t := &task{number: x.nextNumber(), root: r, own: own, scope: own, code: code}
	t.outcome = &promise{x: x, abort: own.cancel, tasks: own.tasks}
	x.tasks[t.number], r.tasks[t] = t, true
	for s := range own.lineage {
		s.tasks[t.number] = t
	}
	x.wake(t)
	return t
}

// spawnRoot adds the first task of a root. Its code returns the command that reports its end.
func (x *execution) spawnRoot(code func() wire.Command) *root {
	r := &root{tasks: map[*task]bool{}}
	r.first = x.spawn(r, nil, func() error {
		r.end = code()
		if r != x.main && len(r.tasks) == 1 {
			x.endRoot(r)
		} else if i := slices.Index(x.ending, x.main); i >= 0 { // The workflow's end comes last.
			x.ending = slices.Insert(x.ending, i, r)
		} else {
			x.ending = append(x.ending, r)
		}
		return nil
	})
	return r
}

func (x *execution) endRoot(r *root) {
	if handled, ok := r.end.(*wire.HandledCommand); ok {
		delete(x.handlers, handled.Handler)
		for t := range r.tasks { // The workflow inherits those that go on.
			t.root, x.main.tasks[t] = x.main, true
		}
	} else {
		if _, continues := r.end.(*wire.ContinueCommand); continues && x.isNextCancelled {
			r.end = &wire.CancelledCommand{}
		}
		_, returns := r.end.(*wire.ReturnCommand)
		x.leave(returns || r.end == x.next)
	}
	x.commands = append(x.commands, r.end)
}

// mayEnd reports whether no task of the root is in a shield, or cleans up after its cancellation.
func (r *root) mayEnd() bool {
	for t := range r.tasks {
		if t.isShielded() || t.cancelled != nil {
			return false
		}
	}
	return true
}

func (x *execution) wake(t *task) {
	if !t.isReady {
		t.isReady = true
		x.ready = append(x.ready, t)
	}
}

// runUntilRest runs the ready tasks in order, and then wakes one condition at a time.
func (x *execution) runUntilRest() {
	for !x.isDead.Load() {
		if len(x.ready) > 0 {
			t := x.ready[0]
			x.ready, t.isReady = x.ready[1:], false
			x.switchTo(t)
		} else if !x.wakeCondition() {
			i := slices.IndexFunc(x.ending, (*root).mayEnd)
			if i < 0 {
				return
			}
			x.endRoot(x.ending[i])
			x.ending = slices.Delete(x.ending, i, i+1)
		}
	}
}

// switchTo runs a task until it waits or ends.
func (x *execution) switchTo(t *task) {
	x.current = t
	x.countRunning(1)
	switch {
	case t.resume != nil:
		x.owner.Store(t.goroutine)
		t.resume <- struct{}{}
		<-x.yield
	case t.cancelled != nil:
		x.endTask(t, t.cancelled)
	default:
		t.resume = make(chan struct{})
		go x.runTask(t)
		<-x.yield
	}
	x.countRunning(-1)
	x.owner.Store(0)
	x.current = nil
}

func (x *execution) runTask(t *task) {
	hasReturned := false
	defer func() {
		if recovered := recover(); !hasReturned {
			delete(x.tasks, t.number)
			x.holdForPanic(recovered)
		}
		x.yield <- struct{}{}
	}()
	growStack()
	t.goroutine = goroutineID()
	x.owner.Store(t.goroutine)
	x.endTask(t, callTask(t))
	hasReturned = true
}

func (x *execution) endTask(t *task, err error) {
	delete(x.tasks, t.number)
	delete(t.root.tasks, t)
	for s := range t.own.lineage {
		delete(s.tasks, t.number)
	}
	t.outcome.settle(err)
}

// waitUntil suspends the current task until isOver, which it asks after each cancellation and after
// the end of each of the promises. It tells onEnd of those ends, unless that is nil.
func (x *execution) waitUntil(promises []*promise, onEnd func(*promise), isOver func() bool) {
	if isOver() {
		return
	}
	t := x.current
	watcher := &watcher{t, onEnd}
	t.awaited = promises
	for _, p := range promises {
		p.watchers = append(p.watchers, watcher)
	}
	remove := x.onCancel(func(error, string) { x.wake(t) })
	for isWaiting := true; isWaiting; isWaiting = !isOver() {
		x.yield <- struct{}{}
		<-t.resume
		if x.isDead.Load() {
			runtime.Goexit()
		}
	}
	remove()
	t.awaited = nil
	for _, p := range promises {
		if i := slices.Index(p.watchers, watcher); i >= 0 {
			p.watchers = slices.Delete(p.watchers, i, i+1)
		}
	}
}

// unwind ends the goroutines of dead code, newest first. Each of their deferred functions ends at
// its first call of the context, and recover cannot stop that.
func (x *execution) unwind() {
	x.turnLock.Lock() // A blocked turn may still run.
	defer x.turnLock.Unlock()
	for _, number := range slices.Backward(slices.Sorted(maps.Keys(x.tasks))) {
		if t := x.tasks[number]; t.resume != nil {
			x.switchTo(t)
		}
	}
}
