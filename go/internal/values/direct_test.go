package values_test

// These tests compare the direct reader with the general path, which Standard.Unmarshal takes.
// To fuzz: go test ./internal/values -run '^$' -fuzz FuzzTheDirectReader

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"fmt"
	"math/big"
	"math/rand"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/values"
)

type (
	word    string
	trees   []trees
	Stamped struct {
		At time.Time `json:"at"`
	}
	counted struct{ N uint8 }
	// A scribbler keeps its argument and overwrites it, as a careless method may.
	scribbler struct{ Kept []byte }
	timeRef   *time.Time
	// A shouted is a string that changes when it is read, also as a key.
	shouted string
)

func (s *scribbler) UnmarshalJSON(data []byte) error {
	s.Kept = bytes.Clone(data)
	clear(data[1:max(1, len(data)-1)])
	return nil
}

func (s *shouted) UnmarshalText(text []byte) error {
	*s = shouted(bytes.ToUpper(text))
	return nil
}

// A sample has every kind of part that the direct reader takes.
type sample struct {
	Stamped
	counted
	A word
	B int8    `json:"b,omitempty"`
	C *sample `json:"c"`
	D []sample
	E float32
	F map[word]uint
	G map[string]*Stamped
	H **bool
	I any
	J []byte
	K []*uint16
	L json.Number
	M json.RawMessage
	O optional
	P map[string]any
	Q *big.Int
	R netip.Addr
	S sql.NullString
	T struct{}
	U shouted
	V float64 `json:"$v.x"`
	W int64   `json:"-"`
	X foreignInvoices
	Y map[string][]int
}

func typeOfField(t reflect.Type, tag reflect.StructTag) reflect.Type {
	return reflect.StructOf([]reflect.StructField{{Name: "A", Type: t, Tag: tag}, {Name: "B", Type: reflect.TypeFor[*int]()}})
}

var directTypes = []reflect.Type{
	reflect.TypeFor[sample](), reflect.TypeFor[*sample](), reflect.TypeFor[[]sample](), reflect.TypeFor[trees](),
	reflect.TypeFor[int](), reflect.TypeFor[uint64](), reflect.TypeFor[float64](), reflect.TypeFor[string](),
	reflect.TypeFor[bool](), reflect.TypeFor[[]byte](), reflect.TypeFor[json.Number](), reflect.TypeFor[[]time.Time](),
	reflect.TypeFor[map[string]string](), reflect.TypeFor[[]scribbler](), reflect.TypeFor[*any](),
}

// encoding/json has a special rule for each of these types.
var generalTypes = []reflect.Type{
	reflect.TypeFor[[2]int](), reflect.TypeFor[map[int]int](), reflect.TypeFor[map[shouted]int](),
	reflect.TypeFor[struct{ *Stamped }](), reflect.TypeFor[response](), reflect.TypeFor[[]tagged](),
	typeOfField(reflect.TypeFor[int](), `json:",string"`), typeOfField(reflect.TypeFor[int](), `json:"a'b"`),
	typeOfField(reflect.TypeFor[struct{ time.Time }](), ""), typeOfField(reflect.TypeFor[timeRef](), ""),
}

const fullSample = `{"at":"2026-06-02T14:00:00+00:00","N":255,"A":"é\n\ud83d\ude00","b":-128,"c":{"A":"a,}","c":null},` +
	`"D":[{},{"D":[]},{"D":null}],"E":1.5e-3,"F":{"a":1,"\u0062":2},"G":{"a":null,"b":{"at":"2026-06-02T14:00:00Z"}},` +
	`"H":true,"I":[1.10,{"a":null}],"J":"YQ==","K":[1,null],"L":19.90,"M":{"a": "]"},"O":null,"P":{"a":1e400},` +
	`"Q":123456789012345678901234567890,"R":"::1","S":{"String":"","Valid":false},"T":{},"U":"a","$v.x":-0,` +
	`"X":{"List":[{"cents":1}]},"Y":{"a":[1,2],"b":[3]}}`

var seedTexts = []string{
	fullSample, "[" + fullSample + "]", ``, `null`, ` null`, `null `, `true`, `0`, `-0`, `01`, `+1`, `1.`, `.5`, `1e`, `300`,
	`1.5`, `1e50`, `1e400`, `NaN`, `0x10`, `1_0`, `18446744073709551615`, `""`, `"7"`, `"\"\\"`, `"\ud800"`, `"\x"`,
	"\"\xff\"", "\"\t\"", `"YQ=="`, `"2026-06-02T14:00:00+00:00"`, `["2026-06-02T14:00:00+00:00"]`, `[]`, `[ ]`, `[1,]`,
	`[1,null]`, `[[],[[]],null]`, `["abc"]`, `1 2`, `{}`, `{"a":"1","a":"2"}`, `{"a":null}`, `{"1":1}`, `{"A":"a",}`,
	`{"A":1,"B":null}`, `{"A":"1"}`, `{"a'b":1}`, `{"A":"2026-06-02T14:00:00Z"}`, `{"b":1,"A":"a"}`, `{"W":1}`,
	`{"renamed":1}`, `{"c":{"A":"a"},"c":{"b":1}}`, `{"at":null}`, `{"at": null}`, `{"I":1 2}`,
}

