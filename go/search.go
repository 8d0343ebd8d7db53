package fusee

import (
	"encoding/json"
	"maps"
	"time"

	"fusee.invalid/fusee/internal/wire"
)

// GetSearch returns a search attribute of the run, and reports whether the run has it. A replay reads
// the same value. A time is in UTC. If the attribute has another type than T, the engine holds the run.
func GetSearch[T string | bool | int | int64 | float64 | time.Time | []string](ctx *Context, name string) (T, bool) {
	x := ctx.observe()
	var value T
	data := x.search[name]
	if data == nil || string(data) == "null" {
		return value, false
	}
	if at, isTime := any(&value).(*time.Time); isTime {
		var tagged wire.TimeValue
		x.require(json.Unmarshal(data, &tagged), "the type of the search attribute", name)
		*at = tagged.Time.Round(time.Microsecond).UTC() // As the host stores it.
	} else {
		x.require(json.Unmarshal(data, &value), "the type of the search attribute", name)
	}
	return value, true
}

// changeSearch applies the code's changes to the attributes that it reads. A replay takes the recorded ones.
func (x *execution) changeSearch(given map[string]json.RawMessage) {
	if x.search == nil {
		x.search = map[string]json.RawMessage{}
	}
	maps.Copy(x.search, draw(&x.recorded.Search, given))
}
