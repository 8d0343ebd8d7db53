package manual

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/fuseetest"
)

const day = 24 * time.Hour

var (
	none fusee.None
	tea  = Order{"tea", 990}
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func errorOf[T any](_ T, err error) error { return err }

func ok(t *testing.T, err error) {
	t.Helper()
	is(t, err, nil)
}

func is(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got the error %v, want %v", err, target)
	}
}

func equal[T any](t *testing.T, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, want %+v", got, want)
	}
}

// captureOutput returns a function that returns the lines printed since its last call.
func captureOutput(t *testing.T) func() []string {
	path, stdout := filepath.Join(t.TempDir(), "output"), os.Stdout
	writer, reader := must(os.Create(path)), must(os.Open(path))
	os.Stdout = writer
	t.Cleanup(func() {
		os.Stdout = stdout
		ok(t, errors.Join(writer.Close(), reader.Close()))
	})
	return func() (lines []string) {
		for line := range strings.Lines(string(must(io.ReadAll(reader)))) {
			lines = append(lines, strings.TrimSpace(line))
		}
		return lines
	}
}

// slow returns a stub that waits for a simulated minute before it calls the step.
func slow[I, O any](step func(context.Context, I) (O, error)) func(context.Context, I) (O, error) {
	return func(ctx context.Context, input I) (zero O, _ error) {
		if err := fuseetest.Sleep(ctx, time.Minute); err != nil {
			return zero, err
		}
		return step(ctx, input)
	}
}
