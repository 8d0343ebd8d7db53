package values

// This file compares a value with its stored copy, and describes what the copy lacks.

import (
	"encoding/json"
	"fmt"
	"reflect"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
)

// lossesMax is how many losses of one value are reported.
const lossesMax = 8

// A Loss is a difference between a value and its stored copy. Its text has no part of the value.
type Loss struct {
	Text   string
	IsType bool // The copy has the data, in a plainer form. Otherwise data is gone.
}

// A Report takes each loss of a value. Its error refuses the value. With nil, nothing is compared.
type Report func(Loss) error

// A droppedField is one that encoding/json leaves out, although the application has not excluded it.
type droppedField struct {
	index []int
	loss  Loss
}

func (s *shape) drop(f reflect.StructField, owner reflect.Type, reason string) {
	if !isBookkeeping(f.Type) {
		text := fmt.Sprintf("the stored copy of a value lacks the field %v.%s, %s", owner, f.Name, reason)
		s.dropped = append(s.dropped, droppedField{f.Index, Loss{Text: text}})
	}
}

// isBookkeeping is true for locks and channels, and for the metadata that a cloud client attaches to
// its responses under keys of any type.
func isBookkeeping(t reflect.Type) bool {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t.Size() == 0 || t.PkgPath() == "sync" || t.Kind() == reflect.Chan ||
		t.Kind() == reflect.Map && t.Key().Kind() == reflect.Interface
}

// isMessage reports whether Protobuf's compiler has generated a struct. Its unexported fields are caches.
func isMessage(t reflect.Type) bool {
	return t.NumField() > 0 && strings.HasPrefix(t.Field(0).Type.PkgPath(), "google.golang.org/protobuf/internal/")
}

// isEdgeFlags reports whether a field is the one in which Ent notes the edges that a query has loaded.
// Ent's other unexported fields, such as foreign keys, are data.
func isEdgeFlags(f reflect.StructField, owner reflect.Type) bool {
	return f.Name == "loadedTypes" && f.Type.Kind() == reflect.Array && strings.HasSuffix(owner.Name(), "Edges")
}

// isEmpty is like IsZero, but also true for an empty slice or map, and for a struct that has only locks.
func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Invalid:
		return true
	case reflect.Slice, reflect.Map:
		return v.Len() == 0
	case reflect.Struct:
		for i := range v.NumField() {
			if part := v.Field(i); !isBookkeeping(part.Type()) && !isEmpty(part) {
				return false
			}
		}
		return true
	}
	return v.IsZero()
}

var mainModule = sync.OnceValue(func() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Path != "" {
		return info.Main.Path
	}
	return "main"
})

// isOfApplication reports whether the program's main module defines a type.
func isOfApplication(t reflect.Type) bool {
	path := strings.TrimSuffix(t.PkgPath(), "_test")
	rest, isBelow := strings.CutPrefix(path, mainModule())
	return path == "main" || isBelow && (rest == "" || rest[0] == '/')
}

// A comparison collects the losses of one value.
type comparison struct {
	codec     Codec
	losses    []Loss
	isTooDeep bool // Only a custom codec accepts a cycle.
}

// reportLosses compares a value with the copy that its codec has read back.
func reportLosses(c Codec, v, restored reflect.Value, report Report) (refusal error) {
	found := comparison{codec: c}
	found.compare(v, restored, place{}, 0)
	slices.SortFunc(found.losses, func(a, b Loss) int { return strings.Compare(a.Text, b.Text) })
	for _, loss := range found.losses {
		if err := report(loss); refusal == nil {
			refusal = err
		}
	}
	return refusal
}

func (found *comparison) add(loss Loss) {
	if len(found.losses) < lossesMax && !slices.Contains(found.losses, loss) {
		found.losses = append(found.losses, loss)
	}
}

// A place says where a part of a value is.
type place struct {
	owner  reflect.Type // The struct whose field has the part, or nil.
	field  string
	isItem bool // The part is in a list or a map, as are the columns of a database's row.
	isAny  bool // The part is within an `any` whose copy is plain JSON.
	isTold bool // A loss names a type around the part, so the part's own type needs none.
}

