package values

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// A shape says how encoding/json treats a type.
type shape struct {
	isOpaque     bool // The type writes and reads itself.
	needsAddress bool // Only its pointer writes it.
	isOneWay     bool // It only writes or only reads itself, so the two may not fit.
	readsItself  bool
	writesItself bool
	isNamed      bool // A package defines the type and encoding/json writes it, so `any` does not keep it.
	isLenient    bool // The struct has the tag that exempts it and its parts from checkFit.
	fields       []field
	declared     []field // Like fields, but also for an opaque type, whose methods often keep their keys.
	errorFields  []field // The struct's own fields of the type error.
	dropped      []droppedField
	isHidden     bool // The struct has data, and all of it is in unexported fields.

	// These errors are about the type itself, whatever its parts are.
	unusable error // Why none of its values can be written and read back.
	loss     error // Why encoding/json drops all its data, or some of its exported fields.
	inexact  error // Why one of its values may come back changed, or not at all.
}

type field struct {
	reflect.StructField
	key        string // It is empty for an embedded map or raw value, which takes all unknown keys.
	isOptional bool
	rank       int // Of the fields with one key, encoding/json takes the one with the lowest rank.
}

var shapes, verdicts sync.Map // By reflect.Type: a *shape, and a *verdict.

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

// writesItself and readsItself find the methods of encoding/json/v2 by their names, because a program
// that is built with GOEXPERIMENT=nojsonv2 cannot import that package. The shape of json.Number, which
// has those methods, is that of a string.
func writesItself(t reflect.Type) bool {
	_, streams := t.MethodByName("MarshalJSONTo")
	return streams && t != numberPointer && t != numberPointer.Elem() || implements[json.Marshaler](t) ||
		implements[encoding.TextMarshaler](t) || implements[encoding.TextAppender](t)
}

func readsItself(pointer reflect.Type) bool {
	_, streams := pointer.MethodByName("UnmarshalJSONFrom")
	return streams && pointer != numberPointer || implements[json.Unmarshaler](pointer) ||
		implements[encoding.TextUnmarshaler](pointer)
}

var numberPointer = reflect.TypeFor[*json.Number]()

// scalarShape is that of each predeclared boolean, number and string type.
var scalarShape shape

func shapeOf(t reflect.Type) *shape {
	if kind := t.Kind(); (kind <= reflect.Float64 || kind == reflect.String) && t.PkgPath() == "" {
		return &scalarShape // Most parts of a value have such a type, and a look-up costs more.
	}
	if known, ok := shapes.Load(t); ok {
		return known.(*shape)
	}
	s, pointer := &shape{}, reflect.PointerTo(t)
	reads := readsItself(pointer)
	s.readsItself, s.isOneWay = reads, reads != writesItself(pointer)
	writes := writesItself(pointer)
	s.writesItself = writes
	s.isNamed = !writes && t.PkgPath() != "" && t.Kind() != reflect.Interface && t != reflect.TypeFor[json.Number]()
	if t.Kind() == reflect.Struct {
		s.addFields(t, nil, nil)
		s.isHidden = s.isHidden && len(s.fields) == 0
		s.dropShadowed(t)
		s.declared = s.fields
		if reads || writes { // Its methods decide which fields count.
			s.dropped = nil
		}
		if writes {
			s.loss = nil
		} else if s.isHidden {
			s.loss = s.inexact
		}
	}
	switch kind := t.Kind(); {
	case reads && writes:
		s.isOpaque, s.needsAddress, s.fields, s.inexact = true, !writesItself(t), nil, nil
		if t == bigFloat {
			s.inexact = fmt.Errorf("JSON would round a %v to 64 bits; use a big.Rat or a string", t)
		}
	case writes && (kind != reflect.Struct || s.isHidden):
		s.inexact = fmt.Errorf("%v marshals itself, so it needs the matching Unmarshal method", t)
		if s.isHidden || kind <= reflect.Float64 && writesText(t) {
			s.unusable = s.inexact
		}
	case kind == reflect.Interface && t.NumMethod() > 0:
		s.inexact = fmt.Errorf("JSON cannot restore the interface %v; use a concrete type", t)
	case kind == reflect.Map && !isKey(t.Key()):
		s.unusable = fmt.Errorf("the keys of %v must be strings or integers, or marshal as text", t)
	case kind == reflect.Chan, kind == reflect.Func, kind == reflect.UnsafePointer,
		kind == reflect.Complex64, kind == reflect.Complex128:
		s.unusable = fmt.Errorf("%v has no form in JSON", t)
	}
	for _, f := range s.fields {
		if f.Type == errorType && len(f.Index) == 1 && !reads && !writes {
			s.errorFields = append(s.errorFields, f)
		}
	}
	s.inexact = cmp.Or(s.inexact, s.unusable)
	shapes.Store(t, s)
	return s
}

// writesText reports whether the zero value of a number type is written as a string, like that of an enum.
func writesText(t reflect.Type) bool {
	defer func() { _ = recover() }() // Its method may not expect zero.
	data, err := json.Marshal(reflect.New(t).Interface())
	return err == nil && data[0] == '"'
}

func isKey(t reflect.Type) bool {
	zero := reflect.Zero(t)
	return t.Kind() == reflect.String || zero.CanInt() || zero.CanUint() ||
		implements[encoding.TextMarshaler](t) && implements[encoding.TextUnmarshaler](reflect.PointerTo(t))
}

