package fusee

import (
	"fmt"
	"time"
)

// StepOptions are the options of a step. Without any, it has one attempt and no time limit.
type StepOptions struct {
	Retry     *Retry
	Timeout   time.Duration // For each attempt. It ends the function's context with context.DeadlineExceeded.
	Heartbeat time.Duration // The longest time between two calls of [Heartbeat].
	Limits    []Limit       // An attempt begins once it has a permit of each.
	ReadOnly  bool          // The step has no effect, so it may begin before its call is durable.
	OnCancel  OnCancel      // By default, a cancelled run stays open until the function has returned.

	Pool        string        // Sends a [RemoteStep] to this pool instead of its own.
	PoolTimeout time.Duration // How long an attempt may wait for its pool, before [ErrPoolTimeout].

	// An attempt that may have begun, as before a crash, is not called again. It fails with
	// [ErrStepInterrupted], and Retry decides what follows.
	AtMostOnce bool
}

// Attempts returns the options of a step with n attempts. It panics unless n is positive or [Unlimited].
func Attempts(n int) StepOptions {
	if n < 1 && n != Unlimited {
		panic(fmt.Sprintf("fusee: Attempts needs at least 1 or fusee.Unlimited, not %d", n))
	}
	return StepOptions{Retry: &Retry{Attempts: n}}
}

// Retry is a retry policy. The failure of its last attempt is an [ErrRetriesExhausted] that wraps
// the attempt's error. A call that a crash has interrupted does not count as an attempt.
type Retry struct {
	Attempts int           // Including the first, or [Unlimited]. The default is 3.
	Initial  time.Duration // The delay after the first attempt. The default is a second.
	Factor   float64       // By which each further delay grows. The default is 2.
	Max      time.Duration // The longest delay. The default is 100 times Initial.
	Jitter   float64       // The fraction by which a delay varies, or [NoJitter]. The default is 0.1.
	Within   time.Duration // No attempt begins later than this after the first. Attempts still applies.
}

// Values for the fields of [Retry] whose zero means the default.
const (
	Unlimited int     = -1
	NoJitter  float64 = -1
)

// A Limit bounds the attempts of all steps that name it.
type Limit struct {
	Name  string
	Size  int           // How many attempts run at a time, or begin in each period.
	Per   time.Duration // The period of a rate limit.
	Burst int           // How many attempts of a rate limit may begin at once. The default is 1.
	Key   string        // In a step: each key, such as a customer, has permits of its own.
}

// A Queue bounds the runs that are started in it. A zero bound does not apply.
type Queue struct {
	Name              string
	Concurrency       int // How many runs may have a slot.
	ConcurrencyPerKey int
	Rate              int // How many runs are admitted in each period Per.
	Per               time.Duration
	Burst             int
	MaxWaiting        int // With so many runs waiting, a start is refused.
}

// Search has search attributes. Each is a string, a number, a bool, a [time.Time] or a []string.
type Search map[string]any

// WorkflowOptions are the options of [Workflow.Define].
type WorkflowOptions struct {
	Version   string        // The default is "1". A start takes the newest, and a run keeps its own.
	Retention time.Duration // How long a run is kept after its end, or [Forever].
	Queue     *Queue        // The queue of the runs whose start names none.
}

// StartOptions are the options of a client's start.
type StartOptions struct {
	RequestID    string        // A start with the ID and RequestID of an earlier one returns that run.
	Version      string        // The default is the newest.
	OnConflict   OnConflict    // If the ID has an open run. The default is to fail.
	Reuse        Reuse         // If its last run has ended. By default, one that completed or had effects forbids another.
	Delay        time.Duration // The code begins after this time.
	Timeout      time.Duration // The run is cancelled after this time, and ends as timed out.
	TimeoutGrace time.Duration // How long it may then clean up. The default is 30 seconds.
	Memo         map[string]any
	Search       Search
	Headers      map[string]string // The run's steps and children get these.

	Queue        string // The name of a queue.
	QueueKey     string // The keys of a queue, such as customers, take turns.
	Priority     int    // From -1000 to 1000. Higher ones go first.
	QueueTimeout time.Duration
	Debounce     time.Duration // Starts of the ID within this time become one run.
	DebounceMax  time.Duration

	WithoutWorker  bool // A server stores the start even while no worker is connected.
	NamedArguments bool // The workflow is in Python, and the input's fields are its arguments.
}

