package values_test

import (
	"encoding/json"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee/internal/values"
)

// maybe hides its value, as the optional types of libraries do.
type maybe[T any] struct{ value *T }

func (m maybe[T]) MarshalJSON() ([]byte, error)     { return json.Marshal(m.value) }
func (m *maybe[T]) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &m.value) }

type day struct{ time.Time }

func (d day) MarshalJSON() ([]byte, error) { return json.Marshal(d.Format(time.DateOnly)) }
func (d *day) UnmarshalJSON(data []byte) (err error) {
	d.Time, err = time.Parse(`"`+time.DateOnly+`"`, string(data))
	return err
}

type ownCodec struct{}

func (ownCodec) Marshal(value any) ([]byte, error)       { return json.Marshal(value) }
func (ownCodec) Unmarshal(data []byte, target any) error { return json.Unmarshal(data, target) }

type Stamps struct{ Created time.Time }

type booking struct {
	*Stamps
	Hidden maybe[time.Time] `json:"hidden"`
	Day    day
	Text   string
	Nested map[string][2]*time.Time
	Old    time.Time
}

func TestNestedTimesKeepTheirLocations(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	at := time.Date(2027, 10, 31, 0, 30, 0, 5, time.UTC).In(berlin) // This local time occurs twice.
	given := booking{&Stamps{at}, maybe[time.Time]{&at}, day{at}, at.Format(time.RFC3339Nano),
		map[string][2]*time.Time{`"a"`: {nil, &at}}, time.Date(1850, 1, 1, 0, 0, 0, 0, berlin)}
	for _, codec := range []values.Codec{values.Faithful{}, values.Faithful{Codec: ownCodec{}}} {
		data, err := values.Encode(codec, given, func(loss values.Loss) error { t.Error(loss); return nil })
		if err != nil || strings.Count(string(data), "$zone") != 4 {
			t.Fatal(string(data), err)
		}
		got, err := values.Decode[booking](codec, data)
		if err != nil || got.Text != given.Text || got.Old.String() != given.Old.String() {
			t.Fatal(got, err)
		}
		for _, copied := range []time.Time{got.Created, *got.Hidden.value, *got.Nested[`"a"`][1]} {
			if !copied.Equal(at) || copied.Location().String() != "Europe/Berlin" {
				t.Errorf("got %v in %q", copied, copied.Location())
			}
		}
	}
}

func TestATagIsATextForOtherTypesAndAnUnknownZoneIsRefused(t *testing.T) {
	const tagged = `{"at":{"$zone":["2027-03-27T09:00:00+01:00",{"fold":1,"zone":"Europe/Berlin"}]}}`
	if got, err := values.Decode[map[string]any](values.Faithful{}, []byte(tagged)); err != nil || got["at"] != "2027-03-27T09:00:00+01:00" {
		t.Error(got, err)
	}
	type event struct{ At time.Time }
	if got, err := values.Decode[event](values.Faithful{}, []byte(tagged)); err != nil || got.At.Location().String() != "Europe/Berlin" {
		t.Error(got, err)
	}
	_, err := values.Decode[event](values.Faithful{}, []byte(strings.Replace(tagged, "Berlin", "Atlantis", 1)))
	if err == nil || !strings.Contains(err.Error(), `"Europe/Atlantis" is not known`) {
		t.Error(err)
	}
}

// A process reads TZ only once, so the test runs itself for each machine.
func TestALocalTimeHasTheSameRulesAndTheSameJSONOnEveryMachine(t *testing.T) {
	machine := os.Getenv("MACHINE_ZONE")
	if machine == "" {
		for _, name := range []string{"Europe/Berlin", "UTC", "America/New_York", "Europe/London"} {
			command := exec.Command(os.Args[0], "-test.run", t.Name())
			command.Env = append(os.Environ(), "TZ="+name, "MACHINE_ZONE="+name)
			if output, err := command.CombinedOutput(); err != nil {
				t.Errorf("in %s: %s", name, output)
			}
		}
		return
	}
	for _, c := range []struct{ writer, stored, nextDay string }{
		{"Europe/Berlin", `{"$zone":["2027-03-27T09:00:00+01:00",{"local":true,"zone":"Europe/Berlin"}]}`, "2027-03-28T09:00:00+02:00"},
		{"UTC", `{"$zone":["2027-03-27T09:00:00Z",{"local":true}]}`, "2027-03-28T09:00:00Z"},
	} {
		at, err := values.Decode[time.Time](values.Faithful{}, []byte(c.stored))
		if err != nil || at.AddDate(0, 0, 1).Format(time.RFC3339) != c.nextDay || (at.Location() == time.Local) != (machine == c.writer) {
			t.Errorf("%s is %v in %q: %v", c.stored, at, at.Location(), err)
		}
		if again, err := values.Encode(values.Faithful{}, at, nil); string(again) != c.stored {
			t.Errorf("%s is written as %s: %v", c.stored, again, err)
		}
	}
}
