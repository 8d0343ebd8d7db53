package fusee

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/internal/wire"
)

const (
	silenceMax    = 45 * time.Second // No route waits so long for this client.
	backoffMax    = time.Second
	eventBytesMax = 16 << 20
)

// ClientConfig says where the HTTP API is.
type ClientConfig struct {
	URLs       []string      // One for each replica, such as "http://127.0.0.1:7118".
	Token      string        // If the API needs one.
	RetryFor   time.Duration // For how long of each outage a call is repeated. The default is 30 seconds.
	HTTPClient *http.Client  // For certificates or a proxy. Give it no Timeout, because calls may wait.

	ContextPropagator Propagator // As in [Config].
	Propagator        Propagator // It carries a trace. For any other value, use ContextPropagator.
	Codec             Codec      // As in [Config].
}

// Connect returns a client of an engine's HTTP API. It starts no host, and has nothing to close.
//
// The client repeats a call on one replica after the other, with a key that lets it take effect
// once. If it gives up on a call that may have arrived, the error is [ErrOutcomeUnknown].
func Connect(config ClientConfig) (*Client, error) {
	t := &httpTransport{token: strings.TrimSpace(config.Token), retryFor: cmp.Or(config.RetryFor, 30*time.Second)}
	for _, text := range config.URLs {
		if u, err := url.Parse(text); err == nil && u.Host != "" && (u.Scheme == "http" || u.Scheme == "https") {
			t.bases = append(t.bases, strings.TrimSuffix(strings.TrimRight(text, "/"), "/api/v1")+"/api/v1")
		}
	}
	if len(t.bases) < max(1, len(config.URLs)) {
		return nil, errorf(ErrConfig, "URLs must have addresses such as http://127.0.0.1:7118")
	}
	if !isHeaderValue(t.token) {
		return nil, errorf(ErrConfig, "Token must be one line of printable ASCII")
	}
	if config.HTTPClient != nil {
		t.client = *config.HTTPClient
	} else {
		t.client.Transport = sharedConnections
	}
	// A redirect would turn a POST into a GET, whose success means nothing.
	t.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &Client{t, config.Propagator, config.ContextPropagator, values.WithoutZones(faithful(config.Codec))}, nil
}

