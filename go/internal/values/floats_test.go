package values_test

import (
	"encoding/json"
	"reflect"
	"testing"

	"fusee.invalid/fusee/internal/values"
)

type patch struct {
	Fields map[string]any
	Tags   []string
	Lines  []*struct{ Amount any }
}

func TestAFaithfulCodecRestoresValuesAsEncodingJSONDoes(t *testing.T) {
	given := patch{Fields: map[string]any{"amount": 12.5, "all": []any{1, nil}}, Lines: []*struct{ Amount any }{{3}, nil}}
	data, err := values.Encode(values.Faithful{}, given, nil)
	var want patch
	if err != nil || json.Unmarshal(data, &want) != nil || want.Tags != nil {
		t.Fatalf("stored %s, %v", data, err)
	}
	if got, err := values.Decode[patch](values.Faithful{}, data); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, %v; want %#v", got, err, want)
	}
}

func TestANumberThatAFloatWouldRoundKeepsItsDigits(t *testing.T) {
	for text, want := range map[string]any{
		"19.90": 19.9, "1e21": 1e21, "-0.00000000000000000": 0.0, "9007199254740992": 9007199254740992.0,
		"9007199254740993": json.Number("9007199254740993"), "1e-999": json.Number("1e-999"),
		"0.1234567890123456789": json.Number("0.1234567890123456789"),
	} {
		if got, err := values.Decode[any](values.Faithful{}, []byte(text)); err != nil || got != want {
			t.Errorf("%s: got %#v, %v", text, got, err)
		}
	}
}
