package values

import (
	"encoding/json"
	"math/big"
	"reflect"
	"strconv"
	"strings"
)

// Faithful wraps a codec, which may be nil, so that values come back as encoding/json restores them:
// a nil slice or map stays nil, and a number within `any` is a float64. A number that a float64
// would round stays a [json.Number]. A time also keeps its location.
type Faithful struct {
	Codec
	lacksZones bool // See [WithoutZones].
}

func isFaithful(c Codec) bool {
	_, ok := c.(Faithful)
	return ok
}

// Unwrapped returns a codec without [Faithful]. The default one then writes what other languages take.
func Unwrapped(c Codec) Codec {
	if faithful, ok := c.(Faithful); ok {
		return faithful.Codec
	}
	return c
}

// exactDigits is how many digits every float64 keeps.
const exactDigits = 15

func plainNumber(number json.Number) any {
	text := string(number)
	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return number
	}
	digits, _, hasExponent := strings.Cut(strings.ToLower(text), "e")
	if !hasExponent && len(text) <= exactDigits || strings.Trim(digits, "-0.") == "" {
		return value
	}
	if value == 0 {
		return number
	}
	given, _ := new(big.Rat).SetString(text)
	kept, _ := new(big.Rat).SetString(strconv.FormatFloat(value, 'g', -1, 64))
	if given == nil || given.Cmp(kept) != 0 {
		return number
	}
	return value
}

// withFloats replaces the numbers of plain JSON, in place where it can.
func withFloats(plain any) any {
	switch value := plain.(type) {
	case json.Number:
		return plainNumber(value)
	case []any:
		for i, item := range value {
			value[i] = withFloats(item)
		}
	case map[string]any:
		for key, item := range value {
			value[key] = withFloats(item)
		}
	}
	return plain
}

// restoreFloats applies [withFloats] to each `any` in a decoded value.
func restoreFloats(v reflect.Value, depth int) {
	if !v.IsValid() || depth > 4*depthMax || !verdictOf(v.Type()).mayLose || shapeOf(v.Type()).readsItself {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		if !v.IsNil() && v.NumMethod() == 0 && v.CanSet() {
			v.Set(reflect.ValueOf(withFloats(v.Interface())))
		}
	case reflect.Pointer:
		restoreFloats(v.Elem(), depth+1)
	case reflect.Slice, reflect.Array:
		for i := range v.Len() {
			restoreFloats(v.Index(i), depth+1)
		}
	case reflect.Map:
		for key, item := range v.Seq2() {
			item = copyOf(item)
			restoreFloats(item, depth+1)
			v.SetMapIndex(key, item)
		}
	case reflect.Struct:
		for _, f := range shapeOf(v.Type()).fields {
			restoreFloats(fieldOf(v, f.Index), depth+1)
		}
	}
}
