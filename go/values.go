package fusee

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strings"
	"time"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// None is the input or the result of something that has none.
type None = struct{}

// A Codec converts inputs, results, messages, heartbeat details and the items of streams to JSON and
// back. It must be safe for concurrent use, write equal values equally, and read all that open runs
// have stored. The module fusee.invalid/fusee/fuseeproto has one for Protobuf messages.
//
// With a codec other than [StandardCodec], the SDK cannot check types in advance, so it reads each
// value back before it stores it.
type Codec interface {
	// Marshal returns the JSON of a whole value.
	Marshal(value any) ([]byte, error)
	// Unmarshal reads JSON into target, which points to a zero value of the declared type.
	Unmarshal(data []byte, target any) error
}

// StandardCodec returns the codec that writes values as encoding/json does. Your own codec can
// pass it the types that need nothing special.
func StandardCodec() Codec { return values.Standard{} }

// faithful returns the form of a configured codec that all but the runs below format level 9 use.
func faithful(codec Codec) Codec { return values.Faithful{Codec: codec} }

// Forever is the timeout of a wait that has none, and the retention of runs that are never deleted.
const Forever time.Duration = math.MaxInt64

// A Duration is a [time.Duration] for values that other languages read. Its JSON is a text of
// ISO 8601, such as "PT90S", and not a number of nanoseconds.
type Duration time.Duration

// String returns the text of the [time.Duration].
func (d Duration) String() string { return time.Duration(d).String() }

// MarshalText implements [encoding.TextMarshaler].
func (d Duration) MarshalText() ([]byte, error) {
	sign, size := "", uint64(d)
	if d < 0 {
		sign, size = "-", -size
	}
	fraction := strings.TrimRight(fmt.Sprintf(".%09d", size%1e9), ".0")
	return fmt.Appendf(nil, "%sPT%d%sS", sign, size/1e9, fraction), nil
}

var isoDuration = regexp.MustCompile(`^([-+]?)P([\d.]+D)?(?:T((?:[\d.]+[HMS])+))?$`)

// UnmarshalText reads days, hours, minutes and seconds.
func (d *Duration) UnmarshalText(text []byte) error {
	if parts := isoDuration.FindStringSubmatch(string(text)); parts != nil {
		days := strings.Repeat(strings.Replace(parts[2], "D", "h", 1), 24)
		if parsed, err := time.ParseDuration(parts[1] + days + strings.ToLower(parts[3])); err == nil {
			*d = Duration(parsed)
			return nil
		}
	}
	return fmt.Errorf("%q is no duration of ISO 8601 below 292 years, such as PT90S", text)
}

func checkTypes[I, O any](codec Codec) error {
	return values.Check(codec, reflect.TypeFor[I](), reflect.TypeFor[O]())
}

// checkStepTypes is like checkTypes, but the input may be an error.
func checkStepTypes[I, O any](codec Codec) error {
	if reflect.TypeFor[I]() == reflect.TypeFor[error]() {
		return checkTypes[None, O](codec)
	}
	return checkTypes[I, O](codec)
}

// encoded gives the error of a function of package values its kind.
func encoded(data json.RawMessage, err error) (json.RawMessage, error) {
	if err != nil {
		return nil, errorf(ErrEncode, "cannot store the value: %v", err)
	}
	return data, nil
}

// encodeCall encodes what workflow code passes to a step, a child or a signal. If a run of format
// level 6 has been refused that value, a replay refuses it again, and a patch marks where that ends.
func encodeCall[T any](x *execution, codec Codec, value T, isSignal bool) (json.RawMessage, error) {
	if !isSignal && reflect.TypeFor[T]() == reflect.TypeFor[None]() {
		return nil, nil
	}
	data, err := values.Encode(codec, value, x.reportLoss)
	if err == nil && !x.acceptsEdits {
		if refusal := values.FormerRefusal(value, isSignal); refusal != nil && !x.ctx.Patched("fusee-values") {
			err = refusal
		}
	}
	return encoded(data, err)
}

// encodeStepInput is like encodeCall, but takes errors. An older run may have caught their refusal.
func encodeStepInput[T any](x *execution, codec Codec, value T) (json.RawMessage, error) {
	if !x.passesErrors || !values.HasErrors[T](codec) {
		return encodeCall(x, codec, value, false)
	}
	record := failureOf
	if !x.keepsNetAnswers {
		record = failureWithoutNetAnswers
	}
	return encoded(values.EncodeWithErrors(codec, value, x.reportLoss, record))
}

func decode[T any](codec Codec, data json.RawMessage) (T, error) {
	return decoded(values.Decode[T](codec, data))
}

func decodeStepInput[T any](codec Codec, data json.RawMessage) (T, error) {
	return decoded(values.DecodeStepInput[T](codec, data, restorePassed))
}

// restorePassed returns the copy of an error in a step's input.
func restorePassed(failure *wire.Error) error { return errorOf(failure, nil) }

// decoded gives the error of a function of package values its kind.
func decoded[T any](value T, err error) (T, error) {
	if err != nil {
		var zero T
		return zero, errorf(ErrDecode, "cannot read the value as the type %v: %v", reflect.TypeFor[T](), err)
	}
	return value, nil
}

func encodeMap(items map[string]any) (_ map[string]json.RawMessage, err error) {
	result := make(map[string]json.RawMessage, len(items))
	for key, item := range items {
		if result[key], err = values.EncodeDynamic(nil, item, nil); err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
	}
	return result, nil
}
