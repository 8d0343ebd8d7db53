package fusee_test

import (
	"context"
	"fmt"
	"log"

	"fusee.invalid/fusee"
)

type requestIDKey struct{}

type requestIDs struct{}

func (requestIDs) Inject(ctx context.Context) map[string]string {
	id, _ := ctx.Value(requestIDKey{}).(string)
	return map[string]string{"Request-ID": id}
}

func (requestIDs) Extract(ctx context.Context, headers map[string]string) context.Context {
	return context.WithValue(ctx, requestIDKey{}, headers["Request-ID"])
}

func ExamplePropagator() {
	const Audit = fusee.Workflow[string, string]("audit")
	note := func(ctx context.Context, action string) (string, error) {
		return fmt.Sprint(action, " in request ", ctx.Value(requestIDKey{})), nil
	}
	audit := Audit.Define(func(ctx *fusee.Context, action string) (string, error) {
		return fusee.Step(ctx, "note", note, action)
	})

	ctx := context.Background()
	engine, err := fusee.Open(ctx, fusee.Config{
		Dir:               ":memory:",
		Workflows:         []fusee.Definition{audit},
		ContextPropagator: requestIDs{},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer engine.Close()

	fmt.Println(Audit.Run(context.WithValue(ctx, requestIDKey{}, "r-42"), engine, "audit-1", "login"))
	// Output: login in request r-42 <nil>
}
