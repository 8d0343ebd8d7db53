package fusee

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"fusee.invalid/fusee/internal/wire"
)

// A promise is the untyped part of a future.
type promise struct {
	x           *execution
	root        *root
	id          int  // That of its operation, if it has one.
	order       int  // Its place among the run's outcomes, once it has one.
	rank        int  // How many signals had arrived before that outcome.
	hasEffects  bool // Its operation is neither a sleep nor a wait.
	value       json.RawMessage
	err         error
	isCancelled bool
	hasLost     bool // A race has cancelled it.
	isCompared  bool // First, Race or All has had it, so the code may leave its outcome alone.
	abort       func(err error, reason string)
	release     func()
	tasks       map[int]*task // For a task: itself and those below it, until they end.
	watchers    []*watcher

	signal       string // The name of the signal that it waits for.
	signalNumber int
}

type watcher struct {
	task  *task
	onEnd func(*promise)
}

func (p *promise) isDone() bool { return p.order > 0 }

func (p *promise) isWork() bool { return p.hasEffects && !p.isDone() }

func (p *promise) settle(err error) {
	x := p.x
	p.err, p.order, p.rank = err, x.nextNumber(), x.rank
	delete(x.operations, p.id)
	if p.release != nil {
		p.release()
	}
	if err != nil && !isOnlyCancellation(err) && !errors.Is(err, ErrTimeout) {
		x.failed[p.order] = p
	}
	for _, w := range p.watchers {
		if w.onEnd != nil {
			w.onEnd(p)
		}
		x.wake(w.task)
	}
	p.watchers = nil
}

// await waits for the outcome. If the caller's cancellation has reached this promise too, it waits
// for the cleanup. It never drops a result for a cancellation, which then fails the next call.
func (p *promise) await() error {
	t := p.x.current
	p.x.waitUntil([]*promise{p}, nil, func() bool {
		return p.isDone() || t.interruption() != nil && !p.isCancelled
	})
	if !p.isDone() {
		return t.takeInterruption()
	}
	delete(p.x.failed, p.order)
	if p.isCancelled && p.err != nil {
		if cancelled := t.takeInterruption(); cancelled != nil && !errors.Is(p.err, ErrCancelled) {
			return errors.Join(p.err, cancelled)
		}
	}
	if p.signal != "" && p.err == nil {
		delete(p.x.unread, p.signalNumber)
	}
	return p.err
}

// A Future is an operation or a task that has begun. Only the workflow code of its run may use it.
type Future[T any] struct {
	p     *promise
	name  string
	value T

	takesNull bool // A step may have returned nothing before a deploy gave it a result.
}

// AnyFuture is a [Future] or a [Child] of any type.
type AnyFuture interface{ untyped() *promise }

func (f *Future[T]) untyped() *promise { return f.p }

// Get waits for the outcome, and returns it. It may be called many times.
func (f *Future[T]) Get() (T, error) {
	f.p.x.ctx.act()
	return f.get()
}

func (f *Future[T]) get() (T, error) {
	err := f.p.await()
	if f.takesNull && string(f.p.value) == "null" {
		f.value, _ = decode[T](f.p.x.codec, f.p.value) // If the type refuses null, this is its zero value.
		f.p.value = nil
	}
	if err == nil && f.p.value != nil {
		f.value = readRecorded[T](f.p.x, f.p.value, "the type for the recorded result of", f.name)
		f.p.value = nil
	}
	return f.value, err
}

// Outcome is like Get, but for a cancelled step it waits until the function has really ended. It
// returns the function's result or error, or [ErrStepCancelled] if the function has not finished.
// That does not prove that the step had no effect.
//
// It waits for a cancelled child or completion in the same way. A cancelled sleep, wait or read-only
// step has no outcome, and gives ErrStepCancelled at once.
func (f *Future[T]) Outcome() (zero T, _ error) {
	x := f.p.x.ctx.act()
	switch {
	case !f.p.isCancelled || f.p.tasks != nil:
		return f.get()
	case f.p.id == 0:
		_ = f.p.await() // The caller learns of its cancellation, so that its later calls work.
		return zero, errorf(ErrStepCancelled, "the call was cancelled before it began")
	}
	late := Future[T]{p: x.begin(&wire.OutcomeCommand{Operation: f.p.id}, nil), name: f.name, takesNull: f.takesNull}
	return late.get()
}

// Ready reports whether there is an outcome, so that Get would not wait.
func (f *Future[T]) Ready() bool {
	f.p.x.ctx.observe()
	return f.p.isDone()
}

