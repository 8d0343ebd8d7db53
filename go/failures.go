package fusee

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const (
	// The engine keeps eight errors of a chain, and may add two of its own.
	chainMax     = 6
	treeMax      = 1000
	textBytesMax = 16 << 10
	dataBytesMax = 63 << 10

	kindPlain ErrorKind = "Error"
)

// registry relates names to sentinels and to the reflect.Types of errors.
var registry struct{ byName, names sync.Map }

// RegisterError gives a sentinel a name in the journal, so that [errors.Is] still finds it after
// its text has changed, and other languages can match it. It returns the sentinel:
//
//	var ErrSoldOut = fusee.RegisterError("SoldOut", errors.New("sold out"))
//
// It panics if the name is taken.
func RegisterError(name string, sentinel error) error {
	if sentinel == nil || !reflect.ValueOf(sentinel).Comparable() {
		panic("fusee: RegisterError needs a comparable error")
	}
	register(ErrorKind(name), sentinel)
	return sentinel
}

// RegisterErrorType has the fields of an error type recorded, so that [errors.As] can restore them.
// Call it in an init function. An exported field of the type error gets the copy of its error.
//
// It panics if the name is taken, or if the type would not come back equal from JSON.
func RegisterErrorType[E error](name string) {
	if err := values.CheckError(reflect.TypeFor[E]()); err != nil {
		panic(fmt.Sprintf("fusee: cannot register the error %s: %v", name, err))
	}
	register(ErrorKind(name), reflect.TypeFor[E]())
}

func register(name ErrorKind, what any) {
	reserved := []ErrorKind{"", kindPlain, ErrTimeout, ErrCancelled, errInvalid}
	if errorBases[name] != "" || slices.Contains(reserved, name) || strings.Contains(string(name), ":") {
		panic(fmt.Sprintf("fusee: the error name %q is reserved, or has a colon", name))
	}
	other, _ := registry.byName.LoadOrStore(name, what)
	if first, _ := registry.names.LoadOrStore(what, name); other != what || first != name {
		panic(fmt.Sprintf("fusee: the name %q or its error is already registered", name))
	}
}

func registeredName(what any) (ErrorKind, bool) {
	if !reflect.ValueOf(what).Comparable() {
		return "", false
	}
	found, _ := registry.names.Load(what)
	name, ok := found.(ErrorKind)
	return name, ok
}

// kindOf returns the kind of an error that is no registered sentinel.
func kindOf(err error) ErrorKind {
	switch err := err.(type) {
	case *Error:
		return cmp.Or(err.Kind, kindPlain)
	case ErrorKind:
		return err
	}
	name, _ := registeredName(reflect.TypeOf(err))
	return cmp.Or(name, kindOfType(reflect.TypeOf(err)))
}

func kindOfType(t reflect.Type) ErrorKind {
	if t.Kind() == reflect.Pointer && (t.Elem().PkgPath() == "errors" || t.Elem().PkgPath() == "fmt") {
		return kindPlain
	}
	return ErrorKind(t.String())
}

// An unrecorded error only adds methods to the one that it wraps.
type unrecorded interface{ isUnrecorded() }

// failureOf returns the recorded form of an error: its tree as one chain, in the order of errors.Is.
func failureOf(err error) *wire.Error { return chainOf(err, true) }

// failureWithoutNetAnswers is like failureOf, for the input of a step in a run below format level 9.
func failureWithoutNetAnswers(err error) *wire.Error { return chainOf(err, false) }

func chainOf(err error, hasNetAnswers bool) *wire.Error {
	var chain []*wire.Error
	var depths []int
	var visit func(next error, depth int)
	visit = func(next error, depth int) {
		if len(chain) == treeMax {
			return
		}
		if _, ok := next.(unrecorded); !ok {
			link := linkOf(next)
			if link.Exact && hasNetAnswers {
				link.Data = withNetAnswers(link.Data, values.CauseOf(next))
			}
			chain, depths = append(chain, link), append(depths, depth)
			depth++
		}
		for _, cause := range slices.Concat(wrappedBy(next), equivalentsOf(next), conversionsOf(next)) {
			visit(cause, depth)
		}
	}
	visit(err, 0)
	tree := slices.Clone(chain)
	// The first link has the whole text. Of the others, those that code may ask for should stay.
	shorten := func(isDispensable func(i int) bool) {
		for i := len(chain) - 1; i > 0 && len(chain) > chainMax; i-- {
			if isDispensable(i) {
				chain = slices.Delete(chain, i, i+1)
			}
		}
	}
	shorten(func(i int) bool { // It only adds text to the next.
		return i+1 < len(chain) && chain[i].Type == string(kindPlain) &&
			strings.Contains(chain[i].Message, chain[i+1].Message)
	})
	shorten(func(i int) bool {
		return slices.ContainsFunc(chain[:i], func(other *wire.Error) bool {
			return other.Type == chain[i].Type && (other.Type != string(kindPlain) || other.Message == chain[i].Message)
		})
	})
	shorten(func(i int) bool { return !isRegistered(chain[i]) && i < len(chain)-1 })
	shorten(func(int) bool { return true })
	countCauses(chain, tree, depths)
	for i, cause := range chain[1:] {
		chain[i].Cause = cause
	}
	return chain[0]
}

