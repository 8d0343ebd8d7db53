package values_test

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/values"
)

type invoice struct {
	Cents int `json:"cents,omitempty"`
}

type foreignInvoices struct {
	_    struct{} `fusee:"lenient"`
	List []invoice
}

// An optional writes null for its zero value.
type optional struct{ value *int }

func (o optional) MarshalJSON() ([]byte, error)     { return json.Marshal(o.value) }
func (o *optional) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &o.value) }

// A tagged adds a key, as the types of generated API clients do.
type tagged invoice

func (tagged) MarshalJSON() ([]byte, error) { return []byte(`{"kind":"invoice"}`), nil }

func refuses[T any](t *testing.T, text, want string) {
	t.Helper()
	if got, err := values.Decode[T](nil, []byte(text)); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("%s: got %v and %v, want the error %q", text, got, err, want)
	}
}

func reads[T any](t *testing.T, text, want string) {
	t.Helper()
	if got, err := values.Decode[T](nil, []byte(text)); err != nil || fmt.Sprint(got) != want {
		t.Errorf("%s: got %v and %v, want %s", text, got, err, want)
	}
}

func TestAnUnknownKeyIsRefusedOnlyIfARequiredFieldIsMissing(t *testing.T) {
	type bill struct {
		Cents int
		Note  *string
	}
	refuses[bill](t, `{"amount":5}`, `lacks the key "Cents"`)
	refuses[map[string][]*bill](t, `{"a":[{"amount":5}]}`, `unknown key "amount"`)
	reads[bill](t, `{"Cents":5,"channel":"web"}`, "{5 <nil>}")
	reads[[]invoice](t, `[{},{"cents":5,"old":1},{"channel":"web"}]`, "[{0} {5} {0}]")
}

func TestTheNeedForAllFieldsFindsARenamedOptionalOne(t *testing.T) {
	if values.Fit(nil, reflect.TypeFor[[]invoice](), []byte(`[{"amount":5}]`), true) == nil {
		t.Error("the renamed field was not found")
	}
	if err := values.Fit(nil, reflect.TypeFor[tagged](), []byte(`{"kind":"invoice"}`), true); err != nil {
		t.Error(err)
	}
}

func TestNullNeverBecomesAZeroValue(t *testing.T) {
	refuses[struct{ Last *invoice }](t, `{"Last":{"cents":null}}`, "Last: cents: null")
	refuses[[]int](t, `[1,null]`, "zero value of int")
	refuses[map[string]invoice](t, `{"a":null}`, "null")
	refuses[[]time.Time](t, `[null]`, "null")
	refuses[[]netip.Addr](t, `[null]`, "null")
	refuses[big.Int](t, `null`, "null")
	reads[[]*int](t, `[null]`, "[<nil>]")
	reads[[]optional](t, `[null]`, "[{<nil>}]")
	reads[[]struct{}](t, `[null]`, "[{}]")
	reads[[]any](t, `["null",[null]]`, "[null [<nil>]]")
	reads[struct{ Data, More []byte }](t, `{"Data":"AQ==","More":null}`, "{[1] []}")
	reads[struct {
		Url int
		URL *int
	}](t, `{"Url":1,"URL":null}`, "{1 <nil>}")
}

func TestAListMustHaveTheLengthOfItsArray(t *testing.T) {
	refuses[[2]int](t, `[1,2,3]`, "length 3")
	refuses[[]struct{ At [2]int }](t, `[{"At":[1]}]`, "length 1")
	reads[[2]byte](t, `[1,2]`, "[1 2]")
}

func TestALenientStructIsReadAsByEncodingJSON(t *testing.T) {
	reads[foreignInvoices](t, `{"List":[{"amount":5},{"cents":null},{"cents":7}]}`, "{{} [{0} {0} {7}]}")
}
