package host

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"testing"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// indenting is an application's codec that writes several lines.
type indenting struct{ values.Standard }

func (indenting) Marshal(value any) ([]byte, error) { return json.MarshalIndent(value, "", " ") }

func fieldsOf(t *testing.T, line []byte, err error) (fields map[string]json.RawMessage) {
	t.Helper()
	if err != nil || json.Unmarshal(line, &fields) != nil || bytes.ContainsRune(line, '\n') {
		t.Fatalf("%q is no line of JSON: %v", line, err)
	}
	return fields
}

func TestAFinishHasTheFieldsThatEncodingJSONWrites(t *testing.T) {
	messages := []*wire.FinishMessage{{Token: 1, Stopped: true}}
	for _, codec := range []values.Codec{nil, values.Standard{}, indenting{}} {
		for _, value := range []any{nil, 0, "<é\u2028\n\"}", []int{1, 2}, map[string]any{"value": nil}, json.RawMessage("[\n1, 2 ]")} {
			data, err := values.EncodeDynamic(codec, value, nil)
			if err != nil {
				t.Fatal(err)
			}
			messages = append(messages, &wire.FinishMessage{Token: 7, Value: data, Readable: true, Partial: true})
		}
	}
	for _, message := range messages {
		parts, err := lineOf(message)
		got := fieldsOf(t, slices.Concat(parts.start, parts.value, []byte(parts.end)), err)
		line, err := wire.Marshal(message)
		if want := fieldsOf(t, line, err); !reflect.DeepEqual(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
