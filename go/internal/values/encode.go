// Package values converts the application's values to JSON and back.
//
// It uses encoding/json or the application's codec, and refuses a value only if that cannot write it,
// cannot read it back, or would lose its data. It reports a lesser [Loss] to its caller.
package values

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"fusee.invalid/fusee/internal/wire"
)

const (
	depthMax          = 60
	digitsMax         = 100
	exponentDigitsMax = 2
)

var (
	errDepth = fmt.Errorf("the value has a cycle, or more than %d levels", depthMax)
	errText  = errors.New("a string is not valid UTF-8; use []byte, or strings.ToValidUTF8")
	bigFloat = reflect.TypeFor[big.Float]()
	none     = reflect.TypeFor[struct{}]()
)

// Encode returns the JSON of a value that will be read as a T.
func Encode[T any](c Codec, value T, report Report) (json.RawMessage, error) {
	return encode(c, reflect.ValueOf(&value).Elem(), report, isFaithful(c))
}

// EncodeResult is like [Encode], for the result of a step. It takes a string that is not UTF-8 in a
// run of any format level, because no replay encodes a result again.
func EncodeResult[T any](c Codec, value T, report Report) (json.RawMessage, error) {
	return encode(c, reflect.ValueOf(&value).Elem(), report, true)
}

// EncodeInput is like [Encode], but returns nothing for struct{}: a call without an argument.
func EncodeInput[T any](c Codec, value T, report Report) (json.RawMessage, error) {
	if reflect.TypeFor[T]() == none {
		return nil, nil
	}
	return Encode(c, value, report)
}

// EncodeDynamic returns the JSON of a value that will be read as its dynamic type.
func EncodeDynamic(c Codec, value any, report Report) (json.RawMessage, error) {
	return encode(c, dynamic(value), report, isFaithful(c))
}

func dynamic(value any) reflect.Value {
	if value == nil {
		return reflect.ValueOf(new(any)).Elem()
	}
	return copyOf(reflect.ValueOf(value))
}

func encode(c Codec, v reflect.Value, report Report, takesAnyText bool) (json.RawMessage, error) {
	if v.Type() == none {
		return json.RawMessage("null"), nil
	}
	if isCustom(c) {
		data, err := encodeCustom(c, v, report)
		if err == nil && verdictOf(v.Type()).hasTime {
			return withZoneTags(c, v, data, report)
		}
		return data, err
	}
	if err := Check(c, v.Type()); err != nil {
		return nil, err
	}
	found := inspection{takesAnyText: takesAnyText && report != nil}
	data, err := found.write(c, v)
	for i := 0; err == nil && i < len(found.textLosses); i++ {
		err = report(found.textLosses[i])
	}
	if err == nil {
		err = found.verify(c, v, data, report)
	}
	if err == nil && found.mayHaveZone {
		return withZoneTags(c, v, data, report)
	}
	return data, err
}

// verify reads a value back if the inspection has left a doubt.
func (found *inspection) verify(c Codec, v reflect.Value, data []byte, report Report) error {
	mayLose := found.mayLose && report != nil
	if found.doubtful == nil && !mayLose {
		return nil
	}
	restored, err := readBack(v.Type(), data, Unmarshal)
	switch {
	case err == nil && mayLose:
		err = reportLosses(c, v, restored, report)
	case found.doubtful == nil: // The search for a loss refuses no other value.
		err = nil
	}
	return err
}

func readBack(t reflect.Type, data []byte, unmarshal func([]byte, any) error) (reflect.Value, error) {
	restored := reflect.New(t)
	err := unmarshal(data, restored.Interface())
	if err != nil {
		err = fmt.Errorf("%v cannot be read back (%w); use a concrete type, an Unmarshal method or another Codec", t, err)
	}
	return restored.Elem(), err
}

// An inspection finds what the type of a value does not show.
type inspection struct {
	isFormer  bool         // It is that of [FormerRefusal].
	isInAny   bool         // The current part will be read as plain JSON, and not as its type.
	doubtful  reflect.Type // A part that encoding/json may not read back.
	mayLose   bool         // A part has a dropped field, or a type that `any` does not keep.
	hasNil    bool         // A slice or a map is nil.
	needsScan bool         // The value is deep, or a part of it writes its own JSON.

	mayHaveZone bool // A time is not in UTC, or is within a type that writes itself.

	takesAnyText bool // A string that is not UTF-8 is a loss, and no error.
	textLosses   []Loss
}

