package fusee

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"os/exec"
	"reflect"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const (
	heartbeatGap  = 20 * time.Millisecond
	signalGrace   = time.Second
	deadlineSlack = 5 * time.Millisecond
	// A longer step gains nothing from an early turn, and this clock may have left the engine's.
	earlyMax      = 100 * time.Millisecond
	earlyBytesMax = 1 << 20
)

// signalCodes are the exit codes after any unhandled signal, and after SIGHUP, SIGINT, SIGKILL and SIGTERM.
var signalCodes = []int{-1, 129, 130, 137, 143}

// An attempt is one call of a step's function.
type attempt struct {
	session  *session
	codec    Codec
	message  *wire.HostMessage
	run      *execution // It is nil on a step worker, and for a served step.
	turns    int        // The run's turns before the attempt. Another withdraws the offer of an early turn.
	ctx      context.Context
	cancel   context.CancelCauseFunc
	deadline *deadline // It is nil without a timeout.

	reason atomic.Pointer[CancelReason] // That of the first request to stop.

	isClosing, hasSeenClosing atomic.Bool
	hasLoss                   atomic.Bool // The host may discard the outcome, so it gets no early turn.

	writeLock sync.Mutex // One write at a time waits for its answer.
	written   chan error
	lostWrite error

	mu       sync.Mutex
	hasEnded bool
	details  json.RawMessage
	isDue    bool        // A heartbeat waits for the end of the gap.
	gap      *time.Timer // It runs after each heartbeat, so that a tight loop floods nothing.
}

func (s *session) beginAttempt(m *wire.HostMessage) {
	a := &attempt{session: s, codec: faithful(s.config.Codec), message: m, written: make(chan error, 1)}
	code := s.pooled[wire.PoolStepFields{Pool: m.Pool, Name: m.Name}]
	var call stepCall
	s.turnLock.Lock()
	a.run = s.runs[m.Run]
	if a.run != nil {
		a.codec, call = a.run.codec, a.run.callOf(m.ID)
		code, a.turns, m.Workflow = call.code, a.run.turns, a.run.info.Workflow
		if m.Kept {
			m.Input = call.input
		}
	}
	s.turnLock.Unlock()
	if code == nil && m.Pool != "" {
		code = s.served.codeOf(m.Pool, m.Name)
	}
	ctx := context.WithValue(context.Background(), attemptKey{}, a)
	if s.test != nil {
		ctx = context.WithValue(context.WithValue(ctx, bridge.TestKey{}, s.test), bridge.AttemptKey{}, m)
		if stub := s.test.Stub(m, code != nil); stub != nil {
			code = stub
		}
	}
	if m.Timeout > 0 && m.Timeout < (Forever/2).Seconds() {
		a.deadline = newDeadline(ctx, time.Duration(m.Timeout*float64(time.Second)))
		a.deadline.hasHeartbeat, a.deadline.isInPool = call.hasHeartbeat, a.run == nil
		ctx = a.deadline
	}
	a.ctx, a.cancel = context.WithCancelCause(ctx)
	s.attempts.Store(m.Token, a)
	s.busy.Add(1)
	s.spawn(func() { a.call(code) })
}

func (a *attempt) receive(m *wire.HostMessage) {
	switch m.Type {
	case "stop":
		a.stop(cmp.Or(CancelReason(m.Reason), CancelReasonCancelled))
	case "closing":
		a.isClosing.Store(true)
	case "written":
		a.written <- errorOf(m.Error, nil)
	}
}

func (a *attempt) stop(reason CancelReason) {
	if !a.reason.CompareAndSwap(nil, &reason) {
		return
	}
	text := "the engine has asked step " + a.message.Key + " to stop"
	cause := &Error{Kind: ErrStepCancelled, Message: text, Cause: context.Canceled}
	if a.deadline == nil || !a.deadline.explains(reason) {
		a.cancel(cause)
		return
	}
	cause.Message += ", because its deadline has passed"
	cause.Cause = errors.Join(context.DeadlineExceeded, context.Canceled) // The cause of every stop matches the second.
	a.deadline.expire(cause)
}

