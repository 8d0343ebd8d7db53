package values

// The journal does not record a call whose input the SDK has refused. To replay a run of format level 6,
// the SDK must therefore know which inputs it refused at that level.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"

	"fusee.invalid/fusee/internal/wire"
)

// FormerRefusal returns the error that a run of format level 6 got for a value which [Encode] accepts, or nil.
// An unsupported type held the run at a step or a child, and was an error only for a signal.
func FormerRefusal[T any](value T, isSignal bool) error {
	v := reflect.ValueOf(&value).Elem()
	if err := verdictOf(v.Type()).inexact; err != nil {
		if isSignal {
			return err
		}
		return nil
	}
	found := inspection{isFormer: true}
	data, err := found.write(nil, v)
	if err == nil && found.doubtful != nil && !comesBack(v.Type(), data) {
		err = fmt.Errorf("%v does not read what it writes; give it both a Marshal and an Unmarshal method", found.doubtful)
	}
	return err
}

func comesBack(t reflect.Type, data []byte) bool {
	restored := reflect.New(t)
	if Unmarshal(data, restored.Interface()) != nil {
		return false
	}
	again, err := wire.Marshal(fill(restored.Elem()).Addr().Interface())
	return err == nil && bytes.Equal(data, again)
}

func isPlain(value any) bool {
	switch value.(type) {
	case string, bool, []any, map[string]any, json.Number, json.RawMessage, float32, float64,
		int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64:
		return true
	}
	return false
}
