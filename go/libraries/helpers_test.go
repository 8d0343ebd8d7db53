// These tests pass the values of real libraries through workflows. They are a module of their own,
// because those libraries take long to build.
package libraries

import (
	"context"
	"reflect"
	"testing"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func equal(t *testing.T, got, want any) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
}

// passed returns a value after it has been the result of a step, and the input and the result of a
// child. The test engine replays both runs at the end of the test, and fails it for a reported loss.
func passed[T any](t *testing.T, codec fusee.Codec, value T) T {
	parent, child := fusee.Workflow[int, T]("parent"), fusee.Workflow[T, T]("child")
	actions := map[string]fusee.Action{"lossy-value": fusee.ActionError}
	engine := fuseetest.Open(t, fusee.Config{Strict: true, Diagnostics: actions, Codec: codec, Workflows: []fusee.Definition{
		child.Define(func(_ *fusee.Context, input T) (T, error) { return input, nil }),
		parent.Define(func(ctx *fusee.Context, _ int) (T, error) {
			load := func(context.Context, int) (T, error) { return value, nil }
			return child.Child(ctx, "child", must(fusee.Step(ctx, "load", load, 0)))
		}),
	}})
	return must(parent.Run(t.Context(), engine, "parent", 0))
}
