package fusee

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

const (
	turnTimeout = 2 * time.Second
	// The watchdog counts ticks, so that a pause of the whole process counts as only one.
	watchTick = 100 * time.Millisecond
)

// takeTurns answers a turn, and as many of its further results as a batch allows.
func (s *session) takeTurns(turn *wire.HostMessage) {
	event := &turn.Event
	if turn.Run == 0 {
		answer := s.checkStart(s.config.Workflows[event.Schema], event.Value)
		s.answer(&wire.CommandsMessage{Commands: []wire.Command{answer}})
		return
	}
	s.turnLock.Lock()
	defer s.turnLock.Unlock()
	if event.Type == "begin" {
		s.runs[turn.Run] = newExecution(s, turn.Run, event)
	}
	x := s.runs[turn.Run]
	for next := turn.Next; ; event, next = &next[0], next[1:] {
		answer := s.takeTurn(x, turn, event)
		answer.More = len(next) > 0 && x.awaits(next[0].Operation()) && !slices.ContainsFunc(answer.Commands, endsBatch)
		s.answer(answer)
		if !answer.More {
			return
		}
	}
}

func endsBatch(command wire.Command) bool {
	switch command.(type) {
	case *wire.StepCommand, *wire.SleepCommand, *wire.NowCommand, *wire.RandomCommand, *wire.UuidCommand,
		*wire.PatchedCommand, *wire.SearchCommand, *wire.WriteCommand, *wire.StatusCommand:
		return false
	}
	return true
}

// answer queues the answer to a turn, or else changes it into a hold.
func (s *session) answer(answer *wire.CommandsMessage) {
	if err := s.host.Queue(answer); err != nil {
		answer.Commands, answer.More = nil, false
		answer.Hold = fmt.Sprintf("calls in one turn that cannot be sent (%v)", err)
		s.send(answer)
	}
}

// takeTurn has another goroutine play a turn, so that this one can give up on code that blocks.
func (s *session) takeTurn(x *execution, turn *wire.HostMessage, event *wire.Event) *wire.CommandsMessage {
	answer := &wire.CommandsMessage{Run: x.number, Effect: "none"}
	x.turns++
	x.mu.Lock()
	x.isInTurn = true
	x.mu.Unlock()
	if !x.isDead.Load() {
		if event.AsksClasses { // After the workflow's end, the host reports any other failure.
			p := x.operations[event.Operation()]
			answer.Awaited = p != nil && p.isCompared
		}
		done := make(chan []wire.Command, 1)
		go x.play(turn, event, done)
		answer.Commands, answer.Slow = s.awaitTurn(x, done)
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	x.isInTurn = false
	if x.held != "" {
		answer.Commands, answer.Hold = nil, x.held
	}
	return answer
}

func (s *session) awaitTurn(x *execution, done <-chan []wire.Command) (_ []wire.Command, isSlow bool) {
	limit := cmp.Or(s.config.TurnTimeout, turnTimeout)
	for left := limit / watchTick; left > 0; s.tick = nil {
		if s.tick == nil { // Quick turns share one timer, because setting a timer wakes another thread.
			tick := make(chan struct{})
			time.AfterFunc(watchTick, func() { close(tick) })
			s.tick = tick
			left--
		}
		select {
		case commands := <-done:
			return commands, false
		case <-s.tick:
		}
	}
	isSlow = !x.isDead.Load() // Otherwise the code has made another mistake.
	x.hold(fmt.Sprintf("a turn of over %v, which blocks every run; wait only through the context, and move"+
		" timers, channels, locks, requests and long computations into a step:%s", limit, stackOf(x.owner.Load())), "")
	return nil, isSlow
}

// takeEarly gives a step's value to its run before the host does, which saves a round trip. It
// only queues its messages.
func (s *session) takeEarly(a *attempt, finish *wire.FinishMessage, took time.Duration) {
	s.turnLock.Lock()
	defer s.turnLock.Unlock()
	if x, m := a.run, a.message; x.turns == a.turns && x.awaits(m.ID) {
		event := wire.Event{Type: "result", ID: strconv.AppendInt(nil, int64(m.ID), 10), Value: finish.Value}
		answer := s.takeTurn(x, &wire.HostMessage{Now: m.Early + took.Microseconds()}, &event)
		answer.Early = true
		omitResult(answer.Commands, finish.Value)
		s.answer(answer)
	}
	_ = s.host.Queue(finish) // Its value is small.
}

// omitResult leaves out the input of an early turn's first step that passes on the turn's result.
func omitResult(commands []wire.Command, result json.RawMessage) {
	for _, command := range commands {
		if step, ok := command.(*wire.StepCommand); ok && bytes.Equal(step.Input, result) {
			step.Input, step.PassesResult = nil, true
			return
		}
	}
}

// evict drops the code of a run. The caller holds turnLock.
func (s *session) evict(number int) {
	if x := s.runs[number]; x != nil {
		delete(s.runs, number)
		x.isDead.Store(true)
		s.spawn(x.unwind)
	}
}