// compare takes a part of the value, and the same part of its copy. Within `any`, the copy has none.
func (found *comparison) compare(v, restored reflect.Value, at place, depth int) {
	found.isTooDeep = found.isTooDeep || depth > 4*depthMax
	if found.isTooDeep || !v.IsValid() || !at.isAny && (!restored.IsValid() || restored.Type() != v.Type()) {
		return
	}
	s := shapeOf(v.Type())
	if s.writesItself || !at.isAny && !verdictOf(v.Type()).mayLose {
		return
	}
	switch {
	case !at.isAny || !s.isNamed || at.isTold:
	case !at.isItem || isOfApplication(v.Type()):
		found.add(lossOfType(v.Type(), at))
		at.isTold = true
	case v.Kind() == reflect.Struct: // A driver has chosen this type for a column, which stands for plain data.
		return
	}
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		if !at.isAny {
			restored = restored.Elem()
			at.isAny = v.Kind() == reflect.Interface && restored.IsValid() && isPlain(restored.Interface())
		}
		found.compare(v.Elem(), restored, at, depth+1)
	case reflect.Slice, reflect.Array:
		at.isItem = true
		for i := 0; i < v.Len() && hasParts(v) && (at.isAny || i < restored.Len()); i++ {
			var item reflect.Value
			if !at.isAny {
				item = restored.Index(i)
			}
			found.compare(v.Index(i), item, at, depth+1)
		}
	case reflect.Map:
		at.isItem = true
		for entry := v.MapRange(); entry.Next(); {
			var item reflect.Value
			if !at.isAny {
				item = restored.MapIndex(entry.Key())
			}
			found.compare(entry.Value(), item, at, depth+1)
		}
	case reflect.Struct:
		found.compareFields(v, restored, at, depth)
	}
}

func (found *comparison) compareFields(v, restored reflect.Value, at place, depth int) {
	s := shapeOf(v.Type())
	at.owner, at.isItem = v.Type(), false
	if at.isAny {
		restored = reflect.Value{}
	}
	for _, f := range s.dropped {
		if !isEmpty(fieldOf(v, f.index)) && isEmpty(fieldOf(restored, f.index)) && !found.hasOwnForm(v) {
			found.add(f.loss)
		}
	}
	for _, f := range s.fields {
		at.field = f.Name
		found.compare(fieldOf(v, f.Index), fieldOf(restored, f.Index), at, depth+1)
	}
}

// fieldOf returns a field of a struct. It is not valid if the struct is not, or behind a nil pointer.
func fieldOf(v reflect.Value, index []int) reflect.Value {
	if v.IsValid() {
		v, _ = v.FieldByIndexErr(index)
	}
	return v
}

// hasOwnForm reports whether a custom codec writes a struct as anything but an object of its fields.
func (found *comparison) hasOwnForm(v reflect.Value) bool {
	if !isCustom(found.codec) {
		return false
	}
	for _, given := range []reflect.Value{v, copyOf(v).Addr()} { // A codec may know either type.
		var object map[string]json.RawMessage
		if data, err := found.codec.Marshal(given.Interface()); err != nil || json.Unmarshal(data, &object) != nil {
			return true
		}
		for key := range object {
			if !slices.ContainsFunc(shapeOf(v.Type()).fields, func(f field) bool { return f.key == key }) {
				return true
			}
		}
	}
	return false
}

func lossOfType(t reflect.Type, at place) Loss {
	where := "`any`"
	if at.owner != nil {
		where = fmt.Sprintf("the `any` of %v.%s", at.owner, at.field)
	}
	return Loss{IsType: true, Text: fmt.Sprintf("the stored copy of a %v within %s is plain JSON, without that type"+
		" and its methods; declare the type, use a struct with a pointer for each variant, or pass a json.RawMessage", t, where)}
}
