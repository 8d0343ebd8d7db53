package fusee

// An error such as *url.Error asks its cause whether it is a timeout. A copy has no such method, so
// the fields of a registered error include the answers of its cause.

import (
	"encoding/json"

	"fusee.invalid/fusee/internal/wire"
)

const netAnswersKey = "$net"

// netAnswers has what the methods of net.Error have returned. It has nil for a method that the error lacks.
type netAnswers struct {
	Timeout   *bool `json:"timeout,omitempty"`
	Temporary *bool `json:"temporary,omitempty"`
}

// withNetAnswers returns the fields of an error with the answers of its cause, if that gives any.
func withNetAnswers(data json.RawMessage, cause error) json.RawMessage {
	var answers netAnswers
	if own, ok := cause.(interface{ Timeout() bool }); ok {
		answers.Timeout = new(own.Timeout())
	}
	if own, ok := cause.(interface{ Temporary() bool }); ok {
		answers.Temporary = new(own.Temporary())
	}
	var fields map[string]json.RawMessage
	if answers == (netAnswers{}) || json.Unmarshal(data, &fields) != nil || fields == nil {
		return data
	}
	fields[netAnswersKey], _ = json.Marshal(answers)
	data, _ = wire.Marshal(fields)
	return data
}

// around returns the copy of a cause with the methods that its original had.
func (a netAnswers) around(cause error) error {
	wrapper := netCause{cause}
	switch {
	case cause == nil || a == netAnswers{}:
		return cause
	case a.Temporary == nil:
		return struct {
			netCause
			isTimeout
		}{wrapper, isTimeout(*a.Timeout)}
	case a.Timeout == nil:
		return struct {
			netCause
			isTemporary
		}{wrapper, isTemporary(*a.Temporary)}
	}
	return struct {
		netCause
		isTimeout
		isTemporary
	}{wrapper, isTimeout(*a.Timeout), isTemporary(*a.Temporary)}
}

type (
	netCause    struct{ error }
	isTimeout   bool
	isTemporary bool
)

func (c netCause) Unwrap() error      { return c.error }
func (netCause) isUnrecorded()        {}
func (a isTimeout) Timeout() bool     { return bool(a) }
func (a isTemporary) Temporary() bool { return bool(a) }
