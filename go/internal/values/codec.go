package values

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"fusee.invalid/fusee/internal/wire"
)

// A Codec is a fusee.Codec. The nil Codec is [Standard], except that it writes nil slices and maps as empty ones.
type Codec interface {
	Marshal(value any) ([]byte, error)
	Unmarshal(data []byte, target any) error
}

// Standard is the standard codec. Only other codecs call its methods, because this package knows
// the declared type of each value, and they do not.
type Standard struct{}

// Marshal implements [Codec].
func (c Standard) Marshal(value any) ([]byte, error) {
	return new(inspection).write(c, dynamic(value))
}

// Unmarshal implements [Codec].
func (Standard) Unmarshal(data []byte, target any) error {
	if v := reflect.ValueOf(target); v.Kind() != reflect.Pointer || v.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(target)}
	}
	return decodeInto(data, target, false)
}

func isCustom(c Codec) bool {
	c = Unwrapped(c)
	_, isStandard := c.(Standard)
	return c != nil && !isStandard
}

// encodeCustom removes white space, because the engine compares inputs by their text.
func encodeCustom(c Codec, v reflect.Value, report Report) (json.RawMessage, error) {
	data, err := c.Marshal(v.Interface())
	if err != nil {
		return nil, err
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, data); err != nil {
		return nil, fmt.Errorf("the codec %T must write JSON: %w", Unwrapped(c), err)
	}
	if err := scan(data); err != nil {
		return nil, err
	}
	data = compact.Bytes()
	// encoding/json escapes these two within a message. A step's value skips that, but needs the same text.
	if bytes.Contains(data, []byte("\u2028")) || bytes.Contains(data, []byte("\u2029")) {
		if data, err = wire.Marshal(json.RawMessage(data)); err != nil {
			return nil, err
		}
	}
	restored, err := readBack(v.Type(), data, c.Unmarshal)
	if err == nil && report != nil && verdictOf(v.Type()).mayLose {
		err = reportLosses(c, v, restored, report)
	}
	return data, err
}

func decodeWith(c Codec, data []byte, target any) error {
	if !isCustom(c) {
		return decodeInto(data, target, false)
	}
	if len(data) == 0 {
		data = []byte("null")
	}
	return c.Unmarshal(bytes.Clone(data), target) // The result may refer to these bytes, and its user may change it.
}
