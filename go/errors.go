package fusee

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"time"
)

// An ErrorKind is the name of a recorded error, for [errors.Is]. It also matches the more specific
// kinds, as [ErrStart] does [ErrAlreadyRunning]. Convert a name to match an error of another
// language: errors.Is(err, fusee.ErrorKind("CardDeclined")).
type ErrorKind string

// Error returns the name.
func (k ErrorKind) Error() string { return string(k) }

// The errors of waits and calls.
const (
	// ErrTimeout: The timeout of a wait for a signal, a condition or a completion has passed.
	ErrTimeout ErrorKind = "TimeoutError"

	// ErrCancelled: The run, the task or the operation was cancelled.
	ErrCancelled ErrorKind = "CancelledError"

	errInvalid ErrorKind = "ValueError"
)

// An Error is an error of the engine, or the recorded copy of one that your code has returned.
//
// Workflow code always gets the copy, so that a replay sees the same. [errors.Is] finds an
// [ErrorKind] or a sentinel in it, and [errors.As] a type that [RegisterErrorType] knows.
type Error struct {
	Kind    ErrorKind
	Message string
	Stack   string          // That of a panic, or of an error in another language.
	Data    json.RawMessage // The fields of the error.
	Cause   error

	run      *execution // The run whose code has got this copy, if any.
	original error      // What the step has returned. A replay does not have it.
}

func errorf(kind ErrorKind, format string, args ...any) *Error {
	return &Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// Error returns the message.
func (e *Error) Error() string { return cmp.Or(e.Message, string(e.Kind)) }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// Is matches a kind, a registered sentinel by its name, and any other by its type and its text.
func (e *Error) Is(target error) bool {
	if wanted, ok := target.(ErrorKind); ok {
		kind := e.Kind
		for kind != "" && kind != wanted {
			kind = errorBases[kind]
		}
		return kind != ""
	}
	if _, isCopy := target.(*Error); !isCopy {
		e.compare("errors.Is", "register the sentinel with fusee.RegisterError", func(err error) bool { return errors.Is(err, target) })
	}
	var own interface{ Is(error) bool } // A registered type may have this method too.
	if e.as(&own) && own.Is(target) || e.Kind == ErrCancelled && target == context.Canceled {
		return true
	}
	if name, ok := registeredName(target); ok {
		return name == e.Kind
	}
	if name, ok := registeredName(reflect.TypeOf(target)); ok {
		restored := reflect.New(reflect.TypeOf(target))
		return name == e.Kind && e.as(restored.Interface()) && reflect.DeepEqual(restored.Elem().Interface(), target)
	}
	return e.Kind == kindOf(target) && e.Message == textOf(target)
}

// As restores an error of a registered type. If workflow code asks for the type of this error and
// that is not registered, As holds the run, which would else take the wrong branch.
func (e *Error) As(target any) bool {
	e.compare("errors.As", "register the error's type with fusee.RegisterErrorType", func(err error) bool {
		return errors.As(err, reflect.New(reflect.TypeOf(target).Elem()).Interface())
	})
	return e.as(target)
}

func (e *Error) as(target any) bool {
	place := reflect.ValueOf(target).Elem()
	known, _ := registry.byName.Load(e.Kind)
	var err error
	if t, ok := known.(reflect.Type); ok && t.AssignableTo(place.Type()) {
		var restored reflect.Value
		if restored, err = e.restore(t); err == nil {
			place.Set(restored)
			return true
		}
	} else if sentinel, ok := known.(error); ok && reflect.TypeOf(sentinel).AssignableTo(place.Type()) {
		place.Set(reflect.ValueOf(sentinel))
		return true
	} else if e.Kind == kindOfType(place.Type()) {
		err = fmt.Errorf("its fields were not recorded; call fusee.RegisterErrorType[%v] and reset the run"+
			" to before the error, or match it with errors.Is(err, fusee.ErrorKind(%q))", place.Type(), e.Kind)
	}
	if err != nil && e.run != nil && e.run.owner.Load() == goroutineID() {
		e.run.require(err, "a call of errors.As for", string(e.Kind))
	}
	return false
}

// NonRetryable marks the error of a step so that no further attempt follows. It returns nil for nil.
func NonRetryable(err error) error {
	if err == nil {
		return nil
	}
	return &verdict{error: err, isFinal: true}
}

// RetryAfter marks the error of a step so that its next attempt, if its [Retry] allows one, follows
// after a delay. It returns nil for nil.
func RetryAfter(err error, delay time.Duration) error {
	if err == nil {
		return nil
	}
	return &verdict{error: err, delay: delay}
}

// A verdict says what an error means for the retries of its step. It is not recorded.
type verdict struct {
	error
	isFinal bool
	delay   time.Duration
}

func (v *verdict) Unwrap() error { return v.error }
func (*verdict) isUnrecorded()   {}

// errFinal finds the verdict of NonRetryable anywhere in a tree of errors.
var errFinal = errors.New("fusee: not retryable")

func (v *verdict) Is(target error) bool { return v.isFinal && target == errFinal }
