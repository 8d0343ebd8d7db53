package values

// This file stores the errors that workflow code passes to a step: the input itself, or a field of
// it. It uses the form in which the journal records errors, because encoding/json has none.

import (
	"encoding/json"
	"reflect"

	"fusee.invalid/fusee/internal/wire"
)

var errorType = reflect.TypeFor[error]()

// HasErrors reports whether a T is an error, or a struct with fields of that type. A custom codec
// decides itself how it stores them.
func HasErrors[T any](c Codec) bool {
	t := reflect.TypeFor[T]()
	return (t == errorType || t.Kind() == reflect.Struct && shapeOf(t).errorFields != nil) && !isCustom(c)
}

// EncodeWithErrors is like [Encode], for a type of which [HasErrors] is true.
func EncodeWithErrors[T any](c Codec, value T, report Report, record func(error) *wire.Error) (json.RawMessage, error) {
	v, failures := reflect.ValueOf(&value).Elem(), map[string]*wire.Error{}
	if v.Type() == errorType {
		return wire.Marshal(takeError(v, record))
	}
	for _, f := range shapeOf(v.Type()).errorFields {
		if failure := takeError(v.FieldByIndex(f.Index), record); failure != nil {
			failures[f.key] = failure
		}
	}
	data, err := Encode(c, value, report)
	if err != nil || len(failures) == 0 {
		return data, err
	}
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, err
	}
	for key, failure := range failures {
		if fields[key], err = wire.Marshal(failure); err != nil {
			return nil, err
		}
	}
	return wire.Marshal(fields)
}

// takeError sets a variable of the type error to nil, and returns the record of what it had, or nil.
func takeError(v reflect.Value, record func(error) *wire.Error) *wire.Error {
	if v.IsNil() || v.Elem().Kind() == reflect.Pointer && v.Elem().IsNil() {
		return nil
	}
	defer v.SetZero()
	return record(v.Interface().(error))
}

// DecodeStepInput is like [Decode], but also reads what [EncodeWithErrors] has written.
func DecodeStepInput[T any](c Codec, data []byte, restore func(*wire.Error) error) (value T, err error) {
	if !HasErrors[T](c) {
		return Decode[T](c, data)
	}
	v := reflect.ValueOf(&value).Elem()
	if v.Type() == errorType {
		err = putError(v, data, restore)
		return value, err
	}
	var fields map[string]json.RawMessage
	if json.Unmarshal(data, &fields) != nil || fields == nil {
		return Decode[T](c, data) // It says why this is no struct.
	}
	failures := map[string]json.RawMessage{}
	for _, f := range shapeOf(v.Type()).errorFields {
		if failure, ok := fields[f.key]; ok {
			failures[f.key], fields[f.key] = failure, json.RawMessage("null")
		}
	}
	if data, err = wire.Marshal(fields); err == nil {
		value, err = Decode[T](c, data)
	}
	for _, f := range shapeOf(v.Type()).errorFields {
		if err == nil {
			err = putError(v.FieldByIndex(f.Index), failures[f.key], restore)
		}
	}
	return value, err
}

// putError sets a variable of the type error to the copy of a record, unless that is absent or null.
func putError(v reflect.Value, data []byte, restore func(*wire.Error) error) error {
	if len(data) == 0 || string(data) == "null" {
		return nil
	}
	failure := &wire.Error{}
	if err := json.Unmarshal(data, failure); err != nil {
		return err
	}
	v.Set(reflect.ValueOf(restore(failure)))
	return nil
}
