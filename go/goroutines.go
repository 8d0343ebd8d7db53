package fusee

// This file reads and prepares the stacks of goroutines.

import (
	"bytes"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
)

// running counts the tasks that run now, in all engines of the process. That is usually one at most.
var running struct {
	sync.Mutex
	tasks int
}

// taskBase is the program counter at which runTask calls the code of a task.
var taskBase atomic.Uintptr

// countRunning adds 1 before a task of the run goes on, and -1 when it has stopped.
func (x *execution) countRunning(change int) {
	running.Lock()
	defer running.Unlock()
	running.tasks += change
	x.runningTasks += change
}

// callTask runs the code of a task, and notes the frame that only the stacks of tasks have.
func callTask(t *task) error {
	if taskBase.Load() == 0 {
		var caller [1]uintptr
		runtime.Callers(2, caller[:])
		taskBase.Store(caller[0])
	}
	return t.code()
}

// isOwner reports whether the calling goroutine, which has this stack, may use the context. If the
// caller is a task, and the only running task is this run's, it need not read the goroutine's ID.
func (x *execution) isOwner(stack []uintptr) bool {
	running.Lock()
	runsAlone := running.tasks == 1 && x.runningTasks == 1
	running.Unlock()
	return runsAlone && slices.Contains(stack, taskBase.Load()) || x.owner.Load() == goroutineID()
}

// goroutineID reads the number in "goroutine 7 [running]:". That is slow, because Go formats the
// whole stack, but there is no other safe way.
func goroutineID() uint64 {
	var buffer [32]byte
	text := buffer[len("goroutine "):runtime.Stack(buffer[:], false)]
	digits, _, _ := bytes.Cut(text, []byte(" "))
	id, err := strconv.ParseUint(string(digits), 10, 64)
	if err != nil {
		panic("fusee: this version of Go does not number its goroutines as expected")
	}
	return id
}

// growStack gives a new goroutine the stack that encoding/json needs. Go would otherwise double the
// stack several times, and adjust every frame each time.
//
//go:noinline
func growStack() {
	var room [5 << 10]byte
	runtime.KeepAlive(&room)
}
