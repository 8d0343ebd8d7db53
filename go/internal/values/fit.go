package values

// This file finds the JSON that encoding/json reads without an error, but with a loss.

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// checkFit compares a type with JSON that has been decoded both as that type and, in plain, as `any`.
func checkFit(t reflect.Type, plain any, needsAll bool) error {
	if plain == nil {
		if !takesNull(t) {
			return fmt.Errorf("null would become the zero value of %v; use a pointer if the value is optional", t)
		}
		return nil
	}
	s := shapeOf(t)
	object, _ := plain.(map[string]any)
	items, _ := plain.([]any)
	switch kind := t.Kind(); {
	case s.readsItself || s.isLenient:
	case kind == reflect.Pointer:
		return checkFit(t.Elem(), plain, needsAll)
	case kind == reflect.Struct:
		return checkFields(t, object, needsAll)
	case kind == reflect.Array && len(items) != t.Len():
		return fmt.Errorf("a list of length %d does not fit %v; use a slice", len(items), t)
	case kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		for _, key := range slices.Sorted(maps.Keys(object)) {
			items = append(items, object[key])
		}
		for _, item := range items {
			if err := checkFit(t.Elem(), item, needsAll); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkFields refuses an object that both lacks a required field and has an unknown key. Either alone is
// an added or a removed field. Together they suggest a new name, which would turn an amount into 0.
func checkFields(t reflect.Type, object map[string]any, needsAll bool) error {
	s := shapeOf(t)
	isPresent := make([]bool, len(s.fields))
	var unknown []string
	for _, key := range slices.Sorted(maps.Keys(object)) {
		i := slices.IndexFunc(s.fields, func(f field) bool { return f.key == key })
		if i < 0 {
			i = slices.IndexFunc(s.fields, func(f field) bool { return strings.EqualFold(f.key, key) })
		}
		if i < 0 {
			unknown = append(unknown, key)
			continue
		}
		isPresent[i] = true
		if object[key] == nil && s.isOneWay { // The struct's MarshalJSON may write null for a zero value.
			continue
		}
		if err := checkFit(s.fields[i].Type, object[key], needsAll); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
	}
	for i, f := range s.fields {
		// A struct's MarshalJSON may add keys, also to a value whose optional fields are empty.
		mayLack := f.key == "" || f.isOptional && s.isOneWay || !needsAll && (f.isOptional || f.Type.Kind() == reflect.Pointer)
		if len(unknown) > 0 && !isPresent[i] && !mayLack {
			return fmt.Errorf("the value lacks the key %q of %v, and has the unknown key %q; give a renamed field"+
				" its old key as a tag, keep a removed field, or accept the loss with the field"+
				" _ struct{} `fusee:\"lenient\"`", f.key, t, unknown[0])
		}
	}
	return nil
}

// takesNull reports whether a type gives null a meaning. Most Unmarshal methods ignore null. One that
// does not either sets a default, or leaves a value that is written as null again.
func takesNull(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Interface, reflect.Slice, reflect.Map:
		return true
	}
	if s := shapeOf(t); !s.readsItself && !s.isOneWay {
		return t == none
	}
	value := reflect.New(t)
	if json.Unmarshal([]byte("null"), value.Interface()) != nil {
		return false
	}
	if !value.Elem().IsZero() {
		return true
	}
	again, _ := json.Marshal(value.Interface())
	return string(again) == "null"
}
