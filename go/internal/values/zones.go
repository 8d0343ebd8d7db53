package values

// This file keeps the locations of times, which RFC 3339 lacks. The host takes and gives this tag in
// place of a time's text, and shows other readers the text alone:
//
//	{"$zone":["2027-03-27T09:00:00+01:00",{"zone":"Europe/Berlin"}]}

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"time"
)

var (
	zoneMark = []byte(`$zone":["`)
	zoneTag  = regexp.MustCompile(`\{"\$zone":\[("\d{4}-\d\d-\d\dT[^"\\]+"),(\{[^{}]*\})\]\}`)
)

// WithoutZones returns a codec for a value whose way to its reader keeps only the offsets of times.
func WithoutZones(c Codec) Codec {
	if faithful, ok := c.(Faithful); ok {
		faithful.lacksZones = true
		return faithful
	}
	return c
}

// withoutZoneTags returns JSON that has the text of each tagged time, and reports whether it had a tag.
func withoutZoneTags(data []byte) ([]byte, bool) {
	if !bytes.Contains(data, zoneMark) {
		return data, false
	}
	return zoneTag.ReplaceAll(data, []byte("$1")), true
}

// withZoneTags returns the JSON of an addressable value with a tag for each time that needs one.
func withZoneTags(c Codec, v reflect.Value, data []byte, report Report) (json.RawMessage, error) {
	faithful, ok := c.(Faithful)
	if !ok {
		return data, nil
	}
	var losses []Loss
	lose := func(z zone, loss Loss) {
		if z.hasRules && !slices.Contains(losses, loss) {
			losses = append(losses, loss)
		}
	}
	tags := map[span][]byte{}
	walk := timeWalk{
		onKey: func(at time.Time) {
			z := zoneOf(at)
			lose(z, Loss{IsType: z.Local, Text: "a time that is a map's key keeps its offset, but not its Location;" +
				" use a text or a time in UTC as the key"})
		},
		onTime: func(at time.Time, place span) (time.Time, bool) {
			z, text := zoneOf(at), data[place.start:place.end]
			switch {
			case z == zone{} || !isTextOf(text, at):
			case z.hasRules && z.Zone == "" && z.Local:
				lose(z, Loss{IsType: true, Text: "a time in time.Local keeps only its offset, because this machine does not" +
					" name its zone; set the variable TZ, or convert the time with In or UTC"})
			case z.hasRules && z.Zone == "":
				lose(z, Loss{Text: "a time keeps only its offset, because time.LoadLocation does not know its Location;" +
					" convert it with In or UTC"})
			case faithful.lacksZones:
				lose(z, Loss{IsType: true, Text: "a time keeps its offset, but not its Location, in the input of a remote step" +
					" or a schedule, and in a call over HTTP; pass the Location's name beside it, or convert it with UTC"})
			default:
				if _, offset := at.Zone(); offset%60 != 0 { // RFC 3339 would cut the offset, and so move the instant.
					text, _ = at.UTC().MarshalJSON()
				}
				details, _ := json.Marshal(z)
				if text != nil {
					tags[place] = fmt.Appendf(nil, `{"$zone":[%s,%s]}`, text, details)
				}
			}
			return at, false
		},
	}
	walk.visit(v, outline(data), 0)
	var refusal error
	for i := 0; report != nil && i < len(losses); i++ {
		refusal = cmp.Or(refusal, report(losses[i]))
	}
	return replaced(data, tags), refusal
}

// isTextOf reports whether JSON is a time in RFC 3339, and not a date or a number that a type has made of it.
func isTextOf(text []byte, at time.Time) bool {
	var written time.Time
	if text[0] != '"' || written.UnmarshalJSON(text) != nil {
		return false
	}
	_, offset := at.Zone()
	_, writtenOffset := written.Zone()
	return writtenOffset == offset/60*60 && at.Sub(written).Abs() < time.Minute
}

// restoreZones gives each time in a decoded value the location that its tag names.
func restoreZones(v reflect.Value, tagged []byte) (err error) {
	walk := timeWalk{onTime: func(at time.Time, place span) (time.Time, bool) {
		var z zone
		var written time.Time
		parts := zoneTag.FindSubmatch(tagged[place.start:place.end])
		if parts == nil || written.UnmarshalJSON(parts[1]) != nil || !written.Equal(at) || json.Unmarshal(parts[2], &z) != nil {
			return at, false
		}
		location, unknown := z.location(at)
		if unknown != nil {
			err = unknown
			return at, false
		}
		return at.In(location), true
	}}
	walk.visit(v, outline(tagged), 0)
	return err
}

// fixZones replaces the zone time.Local, which a decoded time gets if its offset happens to match.
// Calendar arithmetic would otherwise differ between machines.
func fixZones(v reflect.Value) {
	switch kind := v.Kind(); {
	case !v.IsValid():
	case kind == reflect.Struct && v.CanConvert(timeType):
		if at := v.Convert(timeType).Interface().(time.Time); at.Location() == time.Local {
			_, offset := at.Zone()
			v.Set(reflect.ValueOf(at.In(time.FixedZone("", offset))).Convert(v.Type()))
		}
	case shapeOf(v.Type()).isOpaque: // It may wrap a time. Its pointers may have cycles.
		for i := 0; kind == reflect.Struct && i < v.NumField(); i++ {
			if f := v.Field(i); f.CanSet() && f.Kind() == reflect.Struct && shapeOf(f.Type()).isOpaque {
				fixZones(f)
			}
		}
	case kind == reflect.Pointer:
		fixZones(v.Elem())
	case kind == reflect.Slice || kind == reflect.Array:
		for i := 0; i < v.Len() && hasParts(v); i++ {
			fixZones(v.Index(i))
		}
	case kind == reflect.Map && hasParts(v):
		for key, item := range v.Seq2() {
			item = copyOf(item)
			fixZones(item)
			v.SetMapIndex(key, item)
		}
	case kind == reflect.Struct:
		for _, f := range shapeOf(v.Type()).fields {
			part, _ := v.FieldByIndexErr(f.Index) // It is not valid behind a nil pointer.
			fixZones(part)
		}
	}
}
