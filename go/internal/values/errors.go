package values

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"fusee.invalid/fusee/internal/wire"
)

// causeIndex returns the type that t is or points to, and its first exported error field, or -1.
// That field is recorded as the error's cause, and not in its JSON.
func causeIndex(t reflect.Type) (reflect.Type, int) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	for i := 0; t.Kind() == reflect.Struct && !shapeOf(t).isOpaque && i < t.NumField(); i++ {
		if f := t.Field(i); f.IsExported() && f.Type == reflect.TypeFor[error]() {
			return t, i
		}
	}
	return t, -1
}

// CheckError returns why errors of a type may not come back equal, or nil.
func CheckError(t reflect.Type) error {
	t, cause := causeIndex(t)
	if cause < 0 || shapeOf(t).inexact != nil {
		return verdictOf(t).inexact
	}
	for _, f := range shapeOf(t).fields {
		if err := verdictOf(f.Type).inexact; err != nil && !slices.Equal(f.Index, []int{cause}) {
			return err
		}
	}
	return nil
}

// HasCause reports whether the type of an error has a field for another.
func HasCause(t reflect.Type) bool {
	_, i := causeIndex(t)
	return i >= 0
}

// CauseOf returns the error in a field of another, or nil.
func CauseOf(err error) (cause error) {
	if _, i := causeIndex(reflect.TypeOf(err)); i >= 0 {
		cause, _ = reflect.Indirect(reflect.ValueOf(err)).Field(i).Interface().(error)
	}
	return cause
}

// EncodeError returns the fields of an error. It is as lenient as encoding/json, because nobody
// could handle a refusal.
func EncodeError(given error) (json.RawMessage, error) {
	v := copyOf(reflect.Indirect(reflect.ValueOf(given)))
	if _, i := causeIndex(v.Type()); i >= 0 {
		v.Field(i).SetZero()
	}
	data, err := wire.Marshal(v.Addr().Interface())
	if err != nil {
		return nil, err
	}
	return data, scan(data)
}

// DecodeError restores an error of a type from its fields and its cause.
func DecodeError(t reflect.Type, data []byte, cause error) (reflect.Value, error) {
	inner, i := causeIndex(t)
	restored := reflect.New(inner)
	if inner.Size() > 0 {
		if data == nil {
			return restored, errors.New("the record does not have its fields")
		}
		if err := decodeInto(data, restored.Interface(), false); err != nil {
			return restored, err
		}
	}
	if i >= 0 {
		restored.Elem().Field(i).Set(reflect.ValueOf(&cause).Elem())
	}
	if t == inner {
		return restored.Elem(), nil
	}
	return restored, nil
}
