package values_test

import (
	"encoding/json"
	"errors"
	"math"
	"math/big"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/values"
)

type Line struct {
	Cents int64
	Tags  []string
}

type node struct{ Next *node }

type Fee struct{ Cents int }

type date time.Time

type label struct{ text string }

func (l label) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]string{"text": l.text}) }

type oneWay int

func (oneWay) MarshalText() ([]byte, error) { return []byte("one"), nil }

type dollars int

func (d *dollars) UnmarshalJSON(data []byte) error {
	err := json.Unmarshal(data, (*int)(d))
	*d *= 100
	return err
}

func TestATimeDoesNotGetTheZoneOfTheMachine(t *testing.T) {
	now := time.Now().Truncate(time.Second)
	got, err := values.Decode[map[string][]struct{ At *struct{ time.Time } }](nil, []byte(now.Format(`{"a":[{"At":"2006-01-02T15:04:05-07:00"}]}`)))
	if err != nil || got["a"][0].At.Location() == time.Local || !got["a"][0].At.Equal(now) {
		t.Error(got, err)
	}
}

func TestValuesThatCannotBeStoredOrWouldLoseDataAreRefused(t *testing.T) {
	cycle := &node{}
	cycle.Next = cycle
	for want, value := range map[string]any{
		"unexported field": []*struct{ cents int }{{cents: 1}},
		"the interface":    []error{},
		"read back":        struct{ Err error }{&json.SyntaxError{}},
		"date.loc":         struct{ Due []date }{[]date{date(time.Now())}},
		"label marshals":   struct{ Label *label }{&label{"a"}},
		"errorString.s":    map[string]any{"error": errors.New("lost")},
		"no form":          struct{ Done chan int }{},
		"the keys":         map[float64]int{},
		"within a map":     map[string]big.Int{"a": {}},
		"Unmarshal method": oneWay(1),
		"UTF-8":            map[string]int{"\xff": 1},
		"surrogate":        json.RawMessage(`"\\\ud83d"`),
		"would round":      new(big.Float).SetPrec(200).SetRat(big.NewRat(1, 3)),
		"NaN":              math.NaN(),
		"cycle":            cycle,
		"60 levels":        json.RawMessage(strings.Repeat("[", 61) + strings.Repeat("]", 61)),
		"shares the key": struct {
			Line
			Fee
		}{},
		"only the embedded": struct {
			time.Time
			Cents int
		}{Cents: 1},
	} {
		if data, err := values.EncodeDynamic(nil, value, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %s and %v", want, data, err)
		}
	}
}

func TestFormsOfValues(t *testing.T) {
	shared := &Line{Cents: math.MaxInt64}
	for want, value := range map[string]any{
		`{"a":[{"Cents":9223372036854775807,"Tags":[]}]}`: map[string][]*Line{"a": {shared}},
		`{"Cents":9223372036854775807,"Tags":[]}`:         struct{ *Line }{shared},
		`[{},"<&>",19.90]`:      []any{map[string]any(nil), "<&>", json.Number("19.90")},
		`{"N":7}`:               struct{ N big.Int }{*big.NewInt(7)},
		`"\ud83d\ude00\\ud83d"`: json.RawMessage(`"\ud83d\ude00\\ud83d"`),
		`""`:                    []byte(nil),
		`null`:                  struct{}{},
	} {
		if data, err := values.EncodeDynamic(nil, value, nil); string(data) != want {
			t.Errorf("got %s and %v, want %s", data, err, want)
		}
	}
	if shared.Tags != nil {
		t.Error("the caller's value has changed")
	}
}

func TestAddedAndRemovedFieldsAreReadButRenamedOnesAreNot(t *testing.T) {
	for text, isRead := range map[string]bool{
		`[{"cents":5}]`:                   true,
		`[{"cents":5,"Tags":[],"Old":1}]`: true,
		`[{"Amount":5,"Tags":[]}]`:        false,
		`[{"Cents":5.5}]`:                 false,
	} {
		if lines, err := values.Decode[[]*Line](nil, []byte(text)); (err == nil) != isRead || isRead && lines[0].Cents != 5 {
			t.Errorf("%s: got %v and %v", text, lines, err)
		}
	}
}

func TestNumbersAreNeitherRoundedNorInvented(t *testing.T) {
	if got, err := values.Decode[any](nil, []byte("9007199254740993")); got != json.Number("9007199254740993") {
		t.Error(got, err)
	}
	if got, err := values.Decode[int](nil, nil); err == nil {
		t.Error(got)
	}
}

func TestTheRefusalsOfTheLastReleaseAreKnown(t *testing.T) {
	for want, err := range map[string]error{
		"within `any`":   values.FormerRefusal([]any{Line{}}, false),
		"what it writes": values.FormerRefusal([]dollars{990}, false),
		"the interface":  values.FormerRefusal(struct{ Err error }{}, true),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v", want, err)
		}
	}
	if err := errors.Join(values.FormerRefusal([]any{1}, true), values.FormerRefusal(struct{ Err error }{}, false)); err != nil {
		t.Error(err)
	}
}

func TestOnlyOrdinaryNumbersSkipTheCheckOfTheHost(t *testing.T) {
	for text, want := range map[string]bool{
		`[true,1234,1e+99,1e-400,"\"1e400"]`: true,
		`1e400`:                              false,
		`["\\",1E+400,1]`:                    false,
		strings.Repeat("9", 400):             false,
	} {
		if got := values.HasOrdinaryNumbers([]byte(text)); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

func TestAHugeNumberIsFoundAtEveryOffset(t *testing.T) {
	for _, number := range []string{"1e400", "9.5E+400", strings.Repeat("9", 101)} {
		for before := range 24 {
			for after := range 24 {
				text := strings.Repeat(" ", before) + number + strings.Repeat(" ", after)
				if values.HasOrdinaryNumbers([]byte(text)) {
					t.Fatalf("%q counts as ordinary", text)
				}
			}
		}
	}
}
