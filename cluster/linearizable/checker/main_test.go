package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"
)

func call(kind string, argument, began int, ended string, changed bool) string {
	return fmt.Sprintf(`{"kind":%q,"argument":%d,"began_ns":%d,"ended_ns":%s,"changed":%t}`, kind, argument, began, ended, changed)
}

func sees(value, version, at int) string {
	return fmt.Sprintf(`{"kind":"read","began_ns":%d,"ended_ns":%d,"seen":{"value":%d,"version":%d}}`, at, at+1, value, version)
}

func TestOnlyHistoriesOfASingleCopyPass(t *testing.T) {
	write, unanswered := call("write", 7, 10, "20", true), call("add", 7, 10, "null", false)
	for name, test := range map[string]struct {
		history string
		isLegal bool
	}{
		"reads during a write":       {write + sees(0, 0, 11) + sees(7, 1, 14), true},
		"a read that goes back":      {write + sees(7, 1, 11) + sees(0, 0, 14), false},
		"a stale read":               {write + sees(0, 0, 30), false},
		"a read before its write":    {sees(7, 1, 1) + write, false},
		"a write applied twice":      {write + sees(7, 2, 30), false},
		"a sum":                      {write + call("add", 2, 21, "22", true) + sees(9, 2, 30), true},
		"a lost signal":              {write + call("add", 2, 21, "22", true) + sees(7, 1, 30), false},
		"one winner of a swap":       {call("swap", 1, 1, "5", false) + call("swap", 2, 2, "4", true), true},
		"two winners of a swap":      {call("swap", 1, 1, "5", true) + call("swap", 2, 2, "4", true), false},
		"one winner of an ID":        {call("claim", 1, 1, "5", false) + call("claim", 2, 2, "4", true), true},
		"two winners of an ID":       {call("claim", 1, 1, "5", true) + call("claim", 2, 2, "4", true), false},
		"no winner of an ID":         {call("claim", 1, 1, "5", false), false},
		"no answer, no effect":       {unanswered + sees(0, 0, 30), true},
		"no answer, a late effect":   {unanswered + sees(0, 0, 30) + sees(7, 1, 40), true},
		"no answer, a double effect": {unanswered + sees(14, 2, 30), false},
	} {
		keys, err := read(strings.NewReader(test.history))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if isLegal := porcupine.CheckOperations(model, keys[""]); isLegal != test.isLegal {
			t.Errorf("%s: legal is %t", name, isLegal)
		}
	}
}

func TestAHistoryThatCannotBeCheckedIsAnError(t *testing.T) {
	for _, history := range []string{"", sees(0, 0, 1) + `{"kind":`, `{"kind":"pop"}`, `{"kind":"read","saw":1}`} {
		if _, err := read(strings.NewReader(history)); err == nil {
			t.Errorf("%q was accepted", history)
		}
	}
}
