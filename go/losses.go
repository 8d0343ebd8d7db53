package fusee

// This file reports the diagnostics lossy-value and lost-class from turns, attempts and the calls of clients.

import (
	"errors"
	"log/slog"
	"sync"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const loggedLossesMax = 1000

func codeOfLoss(loss values.Loss) string {
	if loss.IsType {
		return "lost-class"
	}
	return "lossy-value"
}

// loggedLosses has the texts that a client over HTTP has logged.
type loggedLosses struct {
	mu    sync.Mutex
	texts map[string]bool
}

// log logs each loss once, as a host would.
func (l *loggedLosses) log(logger *slog.Logger, loss values.Loss) {
	l.mu.Lock()
	isFirst := !l.texts[loss.Text] && len(l.texts) < loggedLossesMax
	if isFirst {
		if l.texts == nil {
			l.texts = map[string]bool{}
		}
		l.texts[loss.Text] = true
	}
	l.mu.Unlock()
	if isFirst {
		logger.Warn("fusee: "+loss.Text+" ["+codeOfLoss(loss)+"]", "code", codeOfLoss(loss))
	}
}

// reportLoss reports a loss within a turn. At an error the host discards the turn, so it returns none.
func (x *execution) reportLoss(loss values.Loss) error {
	if !x.turn.Replaying {
		x.warn(codeOfLoss(loss), "%s", loss.Text)
	}
	return nil
}

// reportLoss reports a loss of an attempt's result, item or details. At an error, the host holds the run.
func (a *attempt) reportLoss(loss values.Loss) error {
	if a.session == nil {
		return nil
	}
	a.hasLoss.Store(true)
	return a.session.reportLoss(loss, a.message.Token)
}

func (c *hostCalls) reportLoss(loss values.Loss) error { return c.session.reportLoss(loss, 0) }

// reportLoss only warns, because a client over HTTP has no settings.
func (t *httpTransport) reportLoss(loss values.Loss) error {
	t.losses.log(slog.Default(), loss)
	return nil
}

// reportLoss reports a loss outside a turn, and refuses the value if the diagnostic is an error.
func (s *session) reportLoss(loss values.Loss, token int) error {
	s.send(&wire.DiagnosticMessage{Code: codeOfLoss(loss), Text: loss.Text, Token: token})
	if s.actionOf(codeOfLoss(loss)) == ActionError {
		return errors.New(loss.Text + " [" + codeOfLoss(loss) + "]")
	}
	return nil
}

// inputReport returns the report for the input of a start. A workflow that takes named arguments is
// in another language, and reads each part as the type that it declares.
func (c *Client) inputReport(areNamed bool) values.Report {
	return func(loss values.Loss) error {
		if areNamed && loss.IsType {
			return nil
		}
		return c.transport.reportLoss(loss)
	}
}
