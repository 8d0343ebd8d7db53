package main

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// state is that of one key. Version counts its changes, which reveals one that was applied twice.
type state struct {
	Value   int64
	Version int64
}

// operation is one line of a history. ../history.py describes the fields.
type operation struct {
	Key      string
	Kind     string
	Host     string
	Argument int64
	Expected int64
	BeganNs  int64  `json:"began_ns"`
	EndedNs  *int64 `json:"ended_ns"`
	Changed  bool
	Seen     *state
}

// effects gives, for each kind of operation, the next value and whether the key takes it.
var effects = map[string]func(state, operation) (int64, bool){
	"read":  func(state, operation) (int64, bool) { return 0, false },
	"write": func(_ state, op operation) (int64, bool) { return op.Argument, true },
	"swap":  func(s state, op operation) (int64, bool) { return op.Argument, s.Value == op.Expected },
	"add":   func(s state, op operation) (int64, bool) { return s.Value + op.Argument, true },
	"claim": func(s state, op operation) (int64, bool) { return op.Argument, s.Version == 0 },
}

// apply returns whether a single copy of the key would have given the operation's answer, and the
// state that it would then have.
func apply(current state, op operation) (bool, state) {
	value, changes := effects[op.Kind](current, op)
	if changes {
		current = state{value, current.Version + 1}
	}
	if op.EndedNs == nil {
		return true, current
	}
	return op.Changed == changes && (op.Seen == nil || *op.Seen == current), current
}

var model = porcupine.Model{
	Init: func() any { return state{} },
	Step: func(current, input, _ any) (bool, any) { return apply(current.(state), input.(operation)) },
	DescribeOperation: func(input, _ any) string {
		op := input.(operation)
		return fmt.Sprintf("%s %d at %s: changed %t, saw %v", op.Kind, op.Argument, op.Host, op.Changed, op.Seen)
	},
}
