package main

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"strings"
)

// Each problem completes a sentence that begins with "workflow code".
const (
	goroutine = "uses a goroutine; use fusee.Go or fusee.StartStep"
	selection = "uses select; use fusee.Race or fusee.First"
	channel   = "uses a channel; use a future or ctx.Condition"
	clock     = "reads the clock; use ctx.Now"
	timer     = "uses a timer; use ctx.Sleep or ctx.StartSleep"
	random    = "uses random numbers; use ctx.Random, ctx.UUID or a step"
	noUnit    = "sleeps for less than a microsecond; give the duration a unit, as in 30*time.Second"
	mapOrder  = "reads a map in random order; use slices.Sorted(maps.Keys(m))"
)

// problemOfSyntax returns the problem of a statement or an operator, or "".
func problemOfSyntax(info *types.Info, node ast.Node) string {
	switch node := node.(type) {
	case *ast.GoStmt:
		return goroutine
	case *ast.SelectStmt:
		return selection
	case *ast.SendStmt:
		return channel
	case *ast.UnaryExpr:
		if node.Op == token.ARROW {
			return channel
		}
	case *ast.RangeStmt:
		ranged := info.TypeOf(node.X)
		if mayBe[*types.Chan](ranged) {
			return channel
		}
		if mayBe[*types.Map](ranged) && node.Key != nil { // Without variables, a loop only counts.
			return mapOrder
		}
	}
	return ""
}

// lacksUnit reports whether a call sleeps for a constant such as 30, which counts nanoseconds.
func lacksUnit(info *types.Info, call *ast.CallExpr) bool {
	name, _ := callee(call.Fun).(*ast.Ident)
	if method := fullName(info.Uses[name]); method != "(*"+sdk+".Context).Sleep" && method != "(*"+sdk+".Context).StartSleep" {
		return false
	}
	duration := info.Types[call.Args[len(call.Args)-1]].Value
	return duration != nil && constant.Sign(duration) > 0 && constant.Compare(duration, token.LSS, constant.MakeInt64(1000))
}

// mayBe reports whether a type is a T, or a type parameter whose constraint lists one.
func mayBe[T types.Type](t types.Type) bool {
	switch t := t.Underlying().(type) {
	case T:
		return true
	case *types.Interface:
		for embedded := range t.EmbeddedTypes() {
			if mayBe[T](embedded) {
				return true
			}
		}
	case *types.Union:
		for term := range t.Terms() {
			if mayBe[T](term.Type()) {
				return true
			}
		}
	}
	return false
}

// problemOfName returns the problem of a library's function or variable, or "".
func problemOfName(object types.Object) string {
	name := fullName(object)
	switch name {
	case "close":
		return channel
	case "time.Now", "time.Since", "time.Until":
		return clock
	case "time.Sleep", "time.After", "time.AfterFunc", "time.Tick", "time.NewTimer", "time.NewTicker",
		"context.WithTimeout", "context.WithTimeoutCause", "context.WithDeadline", "context.WithDeadlineCause":
		return timer
	case "(*sync.WaitGroup).Go", "(*sync.WaitGroup).Wait", "context.AfterFunc",
		"(*golang.org/x/sync/errgroup.Group).Go", "(*golang.org/x/sync/errgroup.Group).TryGo":
		return goroutine
	case "maps.All", "maps.Keys", "maps.Values", "(*sync.Map).Range",
		"(reflect.Value).MapKeys", "(reflect.Value).MapRange":
		return mapOrder
	}
	switch strings.TrimSuffix(name, "."+object.Name()) {
	case "crypto/rand":
		return random
	case "math/rand", "math/rand/v2":
		if !strings.HasPrefix(object.Name(), "New") { // A generator is as repeatable as its seed.
			return random
		}
	case "uuid", "github.com/google/uuid":
		switch object.Name() {
		case "New", "NewString", "NewRandom", "NewUUID", "NewV4", "NewV6", "NewV7":
			return random
		}
	}
	return ""
}

// ignoresOrder reports whether a function sorts the sequence that it gets, or puts it into a map.
func ignoresOrder(function types.Object) bool {
	name := fullName(function)
	return strings.HasPrefix(name, "slices.Sorted") || name == "maps.Collect" || name == "maps.Insert"
}

// fullName returns the name of a function or a package's variable, and "" for anything else.
func fullName(object types.Object) string {
	switch object := object.(type) {
	case *types.Builtin:
		return object.Name()
	case *types.Func:
		return object.FullName()
	case *types.Var:
		if object.Kind() == types.PackageVar {
			return object.Pkg().Path() + "." + object.Name()
		}
	}
	return ""
}