// ChildOptions are the options of a child. Those without a comment are as in [StartOptions].
type ChildOptions struct {
	ClosePolicy ClosePolicy // What happens to it when its parent ends. The default is to terminate it.
	OnCancel    OnCancel    // By default, its parent stays open until a cancelled child has ended.

	Version      string
	OnConflict   OnConflict
	Reuse        Reuse
	Delay        time.Duration
	Timeout      time.Duration
	Memo         map[string]any
	Search       Search
	Queue        string
	QueueKey     string
	Priority     int
	QueueTimeout time.Duration
	Debounce     time.Duration
	DebounceMax  time.Duration
}

// ContinueOptions are the options of [Workflow.ContinueAsNew].
type ContinueOptions struct {
	Version string // That of the next run.
}

// CompletionOptions are the options of [AwaitCompletion].
type CompletionOptions struct {
	Timeout   time.Duration // After this time, the wait fails with [ErrTimeout].
	Heartbeat time.Duration // The longest time between two calls of [Client.Heartbeat].
	Retry     *Retry        // For the function that hands out the token.
}

// SignalOptions are the options of [Signal.Send].
type SignalOptions struct {
	ID            string // A run takes each ID once. Give one if you may repeat the call.
	WithoutWorker bool   // A server stores the signal even while no worker is connected.
}

// UpdateOptions are the options of [Update.Call] and [Update.Start].
type UpdateOptions struct {
	ID string // A run takes each ID once. Give one if you may repeat the call.
}

// ResetOptions are the options of [Run.Reset].
type ResetOptions struct {
	To            any     // A position as an int, or a text as for `fusee runs reset --to`.
	NewID         string  // An unused ID for the new run. The old run is then left alone.
	Reapply       Reapply // The messages that the new run gets again.
	Version       string
	RepeatEffects bool // Confirms that steps with effects may run again.
	DryRun        bool // Only reports what would run again.
	Reason        string
}

// RetryRunOptions are the options of [Run.Retry].
type RetryRunOptions struct {
	AcceptInputs bool // A run that is held as moved-input goes on, and may repeat a call.
	Reason       string
}

// A Calendar has the times of a schedule. Set one of Cron, Every and At.
type Calendar struct {
	Cron   string
	TZ     string // The time zone of Cron, such as "Europe/Berlin". The default is UTC.
	Gap    Gap    // For a time of Cron that a change of the clock skips.
	Fold   Fold   // For one that occurs twice.
	Every  time.Duration
	Offset time.Duration // Shifts the times of Every.
	At     []time.Time
}

// ScheduleOptions are the options of a schedule. Those without a comment are as in [StartOptions].
type ScheduleOptions struct {
	Overlap        Overlap       // While its last run is open. The default is to skip the time.
	Catchup        time.Duration // How late a run may still start. The default is 365 days.
	Jitter         time.Duration // The longest random delay of a start.
	PauseOnFailure bool          // A run that fails or times out pauses the schedule.
	Skip           []Calendar    // Times to leave out.
	Starts, Ends   time.Time     // The earliest and the latest time.
	Paused         bool          // A new schedule begins paused.
	Reason         string        // It is recorded with the change.

	Version        string
	Timeout        time.Duration
	Search         Search
	Queue          string
	QueueKey       string
	Priority       int
	QueueTimeout   time.Duration
	NamedArguments bool

	Headers map[string]string // The headers of each run. A context propagator adds none.
}

// TriggerOptions are the options of [Schedules.Trigger] and [Schedules.Backfill].
type TriggerOptions struct {
	Overlap Overlap // The default is that of the schedule.
	Reason  string
	// Repeat has a backfill also run the times that have had a run, under new IDs and idempotency keys.
	// A trigger is always a new run, and ignores it.
	Repeat bool
}
