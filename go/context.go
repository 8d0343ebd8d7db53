package fusee

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"
	"uuid"

	"fusee.invalid/fusee/internal/wire"
)

// A Context is the first argument of workflow code. All tasks and handlers of a run share one.
//
// It is no [context.Context], so code that passes it to a database does not compile. If a step or a
// foreign goroutine uses it for more than Info and Logger, the run is held and that goroutine ends.
type Context struct{ x *execution }

// Info identifies a run.
type Info struct {
	ID       string
	Ordinal  int // The number of the run among those of its ID, from 1.
	Workflow string
	Version  string
	Headers  map[string]string // Those of the start.
	Schedule ScheduledStart    // It is zero unless a schedule has started the run.
}

// A ScheduledStart says which schedule has started a run, and for which time.
type ScheduledStart struct {
	Name string
	// At is the time that the run is for, without jitter, at the offset of the calendar's zone. Use it
	// instead of [Context.Now], because a run begins later after an outage or in a backfill.
	At       time.Time
	IsManual bool // [Schedules.Trigger] has started the run.
}

// Info returns what identifies the run.
func (c *Context) Info() Info {
	info := c.x.info
	info.Headers = maps.Clone(info.Headers)
	return info
}

// Err returns the cancellation that has reached the calling task, or nil. In a shield it is nil.
// The task has then got its cancellation, so its later operations work.
func (c *Context) Err() error {
	x := c.observe()
	if x.current == nil {
		return x.main.first.cancelled
	}
	if x.current.isShielded() {
		return nil
	}
	x.current.unseen = nil
	return x.current.cancelled
}

// Shield calls a function that no cancellation reaches, and returns its error. If it succeeds and
// the caller was cancelled meanwhile, Shield returns [ErrCancelled]. If it fails, the next call does.
func (c *Context) Shield(code func() error) error {
	t := c.act().current
	outer := t.scope
	err := func() error {
		t.scope = newScope(nil)
		defer func() { t.scope = outer }()
		return code()
	}()
	if err != nil {
		return err
	}
	return t.takeInterruption()
}

// Sleep waits for a duration. The timer survives a restart. The name may be empty.
func (c *Context) Sleep(name string, duration time.Duration) error {
	return c.StartSleep(name, duration).p.await()
}

// StartSleep is like [Context.Sleep], but does not wait.
func (c *Context) StartSleep(name string, duration time.Duration) *Future[None] {
	return &Future[None]{p: c.act().begin(&wire.SleepCommand{Name: name, Duration: wire.Duration(duration)}, nil)}
}

// SleepUntil waits until a time.
func (c *Context) SleepUntil(name string, until time.Time) error {
	micros := int(until.UnixMicro())
	return c.act().begin(&wire.SleepCommand{Name: name, Until: &micros}, nil).await()
}

type condition struct {
	holds func() bool
	p     *promise
}

// Condition waits until a predicate of the run's variables holds, or returns [ErrTimeout]. The
// timeout may be [Forever]. The predicate must not change anything, nor read the time.
func (c *Context) Condition(holds func() bool, timeout time.Duration) error {
	x := c.act()
	t := x.current
	if err := t.takeInterruption(); err != nil || x.evaluate(holds) {
		return err
	}
	if len(x.tasks) == 1 { // Otherwise a deferred function may be waiting for the other tasks.
		x.refuseAfterContinue()
	}
	var timer *promise
	if timeout != Forever {
		timer = x.begin(&wire.SleepCommand{Name: "condition", Duration: wire.Duration(timeout)}, nil)
	}
	p := x.newWait()
	x.conditions = append(x.conditions, &condition{holds, p})
	if timer != nil {
		x.waitUntil([]*promise{p, timer}, nil, func() bool { return p.isDone() || timer.isDone() })
		switch {
		case !timer.isDone():
			timer.abort(ErrCancelled, "")
		case p.isDone():
		case timer.err != nil:
			p.settle(timer.await())
		default:
			p.settle(errorf(ErrTimeout, "the wait for a condition has timed out"))
		}
	}
	return p.await()
}

// evaluate calls a predicate, which may only read.
func (x *execution) evaluate(holds func() bool) bool {
	defer func(t *task) { x.current = t }(x.current)
	x.current = nil
	return holds()
}