var sharedConnections = &http.Transport{
	Proxy:               http.ProxyFromEnvironment,
	DialContext:         (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
	MaxIdleConnsPerHost: 100,
	IdleConnTimeout:     4 * time.Second,
}

type httpTransport struct {
	client   http.Client
	bases    []string
	token    string
	retryFor time.Duration
	current  atomic.Int64
	losses   loggedLosses
}

func (t *httpTransport) send(ctx context.Context, r request) (body json.RawMessage, err error) {
	err = t.repeat(ctx, r, func(answer io.Reader) (err error) {
		body, err = io.ReadAll(answer)
		return err
	})
	return body, err
}

// repeat sends a request until an engine has served it, or one outage has lasted too long.
func (t *httpTransport) repeat(ctx context.Context, r request, consume func(io.Reader) error) error {
	var failedAt time.Time
	mayHaveArrived, wasAbsent, wait := false, false, longWait
	for delay := 25 * time.Millisecond; ; delay = min(2*delay, backoffMax) {
		index := t.current.Load()
		address := t.bases[index] + r.target(wait)
		if r.mayCreate && !mayHaveArrived {
			wasAbsent = t.lacksSchedule(ctx, address)
		}
		status, err := t.try(ctx, address, r, consume)
		if wasAbsent && mayHaveArrived && err == nil {
			return consume(strings.NewReader(`{"created":true}`)) // This request or the earlier one has.
		}
		if r.method == "DELETE" && mayHaveArrived && errors.Is(err, ErrRunNotFound) {
			return consume(strings.NewReader("{}")) // The earlier request has deleted it.
		}
		if status != 0 && (status < http.StatusBadGateway || status > http.StatusGatewayTimeout) {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		t.current.CompareAndSwap(index, (index+1)%int64(len(t.bases)))
		if r.waits && isEndOfWait(err) {
			return err
		}
		failure, isOfNetwork := errors.AsType[*net.OpError](err)
		_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
		isRefused := status == http.StatusServiceUnavailable && !errors.Is(err, ErrEngineStopped) ||
			isUntrusted || isOfNetwork && failure.Op == "dial"
		mayHaveArrived = mayHaveArrived || !isRefused && r.method != "GET"
		// The silence of a long wait would not show that the outage has ended.
		failedAt, wait = cmp.Or(failedAt, time.Now()), "1s"
		if time.Since(failedAt) >= t.retryFor || isUntrusted && len(t.bases) == 1 {
			return gaveUp(err, mayHaveArrived)
		}
		if err := pause(ctx, delay); err != nil {
			return err
		}
	}
}

// lacksSchedule reports whether an engine says that a schedule does not exist. A PUT has no key, so
// the answer to its repeat cannot tell whether the first request has created the schedule.
func (t *httpTransport) lacksSchedule(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	_, err := t.try(ctx, address, request{method: "GET"}, func(answer io.Reader) error {
		_, err := io.Copy(io.Discard, answer)
		return err
	})
	return errors.Is(err, ErrScheduleNotFound)
}

func gaveUp(last error, mayHaveArrived bool) error {
	if failed, ok := errors.AsType[*url.Error](last); ok {
		last = failed.Err // The URL may have a completion's token.
	}
	if mayHaveArrived { // The kind of the last error, such as NoQuorum, would deny that.
		text := fmt.Sprintf("no engine answers (%v); the call may have taken effect", last)
		return &Error{Kind: ErrOutcomeUnknown, Message: text, Cause: errors.New(last.Error())}
	}
	text := fmt.Sprintf("no engine answers (%v); check that it runs and serves the HTTP API", last)
	return &Error{Kind: ErrEngine, Message: text, Cause: last}
}

// try sends a request once. The status is 0 if the connection has failed.
func (t *httpTransport) try(ctx context.Context, address string, r request, consume func(io.Reader) error) (int, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, silenceMax, errors.New("no answer in time"))
	defer cancel()
	sent, err := http.NewRequestWithContext(ctx, r.method, address, bytes.NewReader(r.body))
	if err != nil {
		return http.StatusBadRequest, err
	}
	sent.GetBody = nil // If net/http repeated the request, its error would hide that the first has arrived.
	if r.method != "GET" && len(r.body) == 0 {
		sent.Body = io.NopCloser(sent.Body)
	}
	sent.Header.Set("Content-Type", "application/json")
	sent.Header.Set("Fusee-SDK", "go")
	for name, value := range r.headers() {
		sent.Header.Set(name, value)
	}
	if t.token != "" {
		sent.Header.Set("Authorization", "Bearer "+t.token)
	}
	answer, err := t.client.Do(sent)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		body, err := io.ReadAll(io.LimitReader(answer.Body, eventBytesMax))
		if err != nil {
			return 0, err
		}
		return answer.StatusCode, errorOfAnswer(answer.StatusCode, body)
	}
	if kind := answer.Header.Get("Content-Type"); r.isStream && !strings.HasPrefix(kind, "text/event-stream") {
		return answer.StatusCode, errorf(ErrEngine, "the answer of the type %q is not from Fusee", kind)
	}
	if err := consume(answer.Body); err != nil {
		return 0, err
	}
	return answer.StatusCode, nil
}

func (t *httpTransport) read(ctx context.Context, from wire.ReadMessage, yield func(wire.StreamEntry) bool) error {
	r := newRequest("GET", nil, "runs", from.WorkflowID, "streams", from.Stream)
	r.ordinal, r.waits, r.isStream = from.Ordinal, true, true
	r.query = url.Values{"all_restarts": {"true"}, "after": {strconv.Itoa(from.After)}}
	isOver, err := false, r.err
	consume := func(answer io.Reader) error {
		for event := range serverEvents(answer) {
			entry := wire.StreamEntry{Restart: event["event"] == "restart"}
			if entry.Restart || event["event"] == "item" {
				if err := json.Unmarshal([]byte(event["data"]), &entry); err != nil {
					return err
				}
				isOver = !yield(entry)
			}
			isOver = isOver || event["event"] == "end"
			if isOver {
				break
			}
			if event["id"] != "" {
				r.lastEvent = event["id"]
			}
		}
		return nil // After a broken response, the next request reports a lasting error.
	}
	for err == nil && !isOver {
		if err = t.repeat(ctx, r, consume); err == nil && !isOver {
			err = pause(ctx, repeatPause)
		}
	}
	return err
}

// serverEvents yields the fields of each complete server-sent event.
func serverEvents(body io.Reader) func(func(map[string]string) bool) {
	return func(yield func(map[string]string) bool) {
		lines, event := bufio.NewScanner(body), map[string]string{}
		lines.Buffer(nil, eventBytesMax)
		for lines.Scan() {
			if name, value, _ := strings.Cut(lines.Text(), ": "); lines.Text() != "" {
				event[name] = value
			} else if yield(event) {
				clear(event)
			} else {
				return
			}
		}
	}
}
