package values_test

// encoding/json also obeys the methods and the tags of encoding/json/v2.

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"reflect"
	"strings"
	"testing"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

type streamed struct{ cents int }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error { return jsonv2.MarshalEncode(e, s.cents) }

func (s *streamed) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	return jsonv2.UnmarshalDecode(d, &s.cents)
}

type doubled int

func (n *doubled) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	err := jsonv2.UnmarshalDecode(d, (*int)(n))
	*n *= 2
	return err
}

type appended struct{ Cents int }

func (appended) AppendText(text []byte) ([]byte, error) { return append(text, "some"...), nil }

func roundTrip[T any](t *testing.T, value T, want string) {
	t.Helper()
	data, err := values.Encode(nil, value, func(loss values.Loss) error { t.Error(loss.Text); return nil })
	if string(data) != want {
		t.Fatalf("got %s and %v, want %s", data, err, want)
	}
	if got, err := values.Decode[T](nil, data); err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("%s: got %v and %v", data, got, err)
	}
	if err := values.Fit(nil, reflect.TypeFor[T](), data, true); err != nil {
		t.Errorf("%s: %v", data, err)
	}
}

func TestATypeWithStreamingMethodsStoresItself(t *testing.T) {
	roundTrip(t, []streamed{{990}}, `[990]`)

	if got, err := values.Decode[[]doubled](nil, []byte(`[4]`)); err != nil || got[0] != 8 {
		t.Error(got, err)
	}
}

func TestATypeThatOnlyAppendsItsTextIsRefused(t *testing.T) {
	if data, err := values.Encode(nil, appended{1}, nil); err == nil || !strings.Contains(err.Error(), "read back") {
		t.Errorf("got %s and %v", data, err)
	}
}

func TestAFieldWithTheTagEmbedHasNoKeyOfItsOwn(t *testing.T) {
	type flat struct {
		Fee  Fee `json:",embed"`
		Note *string
	}
	type open[Rest any] struct {
		Note *string
		Rest Rest `json:",embed"`
	}

	roundTrip(t, flat{Fee: Fee{5}}, `{"Cents":5,"Note":null}`)
	roundTrip(t, open[map[string]int]{Rest: map[string]int{"a": 1}}, `{"Note":null,"a":1}`)
	roundTrip(t, open[map[string]int]{Rest: map[string]int{"Rest": 1}}, `{"Note":null,"Rest":1}`)
	roundTrip(t, open[json.RawMessage]{Rest: json.RawMessage(`{"a":1}`)}, `{"Note":null,"a":1}`)
}

type v2Codec struct{}

func (v2Codec) Marshal(value any) ([]byte, error)       { return jsonv2.Marshal(value) }
func (v2Codec) Unmarshal(data []byte, target any) error { return jsonv2.Unmarshal(data, target) }

func TestAMessageKeepsTheTextOfACustomCodecsValue(t *testing.T) {
	for _, text := range []string{"a\u2028", "\u2029", "<é>"} {
		data, err := values.Encode(v2Codec{}, text, nil)
		if sent, _ := wire.Marshal(data); err != nil || string(sent) != string(data) {
			t.Errorf("%q is sent as %q; %v", data, sent, err)
		}
	}
}