func (a *attempt) call(code stepCode) {
	growStack()
	s, m, began := a.session, a.message, time.Now()
	var finish *wire.FinishMessage
	defer func() {
		if recovered := recover(); finish == nil {
			finish = a.outcomeOfPanic(recovered)
		}
		a.finish(finish, time.Since(began))
	}()
	ctx := a.ctx
	if a.deadline != nil {
		ctx = withDeadline{ctx, a.deadline.at}
	}
	if s.config.Propagator != nil && len(m.Trace) > 0 {
		ctx = s.config.Propagator.Extract(ctx, m.Trace)
	}
	switch clock := s.clock(); {
	case code == nil || isClosed(s.done):
		finish = &wire.FinishMessage{Stopped: true}
	case m.Until != nil && clock >= *m.Until: // Another engine may own the run by now.
		finish = &wire.FinishMessage{Expired: true, Clock: clock}
	default:
		if p := s.config.ContextPropagator; p != nil {
			ctx = p.Extract(ctx, maps.Clone(m.Headers))
		}
		finish = a.outcomeOf(code(ctx, m.Input))
	}
}

func (a *attempt) outcomeOf(value json.RawMessage, err error) *wire.FinishMessage {
	if err == nil { // A step whose items are lost must not count as a success.
		a.writeLock.Lock()
		err = a.lostWrite
		a.writeLock.Unlock()
	}
	if err == nil {
		return &wire.FinishMessage{Value: value, Readable: values.HasOrdinaryNumbers(value)}
	}
	if refusal, ok := err.(unstorable); ok {
		return &wire.FinishMessage{Error: linkOf(refusal.error), NonRetryable: true, Unstorable: true}
	}
	refusal, isUndecodable := err.(undecodable)
	if isUndecodable {
		err = refusal.error
	}
	if v := reflect.ValueOf(err); v.Kind() == reflect.Pointer && v.IsNil() {
		err = NonRetryable(errorf(ErrCode, "the step has returned a nil %T as its error; return a plain nil", err))
	}
	finish := &wire.FinishMessage{Error: failureOf(err), Undecodable: isUndecodable}
	if a.run != nil {
		a.run.keepOriginal(a.message.ID, err)
	}
	var v *verdict
	finish.NonRetryable = errors.Is(err, errFinal)
	if !finish.NonRetryable && errors.As(err, &v) {
		finish.RetryAfter = wire.Duration(v.delay)
	}
	if a.hasGivenUp(err, finish.Error) {
		return &wire.FinishMessage{Stopped: true}
	}
	return finish
}

// hasGivenUp reports whether an error is only the result of a request to stop, or of a shutdown.
func (a *attempt) hasGivenUp(err error, failure *wire.Error) bool {
	if a.deadline != nil && time.Until(a.deadline.at) < deadlineSlack {
		_ = pause(a.ctx, signalGrace) // A library has kept the deadline, and the host is about to as well.
	}
	if a.ctx.Err() == nil {
		exit, hasExited := errors.AsType[*exec.ExitError](err)
		isOfSignal := hasExited && slices.Contains(signalCodes, exit.ExitCode())
		if !isOfSignal && !a.session.isClosing.Load() { // The engine discards an error only once its close has begun.
			return false
		}
		// A signal to the process group ends a step's child before the program can close its engine.
		ctx, cancel := context.WithTimeout(a.ctx, signalGrace)
		defer cancel()
		return a.awaitClosing(ctx) && isOfSignal
	}
	if a.isClosing.Load() || errors.Is(err, context.Canceled) || errors.Is(err, a.ctx.Err()) {
		return true
	}
	// Many libraries report the end of a context with an error of their own, so only one that the
	// application has named counts as an outcome.
	for failure != nil && (!isRegistered(failure) || failure.Type == bridge.StatusName) {
		failure = failure.Cause
	}
	return failure == nil
}

