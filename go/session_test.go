package fusee

import (
	"errors"
	"log/slog"
	"syscall"
	"testing"
	"time"
)

func TestCloseKillsAFrozenHost(t *testing.T) {
	defer func(usual time.Duration) { exitTimeout = usual }(exitTimeout)
	exitTimeout = watchTick
	idle := Workflow[int, int]("idle").Define(func(*Context, int) (int, error) { return 0, nil })
	engine, err := Open(t.Context(), Config{Dir: ":memory:", Workflows: []Definition{idle}, Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		err = syscall.Kill(engine.HostPID(), syscall.SIGSTOP)
	}
	if err != nil {
		t.Fatal(err)
	}
	if err := engine.Close(); !errors.Is(err, ErrEngineStopped) {
		t.Fatal(err)
	}
}