// Cancel cancels an operation that has no outcome yet, which then fails with [ErrCancelled]. A step
// that has begun may still have its effect; see [Future.Outcome]. A task is cancelled like a run, and
// can clean up. A wait whose Get has not returned its signal leaves that to the next reader. Cancel
// does nothing to a task that is already cancelled.
func (f *Future[T]) Cancel() {
	f.p.x.ctx.act()
	f.p.cancel(cancellation("", "the workflow has cancelled this call"))
}

func (p *promise) cancel(err error) {
	if !p.isDone() && !p.isCancelled {
		p.abort(err, "")
	} else if p.hasUnreadSignal() {
		p.err = err
		p.x.giveBack(p.signal, wire.Event{Value: p.value, Number: p.signalNumber})
	}
}

func (p *promise) hasUnreadSignal() bool {
	return p.signal != "" && p.isDone() && p.err == nil && p.x.unread[p.signalNumber] != nil
}

// Go starts a task, which begins once the caller waits. The tasks of a run take turns, so they can
// share variables without a lock. A cancellation of the caller reaches the task too.
//
// Like a Go program, a run does not wait for its tasks, except for those in a [Context.Shield] and
// those that clean up after a cancellation. So call Get on each, or defer its Cancel.
func Go[T any](ctx *Context, task func(*Context) (T, error)) *Future[T] {
	return startTask(ctx.act(), task)
}

func startTask[T any](x *execution, code func(*Context) (T, error)) *Future[T] {
	if x.current.interruption() != nil {
		return &Future[T]{p: x.newWait()}
	}
	f := &Future[T]{}
	f.p = x.spawn(x.current.root, x.current.scope, func() (err error) {
		f.value, err = code(x.ctx)
		return err
	}).outcome
	return f
}

// First waits for the earliest outcome of some futures, and returns its index and its error. The
// others go on. A signal counts from its arrival, even if its wait has begun later. If the caller is cancelled first, it returns -1 and [ErrCancelled].
func First(ctx *Context, futures ...AnyFuture) (int, error) {
	x := ctx.act()
	return x.first(promisesOf(x, futures))
}

// Race is like [First], but cancels the losers, and waits until those that are tasks have ended. A
// wait that has lost leaves its signal to the next wait.
func Race(ctx *Context, futures ...AnyFuture) (int, error) {
	x := ctx.act()
	promises := promisesOf(x, futures)
	winner, err := x.first(promises)
	losers := slices.DeleteFunc(slices.Clone(promises), func(p *promise) bool { return winner >= 0 && p == promises[winner] })
	for _, p := range losers {
		p.hasLost = !p.isDone() || p.hasUnreadSignal()
	}
	x.stopAll(losers, cancellation("", "this call has lost a race"))
	return winner, x.withFailedCleanup(err, losers)
}

func promisesOf[F AnyFuture](x *execution, futures []F) []*promise {
	promises := make([]*promise, len(futures))
	for i, f := range futures {
		promises[i] = f.untyped()
		if promises[i].x != x {
			x.refuse("a wait for a future of another run")
		}
	}
	return promises
}

func (x *execution) first(promises []*promise) (int, error) {
	if len(promises) == 0 {
		x.refuse("a race without futures")
	}
	if slices.ContainsFunc(promises, func(p *promise) bool { return p.hasLost }) {
		x.refuse("a race with a future that an earlier Race has cancelled; begin it anew, or use First")
	}
	t := x.current
	x.catchUp(promises)
	x.waitUntil(promises, nil, func() bool {
		return t.interruption() != nil || slices.ContainsFunc(promises, (*promise).isDone)
	})
	winner := earliest(promises)
	for _, p := range promises {
		p.isCompared = true
		for _, below := range p.tasks {
			below.outcome.isCompared = true
		}
	}
	if winner < 0 || promises[winner].isCancelled && t.interruption() != nil {
		return -1, t.takeInterruption()
	}
	return winner, promises[winner].await()
}

// earliest returns the index of the outcome that has arrived first, or -1.
func earliest(promises []*promise) int {
	best := -1
	for i, p := range promises {
		if p.isDone() && (best < 0 || cmp.Or(p.rank-promises[best].rank, p.order-promises[best].order) < 0) {
			best = i
		}
	}
	return best
}

// catchUp lets the signals that are older than the earliest outcome reach the waits of a race.
func (x *execution) catchUp(promises []*promise) {
	best := earliest(promises)
	mayTakeSignal := func(p *promise) bool { return !p.isDone() && (p.signal != "" || p.tasks != nil) }
	if best < 0 || promises[best].rank == 0 || x.current.cancelled != nil || !slices.ContainsFunc(promises, mayTakeSignal) {
		return
	}
	p := x.begin(&wire.SleepCommand{AfterSignals: promises[best].rank}, nil)
	x.waitUntil(append(slices.Clip(promises), p), nil, func() bool { return p.isDone() || earliest(promises) != best })
	p.cancel(cancellation("", "the race is decided"))
}

