// Fuseevet finds workflow code that may behave differently on a replay: goroutines, select, channel
// operations, clocks, timers, random numbers, loops over maps, and steps that assign to its variables.
//
//	go vet -vettool="$(command -v fuseevet)" ./...
//
// Workflow code is each function with a parameter of type *fusee.Context, with its closures and the
// functions of your module that it uses. A function whose first parameter is a context.Context counts
// as a step, and is checked only if workflow code calls it directly. Fuseevet does not follow calls
// through interfaces or variables, or into dependencies.
//
// The comment //fusee:ignore at the end of a line silences that line. A reason may follow it.
package main

import (
	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/unitchecker"
)

func main() {
	unitchecker.Main(&analysis.Analyzer{
		Name:      "fusee",
		Doc:       "find workflow code that may behave differently on a replay",
		Run:       run,
		FactTypes: []analysis.Fact{new(unsafeHelper)},
	})
}
