package fusee

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"fusee.invalid/fusee/internal/values"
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

	isInWorkflow bool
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
	if name, ok := registeredName(target); ok && name == e.Kind {
		return true
	}
	var own interface{ Is(error) bool } // A registered type may have this method too.
	if e.As(&own) && own.Is(target) {
		return true
	}
	return e.Kind == kindOf(target) && e.Message == target.Error()
}

// As restores an error of a registered type. If workflow code asks for the type of this error and
// that is not registered, As panics and so holds the run, which would else take the wrong branch.
func (e *Error) As(target any) bool {
	place := reflect.ValueOf(target).Elem()
	known, _ := registry.byName.Load(e.Kind)
	var err error
	if t, ok := known.(reflect.Type); ok && t.AssignableTo(place.Type()) {
		restored := reflect.New(t)
		if err = e.restore(restored.Interface()); err == nil {
			place.Set(restored.Elem())
			return true
		}
	} else if sentinel, ok := known.(error); ok && reflect.TypeOf(sentinel).AssignableTo(place.Type()) {
		place.Set(reflect.ValueOf(sentinel))
		return true
	} else if e.Kind == kindOfType(place.Type()) {
		err = fmt.Errorf("its fields were not recorded; call fusee.RegisterErrorType[%v] and reset the run"+
			" to before the error, or match it with errors.Is(err, fusee.ErrorKind(%q))", place.Type(), e.Kind)
	}
	if err != nil && e.isInWorkflow {
		panic(errorf(ErrDecode, "errors.As at %s cannot restore the error %s: %v", callSite(), e.Kind, err))
	}
	return false
}

func (e *Error) restore(target any) error {
	if len(e.Data) == 0 || string(e.Data) == "null" {
		t := reflect.TypeOf(target).Elem()
		if t.Size() > 0 && (t.Kind() != reflect.Pointer || t.Elem().Size() > 0) {
			return fmt.Errorf("the record has no fields for %v", t)
		}
		return values.DecodeInto([]byte("{}"), target)
	}
	return values.DecodeInto(e.Data, target)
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
