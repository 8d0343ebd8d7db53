package fusee

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/host"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// closeGrace is how long Close waits for goroutines after the host's end. Go cannot end one by force.
const closeGrace = time.Second

// exitTimeout is how long a closing host may take beyond the drain of its steps.
var exitTimeout = 30 * time.Second

// hostTimeLayout is that of the lines that the host writes itself.
const hostTimeLayout = "2006-01-02 15:04:05,000"

var hostLevels = map[string]slog.Level{"warning": slog.LevelWarn, "error": slog.LevelError}

// A session is the life of one host. Its goroutine reads the host's messages, and takes the turns.
type session struct {
	host       *host.Process
	config     Config
	logger     *slog.Logger
	open       *wire.OpenMessage
	pooled     map[wire.PoolStepFields]stepCode
	served     servedSteps
	test       *bridge.Test
	began      time.Time
	calls      hostCalls
	attempts   sync.Map     // By token, each running *attempt.
	busy       atomic.Int64 // How many attempts have not queued their outcome.
	goroutines sync.WaitGroup
	closing    sync.Once
	isClosing  atomic.Bool

	turnLock sync.Mutex // It is held for each turn, and guards the next two fields.
	runs     map[int]*execution
	tick     chan struct{} // It is closed at the watchdog's next tick, and nil if none is due.

	opened, done chan struct{}
	actions      map[string]string // The setting `diagnostics`. Others may read it after opened.
	hasClosed    bool
	err          error // Why the host has died. Others may read it after done.
}

func openSession(
	ctx context.Context, config Config, open *wire.OpenMessage, pooled map[wire.PoolStepFields]stepCode,
) (*session, error) {
	config.Workflows = slices.Clone(config.Workflows)
	if config.HostLog == nil {
		config.HostLog = os.Stderr
	}
	process, err := host.Start(host.Command(config.Command), config.HostLog)
	if err != nil {
		return nil, &Error{Kind: ErrConfig, Message: err.Error(), Cause: errors.Unwrap(err)}
	}
	s := &session{
		host:   process,
		config: config,
		logger: cmp.Or(config.Logger, slog.Default()),
		open:   open,
		pooled: pooled,
		began:  time.Now(),
		runs:   map[int]*execution{},
		opened: make(chan struct{}),
		done:   make(chan struct{}),
	}
	s.calls.session = s
	s.test, _ = ctx.Value(bridge.TestKey{}).(*bridge.Test)
	if s.test != nil {
		s.test.Ask = s.calls.askForBody
		s.test.ReportLoss = func(ctx context.Context, loss values.Loss) error { return attemptIn(ctx).reportLoss(loss) }
		s.test.RestoreError = restorePassed
		s.test.ForgetServed = s.served.clear
		s.test.Prepare(open)
	}
	go s.run()
	select {
	case <-s.opened:
		return s, nil
	case <-s.done:
		return s, s.err
	case <-ctx.Done():
		process.Kill()
		<-s.done
		return nil, ctx.Err()
	}
}

