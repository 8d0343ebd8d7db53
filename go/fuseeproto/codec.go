// Package fuseeproto stores Protobuf messages and gRPC's status codes.
//
// Set [Codec] in the configuration. In a program that imports this package, the recorded copy of an
// error also keeps its gRPC status, so that status.Code works in workflows and clients.
//
// It is a module of its own, so that the SDK has no dependencies.
package fuseeproto

import (
	"bytes"
	"encoding/json"
	"reflect"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"fusee.invalid/fusee"
)

// Codec is a [fusee.Codec] that stores messages as ProtoJSON, also in slices, maps and the named fields
// of structs. It leaves everything else to [fusee.StandardCodec].
type Codec struct{}

var standard = fusee.StandardCodec()

// Marshal implements [fusee.Codec].
func (Codec) Marshal(value any) ([]byte, error) {
	if value == nil {
		return standard.Marshal(nil)
	}
	return marshal(reflect.ValueOf(value), 0)
}

// Unmarshal implements [fusee.Codec]. It ignores the unknown fields of a message.
func (Codec) Unmarshal(data []byte, target any) error {
	if v := reflect.ValueOf(target); v.Kind() == reflect.Pointer && !v.IsNil() {
		return unmarshal(data, v.Elem())
	}
	return standard.Unmarshal(data, target)
}

func marshal(v reflect.Value, depth int) ([]byte, error) {
	switch t := v.Type(); {
	case !hasMessages(t) || t.Kind() != reflect.Struct && v.IsNil():
		return standard.Marshal(v.Interface())
	case isMessage(t):
		return protojson.Marshal(v.Interface().(proto.Message))
	}
	return marshalParts(v, depth+1)
}

func unmarshal(data []byte, v reflect.Value) error {
	switch t := v.Type(); {
	case !hasMessages(t) || string(data) == "null":
		return standard.Unmarshal(data, v.Addr().Interface())
	case isMessage(t):
		v.Set(reflect.New(t.Elem()))
		return unmarshalMessage(data, v.Interface().(proto.Message))
	}
	return unmarshalParts(data, v)
}

func unmarshalMessage(data []byte, message proto.Message) error {
	if protojson.Unmarshal(data, message) == nil {
		return nil
	}
	// A run may have stored the message with encoding/json, before the program chose this codec.
	// That comes next, because DiscardUnknown would read such an Any as empty.
	proto.Reset(message)
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if decoder.Decode(message) == nil {
		return nil
	}
	return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, message)
}
