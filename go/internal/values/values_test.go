package values_test

import (
	"encoding/json"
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
	got, err := values.Decode[map[string][]struct{ At *struct{ time.Time } }]([]byte(now.Format(`{"a":[{"At":"2006-01-02T15:04:05-07:00"}]}`)))
	if err != nil || got["a"][0].At.Location() == time.Local || !got["a"][0].At.Equal(now) {
		t.Error(got, err)
	}
}

func TestValuesThatWouldChangeAreRefused(t *testing.T) {
	cycle := &node{}
	cycle.Next = cycle
	for want, value := range map[string]any{
		"unexported field": []*struct{ cents int }{{cents: 1}},
		"the interface":    struct{ Err error }{},
		"within `any`":     map[string]any{"line": Line{}},
		"no form":          struct{ Done chan int }{},
		"the keys":         map[float64]int{},
		"within a map":     map[string]big.Int{"a": {}},
		"Unmarshal method": oneWay(1),
		"UTF-8":            map[string]int{"\xff": 1},
		"surrogate":        json.RawMessage(`"\\\ud83d"`),
		"what it writes":   []dollars{990},
		"would round":      big.NewFloat(1),
		"NaN":              math.NaN(),
		"cycle":            cycle,
		"60 levels":        json.RawMessage(strings.Repeat("[", 61) + strings.Repeat("]", 61)),
		"shares the key": struct {
			Line
			Cents int
		}{},
		"only the embedded": struct {
			time.Time
			Cents int
		}{Cents: 1},
	} {
		if data, err := values.EncodeDynamic(value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %s and %v", want, data, err)
		}
	}
}

func TestFormsOfValues(t *testing.T) {
	shared := &Line{Cents: math.MaxInt64}
	for want, value := range map[string]any{
		`{"a":[{"Cents":9223372036854775807,"Tags":[]}]}`: map[string][]*Line{"a": {shared}},
		`{"Cents":9223372036854775807,"Tags":[]}`:         struct{ *Line }{shared},
		`[{},"<&>",19.90]`:                                []any{map[string]any(nil), "<&>", json.Number("19.90")},
		`{"N":7}`:                                         struct{ N big.Int }{*big.NewInt(7)},
		`"\ud83d\ude00\\ud83d"`:                           json.RawMessage(`"\ud83d\ude00\\ud83d"`),
		`""`:                                              []byte(nil),
		`null`:                                            struct{}{},
	} {
		if data, err := values.EncodeDynamic(value); string(data) != want {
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
		if lines, err := values.Decode[[]*Line]([]byte(text)); (err == nil) != isRead || isRead && lines[0].Cents != 5 {
			t.Errorf("%s: got %v and %v", text, lines, err)
		}
	}
}

func TestNumbersAreNeitherRoundedNorInvented(t *testing.T) {
	if got, err := values.Decode[any]([]byte("9007199254740993")); got != json.Number("9007199254740993") {
		t.Error(got, err)
	}
	if got, err := values.Decode[int](nil); err == nil {
		t.Error(got)
	}
}