var standardSentinels = []error{
	context.Canceled, context.DeadlineExceeded, os.ErrDeadlineExceeded,
	os.ErrExist, os.ErrNotExist, os.ErrPermission, errors.ErrUnsupported,
}

// equivalentsOf returns the known sentinels that an error's own method Is accepts. Its copy has no
// such method, so they are recorded as its causes.
func equivalentsOf(err error) []error {
	own, ok := err.(interface{ Is(error) bool })
	if _, isCopy := err.(*Error); !ok || isCopy {
		return nil
	}
	known := slices.Clone(standardSentinels)
	for _, what := range registry.byName.Range {
		if sentinel, ok := what.(error); ok {
			known = append(known, sentinel)
		}
	}
	if slices.Contains(known, err) {
		return nil
	}
	return slices.DeleteFunc(known, func(sentinel error) bool { return !own.Is(sentinel) })
}

// conversionsOf is like equivalentsOf, for the registered types that an error's own method As gives,
// and for its gRPC status.
func conversionsOf(err error) (found []error) {
	if status := bridge.StatusOf(err); status != nil {
		found = append(found, status)
	}
	own, ok := err.(interface{ As(any) bool })
	_, isCopy := err.(*Error)
	if _, isRestored := registeredName(reflect.TypeOf(err)); !ok || isCopy || isRestored {
		return found
	}
	for _, what := range registry.byName.Range {
		if t, ok := what.(reflect.Type); ok {
			if target := reflect.New(t); own.As(target.Interface()) && !target.Elem().IsZero() {
				found = append(found, target.Elem().Interface().(error))
			}
		}
	}
	return found
}

// textOf returns the message of an error, or "" for one that is only a pattern and cannot give any.
func textOf(err error) string {
	defer func() { _ = recover() }()
	return err.Error()
}

func isRegistered(link *wire.Error) bool {
	_, ok := registry.byName.Load(ErrorKind(link.Type))
	return ok
}

// registeredNamesIn returns the names in a chain that have a registered sentinel or type.
func registeredNamesIn(chain *wire.Error) (names []string) {
	for link := chain; link != nil; link = link.Cause {
		if isRegistered(link) {
			names = append(names, link.Type)
		}
	}
	return names
}

func wrappedBy(err error) (wrapped []error) {
	switch err := err.(type) {
	case interface{ WrappedErrors() []error }: // Such lists predate errors.Join.
		wrapped = slices.Clone(err.WrappedErrors())
	case interface{ Unwrap() error }:
		wrapped = []error{err.Unwrap()}
	case interface{ Unwrap() []error }:
		wrapped = slices.Clone(err.Unwrap())
	case error:
		if _, ok := registeredName(reflect.TypeOf(err)); ok {
			wrapped = []error{values.CauseOf(err)}
		}
	}
	return slices.DeleteFunc(wrapped, func(err error) bool { return err == nil })
}

func linkOf(err error) *wire.Error {
	link := &wire.Error{Type: string(kindOf(err)), Message: shortened(err.Error())}
	var loss error
	if name, ok := registeredName(err); ok {
		link.Type = string(name)
	} else if own, ok := err.(*Error); ok {
		link.Message, link.Stack = shortened(own.Message), shortened(own.Stack)
		if own.Data != nil {
			link.Data, loss = values.Encode(nil, own.Data, nil)
		}
	} else if _, ok := registeredName(reflect.TypeOf(err)); ok {
		link.Data, loss = values.EncodeError(err)
	}
	if len(link.Data) > dataBytesMax {
		loss = errors.New("they have over 63 KiB")
	}
	if loss != nil { // That must not hide the error itself.
		link.Data, link.Message = nil, fmt.Sprintf("%s (its fields are not recorded: %v)", link.Message, loss)
	}
	link.Exact = link.Data != nil && isRegistered(link)
	return link
}

func shortened(text string) string { return text[:min(len(text), textBytesMax)] }

// failureOfPanic returns the recorded form of a recovered value. Only its deferred call has the stack.
func failureOfPanic(recovered any) *wire.Error {
	if recovered == nil {
		recovered = "the function has called runtime.Goexit, as t.Fatal does"
	}
	failure := &wire.Error{Type: "Panic", Message: shortened(fmt.Sprint(recovered))}
	if err, ok := recovered.(*Error); ok && err != nil {
		failure = linkOf(err)
	}
	stack := string(debug.Stack())
	failure.Stack = shortened(stack[strings.Index(stack, "\npanic(")+1:])
	return failure
}

// errorOf returns the copy of a recorded error, or nil.
func errorOf(failure *wire.Error, run *execution) error {
	if failure == nil {
		return nil
	}
	err := &Error{ErrorKind(failure.Type), failure.Message, failure.Stack, nil, errorOf(failure.Cause, run), run, nil}
	if string(failure.Data) != "null" {
		err.Data = failure.Data
	}
	return err
}
