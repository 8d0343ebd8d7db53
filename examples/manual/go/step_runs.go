package manual

import (
	"context"
	"strings"

	"fusee.invalid/fusee"
)

const (
	Scan = fusee.Workflow[string, string]("scan")
	Job  = fusee.Workflow[string, string]("job")
)

// begin steps/run-id
func workflowID(ctx context.Context) string {
	parts := strings.Split(fusee.Key(ctx), "/")
	return strings.Join(parts[:len(parts)-2], "/")
}

// end steps/run-id

func job(_ *fusee.Context, item string) (string, error) { return "done with " + item, nil }

func (s *scanner) scan(ctx *fusee.Context, item string) (string, error) {
	return fusee.Step(ctx, "enqueue", s.enqueue, item)
}

// begin steps/start-runs
type scanner struct {
	client *fusee.Client
	opened chan struct{}
}

func (s *scanner) enqueue(ctx context.Context, item string) (string, error) {
	select {
	case <-s.opened: // A recovered step can begin before Open has returned.
	case <-ctx.Done():
		return "", ctx.Err()
	}
	once := fusee.StartOptions{RequestID: fusee.Key(ctx)}
	_, err := Job.Start(ctx, s.client, "job-"+item, item, once)
	return "enqueued by " + workflowID(ctx), err
}

func openScanner(ctx context.Context, dir string) (*fusee.Engine, error) {
	s := &scanner{opened: make(chan struct{})}
	workflows := []fusee.Definition{Scan.Define(s.scan), Job.Define(job)}
	engine, err := fusee.Open(ctx, fusee.Config{
		Dir: dir, Workflows: workflows, Codec: fusee.StandardCodec(),
	})
	if err != nil {
		return nil, err
	}
	s.client = engine.Client
	close(s.opened)
	return engine, nil
}

// end steps/start-runs