// write returns the JSON of an addressable value under the default or the standard codec.
func (found *inspection) write(c Codec, v reflect.Value) (json.RawMessage, error) {
	if err := found.visit(v, 0); err != nil {
		return nil, err
	}
	if found.hasNil && c == nil {
		fill(v)
	}
	data, err := wire.Marshal(v.Addr().Interface())
	if err == nil && (found.needsScan || found.doubtful != nil) {
		err = scan(data)
	}
	return data, err
}

func (found *inspection) visit(v reflect.Value, depth int) error {
	if depth > 4*depthMax { // Pointers and interfaces count here, but are no levels of JSON.
		return errDepth
	}
	s := shapeOf(v.Type())
	found.needsScan = found.needsScan || s.isOpaque || depth >= depthMax
	lacksAddress := s.needsAddress && !v.CanAddr()
	if s.isOneWay || s.inexact != nil || lacksAddress {
		found.doubtful = v.Type()
		found.mayLose = found.mayLose || s.dropped != nil
	}
	if s.writesItself && !found.mayHaveZone {
		if v.Type() == timeType && v.CanInterface() {
			at, _ := reflect.TypeAssert[time.Time](v)
			found.mayHaveZone = at.Location() != time.UTC
		} else {
			found.mayHaveZone = verdictOf(v.Type()).hasTime
		}
	}
	if found.isInAny && s.isNamed {
		found.mayLose = true
	}
	switch {
	case s.loss != nil && !v.IsZero():
		return s.loss
	case s.isHidden && s.unusable != nil && !found.isInAny && !v.IsZero():
		return s.unusable
	case lacksAddress && (s.isHidden || found.isFormer):
		return fmt.Errorf("%v cannot marshal itself within a map or `any`; use a pointer to it", v.Type())
	case v.Type() == bigFloat && v.Addr().Interface().(*big.Float).MinPrec() > 64:
		return s.inexact
	case s.isOpaque:
		return checkEmbedded(v)
	}
	var err error
	switch kind := v.Kind(); kind {
	case reflect.String:
		err = found.visitText(v.String())
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return nil
		}
		if kind == reflect.Interface && found.isFormer && !isPlain(v.Interface()) {
			return fmt.Errorf("the %v within `any` would come back as another type; declare its type", v.Elem().Type())
		}
		wasInAny := found.isInAny
		found.isInAny = wasInAny || kind == reflect.Interface
		err = found.visit(v.Elem(), depth+1)
		found.isInAny = wasInAny
	case reflect.Slice, reflect.Array:
		found.hasNil = found.hasNil || kind == reflect.Slice && v.IsNil()
		for i := 0; err == nil && i < v.Len() && hasParts(v); i++ {
			err = found.visit(v.Index(i), depth+1)
		}
	case reflect.Map:
		found.hasNil = found.hasNil || v.IsNil()
		for entry := v.MapRange(); err == nil && entry.Next(); {
			key := entry.Key()
			if key.Kind() == reflect.String && !shapeOf(key.Type()).isOpaque && !utf8.ValidString(key.String()) {
				return errText // Two such keys could become one.
			}
			if err = found.visit(key, depth+1); err == nil {
				err = found.visit(entry.Value(), depth+1)
			}
		}
	case reflect.Struct:
		for i := 0; err == nil && i < len(s.fields); i++ {
			if part, absent := v.FieldByIndexErr(s.fields[i].Index); absent == nil {
				err = found.visit(part, depth+1)
			}
		}
	}
	return err
}

func (found *inspection) visitText(text string) error {
	if utf8.ValidString(text) {
		return nil
	}
	if !found.takesAnyText {
		return errText
	}
	if loss := lossOfText(text); !slices.Contains(found.textLosses, loss) {
		found.textLosses = append(found.textLosses, loss)
	}
	return nil
}

// hasParts reports whether the items of a list are more than plain booleans and numbers.
func hasParts(list reflect.Value) bool {
	item := list.Type().Elem()
	return item.Kind() > reflect.Float64 || item.PkgPath() != ""
}

// checkEmbedded refuses a struct that has inherited MarshalJSON, as from an embedded time.Time, if
// that drops its other fields. Reflection cannot tell an inherited method from the type's own.
func checkEmbedded(v reflect.Value) error {
	if v.Kind() != reflect.Struct {
		return nil
	}
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if !f.Anonymous || !f.IsExported() || !writesItself(reflect.PointerTo(f.Type)) {
			continue
		}
		rest, restored := copyOf(v), reflect.New(v.Type())
		data, err := json.Marshal(rest.Addr().Interface())
		if err != nil {
			return err
		}
		if err := json.Unmarshal(data, restored.Interface()); err != nil {
			return err
		}
		rest.Field(i).SetZero()
		restored.Elem().Field(i).SetZero()
		if !rest.IsZero() && restored.Elem().IsZero() {
			return fmt.Errorf("JSON would keep only the embedded %v of %v; give that field a name", f.Type, v.Type())
		}
	}
	return nil
}

