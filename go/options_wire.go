package fusee

import (
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

// merged returns options in which each field has the last value that is not zero.
func merged[T any](options []T) (result T) {
	switch len(options) {
	case 0:
		return result
	case 1:
		return options[0]
	}
	into := reflect.New(reflect.TypeFor[T]()).Elem()
	for _, one := range options {
		for i := range into.NumField() {
			if field := reflect.ValueOf(one).Field(i); !field.IsZero() {
				if earlier, _ := into.Field(i).Interface().(*Retry); earlier != nil {
					both := merged([]Retry{*earlier, *field.Interface().(*Retry)})
					field = reflect.ValueOf(&both)
				}
				into.Field(i).Set(field)
			}
		}
	}
	return into.Interface().(T)
}

// toWire copies public options to the generated type that target points to. It matches the fields
// of structs by name, and a test checks that none is forgotten.
func toWire(target, options any) error {
	if err := assign(reflect.ValueOf(target).Elem(), reflect.ValueOf(options)); err != nil {
		return errorf(errInvalid, "the option %v", err)
	}
	return nil
}

func assign(to, from reflect.Value) error {
	set := func(value any, err error) error {
		to.Set(reflect.ValueOf(value).Convert(to.Type()))
		return err
	}
	switch value := from.Interface().(type) {
	case time.Duration:
		if value == Forever && to.Kind() == reflect.Interface { // A retention, which has null for this.
			return set((*int)(nil), nil)
		}
		if value > 0 && value < time.Microsecond {
			return fmt.Errorf("is %v; give it a unit, as in 30*time.Second", value)
		}
		return set(wire.Duration(value), nil)
	case time.Time:
		return set(value, nil)
	case *Retry:
		return set(value.onWire())
	case []Calendar:
		var calendars []wire.Calendar
		err := assignParts(reflect.ValueOf(&calendars).Elem(), from)
		return set(calendars, err)
	case Search:
		if to.Type().Elem().Kind() == reflect.Interface {
			return set(value.tagged(), nil)
		}
		return set(encodeMap(value.tagged()))
	case map[string]any:
		return set(encodeMap(value))
	}
	return assignParts(to, from)
}

func assignParts(to, from reflect.Value) error {
	switch from.Kind() {
	case reflect.Pointer:
		to.Set(reflect.New(to.Type().Elem()))
		return assign(to.Elem(), from.Elem())
	case reflect.Slice:
		to.Set(reflect.MakeSlice(to.Type(), from.Len(), from.Len()))
		for i := range from.Len() {
			if err := assign(to.Index(i), from.Index(i)); err != nil {
				return err
			}
		}
	case reflect.Struct:
		for i := range from.NumField() {
			if from.Field(i).IsZero() {
				continue
			}
			name := from.Type().Field(i).Name
			// The time until a deadline may be negative, and then counts as zero.
			if d, _ := from.Field(i).Interface().(time.Duration); d < 0 && name != "Delay" && name != "Timeout" {
				return fmt.Errorf("%s is %v, but must not be negative", name, d)
			}
			if field := to.FieldByName(name); field.IsValid() {
				if err := assign(field, from.Field(i)); err != nil {
					return fmt.Errorf("%s %w", name, err)
				}
			}
		}
	default:
		to.Set(from.Convert(to.Type()))
	}
	return nil
}

func (r *Retry) onWire() (*wire.RetryFields, error) {
	fields := &wire.RetryFields{}
	err := assignParts(reflect.ValueOf(fields).Elem(), reflect.ValueOf(*r))
	if r.Attempts == Unlimited {
		fields.Attempts = (*int)(nil)
	}
	if r.Jitter == NoJitter {
		fields.Jitter = 0
	}
	return fields, err
}

// tagged returns the attributes with each time in the form that tells it from a text.
func (s Search) tagged() map[string]any {
	result := make(map[string]any, len(s))
	for name, value := range s {
		if at, ok := value.(time.Time); ok {
			value = wire.TimeValue{Time: at}
		}
		result[name] = value
	}
	return result
}

func encodeSettings(settings map[string]any) (_ map[string]json.RawMessage, err error) {
	result := make(map[string]json.RawMessage, len(settings))
	for name, value := range settings {
		switch given := value.(type) {
		case time.Duration: // The host would read its nanoseconds as seconds.
			value = given.Seconds()
		case map[string]any:
			value, err = encodeSettings(given)
		}
		if err == nil {
			result[name], err = wire.Marshal(value)
		}
		if err != nil {
			return nil, fmt.Errorf("the setting %s: %w", name, err)
		}
	}
	return result, nil
}
