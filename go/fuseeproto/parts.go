package fuseeproto

// encoding/json has no hook for the types of other packages, so this file takes apart the values that contain messages.

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"
)

// depthMax is above the SDK's own limit, and only ends a cycle.
const depthMax = 250

var (
	rawType    = reflect.TypeFor[json.RawMessage]()
	containers sync.Map // By reflect.Type, the answer of hasMessages.
)

// isMessage is false for a struct that only embeds a message, because ProtoJSON would drop its other fields.
func isMessage(t reflect.Type) bool {
	message := reflect.TypeFor[proto.Message]()
	if t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct || !t.Implements(message) {
		return false
	}
	for i := range t.Elem().NumField() {
		if t.Elem().Field(i).Anonymous {
			return false
		}
	}
	return true
}

func hasMessages(t reflect.Type) bool {
	known, ok := containers.Load(t)
	if !ok {
		known = findMessage(t, map[reflect.Type]bool{})
		containers.Store(t, known)
	}
	return known.(bool)
}

func findMessage(t reflect.Type, seen map[reflect.Type]bool) bool {
	if isMessage(t) {
		return true
	}
	if seen[t] {
		return false
	}
	seen[t] = true
	switch reflect.New(t).Interface().(type) {
	case json.Marshaler, json.Unmarshaler, encoding.TextMarshaler:
		return false
	}
	if _, streams := reflect.PointerTo(t).MethodByName("MarshalJSONTo"); streams {
		return false
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		return findMessage(t.Elem(), seen)
	case reflect.Struct:
		return len(fieldsOf(t, func(part reflect.Type) bool { return findMessage(part, seen) })) > 0
	}
	return false
}

type field struct {
	index int
	key   string
}

// fieldsOf returns the named fields of a struct that JSON has, and whose types are wanted.
func fieldsOf(t reflect.Type, isWanted func(reflect.Type) bool) (fields []field) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag := f.Tag.Get("json")
		key, flags, _ := strings.Cut(tag, ",")
		isEmbedded := f.Anonymous || key == "" && slices.Contains(strings.Split(flags, ","), "embed")
		if f.IsExported() && !isEmbedded && tag != "-" && isWanted(f.Type) {
			fields = append(fields, field{i, cmp.Or(key, f.Name)})
		}
	}
	return fields
}

func marshalParts(v reflect.Value, depth int) (data []byte, err error) {
	if depth > depthMax {
		return nil, errors.New("the value has a cycle, or too many levels")
	}
	raw := func(part reflect.Value) (data json.RawMessage) {
		if err == nil {
			data, err = marshal(part, depth)
		}
		return data
	}
	var parts any
	switch t := v.Type(); t.Kind() {
	case reflect.Pointer:
		return marshal(v.Elem(), depth)
	case reflect.Slice:
		items := make([]json.RawMessage, v.Len())
		for i := range items {
			items[i] = raw(v.Index(i))
		}
		parts = items
	case reflect.Map:
		items := reflect.MakeMap(reflect.MapOf(t.Key(), rawType))
		for key, item := range v.Seq2() {
			items.SetMapIndex(key, reflect.ValueOf(raw(item)))
		}
		parts = items.Interface()
	default:
		fields, rest := fieldsOf(t, hasMessages), reflect.New(t).Elem()
		rest.Set(v)
		for _, f := range fields {
			rest.Field(f.index).SetZero()
		}
		object := map[string]json.RawMessage{}
		if data, err = standard.Marshal(rest.Interface()); err == nil {
			err = json.Unmarshal(data, &object)
		}
		for _, f := range fields {
			if part := v.Field(f.index); !part.IsZero() {
				object[f.key] = raw(part)
			}
		}
		parts = object
	}
	if err != nil {
		return nil, err
	}
	return standard.Marshal(parts)
}

func unmarshalParts(data []byte, v reflect.Value) (err error) {
	switch t := v.Type(); t.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(t.Elem()))
		return unmarshal(data, v.Elem())
	case reflect.Slice:
		var items []json.RawMessage
		err = json.Unmarshal(data, &items)
		v.Set(reflect.MakeSlice(t, len(items), len(items)))
		for i, item := range items {
			err = cmp.Or(err, unmarshal(item, v.Index(i)))
		}
	case reflect.Map:
		items := reflect.New(reflect.MapOf(t.Key(), rawType))
		err = json.Unmarshal(data, items.Interface())
		v.Set(reflect.MakeMap(t))
		for key, item := range items.Elem().Seq2() {
			part := reflect.New(t.Elem()).Elem()
			err = cmp.Or(err, unmarshal(item.Bytes(), part))
			v.SetMapIndex(key, part)
		}
	default:
		err = unmarshalStruct(data, v)
	}
	return err
}

// unmarshalStruct has the standard codec read and check the struct with zero values in place of its messages.
func unmarshalStruct(data []byte, v reflect.Value) (err error) {
	var object map[string]json.RawMessage
	if err := json.Unmarshal(data, &object); err != nil {
		return err
	}
	keys, parts := slices.Sorted(maps.Keys(object)), make([]json.RawMessage, v.NumField())
	for _, f := range fieldsOf(v.Type(), hasMessages) {
		i := slices.Index(keys, f.key)
		if i < 0 {
			i = slices.IndexFunc(keys, func(key string) bool { return strings.EqualFold(key, f.key) })
		}
		if i >= 0 {
			parts[f.index], object[keys[i]] = object[keys[i]], json.RawMessage("null")
			if v.Field(f.index).Kind() == reflect.Struct {
				object[keys[i]] = json.RawMessage("{}")
			}
		}
	}
	if data, err = standard.Marshal(object); err == nil {
		err = standard.Unmarshal(data, v.Addr().Interface())
	}
	for i, part := range parts {
		if err == nil && part != nil {
			err = unmarshal(part, v.Field(i))
		}
	}
	return err
}