func (s *session) run() {
	end := s.host.Read(s.receive)
	if s.err == nil && !s.hasClosed {
		s.err = errorf(ErrEngineStopped, "%v", end)
	}
	if s.err != nil && isClosed(s.opened) {
		s.logger.Error("fusee: the engine has stopped", "error", s.err)
	}
	for _, a := range s.attempts.Range {
		a.(*attempt).stop(CancelReasonShutdown)
	}
	s.turnLock.Lock()
	for number := range s.runs {
		s.evict(number)
	}
	s.turnLock.Unlock()
	close(s.done)
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (s *session) receive(m *wire.HostMessage) {
	switch m.Type {
	case "hello":
		s.greet(m)
	case "opened":
		s.actions = m.Actions
		if s.test != nil {
			s.test.Actions = m.Actions
		}
		close(s.opened)
	case "closed":
		s.hasClosed = true
	case "replayed":
		s.hasClosed, s.test.Replayed = true, m
	case "fatal":
		s.err = errorOf(m.Error, nil)
		if isClosed(s.opened) {
			s.err = &Error{Kind: ErrEngineStopped, Message: "the engine has stopped: " + s.err.Error(), Cause: s.err}
		}
	case "turn":
		s.takeTurns(m)
	case "evict":
		s.turnLock.Lock()
		s.evict(m.Run)
		s.turnLock.Unlock()
	case "attempt":
		s.beginAttempt(m)
	case "stop", "closing", "written":
		if a, ok := s.attempts.Load(m.Token); ok {
			a.(*attempt).receive(m)
		}
	case "reply", "page":
		s.calls.receive(m)
	case "log":
		s.logOfHost(m)
	case "idle":
		s.spawn(s.calls.answerIdle)
	}
}

// logOfHost passes a warning or an error of the host to Logger and to HostLog. By default both write
// to standard error, so then only Logger gets it.
func (s *session) logOfHost(m *wire.HostMessage) {
	if s.config.Logger != nil || s.config.HostLog != io.Writer(os.Stderr) {
		s.host.Log(time.Now().Format(hostTimeLayout) + " " + strings.ToUpper(m.Level) + " fusee: " + m.Text)
	}
	s.logger.Log(context.Background(), hostLevels[m.Level], "fusee: "+m.Text, "code", m.Code)
}

func (s *session) greet(hello *wire.HostMessage) {
	lacks := func(feature string) bool { return !slices.Contains(hello.Features, feature) }
	s.open.Protocol, s.open.Clock = wire.Protocol, s.clock()
	s.open.Features = append(s.open.Features, "diagnostics", "input_checks", "kept_values", "plain_values", "serve", "zones")
	if hello.Protocol != wire.Protocol || slices.ContainsFunc(wire.Features, lacks) {
		s.err = errorf(ErrConfig, "the host of Fusee %s does not fit this SDK; upgrade the host to the SDK's release", hello.Version)
	} else {
		s.err = s.host.Send(s.open)
	}
	if s.err != nil {
		s.host.Kill()
	}
}

// clock returns the milliseconds on this program's monotonic clock.
func (s *session) clock() float64 { return time.Since(s.began).Seconds() * 1000 }

// send sends a message that has no large value, and so cannot fail.
func (s *session) send(message any) { _ = s.host.Send(message) }

// spawn starts a goroutine that close waits for.
func (s *session) spawn(code func()) {
	s.goroutines.Go(code)
}

func (s *session) close(drain string) error {
	s.closing.Do(func() {
		s.isClosing.Store(true)
		s.send(&wire.CloseMessage{Drain: drain})
		s.awaitExit()
		ended := make(chan struct{})
		go func() {
			s.goroutines.Wait()
			close(ended)
		}()
		select {
		case <-ended:
		case <-time.After(closeGrace):
			s.logAlone("step-outlives-engine", "a step that ignores its context, or blocked workflow code, outlives the engine")
		}
	})
	return s.err
}

// actionOf returns what the setting `diagnostics` says of a code. An attempt may begin before the host
// has sent that setting, which also includes the file and the variables.
func (s *session) actionOf(code string) Action {
	if isClosed(s.opened) {
		return Action(s.actions[code])
	}
	return s.config.Diagnostics[code]
}

// logAlone logs a diagnostic that the host cannot take.
func (s *session) logAlone(code, text string) {
	switch text = "fusee: " + text + " [" + code + "]"; s.actionOf(code) {
	case ActionIgnore:
	case ActionError:
		s.logger.Error(text, "code", code)
	default:
		s.logger.Warn(text, "code", code)
	}
}

// awaitExit waits for the end of a closing host. It kills one that neither drains a step nor exits.
func (s *session) awaitExit() {
	for idle := time.Duration(0); idle < exitTimeout; idle += watchTick {
		select {
		case <-s.done:
			return
		case <-time.After(watchTick):
		}
		for _, running := range s.attempts.Range {
			if a := running.(*attempt); a.isClosing.Load() && a.ctx.Err() == nil {
				idle = 0
			}
		}
	}
	s.logger.Error("fusee: the host does not close, so the SDK kills it")
	s.host.Kill()
	<-s.done
}

func (s *session) definitionOf(info Info) Definition {
	return s.config.Workflows[slices.IndexFunc(s.config.Workflows, func(d Definition) bool {
		return d.fields.Name == info.Workflow && d.fields.Version == info.Version
	})]
}

// checkStart answers the check of a workflow's input.
func (s *session) checkStart(d Definition, input json.RawMessage) *wire.AnswerCommand {
	return answerOf(func() (json.RawMessage, error) { return d.check(faithful(s.config.Codec), input) })
}

// fits reports whether each version of a workflow takes an input as it is. The host then need not ask.
func (s *session) fits(workflow string, input json.RawMessage) bool {
	for _, d := range s.config.Workflows {
		if d.fields.Name == workflow && d.check != nil {
			if answer := s.checkStart(d, input); answer.Error != nil || !bytes.Equal(answer.Value, input) {
				return false
			}
		}
	}
	return true
}
