package fusee

// A replay recognises a call by its name and its input. If two calls of a loop differ only in their
// function, a replay in another order, as over a map, gives each the other's outcome. Go does not
// show what a closure has captured, so the SDK refuses the second call instead.

import (
	"hash/maphash"
	"runtime"
	"strings"
	"unsafe"
)

var callSeed = maphash.MakeSeed()

// A closure is the start of what a function value points to. Its captured variables follow.
type closure struct{ code uintptr }

// A boundMethod is the closure of a method value whose receiver is a pointer.
type boundMethod struct {
	closure
	receiver unsafe.Pointer
}

// closureOf takes a function that is not nil. Package reflect would give only its code.
func closureOf[F any](function F) *closure { return *(**closure)(unsafe.Pointer(&function)) }

// isSame reports whether two functions are certainly equal. Go allocates a new closure each time
// that it evaluates a method value, so it compares the receivers of those.
func (c *closure) isSame(other *closure) bool {
	if c == other || c.code != other.code {
		return c == other
	}
	name := runtime.FuncForPC(c.code).Name() // Such as "shop.(*Bank).Pay-fm".
	return strings.HasSuffix(name, "-fm") && strings.Contains(name, ".(*") &&
		(*boundMethod)(unsafe.Pointer(c)).receiver == (*boundMethod)(unsafe.Pointer(other)).receiver
}

// checkRepeat holds the run if an earlier call with the same stack, name and input had another
// function. Each call of a handler has its own record, because the journal fixes their order.
func (x *execution) checkRepeat(name string, input []byte, function *closure) {
	call := struct {
		stack [framesMax]uintptr
		name  string
		input uint64
	}{name: name, input: maphash.Bytes(callSeed, input)}
	runtime.Callers(2, call.stack[:])
	key, functions := maphash.Comparable(callSeed, call), x.current.root.functions
	if earlier := functions[key]; earlier == nil {
		functions[key] = function
	} else if !earlier.isSame(function) {
		x.refuse("two calls of %q in a loop that differ only in their closure, so a replay could swap them (if the"+
			" loop's order never changes, set the option FixedOrder; if it ranges over a map, sort the keys, put the"+
			" key into the input or the name, and check which items this run has already handled)", name)
	}
}
