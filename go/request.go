package fusee

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"fusee.invalid/fusee/internal/bridge"
	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const (
	longWait      = "20s"
	repeatPause   = 100 * time.Millisecond
	traceBytesMax = 4096 // The engine stores no more.
)

// A transport takes requests of the HTTP API to an engine: through a host's pipe, or over the network.
type transport interface {
	// send returns the body of a successful answer, or the engine's error.
	send(ctx context.Context, r request) (json.RawMessage, error)
	// read passes entries to yield until that returns false or the run has ended.
	read(ctx context.Context, from wire.ReadMessage, yield func(wire.StreamEntry) bool) error
	// reportLoss reports that a call's value loses data. Its error refuses the call.
	reportLoss(loss values.Loss) error
}

type request struct {
	method        string
	path          []string
	query         url.Values
	ordinal       int
	waits         bool // The route waits for something, and a longer wait is a series of requests.
	withoutWorker bool
	body          json.RawMessage
	key           string // It makes a POST safe to repeat.
	mayCreate     bool   // The answer says whether the request has created a schedule.
	isStream      bool
	lastEvent     string // Where a stream resumes.
	trace         map[string]string
	direct        bridge.Question // The same request as a message that costs a host less.
	err           error           // Why it cannot be sent.
}

func newRequest(method string, body any, path ...string) request {
	r := request{method: method, path: path}
	if raw, ok := body.(json.RawMessage); ok || body == nil {
		r.body = raw
	} else {
		r.body, r.err = encoded(wire.Marshal(body))
	}
	for _, part := range path {
		r.err = cmp.Or(r.err, checkID(part))
	}
	return r
}

// checkID refuses what JSON or a URL would turn into another ID.
func checkID(id string) error {
	if id == "" || !utf8.ValidString(id) {
		return errorf(errInvalid, "an ID or a name must be valid UTF-8 and not empty, unlike %q", id)
	}
	return nil
}

// target returns the path below /api/v1, with the query.
func (r request) target(wait string) string {
	var path strings.Builder
	for _, part := range r.path {
		path.WriteString("/" + url.PathEscape(part))
	}
	query := url.Values{}
	maps.Copy(query, r.query)
	if r.ordinal != 0 {
		query.Set("run", strconv.Itoa(r.ordinal))
	}
	if r.waits {
		query.Set("wait", wait)
	}
	if r.withoutWorker {
		query.Set("wait_for_worker", "false")
	}
	return strings.TrimSuffix(path.String()+"?"+query.Encode(), "?")
}

func (r request) headers() map[string]string {
	headers := map[string]string{}
	maps.Copy(headers, r.trace)
	if r.lastEvent != "" {
		headers["last-event-id"] = r.lastEvent
	}
	if r.key != "" {
		headers["idempotency-key"] = r.key
	}
	return headers
}

func isHeaderValue(text string) bool {
	return text == strings.TrimSpace(text) && !strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' })
}

func (c *Client) traceOf(ctx context.Context) map[string]string {
	if c.propagator == nil {
		return nil
	}
	headers, size := map[string]string{}, 0
	for name, value := range c.propagator.Inject(ctx) {
		if isHeaderValue(value) {
			headers[strings.ToLower(name)] = value
			size += len(name) + len(value)
		}
	}
	maps.DeleteFunc(headers, func(name, _ string) bool { return size > traceBytesMax && name != "traceparent" })
	return headers
}

// call sends a request, and reads its answer as a T.
func call[T any](ctx context.Context, c *Client, r request) (answer T, _ error) {
	if !isHeaderValue(r.key) || strings.Contains(r.key, `"`) {
		return answer, errorf(errInvalid, "the ID of a call must be printable ASCII without quotes, not %q", r.key)
	}
	if err := cmp.Or(r.err, ctx.Err()); err != nil {
		return answer, err
	}
	if r.method == "POST" {
		r.key, r.trace = cmp.Or(r.key, "generated-"+rand.Text()), c.traceOf(ctx)
	}
	body, err := c.transport.send(ctx, r)
	for r.waits && isEndOfWait(err) {
		if err = pause(ctx, repeatPause); err == nil {
			body, err = c.transport.send(ctx, r)
		}
	}
	if err != nil {
		return answer, err
	}
	if err := values.Unmarshal(body, &answer); err != nil {
		return answer, errorf(ErrEngine, "the answer is not from Fusee (%v): %.200s", err, body)
	}
	return answer, nil
}

// isEndOfWait reports whether an engine has answered that it has no outcome yet.
func isEndOfWait(err error) bool {
	own, ok := errors.AsType[*Error](err)
	return ok && own.Kind == ErrOutcomeUnknown && own.Cause == nil
}

// do is like call, for an answer that says nothing.
func (c *Client) do(ctx context.Context, r request) error {
	_, err := call[struct{}](ctx, c, r)
	return err
}

// errorOfAnswer returns the error of an answer of the API, or nil.
func errorOfAnswer(status int, body []byte) error {
	if status < http.StatusMultipleChoices {
		return nil
	}
	var answer struct{ Error, Cause *wire.Error }
	if json.Unmarshal(body, &answer) != nil || answer.Error == nil || answer.Error.Type == "" {
		answer.Error = linkOf(errorf(ErrEngine, "the answer with status %d is not from Fusee: %.200s", status, body))
	}
	if status == http.StatusRequestEntityTooLarge {
		answer.Error.Type = string(ErrPayloadTooLarge)
	}
	if answer.Error.Type == string(errInvalid) && reusedID.MatchString(answer.Error.Message) {
		answer.Error.Type = string(ErrInputDiffers)
	}
	answer.Error.Cause = answer.Cause
	return errorOf(answer.Error, nil)
}

// reusedID finds the engine's refusal of a reused signal ID or update ID, which has no type of its own.
var reusedID = regexp.MustCompile(`The diagnostic (signal|update)-id-reused is an error`)

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
