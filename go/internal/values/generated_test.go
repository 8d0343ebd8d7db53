package values_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand"
	"net/netip"
	"net/url"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

// A response has what API clients and ORMs put beside their data.
type response struct {
	sync.Mutex
	Line
	Cents    string // It shadows that of Line.
	Err      error
	Hook     *struct{ Call func() }
	Metadata struct{ items map[any]any }
	cache    int
}

type blank string

func (b blank) MarshalJSON() ([]byte, error) {
	if b == "" {
		return []byte("null"), nil
	}
	return json.Marshal(string(b))
}

// delegate is an application's codec that leaves everything to the standard one.
type delegate struct{ values.Standard }

type generator struct{ *rand.Rand }

func (g generator) text() string {
	return []string{"", "null", "$fusee", "<é😀\u2028\x00", `"[\ud800`}[g.Intn(5)]
}

func (g generator) leaves() []any {
	r := &response{Cents: g.text(), cache: 1}
	r.Metadata.items = map[any]any{1: 2}
	return []any{
		g.Intn(2) == 0, int8(g.Int()), -g.Int63(), g.Uint64(), g.Float32(), g.NormFloat64() * 1e20, g.text(), []byte(g.text()),
		time.Unix(0, g.Int63()).UTC(), time.Duration(g.Int63()), new(big.Int).Lsh(big.NewInt(g.Int63()), 70), big.NewFloat(1.5),
		json.Number("19.90"), json.RawMessage(`[{"a":null}]`), netip.IPv6Loopback(), url.URL{Path: g.text()},
		sql.NullString{String: g.text()}, dollars(g.Intn(9)), tagged{}, optional{}, blank(g.text()), r,
	}
}

// values returns a function that gives values of one random type.
func (g generator) values(depth int) func() reflect.Value {
	if depth == 0 {
		i := g.Intn(len(g.leaves()))
		return func() reflect.Value { return reflect.ValueOf(g.leaves()[i]) }
	}
	part, other := g.values(depth-1), g.values(g.Intn(depth))
	item, tag := part().Type(), []reflect.StructTag{``, `json:"a,omitempty"`, `json:",omitzero"`, `json:"B"`}[g.Intn(4)]
	t := []reflect.Type{
		reflect.PointerTo(item), reflect.SliceOf(item), reflect.ArrayOf(1, item), reflect.TypeFor[any](),
		reflect.MapOf(reflect.TypeFor[string](), item),
		reflect.StructOf([]reflect.StructField{{Name: "A", Type: item, Tag: tag}, {Name: "B", Type: other().Type()}}),
	}[g.Intn(6)]
	return func() reflect.Value {
		v := reflect.New(t).Elem()
		switch kind := t.Kind(); {
		case g.Intn(6) == 0:
		case kind == reflect.Pointer:
			v.Set(reflect.New(item))
			v.Elem().Set(part())
		case kind == reflect.Slice:
			v.Set(reflect.Append(v, part(), part()).Slice(0, g.Intn(3)))
		case kind == reflect.Array:
			v.Index(0).Set(part())
		case kind == reflect.Interface:
			v.Set(reflect.ValueOf([]any{part().Interface(), oneWay(1), label{"a"}}))
		case kind == reflect.Map:
			v.Set(reflect.MakeMap(t))
			v.SetMapIndex(reflect.ValueOf(g.text()), part())
		default:
			v.Field(0).Set(part())
			v.Field(1).Set(other())
		}
		return v
	}
}

func compareWithJSON(v reflect.Value, codec values.Codec) error {
	text, err := wire.Marshal(v.Interface())
	if err != nil {
		return err
	}
	got, want, decoder := reflect.New(v.Type()).Interface(), reflect.New(v.Type()).Interface(), json.NewDecoder(strings.NewReader(string(text)))
	decoder.UseNumber()
	if err := decoder.Decode(want); err != nil {
		return err
	}
	data, err := values.EncodeDynamic(codec, v.Interface(), nil)
	if err == nil {
		err = values.Standard{}.Unmarshal(data, got)
	}
	mayBeFilled := codec == nil && strings.Contains(string(text), "null")
	if err == nil && !mayBeFilled && (string(data) != string(text) || !reflect.DeepEqual(got, want)) {
		return fmt.Errorf("got %s, want %s", data, text)
	}
	return err
}

func TestGeneratedValuesComeBackAsFromEncodingJSON(t *testing.T) {
	for seed := range int64(1000) {
		v := generator{rand.New(rand.NewSource(seed))}.values(int(seed % 5))()
		for _, codec := range []values.Codec{nil, values.Standard{}, delegate{}} {
			if err := compareWithJSON(v, codec); err != nil {
				t.Fatalf("seed %d, codec %T, type %v: %v", seed, codec, v.Type(), err)
			}
		}
	}
}

type binary struct{ values.Standard }

func (binary) Marshal(any) ([]byte, error) { return []byte{8, 7}, nil }

func TestACodecMustWriteJSONThatItReads(t *testing.T) {
	for want, codec := range map[string]values.Codec{"must write JSON": binary{}, "read back": delegate{}} {
		if _, err := values.Encode(codec, oneWay(1), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", want, err)
		}
	}
}
