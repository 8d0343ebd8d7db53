package values

// This file finds the times in a value, each with the place of its text in the value's JSON.

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// hopsMax is how many pointers and wrappers may lie between a value and the part that has its JSON.
const hopsMax = 8

var timeType = reflect.TypeFor[time.Time]()

type span struct{ start, end int }

// A node is a value in a JSON text. The keys of a list's items are their indexes.
type node struct {
	span
	parts map[string]*node
}

// outline returns the nodes of valid JSON.
func outline(data []byte) *node { return readNode(decoderOf(data), data) }

func readNode(decoder *json.Decoder, data []byte) *node {
	n := &node{}
	n.start = len(data) - len(bytes.TrimLeft(data[decoder.InputOffset():], " \t\r\n,:"))
	if token, _ := decoder.Token(); token == json.Delim('{') || token == json.Delim('[') {
		n.parts = map[string]*node{}
		for i := 0; decoder.More() && int(decoder.InputOffset()) > n.end; i++ {
			key := strconv.Itoa(i)
			n.end = int(decoder.InputOffset()) // The loop ends if invalid JSON stops the decoder.
			if token == json.Delim('{') {
				name, _ := decoder.Token()
				key, _ = name.(string)
			}
			n.parts[key] = readNode(decoder, data)
		}
		_, _ = decoder.Token()
	}
	n.end = max(n.start, int(decoder.InputOffset()))
	return n
}

// field returns the member that encoding/json reads into a field, or nil.
func (n *node) field(key string) *node {
	if part, ok := n.parts[key]; ok {
		return part
	}
	var last *node
	for name, part := range n.parts {
		if strings.EqualFold(name, key) && (last == nil || part.start > last.start) {
			last = part
		}
	}
	return last
}

// replaced returns a text with other bytes at some places, which must not overlap.
func replaced(data []byte, places map[span][]byte) []byte {
	if len(places) == 0 {
		return data
	}
	var result []byte
	done := 0
	for _, place := range slices.SortedFunc(maps.Keys(places), func(a, b span) int { return cmp.Compare(a.start, b.start) }) {
		result, done = append(append(result, data[done:place.start]...), places[place]...), place.end
	}
	return append(result, data[done:]...)
}

// A timeWalk follows a value and its JSON together, so the JSON bounds it even if the value has cycles.
type timeWalk struct {
	onTime func(time.Time, span) (_ time.Time, replaces bool)
	onKey  func(time.Time) // It may be nil.
}

// visit takes an addressable value, and reports whether it has replaced a time in it.
func (w timeWalk) visit(v reflect.Value, n *node, hops int) (hasChanged bool) {
	if n == nil || !v.IsValid() || hops > hopsMax || !verdictOf(v.Type()).mayHaveTime {
		return false
	}
	switch v.Kind() {
	case reflect.Pointer:
		return w.visit(v.Elem(), n, hops+1)
	case reflect.Interface:
		if !v.IsNil() {
			item := copyOf(v.Elem())
			if hasChanged = w.visit(item, n, hops+1); hasChanged {
				v.Set(item)
			}
		}
	case reflect.Slice, reflect.Array:
		for i := range min(v.Len(), len(n.parts)) {
			hasChanged = w.visit(v.Index(i), n.parts[strconv.Itoa(i)], 0) || hasChanged
		}
	case reflect.Map:
		return n.parts != nil && w.visitMap(v, n)
	case reflect.Struct:
		return w.visitStruct(v, n, hops)
	}
	return hasChanged
}

func (w timeWalk) visitMap(v reflect.Value, n *node) (hasChanged bool) {
	for key, item := range v.Seq2() {
		if at, ok := reflect.TypeAssert[time.Time](key); ok && w.onKey != nil {
			w.onKey(at)
		}
		if item = copyOf(item); w.visit(item, n.parts[textOfKey(key)], 0) {
			v.SetMapIndex(key, item)
			hasChanged = true
		}
	}
	return hasChanged
}

func textOfKey(key reflect.Value) string {
	marshaler, writesItself := reflect.TypeAssert[encoding.TextMarshaler](key)
	switch {
	case key.Kind() == reflect.String:
		return key.String()
	case writesItself && (key.Kind() != reflect.Pointer || !key.IsNil()):
		text, _ := marshaler.MarshalText()
		return string(text)
	case key.CanInt():
		return strconv.FormatInt(key.Int(), 10)
	case key.CanUint():
		return strconv.FormatUint(key.Uint(), 10)
	}
	return ""
}

func (w timeWalk) visitStruct(v reflect.Value, n *node, hops int) (hasChanged bool) {
	if v.CanConvert(timeType) {
		at, replaces := w.onTime(v.Convert(timeType).Interface().(time.Time), n.span)
		if replaces {
			v.Set(reflect.ValueOf(at).Convert(v.Type()))
		}
		return replaces
	}
	s := shapeOf(v.Type())
	if (s.writesItself || s.readsItself) && (n.parts == nil || n.parts["$zone"] != nil) {
		// It may wrap a time, as an optional value does. The wrapped time is often unexported.
		for i := range v.NumField() {
			if f := v.Field(i); f.Kind() == reflect.Struct || f.Kind() == reflect.Pointer {
				hasChanged = w.visit(reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem(), n, hops+1) || hasChanged
			}
		}
		return hasChanged
	}
	for _, f := range s.declared {
		part, isEmbedded := fieldOf(v, f.Index), f.key == ""
		switch {
		case !part.IsValid() || !part.CanSet():
		case isEmbedded:
			hasChanged = w.visit(part, n, hops+1) || hasChanged
		default:
			hasChanged = w.visit(part, n.field(f.key), 0) || hasChanged
		}
	}
	return hasChanged
}

// timesIn reports whether a type has a time, and whether it has an interface, whose value may have one.
func timesIn(t reflect.Type, seen map[reflect.Type]bool) (hasTime, hasInterface bool) {
	var parts []reflect.Type
	switch {
	case seen[t]:
	case t.Kind() == reflect.Struct && t.ConvertibleTo(timeType):
		return true, false
	case t.Kind() == reflect.Struct:
		for f := range t.Fields() {
			parts = append(parts, f.Type)
		}
	case t.Kind() == reflect.Map:
		parts = append(parts, t.Key(), t.Elem())
	case hasItems(t):
		parts = append(parts, t.Elem())
	}
	seen[t], hasInterface = true, t.Kind() == reflect.Interface
	for _, part := range parts {
		partHasTime, partHasInterface := timesIn(part, seen)
		hasTime, hasInterface = hasTime || partHasTime, hasInterface || partHasInterface
	}
	return hasTime, hasInterface
}