// comparePaths reports whether the direct reader has accepted the text, and how it differs from the general path.
func comparePaths(t reflect.Type, data []byte) (isAccepted bool, _ error) {
	direct, general, given := reflect.New(t), reflect.New(t), bytes.Clone(data)
	isAccepted = values.ReadDirectly(given, direct.Interface())
	if !bytes.Equal(given, data) {
		return isAccepted, fmt.Errorf("the text has become %q", given)
	}
	clear(given) // The value must not refer to the text.
	if !isAccepted {
		if !direct.Elem().IsZero() {
			return false, fmt.Errorf("a declined text has left %+v", direct.Elem())
		}
		return false, nil
	}
	if err := (values.Standard{}).Unmarshal(bytes.Clone(data), general.Interface()); err != nil {
		return true, fmt.Errorf("only the general path refuses it: %w", err)
	}
	got, _ := json.Marshal(direct.Interface()) // DeepEqual takes -0 for 0.
	want, _ := json.Marshal(general.Interface())
	if !reflect.DeepEqual(direct.Interface(), general.Interface()) || !bytes.Equal(got, want) {
		return true, fmt.Errorf("got %s, want %s", got, want)
	}
	return true, nil
}

func mustAgree(t *testing.T, data []byte, types ...reflect.Type) (accepted int) {
	t.Helper()
	for _, one := range types {
		isAccepted, err := comparePaths(one, data)
		if err != nil {
			t.Fatalf("%q as %v: %v", data, one, err)
		}
		if isAccepted {
			accepted++
		}
	}
	return accepted
}

func FuzzTheDirectReader(f *testing.F) {
	for _, text := range seedTexts {
		f.Add([]byte(text))
	}
	types := slices.Concat(directTypes, generalTypes)
	f.Fuzz(func(t *testing.T, data []byte) { mustAgree(t, data, types...) })
}

var token = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[\w.+-]+|.`)

// mutate replaces, repeats or removes one token.
func (g generator) mutate(data []byte) []byte {
	tokens := token.FindAll(data, -1)
	at := g.Intn(len(tokens))
	tokens[at] = [][]byte{
		[]byte(seedTexts[g.Intn(len(seedTexts))]), []byte("null"), tokens[g.Intn(len(tokens))],
		bytes.Repeat(tokens[at], 2), append([]byte(" "), tokens[at]...), nil,
	}[g.Intn(6)]
	return bytes.Join(tokens, nil)
}

func TestTheDirectReaderAgreesOnMutatedTexts(t *testing.T) {
	g, accepted := generator{rand.New(rand.NewSource(1))}, 0
	for range 5000 {
		accepted += mustAgree(t, g.mutate([]byte(fullSample)), reflect.TypeFor[sample]())
	}
	if accepted < 200 {
		t.Errorf("the direct reader has accepted only %d texts", accepted)
	}
}

func TestTheDirectReaderAgreesOnGeneratedTypes(t *testing.T) {
	accepted := 0
	for seed := range int64(1000) {
		g := generator{rand.New(rand.NewSource(seed))}
		v := g.values(int(seed % 5))()
		data, err := values.EncodeDynamic(values.Standard{}, v.Interface(), nil)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		accepted += mustAgree(t, data, v.Type())
		for range 10 {
			mustAgree(t, g.mutate(data), v.Type())
		}
	}
	if accepted < 300 {
		t.Errorf("the direct reader has accepted only %d values", accepted)
	}
}

func TestTheDirectReaderTakesEveryKindOfPart(t *testing.T) {
	if mustAgree(t, []byte(fullSample), reflect.TypeFor[sample]()) == 0 {
		t.Error("it has declined the sample")
	}
}

func TestTheGeneralPathDecidesOnDeepTexts(t *testing.T) {
	const levels = 10_001 // encoding/json reads one less.
	refuses[trees](t, strings.Repeat("[", levels)+strings.Repeat("]", levels), "exceeded max depth")
}

func TestANullCostsNoAllocation(t *testing.T) {
	allocations := func(text string) float64 {
		data := []byte(text)
		return testing.AllocsPerRun(10, func() { _, _ = values.Decode[sample](nil, data) })
	}
	if with, without := allocations(`{"A":"text","c":null}`), allocations(`{"A":"text"}`); with > without {
		t.Errorf("%v allocations with a null, and %v without", with, without)
	}
}
