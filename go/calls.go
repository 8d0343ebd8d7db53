package fusee

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/wire"
)

// idleGap is how long a test must be silent before its simulation moves the clock.
const idleGap = 3 * time.Millisecond

// hostCalls is the transport through a host's pipe. The host bounds the number of open calls.
type hostCalls struct {
	session      *session
	open         sync.Map // By ID, the channel for each answer.
	begun, ended atomic.Int64
}

// ask returns the host's answer to a question, or the engine's error.
func (c *hostCalls) ask(ctx context.Context, question bridge.Question) (*wire.HostMessage, error) {
	s, id, answers := c.session, int(c.begun.Add(1)), make(chan *wire.HostMessage, 1)
	defer c.ended.Add(1)
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	question.SetID(id)
	c.open.Store(id, answers)
	defer c.open.Delete(id)
	if !isClosed(s.done) {
		if err := s.host.Send(question); err != nil {
			return nil, errorf(ErrPayloadTooLarge, "%v", err)
		}
	}
	var answer *wire.HostMessage
	select {
	case answer = <-answers:
	case <-ctx.Done():
		s.send(&wire.AbortMessage{ID: id})
		return nil, ctx.Err()
	case <-s.done:
		if len(answers) == 0 {
			return nil, cmp.Or[error](s.err, errorf(ErrEngineStopped, "the engine is closed"))
		}
		answer = <-answers
	}
	// Status is usually an HTTP code. For a page of stream items it is a string, so Atoi returns 0,
	// which counts as success.
	status, _ := strconv.Atoi(string(answer.Status))
	err := errorOfAnswer(status, answer.Body)
	if a, ok := ctx.Value(attemptKey{}).(*attempt); ok && a.session == s && errors.Is(err, ErrEngineStopped) {
		a.hasSeenClosing.Store(true) // The step must run again, whatever it makes of this error.
	}
	return answer, err
}

func (c *hostCalls) askForBody(ctx context.Context, question bridge.Question) (json.RawMessage, error) {
	answer, err := c.ask(ctx, question)
	if err != nil {
		return nil, err
	}
	return answer.Body, nil
}

func (c *hostCalls) receive(answer *wire.HostMessage) {
	if answers, ok := c.open.LoadAndDelete(answer.ID); ok {
		answers.(chan *wire.HostMessage) <- answer
	}
}

func (c *hostCalls) send(ctx context.Context, r request) (json.RawMessage, error) {
	switch direct := r.direct.(type) {
	case nil:
		r.direct = &wire.CallMessage{Method: r.method, Path: r.target(longWait), Headers: r.headers(), Body: r.body}
	case *wire.StartMessage:
		direct.Key, direct.Trace = r.key, r.trace
		direct.Fits = c.session.fits(direct.Workflow, direct.Input)
	}
	return c.askForBody(ctx, r.direct)
}

func (c *hostCalls) read(ctx context.Context, from wire.ReadMessage, yield func(wire.StreamEntry) bool) error {
	for {
		page, err := c.ask(ctx, &from)
		if err != nil {
			return err
		}
		for _, entry := range page.Entries {
			if !yield(entry) {
				return nil
			}
		}
		if len(page.Status) > len(`""`) {
			return nil
		}
		from.Ordinal, from.After = page.Ordinal, page.After
	}
}

// answerIdle lets a simulation move its clock, once no call has begun or ended for a moment.
func (c *hostCalls) answerIdle() {
	for seen := int64(-1); seen != c.begun.Load()+c.ended.Load(); time.Sleep(idleGap) {
		seen = c.begun.Load() + c.ended.Load()
	}
	c.session.send(&wire.WaitingMessage{})
}
