package values

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
)

var timeType = reflect.TypeFor[time.Time]()

// Decode reads JSON as a T. Absent JSON counts as null.
func Decode[T any](data []byte) (T, error) {
	var value T
	if err := Check(reflect.TypeFor[T]()); err != nil || reflect.TypeFor[T]() == none {
		return value, err
	}
	err := decodeInto(data, &value)
	return value, err
}

// TakesAnything reports whether every JSON value can be read as a T.
func TakesAnything[T any]() bool {
	t := reflect.TypeFor[T]()
	return t == none || t == reflect.TypeFor[any]() || t == reflect.TypeFor[json.RawMessage]()
}

// decodeInto takes a pointer to a zero value.
func decodeInto(data []byte, target any) error {
	v := reflect.ValueOf(target).Elem()
	t := v.Type()
	defer fixZones(v)
	if len(data) == 0 || string(data) == "null" {
		data = []byte("null")
		if !isNullable(t) && (!shapeOf(t).isOpaque || t == timeType) {
			return fmt.Errorf("the value is missing or null, but must have the type %v", t)
		}
	}
	if kind := t.Kind(); kind <= reflect.Float64 || kind == reflect.String {
		return json.Unmarshal(data, target) // These kinds need none of a decoder's options.
	}
	strict := decoderOf(data)
	strict.DisallowUnknownFields()
	if strict.Decode(target) == nil {
		return nil
	}
	v.SetZero()
	if err := Unmarshal(data, target); err != nil {
		return err
	}
	var plain any
	if err := Unmarshal(data, &plain); err != nil {
		return err
	}
	return checkRenamed(t, plain)
}

// fixZones replaces the zone time.Local, which a decoded time gets if its offset happens to match.
// Calendar arithmetic would otherwise differ between machines.
func fixZones(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.IsValid():
	case kind == reflect.Struct && v.CanConvert(timeType):
		if at := v.Convert(timeType).Interface().(time.Time); at.Location() == time.Local {
			_, offset := at.Zone()
			v.Set(reflect.ValueOf(at.In(time.FixedZone("", offset))).Convert(v.Type()))
		}
	case shapeOf(v.Type()).isOpaque: // It may wrap a time. Its pointers may have cycles.
		for i := 0; kind == reflect.Struct && i < v.NumField(); i++ {
			if f := v.Field(i); f.CanSet() && f.Kind() == reflect.Struct && shapeOf(f.Type()).isOpaque {
				fixZones(f)
			}
		}
	case kind == reflect.Pointer:
		fixZones(v.Elem())
	case kind == reflect.Slice || kind == reflect.Array:
		for i := 0; i < v.Len() && hasParts(v); i++ {
			fixZones(v.Index(i))
		}
	case kind == reflect.Map && hasParts(v):
		for key, item := range v.Seq2() {
			item = copyOf(item)
			fixZones(item)
			v.SetMapIndex(key, item)
		}
	case kind == reflect.Struct:
		for _, f := range shapeOf(v.Type()).fields {
			part, _ := v.FieldByIndexErr(f.Index) // It is not valid behind a nil pointer.
			fixZones(part)
		}
	}
}

// Unmarshal is like [json.Unmarshal], but keeps the digits of a number within `any`.
func Unmarshal(data []byte, target any) error { return decoderOf(data).Decode(target) }

func decoderOf(data []byte) *json.Decoder {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder
}

func isNullable(t reflect.Type) bool {
	kind := t.Kind()
	return kind == reflect.Pointer || kind == reflect.Interface || kind == reflect.Slice || kind == reflect.Map
}

// checkRenamed refuses an object that both lacks a field and has an unknown key. Either alone is
// an added or a removed field. Together they suggest a new name, which would turn an amount into 0.
func checkRenamed(t reflect.Type, plain any) error {
	s := shapeOf(t)
	object, _ := plain.(map[string]any)
	keys := slices.Sorted(maps.Keys(object))
	switch kind := t.Kind(); {
	case s.isOpaque:
	case kind == reflect.Pointer:
		return checkRenamed(t.Elem(), plain)
	case kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		items, _ := plain.([]any)
		for _, key := range keys {
			items = append(items, object[key])
		}
		for _, item := range items {
			if err := checkRenamed(t.Elem(), item); err != nil {
				return err
			}
		}
	case kind == reflect.Struct:
		missing := ""
		for _, f := range s.fields {
			i := slices.IndexFunc(keys, func(key string) bool { return strings.EqualFold(key, f.key) })
			if i < 0 {
				if !f.isOptional {
					missing = f.key
				}
				continue
			}
			if err := checkRenamed(f.Type, object[keys[i]]); err != nil {
				return err
			}
			keys = slices.Delete(keys, i, i+1)
		}
		if missing != "" && len(keys) > 0 {
			return fmt.Errorf("the value lacks the key %q of %v, and has the unknown key %q; give a renamed"+
				" field its old key as a tag, or tag an optional one omitzero", missing, t, keys[0])
		}
	}
	return nil
}