func copyOf(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// fill replaces nil slices and maps by empty ones, because other languages refuse null for them.
// It copies whatever v refers to, so the caller's value stays as it is.
func fill(v reflect.Value) reflect.Value {
	t := v.Type()
	if shapeOf(t).isOpaque {
		return v
	}
	switch kind := t.Kind(); {
	case kind == reflect.Pointer && !v.IsNil():
		v.Set(fill(copyOf(v.Elem())).Addr())
	case kind == reflect.Interface && !v.IsNil():
		v.Set(fill(copyOf(v.Elem())))
	case kind == reflect.Slice:
		v.Set(reflect.AppendSlice(reflect.MakeSlice(t, 0, v.Len()), v))
		fallthrough
	case kind == reflect.Array:
		for i := 0; i < v.Len() && hasParts(v); i++ {
			fill(v.Index(i))
		}
	case kind == reflect.Map:
		filled := reflect.MakeMapWithSize(t, v.Len())
		for key, item := range v.Seq2() {
			filled.SetMapIndex(key, fill(copyOf(item)))
		}
		v.Set(filled)
	case kind == reflect.Struct:
		for _, f := range shapeOf(t).fields {
			if part, absent := v.FieldByIndexErr(f.Index); absent == nil && !(f.isOptional && part.IsZero()) {
				fill(ownField(v, f.Index))
			}
		}
	}
	return v
}

// ownField returns a field of v, and copies the embedded structs that v only points to.
func ownField(v reflect.Value, path []int) reflect.Value {
	for _, i := range path {
		if v.Kind() == reflect.Pointer {
			v.Set(copyOf(v.Elem()).Addr())
			v = v.Elem()
		}
		v = v.Field(i)
	}
	return v
}

// scan refuses well-formed JSON that would end the host.
func scan(data []byte) error {
	if !utf8.Valid(data) {
		return errText
	}
	depth, inString := 0, false
	for i := 0; i < len(data); i++ {
		switch c := data[i]; {
		case c == '\\':
			if first := escapedAt(data[i:]); utf16.IsSurrogate(first) {
				i += 6
				if utf16.DecodeRune(first, escapedAt(data[i:])) == utf8.RuneError {
					return errors.New("a string has half of a surrogate pair")
				}
			}
			i++
		case c == '"':
			inString = !inString
		case inString:
		case c == ']' || c == '}':
			depth--
		case c == '[' || c == '{':
			depth++
			if depth > depthMax {
				return errDepth
			}
		}
	}
	return nil
}

func escapedAt(data []byte) rune {
	if !bytes.HasPrefix(data, []byte(`\u`)) {
		return 0
	}
	code, _ := strconv.ParseUint(string(data[2:6]), 16, 16)
	return rune(code)
}

// HasOrdinaryNumbers reports whether JSON surely has no number beyond the range of a float64. The
// engine can then read it, because [Encode] has checked its depth and its strings.
func HasOrdinaryNumbers(data []byte) bool {
	if !mayHaveHugeNumber(data) {
		return true
	}
	digits, limit, inString := 0, digitsMax, false
	for i := 0; i < len(data) && digits <= limit; i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case inString || c == '+':
		case '0' <= c && c <= '9':
			digits++
		case c == 'e' || c == 'E':
			digits, limit = 0, exponentDigitsMax
		default:
			digits, limit = 0, digitsMax
		}
	}
	return digits <= limit
}

// mayHaveHugeNumber looks at eight bytes at a time for a digit before an e, and for a long row of
// digits. It includes strings, and takes each byte from 0x30 to 0x3f for a digit.
func mayHaveHugeNumber(data []byte) bool {
	const ones = 0x0101010101010101
	last, digits := len(data)-9, 0
	for i := 0; last >= 0 && digits <= digitsMax/2; i += 8 {
		part := data[min(i, last):][:9]
		// In these two words, a byte is zero for a digit, and for one that precedes an e or an E.
		digit := binary.LittleEndian.Uint64(part)&(0xf0*ones) ^ '0'*ones
		pair := digit | ((binary.LittleEndian.Uint64(part[1:]) | 0x20*ones) ^ 'e'*ones)
		if (pair-ones)&^pair&(0x80*ones) != 0 {
			return true
		}
		if digits += 8; digit != 0 {
			digits = 0
		}
		if i >= last {
			return false
		}
	}
	return true
}