// wakeCondition wakes the oldest condition that holds. Its code may make the others false again.
func (x *execution) wakeCondition() bool {
	x.conditions = slices.DeleteFunc(x.conditions, func(c *condition) bool { return c.p.isDone() })
	if len(x.conditions) > 0 {
		x.owner.Store(goroutineID())
	}
	for _, c := range x.conditions {
		if c.holds() {
			c.p.settle(nil)
			return true
		}
	}
	return false
}

// Now returns the time in UTC, and the same time on replay.
func (c *Context) Now() time.Time {
	x := c.observe()
	now := x.turn.Now
	if x.current != nil {
		now = draw(&x.recorded.Now, now)
		x.give(&wire.NowCommand{Value: now})
	} else if !x.isAnswering() {
		x.refuse("a call of Now in a predicate, which no timer would wake; give the condition a timeout")
	}
	return time.UnixMicro(now).UTC()
}

// Random returns a number in [0, 1), and the same number on replay. It is not for secrets.
func (c *Context) Random() float64 {
	x := c.act()
	value := draw(&x.recorded.Random, float64(rand.Uint64()>>11)/(1<<53))
	x.give(&wire.RandomCommand{Value: value})
	return value
}

// UUID returns a UUID of version 4, and the same one on replay.
func (c *Context) UUID() string {
	x := c.act()
	value := draw(&x.recorded.Uuid, uuid.NewV4().String())
	x.give(&wire.UuidCommand{Value: value})
	return value
}

// draw takes the next recorded value, if one is left.
func draw[T any](recorded *[]T, value T) T {
	if len(*recorded) > 0 {
		value, *recorded = (*recorded)[0], (*recorded)[1:]
	}
	return value
}

// Patched returns false for a run that passed this place before the patch existed, and else true.
func (c *Context) Patched(id string) bool { return c.patched(id, false) }

// PatchRetired takes the place of [Context.Patched] once no open run needs the old branch.
func (c *Context) PatchRetired(id string) { c.patched(id, true) }

func (c *Context) patched(id string, isRetired bool) bool {
	x := c.act()
	value := x.turn.Patches == nil || slices.Contains(x.turn.Patches, id)
	command := &wire.PatchedCommand{Name: id, Value: value, Retired: isRetired}
	if old := slices.Index(x.oldBranches, id); value && old >= 0 {
		x.oldBranches = slices.Delete(x.oldBranches, old, old+1)
		command.Site = callSite() // The host compares it with that of the first answer.
	} else if !value && old < 0 {
		x.oldBranches = append(x.oldBranches, id)
	}
	x.give(command)
	return value
}

// SetSearch sets search attributes. A nil value removes one, and [GetSearch] reads one.
func (c *Context) SetSearch(attributes Search) {
	x := c.act()
	encoded, err := encodeMap(attributes.tagged())
	x.require(err, "the call", "SetSearch")
	x.give(&wire.SearchCommand{Attributes: encoded})
	x.changeSearch(encoded)
}

// SetStatus sets the text that [Run.Describe] and the web UI show for the run.
func (c *Context) SetStatus(text string) { c.act().give(&wire.StatusCommand{Text: text}) }

// CancelRun asks the newest run of another ID to stop.
func (c *Context) CancelRun(id, reason string) error {
	return c.act().begin(&wire.CancelRunCommand{WorkflowID: id, Reason: reason}, nil).await()
}

// ShouldContinueAsNew reports whether the journal is so large that the run should continue as new.
func (c *Context) ShouldContinueAsNew() bool { return c.observe().turn.ShouldContinue }

// DeferUpdates leaves further updates to the next run, ahead of [Workflow.ContinueAsNew].
func (c *Context) DeferUpdates() { c.act().give(&wire.DeferUpdatesCommand{}) }

// HandlersDone reports whether no handler of a signal or an update is running. It is a predicate
// for [Context.Condition].
func (c *Context) HandlersDone() bool {
	x := c.observe()
	x.putBackHandlers = slices.DeleteFunc(x.putBackHandlers, (*promise).isDone)
	return len(x.handlers)+len(x.putBackHandlers) == 0
}