// stopAll cancels the promises that no cancellation has reached, and waits for the end of all.
func (x *execution) stopAll(promises []*promise, err error) {
	for _, p := range promises {
		p.cancel(err)
	}
	for _, p := range promises {
		x.waitUntil([]*promise{p}, nil, p.isDone)
		for _, number := range slices.Sorted(maps.Keys(p.tasks)) {
			if t := p.tasks[number]; t != nil && t.cancelled != nil && t != x.current {
				x.waitUntil([]*promise{t.outcome}, nil, t.outcome.isDone)
			}
		}
	}
}

// withFailedCleanup adds to an error those with which cancelled tasks have ended, as after a refund.
func (x *execution) withFailedCleanup(err error, promises []*promise) error {
	all := []error{err}
	for _, p := range promises {
		if err != nil && p.isCancelled && x.failed[p.order] != nil {
			delete(x.failed, p.order)
			all = append(all, p.err)
		}
	}
	if len(all) == 1 {
		return err
	}
	return errors.Join(all...)
}

// All returns the results of some futures, in their order. At the first error it cancels the others,
// waits until those that are tasks have ended, and returns that error. To let all of them finish
// whatever happens, call Get on each instead.
func All[T any](ctx *Context, futures ...*Future[T]) ([]T, error) {
	x := ctx.act()
	if err := x.all(promisesOf(x, futures)); err != nil {
		return nil, err
	}
	results := make([]T, len(futures))
	for i, f := range futures {
		results[i], _ = f.get()
	}
	return results, nil
}

func (x *execution) all(promises []*promise) error {
	var failed *promise
	t, left := x.current, len(promises)
	onEnd := func(p *promise) {
		left--
		p.isCompared = true
		if p.err != nil && (failed == nil || p.order < failed.order) {
			failed = p
		}
	}
	for _, p := range promises {
		if p.isDone() {
			onEnd(p)
		}
	}
	x.waitUntil(promises, onEnd, func() bool { return left == 0 || failed != nil || t.interruption() != nil })
	if left == 0 && failed == nil {
		return nil
	}
	x.stopAll(promises, cancellation("", "another call of its group has failed"))
	err := t.takeInterruption()
	if err == nil {
		err = failed.await()
	}
	return x.withFailedCleanup(err, promises)
}

// Map calls a function for each item, in at most limit tasks at a time, and returns the results in
// the order of the items. It treats errors as [All] does, and then begins no further item. With
// an error, it returns the results so far, for cleanup. The limit may be [Unlimited].
func Map[I, O any](ctx *Context, items []I, limit int, call func(*Context, I) (O, error)) ([]O, error) {
	x := ctx.act()
	if limit == Unlimited || len(items) == 0 {
		limit = len(items)
	} else if limit < 1 {
		x.refuse("a Map with the limit %d, which must be at least 1 or fusee.Unlimited", limit)
	}
	results, next, size := make([]O, len(items)), 0, min(limit, len(items))
	nextSize := func() int { return size }
	if len(items) > 1 {
		nextSize = x.mapLimit(size)
	}
	var work func(*Context) (None, error)
	workWith := func(count int) error {
		workers := make([]*promise, count)
		for i := range workers {
			workers[i] = startTask(x, work).p
		}
		return x.all(workers)
	}
	work = func(ctx *Context) (_ None, err error) {
		for next < len(items) && err == nil {
			i := next
			next++
			if results[i], err = call(ctx, items[i]); err == nil {
				err = x.current.cancelled
			}
			if err == nil && next < len(items) {
				// After a deploy, this worker ends for a lower limit, or starts others for a higher one.
				more := nextSize() - size
				if size += max(more, -1); more < 0 {
					return None{}, nil
				} else if more > 0 {
					err = workWith(more + 1)
				}
			}
		}
		next = len(items)
		return None{}, err
	}
	size = nextSize()
	return results, workWith(size)
}

// mapLimit returns a function that gives a map its limit for each decision. A replay gets the
// recorded one.
func (x *execution) mapLimit(wanted int) func() int {
	name, decisions, size := fmt.Sprint(x.lastID, ".", x.maps[x.lastID]), 0, 0
	x.maps = map[int]int{x.lastID: x.maps[x.lastID] + 1}
	return func() int {
		key := name + "." + strconv.Itoa(decisions)
		decisions++
		if recorded, ok := x.recorded.MapLimits[key]; ok {
			size = recorded
		} else if size != wanted && x.turn.Patches == nil && x.acceptsEdits {
			size = wanted
			x.give(&wire.MapLimitCommand{Key: key, Size: size})
		}
		return cmp.Or(size, wanted)
	}
}
