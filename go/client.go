package fusee

import (
	"context"
	"iter"
	"net/url"

	"fusee.invalid/fusee/internal/values"
	"fusee.invalid/fusee/report"
)

// A Client starts, finds and completes runs from outside a workflow. It is safe for concurrent use.
//
// The context of a call only ends the caller's wait. The call may then still take effect.
type Client struct {
	transport         transport
	propagator        Propagator
	contextPropagator Propagator
	codec             Codec
}

// AnyClient is a [Client], an [Engine], or anything that embeds one.
type AnyClient interface{ client() *Client }

func (c *Client) client() *Client { return c }

// A Propagator carries values from the context of a start into the contexts of the run's steps. It
// must be safe for concurrent use. A configuration takes two, which work together:
//
//   - ContextPropagator carries your own values, such as a tenant, in the run's headers.
//   - Propagator carries a trace in HTTP headers, such as traceparent. The module
//     fusee.invalid/fusee/fuseeotel has one for OpenTelemetry.
type Propagator interface {
	// Inject returns the values of the caller's context as headers. If it panics, no run starts.
	Inject(ctx context.Context) map[string]string
	// Extract derives the context of an attempt from ctx. If it panics, the attempt fails.
	Extract(ctx context.Context, headers map[string]string) context.Context
}

// Get returns a handle of an ID's newest run, for any workflow. It sends nothing.
func (c *Client) Get(id string) *Run[any] { return &Run[any]{ID: id, client: c} }

// List yields the runs that match a search query, newest first. An empty query matches all. An error
// is the last thing that it yields.
func (c *Client) List(ctx context.Context, query string) iter.Seq2[report.RunSummary, error] {
	return c.ListMatching(ctx, query, nil)
}

// ListMatching is like [Client.List] for the runs that also have some exact search attributes. Pass
// untrusted values in match. Unlike the query, it may name an attribute that no run has yet.
func (c *Client) ListMatching(ctx context.Context, query string, match Search) iter.Seq2[report.RunSummary, error] {
	return func(yield func(report.RunSummary, error) bool) {
		r := newSearch("runs", query, match)
		for {
			page, err := call[struct {
				Runs   []report.RunSummary
				Cursor string
			}](ctx, c, r)
			if err != nil {
				yield(report.RunSummary{}, err)
				return
			}
			for _, run := range page.Runs {
				if !yield(run, nil) {
					return
				}
			}
			if page.Cursor == "" {
				return
			}
			r.query.Set("cursor", page.Cursor)
		}
	}
}

// Count returns how many runs match a search query.
func (c *Client) Count(ctx context.Context, query string) (int, error) {
	return c.CountMatching(ctx, query, nil)
}

// CountMatching returns how many runs [Client.ListMatching] would yield.
func (c *Client) CountMatching(ctx context.Context, query string, match Search) (int, error) {
	answer, err := call[struct{ Total int }](ctx, c, newSearch("count", query, match))
	return answer.Total, err
}

func newSearch(route, query string, match Search) request {
	r := newRequest("GET", nil, route)
	r.query = url.Values{"query": {query}}
	if len(match) > 0 {
		data, err := encoded(values.Encode(nil, match.tagged(), nil))
		r.query["match"], r.err = []string{string(data)}, err
	}
	return r
}

// Complete gives an [AwaitCompletion] its result.
func (c *Client) Complete(ctx context.Context, token string, value any) error {
	return c.sendValue(ctx, c.codec, value, "completions", token)
}

// Fail makes an [AwaitCompletion] fail with [ErrCompletionFailed].
func (c *Client) Fail(ctx context.Context, token, message string) error {
	return c.do(ctx, newRequest("POST", map[string]string{"message": message}, "completions", token, "fail"))
}

// Heartbeat reports that the work of a completion token continues. The details may be nil.
func (c *Client) Heartbeat(ctx context.Context, token string, details any) error {
	return c.sendValue(ctx, values.WithoutZones(c.codec), details, "completions", token, "heartbeat")
}

func (c *Client) sendValue(ctx context.Context, codec Codec, value any, path ...string) error {
	data, err := encoded(values.EncodeDynamic(codec, value, c.transport.reportLoss))
	if err != nil {
		return err
	}
	return c.do(ctx, newRequest("POST", data, path...))
}

// inputCodec returns the codec for the input of a start. A workflow that takes named arguments is in
// another language, which refuses null for a list.
func (c *Client) inputCodec(areNamed bool) Codec {
	if areNamed {
		return values.Unwrapped(c.codec)
	}
	return c.codec
}
