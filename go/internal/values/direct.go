package values

// This file reads JSON in one pass if it has the layout that this package writes: no white space,
// and only known keys, in the order of the fields. The general path, decodeInto, needs two passes,
// and three more if the text has a null.
//
// The general path is the reference. The direct reader accepts a text only if that path would give
// the same value without an error. It declines any other, and so never has to name a fault.

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strconv"
	"unicode/utf8"
)

// readDirectly takes a pointer to a zero value. If it declines the text, that value stays zero.
func readDirectly(data []byte, target any) bool {
	v := reflect.ValueOf(target).Elem()
	p := planOf(v.Type())
	if p == nil {
		return false
	}
	if r := (reader{rest: data}); r.value(p, v) && len(r.rest) == 0 {
		return true
	}
	v.SetZero()
	return false
}

// A reader consumes a text. Each method that takes a plan sets a zero value, or returns false to decline.
type reader struct {
	rest  []byte
	depth int
}

func (r *reader) value(p *plan, v reflect.Value) bool {
	r.depth++
	ok := r.depth <= 2*depthMax && p.read(r, p, v) // Pointers count here, but are no levels of JSON.
	r.depth--
	return ok
}

// skip consumes a prefix if the text has it.
func (r *reader) skip(prefix string) bool {
	if len(r.rest) < len(prefix) || string(r.rest[:len(prefix)]) != prefix {
		return false
	}
	r.rest = r.rest[len(prefix):]
	return true
}

func (r *reader) take(length int) []byte {
	taken := r.rest[:length]
	r.rest = r.rest[length:]
	return taken
}

func (r *reader) object(p *plan, v reflect.Value) bool {
	if !r.skip("{") {
		return false
	}
	for _, f := range p.fields {
		if !r.skip(f.prefix) {
			continue // checkFields allows an absent field if no key is unknown.
		}
		if !r.value(f.plan, v.FieldByIndex(f.index)) {
			return false
		}
		if !r.skip(",") {
			return r.skip("}")
		}
		if r.skip("}") {
			return false
		}
	}
	return r.skip("}")
}

func (r *reader) pointer(p *plan, v reflect.Value) bool {
	if r.skip("null") {
		return true
	}
	v.Set(reflect.New(v.Type().Elem()))
	return r.value(p.item, v.Elem())
}

func (r *reader) list(p *plan, v reflect.Value) bool {
	if r.skip("null") {
		return true
	}
	if r.skip("[]") {
		v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		return true
	}
	for separator := "["; r.skip(separator); separator = "," {
		last := v.Len()
		v.Grow(1)
		v.SetLen(last + 1)
		if !r.value(p.item, v.Index(last)) {
			return false
		}
	}
	return v.Len() > 0 && r.skip("]")
}

func (r *reader) entries(p *plan, v reflect.Value) bool {
	if r.skip("null") {
		return true
	}
	t := v.Type()
	v.Set(reflect.MakeMap(t))
	if r.skip("{}") {
		return true
	}
	key, item := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
	for separator := "{"; r.skip(separator); separator = "," {
		item.SetZero()
		if !r.text(nil, key) || !r.skip(":") || !r.value(p.item, item) {
			return false
		}
		v.SetMapIndex(key, item)
	}
	return v.Len() > 0 && r.skip("}")
}

func (r *reader) boolean(_ *plan, v reflect.Value) bool {
	v.SetBool(r.skip("true"))
	return v.Bool() || r.skip("false")
}

func (r *reader) number(_ *plan, v reflect.Value) bool {
	text, bits := string(r.take(numberLength(r.rest))), v.Type().Bits()
	switch {
	case v.CanInt():
		number, err := strconv.ParseInt(text, 10, bits)
		v.SetInt(number)
		return err == nil
	case v.CanUint():
		number, err := strconv.ParseUint(text, 10, bits)
		v.SetUint(number)
		return err == nil
	}
	number, err := strconv.ParseFloat(text, bits)
	v.SetFloat(number)
	return err == nil
}

func (r *reader) text(_ *plan, v reflect.Value) bool {
	length, isVerbatim := stringLength(r.rest)
	if length == 0 {
		return false
	}
	quoted := r.take(length)
	if isVerbatim && utf8.Valid(quoted) {
		v.SetString(string(quoted[1 : length-1]))
		return true
	}
	var text string
	err := json.Unmarshal(quoted, &text)
	v.SetString(text)
	return err == nil
}

// delegated leaves a part to encoding/json, such as a time or another type that reads itself.
func (r *reader) delegated(_ *plan, v reflect.Value) bool {
	part := r.take(valueLength(r.rest))
	if string(part) == "null" && !takesNull(v.Type()) {
		return false
	}
	// An Unmarshal method may keep or change its argument, and other decodes share this text.
	if json.Unmarshal(bytes.Clone(part), v.Addr().Interface()) != nil {
		return false
	}
	fixZones(v)
	return true
}

// base64 declines a list of numbers, in which encoding/json would read a null as 0.
func (r *reader) base64(p *plan, v reflect.Value) bool { return !r.skip("[") && r.delegated(p, v) }

func (r *reader) untyped(_ *plan, v reflect.Value) bool {
	if r.skip("null") {
		return true
	}
	part := r.take(valueLength(r.rest))
	decoder := decoderOf(part)
	return decoder.Decode(v.Addr().Interface()) == nil && decoder.InputOffset() == int64(len(part))
}

// numberLength returns the length of the number at the start, or 0 if that breaks JSON's grammar.
func numberLength(data []byte) int {
	r := reader{rest: data}
	r.skip("-")
	ok := r.skip("0") || r.skipDigits()
	if r.skip(".") {
		ok = ok && r.skipDigits()
	}
	if r.skip("e") || r.skip("E") {
		_ = r.skip("+") || r.skip("-")
		ok = ok && r.skipDigits()
	}
	if !ok {
		return 0
	}
	return len(data) - len(r.rest)
}

func (r *reader) skipDigits() bool {
	count := 0
	for count < len(r.rest) && '0' <= r.rest[count] && r.rest[count] <= '9' {
		count++
	}
	return len(r.take(count)) > 0
}

// stringLength returns the length of the string at the start, with its quotes, or 0 if there is none.
// A verbatim string has neither an escape nor a control character.
func stringLength(data []byte) (length int, isVerbatim bool) {
	if len(data) == 0 || data[0] != '"' {
		return 0, false
	}
	isVerbatim = true
	for i := 1; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			return i + 1, isVerbatim
		case c == '\\':
			isVerbatim = false
			i++
		case c < ' ':
			isVerbatim = false
		}
	}
	return 0, false
}

// valueLength returns the length of the first value, or 0 if white space could hide a null from the
// caller. It does not check the syntax.
func valueLength(data []byte) int {
	depth := 0
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '"':
			length, _ := stringLength(data[i:])
			if length == 0 {
				return 0
			}
			i += length - 1
		case c == '[' || c == '{':
			depth++
		case depth == 0 && c <= ' ':
			return 0
		case depth == 0 && (c == ',' || c == ']' || c == '}'):
			return i
		case c == ']' || c == '}':
			depth--
		}
	}
	return len(data)
}