// addFields adds the fields of a struct that is embedded at path, within the outer structs.
func (s *shape) addFields(t reflect.Type, path []int, outer []reflect.Type) {
	if slices.Contains(outer, t) {
		s.inexact = fmt.Errorf("%v embeds itself", t)
		return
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
		embeds := key == "" && f.IsExported() && slices.Contains(strings.Split(flags, ","), "embed")
		switch {
		case tag == "-" || f.Name == "_":
			s.isLenient = s.isLenient || path == nil && f.Tag.Get("fusee") == "lenient"
		case (f.Anonymous && key == "" || embeds) && inner.Kind() == reflect.Struct:
			s.addFields(inner, f.Index, append(outer, t))
		case embeds && (inner.Kind() == reflect.Map || inner == reflect.TypeFor[json.RawMessage]()):
			s.fields = append(s.fields, field{f, "", true, 2 * len(path)})
		case !f.IsExported():
			s.isHidden = s.isHidden || isData(f) && !(f.Anonymous && key != "")
			s.inexact = fmt.Errorf("JSON would drop the unexported field %v.%s; export it, tag it `json:\"-\"`,"+
				" or give the type MarshalJSON and UnmarshalJSON", t, f.Name)
			if !isMessage(t) && !isEdgeFlags(f, t) {
				s.drop(f, t, "which is unexported; export it, tag it `json:\"-\"`, or give the type MarshalJSON and UnmarshalJSON")
			}
		case key == "":
			s.fields = append(s.fields, field{f, f.Name, strings.Contains(flags, "omit"), 2*len(path) + 1})
		default:
			s.fields = append(s.fields, field{f, key, strings.Contains(flags, "omit"), 2 * len(path)})
		}
	}
}

// isData is false for the state of a lock, and for a field that has no form in JSON, such as the
// metadata that a cloud client attaches to its responses.
func isData(f reflect.StructField) bool {
	isLock := f.PkgPath == "sync" || f.Type.PkgPath() == "sync"
	return f.Type.Size() > 0 && !isLock && (f.Type.Kind() == reflect.Struct || shapeOf(f.Type).unusable == nil)
}

// dropShadowed keeps one field for each key. If two have the same rank, encoding/json drops both.
func (s *shape) dropShadowed(t reflect.Type) {
	all := s.fields
	s.fields = nil
	for i, f := range all {
		isShadowed, isTied := false, false
		for j, other := range all {
			if i != j && other.key == f.key {
				isShadowed, isTied = isShadowed || other.rank < f.rank, isTied || other.rank == f.rank
			}
		}
		if !isShadowed && !isTied {
			s.fields = append(s.fields, f)
			continue
		}
		s.inexact = fmt.Errorf("JSON would drop a field, because %v.%s shares the key %q with another; give it"+
			" another key with a tag", t, f.Name, f.key)
		if !isShadowed {
			s.loss = s.inexact
		}
		s.drop(f.StructField, t, fmt.Sprintf("of an embedded struct, because another field has its key %q; give one of"+
			" them another key with a tag, or give the embedded struct a name", f.key))
	}
}

// Check returns why a codec cannot store the values of some types, or nil. It finds only what is
// certain without a value, so that a step with such a result need not run first.
func Check(c Codec, types ...reflect.Type) error {
	for i := 0; i < len(types) && !isCustom(c); i++ {
		if err := verdictOf(types[i]).unusable; err != nil {
			return err
		}
	}
	return nil
}

// A verdict covers a type with all its parts.
type verdict struct {
	unusable, inexact error // As in a shape.
	hasArray          bool  // encoding/json reads a part as a list of a fixed length.
	mayLose           bool  // A part has a dropped field, or is an interface.
	hasTime           bool  // A part is a time, also in a type that writes itself.
	mayHaveTime       bool  // A part is a time or an interface.
}

func verdictOf(t reflect.Type) *verdict {
	known, ok := verdicts.Load(t)
	if !ok {
		item := itemOf(t)
		v := &verdict{unusable: checkRequired(item)}
		if item.Kind() == reflect.Interface {
			v.unusable = shapeOf(item).inexact
		}
		v.add(t, map[reflect.Type]bool{})
		hasTime, hasInterface := timesIn(t, map[reflect.Type]bool{})
		v.hasTime, v.mayHaveTime = hasTime, hasTime || hasInterface
		known = v
		verdicts.Store(t, v)
	}
	return known.(*verdict)
}

func (v *verdict) add(t reflect.Type, seen map[reflect.Type]bool) {
	s := shapeOf(t)
	v.inexact = cmp.Or(v.inexact, s.inexact)
	if seen[t] || s.isOpaque {
		return
	}
	seen[t], v.hasArray = true, v.hasArray || t.Kind() == reflect.Array
	v.mayLose = v.mayLose || s.dropped != nil || t.Kind() == reflect.Interface
	if hasItems(t) {
		v.add(t.Elem(), seen)
	}
	for _, f := range s.fields {
		v.add(f.Type, seen)
	}
}

func hasItems(t reflect.Type) bool {
	kind := t.Kind()
	return kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map
}

// itemOf returns the type within plain pointers, lists and maps.
func itemOf(t reflect.Type) reflect.Type {
	for depth := 0; depth < depthMax && hasItems(t); depth++ {
		if s := shapeOf(t); s.readsItself || s.inexact != nil {
			break
		}
		t = t.Elem()
	}
	return t
}

// checkRequired checks a type, and the fields that each of its values has.
func checkRequired(t reflect.Type) error {
	s := shapeOf(t)
	err := cmp.Or(s.unusable, s.loss)
	for _, f := range s.fields {
		if err == nil && !f.isOptional && !s.isOneWay && len(f.Index) == 1 {
			err = checkRequired(f.Type)
		}
	}
	return err
}
