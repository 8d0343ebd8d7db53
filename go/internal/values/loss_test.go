package values_test

import (
	"encoding/json"
	"errors"
	"math/big"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/values"
)

type (
	price struct {
		Currency string
		cents    int
	}
	refund   struct{ Cents int }
	currency string
	event    struct{ Payload any }
	audit    struct{ ID, By string }
	entry    struct {
		audit
		ID string
	}
	withState struct {
		Name   string
		Secret string `json:"-"`
		memo   string `json:"-"`
		mu     sync.Mutex
		once   *sync.Once
		done   chan struct{}
		meta   struct{ values map[any]any }
		seen   map[string]bool
		format func() string
	}
	// parsed derives its unexported field, as generated clients do with their raw JSON.
	parsed struct {
		Price price
		raw   string
	}
	rounded struct {
		Euros int
		cents int
	}
	// cartEdges has the shape that Ent generates for the relations of an entity.
	cartEdges struct {
		Prices      []*price
		loadedTypes [1]bool
	}
	chain struct {
		Next  *chain
		depth int
	}
)

func (p *parsed) UnmarshalJSON(data []byte) error {
	return json.Unmarshal(data, &struct{ Price *price }{&p.Price})
}

func (r rounded) MarshalJSON() ([]byte, error) { return json.Marshal(map[string]int{"Euros": r.Euros}) }

// lossesOf returns the texts that Encode reports for a value.
func lossesOf[T any](t *testing.T, codec values.Codec, value T) string {
	t.Helper()
	var texts []string
	if _, err := values.Encode(codec, value, func(loss values.Loss) error {
		texts = append(texts, loss.Text)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	return strings.Join(texts, "\n")
}

// passingCodec is a custom codec that leaves every value to the standard one.
type passingCodec struct{ values.Standard }

// textCodec writes a price as its currency, on purpose.
type textCodec struct{ values.Standard }

func (c textCodec) Marshal(value any) ([]byte, error) {
	if p, ok := value.(price); ok {
		value = p.Currency
	}
	return c.Standard.Marshal(value)
}

func (c textCodec) Unmarshal(data []byte, target any) error {
	return c.Standard.Unmarshal(data, &target.(*price).Currency)
}

var eachCodec = []values.Codec{nil, values.Standard{}, passingCodec{}}

func TestALossNamesItsFieldOrTypeAndNoData(t *testing.T) {
	lossy := price{"classified", 990}
	for _, codec := range eachCodec {
		for _, c := range []struct{ got, want string }{
			{lossesOf(t, codec, lossy), "field values_test.price.cents, which is unexported; export it"},
			{lossesOf(t, codec, &lossy), "price.cents"},
			{lossesOf(t, codec, []price{{}, lossy, lossy}), "price.cents"},
			{lossesOf(t, codec, map[string][1]*price{"classified": {&lossy}}), "price.cents"},
			{lossesOf(t, codec, struct{ price }{lossy}), "price.cents"},
			{lossesOf(t, codec, parsed{Price: lossy, raw: "{}"}), "price.cents"},
			{lossesOf(t, codec, cartEdges{[]*price{&lossy}, [1]bool{true}}), "price.cents"},
			{lossesOf(t, codec, chain{Next: &chain{depth: 1}}), "chain.depth"},
			{lossesOf(t, codec, &withState{format: func() string { return "" }}), "withState.format"},
			{lossesOf(t, codec, entry{audit: audit{ID: "classified"}}), `entry.ID, of an embedded struct, because another field has its key "ID"`},
			{lossesOf(t, codec, event{refund{5}}), "values_test.refund within the `any` of values_test.event.Payload"},
			{lossesOf(t, codec, event{[]*refund{{5}}}), "values_test.refund"},
			{lossesOf(t, codec, event{time.Second}), "time.Duration"},
			{lossesOf[any](t, codec, currency("classified")), "values_test.currency within `any`"},
			{lossesOf(t, codec, map[string]any{"classified": refund{}}), "values_test.refund"},
		} {
			if !strings.Contains(c.got, c.want) || strings.Contains(c.got, "\n") || strings.Contains(c.got, "classified") {
				t.Errorf("%T: got %q, want one line with %q", codec, c.got, c.want)
			}
		}
	}
}

func TestEachVariantOfOneValueIsReported(t *testing.T) {
	got := lossesOf(t, nil, []any{refund{1}, "plain", price{"EUR", 1}, refund{2}})

	if lines := strings.Split(got, "\n"); len(lines) != 3 || !strings.Contains(lines[0], "price.cents") ||
		!strings.Contains(lines[1], "a values_test.price") || !strings.Contains(lines[2], "a values_test.refund") {
		t.Errorf("got %q", lines)
	}
}

func TestWhatIsNoLoss(t *testing.T) {
	state := &withState{Name: "a", Secret: "b", memo: "c", once: new(sync.Once), done: make(chan struct{}), seen: map[string]bool{}}
	state.meta.values = map[any]any{"request": 1}
	state.mu.Lock()
	defer state.mu.Unlock()
	row := map[string]any{
		"id": [16]byte{1}, "count": int64(1), "tags": []string{"a"}, "at": time.Now(), "total": big.NewInt(1), "note": nil,
		"term": time.Hour, "link": url.URL{Host: "a"}, "extra": map[string]any{"n": json.Number("1"), "raw": json.RawMessage("1")},
	}
	for _, codec := range eachCodec {
		for i, got := range []string{
			lossesOf(t, codec, price{Currency: "EUR"}),
			lossesOf(t, codec, state),
			lossesOf(t, codec, entry{audit{By: "ann"}, "outer"}),
			lossesOf(t, codec, parsed{raw: "{}"}),
			lossesOf(t, codec, rounded{9, 90}),
			lossesOf(t, codec, event{rounded{9, 90}}),
			lossesOf(t, codec, event{struct{ Cents int }{5}}),
			lossesOf(t, codec, row),
			lossesOf(t, codec, cartEdges{loadedTypes: [1]bool{true}}),
			lossesOf(t, textCodec{}, price{"EUR", 990}),
		} {
			if got != "" {
				t.Errorf("%T, value %d: %s", codec, i, got)
			}
		}
	}
}

func TestTheErrorOfAReportRefusesTheValue(t *testing.T) {
	refusal := errors.New("refused")
	for _, codec := range eachCodec {
		if _, err := values.Encode(codec, price{"EUR", 1}, func(values.Loss) error { return refusal }); err != refusal {
			t.Errorf("%T: got %v", codec, err)
		}
	}
}

type (
	item struct {
		SKU   string
		Cents int64
	}
	order struct {
		ID    string
		At    time.Time
		Items []item
		Extra map[string]any
	}
)

var ordinaryOrder = order{"order-7", time.Unix(9, 0), []item{{"tea", 990}, {"cup", 450}}, map[string]any{"gift": true, "tags": []string{"a"}}}

func noReport(values.Loss) error { return errors.New("an ordinary value has no loss") }

func TestAnOrdinaryValueIsNotReadBack(t *testing.T) {
	encode := func(report values.Report) func() {
		return func() { _, _ = values.Encode(nil, ordinaryOrder, report) }
	}
	// The race detector empties pools at random, which adds an allocation now and then.
	if with, without := testing.AllocsPerRun(500, encode(noReport)), testing.AllocsPerRun(500, encode(nil)); with > without+1 {
		t.Errorf("%v allocations with a report, and %v without", with, without)
	}
}

func BenchmarkEncode(b *testing.B) {
	for name, report := range map[string]values.Report{"checked": noReport, "unchecked": nil} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := values.Encode(nil, ordinaryOrder, report); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