// awaitClosing reports whether the engine begins to close before ctx ends.
func (a *attempt) awaitClosing(ctx context.Context) bool {
	for !a.isClosing.Load() && pause(ctx, watchTick) == nil {
	}
	return a.isClosing.Load()
}

func (a *attempt) outcomeOfPanic(recovered any) *wire.FinishMessage {
	if recovered == nil && a.run != nil && a.run.isDead.Load() {
		// The function has used the workflow's context. Without an outcome, the fixed one can run.
		a.awaitClosing(a.ctx)
		return &wire.FinishMessage{Stopped: true}
	}
	failure := failureOfPanic(recovered)
	a.session.logger.Error("fusee: a step has panicked", "step", a.message.Name, "key", a.message.Key,
		"panic", failure.Message, "stack", failure.Stack)
	return &wire.FinishMessage{Error: failure}
}

func (a *attempt) finish(finish *wire.FinishMessage, took time.Duration) {
	s, m := a.session, a.message
	isUndisturbed := a.ctx.Err() == nil && !a.isClosing.Load() && !a.hasLoss.Load() && took < earlyMax
	a.cancel(nil)
	a.writeLock.Lock()
	a.mu.Lock()
	a.sendHeartbeat()
	a.hasEnded = true
	a.mu.Unlock()
	a.writeLock.Unlock()
	s.attempts.Delete(m.Token)
	finish.Token, finish.Partial = m.Token, a.hasSeenClosing.Load() && !finish.Stopped
	if m.Early != 0 && isUndisturbed && finish.Value != nil && len(finish.Value) < earlyBytesMax {
		s.takeEarly(a, finish, took)
	} else if err := s.host.Queue(finish); err != nil {
		finish.Unstorable = finish.Value != nil
		finish.Value, finish.Error, finish.NonRetryable = nil, linkOf(errorf(ErrPayloadTooLarge, "%v", err)), true
		s.send(finish)
	}
	if s.busy.Add(-1) == 0 {
		s.host.Write()
	} else {
		runtime.Gosched() // Other attempts that are about to end can then share the write.
		s.host.Flush()
	}
}

func (a *attempt) heartbeat(details json.RawMessage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isDue = a.session != nil
	if details != nil {
		a.details = details
	}
	if a.gap == nil {
		a.beat()
	}
}

// beat sends a heartbeat that is due, and begins a gap. The caller holds mu.
func (a *attempt) beat() {
	a.gap = nil
	if a.sendHeartbeat() {
		a.gap = time.AfterFunc(heartbeatGap, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.beat()
		})
	}
}

// sendHeartbeat sends a heartbeat if one is due, and reports that. The caller holds mu.
func (a *attempt) sendHeartbeat() bool {
	if !a.isDue || a.hasEnded {
		return false
	}
	a.isDue = false
	a.session.send(&wire.HeartbeatMessage{Token: a.message.Token, Details: a.details})
	return true
}

func (a *attempt) write(stream string, item json.RawMessage) error {
	s := a.session
	if s == nil {
		return nil
	}
	a.writeLock.Lock()
	defer a.writeLock.Unlock()
	a.mu.Lock()
	a.sendHeartbeat() // The details must keep their place among the items.
	hasEnded := a.hasEnded
	a.mu.Unlock()
	if hasEnded {
		return errorf(ErrStepCancelled, "the attempt of step %s has ended", a.message.Key)
	}
	if a.lostWrite != nil {
		return a.lostWrite
	}
	if err := s.host.Send(&wire.WriteMessage{Token: a.message.Token, Stream: stream, Value: item}); err != nil {
		a.lostWrite = NonRetryable(errorf(ErrPayloadTooLarge, "%v", err))
		return a.lostWrite
	}
	select {
	case err := <-a.written:
		a.lostWrite = err
		if errors.Is(err, ErrPayload) || errors.Is(err, ErrStreamLimitExceeded) {
			a.lostWrite = NonRetryable(err)
		}
	case <-s.done:
		a.lostWrite = errorf(ErrEngineStopped, "the engine has stopped")
	}
	return a.lostWrite
}
