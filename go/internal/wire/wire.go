// Package wire has the messages of the host protocol, and the options of the HTTP API's calls.
package wire

import (
	"bytes"
	"encoding/json"
	"strconv"
	"time"
)

// Marshal is like [json.Marshal], but does not escape HTML, so that a value has one form.
func Marshal(value any) (json.RawMessage, error) {
	var buffer bytes.Buffer
	encoder := json.NewEncoder(&buffer)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return nil, err
	}
	return buffer.Bytes()[:buffer.Len()-1], nil
}

// Duration returns the text of a duration in whole microseconds. A negative one counts as zero.
func Duration(d time.Duration) string {
	return strconv.FormatInt(max(d, 0).Microseconds(), 10) + "us"
}

// Operation returns the ID of the operation that a result settles.
func (e *Event) Operation() int {
	id, _ := strconv.Atoi(string(e.ID))
	return id
}
