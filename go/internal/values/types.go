package values

import (
	"encoding"
	"encoding/json"
	"fmt"
	"math/big"
	"reflect"
	"strings"
	"sync"
)

// A shape says how encoding/json treats a type.
type shape struct {
	isOpaque     bool // The type writes and reads itself.
	needsAddress bool // Only its pointer writes it.
	isOneWay     bool // It only writes or only reads itself, so the two may not fit.
	readsItself  bool
	isLenient    bool // The struct has the tag that exempts it and its parts from checkFit.
	fields       []field
	err          error // Why the type itself cannot be stored, whatever its parts are.
}

type field struct {
	reflect.StructField
	key        string
	isOptional bool
}

var shapes, verdicts sync.Map // By reflect.Type: a *shape, and a *verdict.

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

func writesItself(t reflect.Type) bool {
	return implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t)
}

func shapeOf(t reflect.Type) *shape {
	if known, ok := shapes.Load(t); ok {
		return known.(*shape)
	}
	s, pointer := &shape{}, reflect.PointerTo(t)
	reads := implements[json.Unmarshaler](pointer) || implements[encoding.TextUnmarshaler](pointer)
	s.readsItself, s.isOneWay = reads, reads != writesItself(pointer)
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[big.Float]():
		s.err = fmt.Errorf("JSON would round a %v to 64 bits; use a big.Rat or a string", t)
	case reads && writesItself(pointer):
		s.isOpaque, s.needsAddress = true, !writesItself(t)
	case writesItself(pointer) && kind != reflect.Struct:
		s.err = fmt.Errorf("%v marshals itself, so it needs the matching Unmarshal method", t)
	case kind == reflect.Struct:
		s.err = s.addFields(t, nil)
	case kind == reflect.Interface && t.NumMethod() > 0:
		s.err = fmt.Errorf("JSON cannot restore the interface %v; use a concrete type", t)
	case kind == reflect.Map && !isKey(t.Key()):
		s.err = fmt.Errorf("the keys of %v must be strings or integers, or marshal as text", t)
	case kind == reflect.Chan, kind == reflect.Func, kind == reflect.UnsafePointer,
		kind == reflect.Complex64, kind == reflect.Complex128:
		s.err = fmt.Errorf("%v has no form in JSON", t)
	}
	shapes.Store(t, s)
	return s
}

func isKey(t reflect.Type) bool {
	zero := reflect.Zero(t)
	return t.Kind() == reflect.String || zero.CanInt() || zero.CanUint() ||
		implements[encoding.TextMarshaler](t) && implements[encoding.TextUnmarshaler](reflect.PointerTo(t))
}

// addFields adds the fields of a struct that is embedded at path.
func (s *shape) addFields(t reflect.Type, path []int) error {
	if len(path) > depthMax {
		return fmt.Errorf("%v embeds itself", t)
	}
	for i := range t.NumField() {
		f := t.Field(i)
		f.Index = append(path[:len(path):len(path)], i)
		tag := f.Tag.Get("json")
		key, flags, _ := strings.Cut(tag, ",")
		inner := f.Type
		if inner.Kind() == reflect.Pointer && f.IsExported() {
			inner = inner.Elem()
		}
		switch {
		case tag == "-" || f.Name == "_":
			s.isLenient = s.isLenient || path == nil && f.Tag.Get("fusee") == "lenient"
			continue
		case f.Anonymous && key == "" && inner.Kind() == reflect.Struct:
			if err := s.addFields(inner, f.Index); err != nil {
				return err
			}
			continue
		case !f.IsExported():
			return fmt.Errorf("JSON would drop the unexported field %v.%s; export it, tag it `json:\"-\"`,"+
				" or give the type MarshalJSON and UnmarshalJSON", t, f.Name)
		case key == "":
			key = f.Name
		}
		for _, other := range s.fields {
			if other.key == key {
				return fmt.Errorf("JSON would drop a field, because %v.%s shares the key %q with another", t, f.Name, key)
			}
		}
		s.fields = append(s.fields, field{f, key, strings.Contains(flags, "omit")})
	}
	return nil
}

// Check returns why the values of some types would not come back equal, or nil.
func Check(types ...reflect.Type) error {
	for _, t := range types {
		if err := verdictOf(t).err; err != nil {
			return err
		}
	}
	return nil
}

// A verdict covers a type with all its parts.
type verdict struct {
	err      error
	hasArray bool // encoding/json reads a part as a list of a fixed length.
}

func verdictOf(t reflect.Type) *verdict {
	known, ok := verdicts.Load(t)
	if !ok {
		v := &verdict{}
		v.err, known = v.check(t, map[reflect.Type]bool{}), v
		verdicts.Store(t, v)
	}
	return known.(*verdict)
}

func (v *verdict) check(t reflect.Type, seen map[reflect.Type]bool) error {
	s := shapeOf(t)
	if seen[t] || s.isOpaque || s.err != nil {
		return s.err
	}
	seen[t], v.hasArray = true, v.hasArray || t.Kind() == reflect.Array
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return v.check(t.Elem(), seen)
	}
	for _, f := range s.fields {
		if err := v.check(f.Type, seen); err != nil {
			return err
		}
	}
	return nil
}
