package main

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"

	"golang.org/x/tools/go/analysis"
)

const (
	sdk       = "fusee.invalid/fusee"
	directive = "//fusee:ignore"
)

// An unsafeHelper marks a function that workflow code must not use, with its first problem.
type unsafeHelper struct{ Problem, Place string }

func (*unsafeHelper) AFact() {}

// A finding is a problem at a position, or within the helper that the code uses there.
type finding struct {
	unsafeHelper
	pos    token.Pos
	helper string
}

type checker struct {
	*analysis.Pass
	ignored map[string]bool // The keys come from place.
}

func run(pass *analysis.Pass) (any, error) {
	// Only dependencies have versions. Libraries use maps and clocks in many harmless ways.
	if m := pass.Module; isStandard(pass) || m != nil && (m.Version != "" || m.Path == sdk) {
		return nil, nil
	}
	c := checker{pass, map[string]bool{}}
	for _, file := range pass.Files {
		for _, group := range file.Comments {
			for _, comment := range group.List {
				if strings.Fields(comment.Text)[0] == directive {
					c.ignored[c.place(comment.Pos())] = true
				}
			}
		}
	}
	for c.markHelpers() { // Each round reaches the callers of the helpers that the last one marked.
	}
	for _, file := range pass.Files {
		c.reportCaptures(file)
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.FuncDecl:
				c.report(c.TypesInfo.TypeOf(node.Name), node.Body)
			case *ast.FuncLit:
				c.report(c.TypesInfo.TypeOf(node), node.Body)
			}
		}
	}
	return nil, nil
}

// isStandard reports whether a package is of the standard library. Like that, the files of
// `go vet main.go` have no module.
func isStandard(pass *analysis.Pass) bool {
	hasModule := pass.Module != nil && pass.Module.Path != ""
	return !hasModule && !strings.HasPrefix(pass.Pkg.Path(), "command-line-arguments")
}

// markHelpers gives a fact to each helper with a problem, and reports whether any fact is new.
func (c checker) markHelpers() (changed bool) {
	for _, file := range c.Files {
		for _, declaration := range file.Decls {
			function, ok := declaration.(*ast.FuncDecl)
			if !ok || function.Body == nil {
				continue
			}
			object := c.TypesInfo.Defs[function.Name]
			if isWorkflow(object.Type()) || c.ImportObjectFact(object, new(unsafeHelper)) {
				continue
			}
			if found := c.findings(function.Body); len(found) > 0 {
				c.ExportObjectFact(object, &found[0].unsafeHelper)
				changed = true
			}
		}
	}
	return changed
}

func (c checker) report(function types.Type, body *ast.BlockStmt) {
	if body == nil || !isWorkflow(function) {
		return
	}
	for _, f := range c.findings(body) {
		if f.helper == "" {
			c.Reportf(f.pos, "workflow code %s", f.Problem)
		} else {
			c.Reportf(f.pos, "workflow code uses %s, which at %s %s", f.helper, f.Place, f.Problem)
		}
	}
}

// findings returns the problems of a body. It skips steps, and the closures that run checks separately.
func (c checker) findings(body *ast.BlockStmt) (found []finding) {
	called, harmless := map[ast.Node]bool{}, map[ast.Node]bool{}
	ast.Inspect(body, func(node ast.Node) bool {
		if node == nil || harmless[node] {
			return false
		}
		f := finding{pos: node.Pos()}
		switch node := node.(type) {
		case *ast.FuncLit:
			signature := c.TypesInfo.TypeOf(node)
			return !isWorkflow(signature) && (called[node] || !isStep(signature))
		case *ast.CommClause:
			harmless[node.Comm] = true // The finding for its select covers it.
		case *ast.CallExpr:
			called[callee(node.Fun)] = true
			if lacksUnit(c.TypesInfo, node) {
				f.Problem = noUnit
			}
			if name := c.sortedSource(node); name != nil {
				harmless[name] = true
			}
		case *ast.Ident:
			f = c.useOf(node, called[node])
		default:
			f.Problem = problemOfSyntax(c.TypesInfo, node)
		}
		if f.Problem != "" && !c.ignored[c.place(f.pos)] {
			if f.helper == "" {
				f.Place = c.place(f.pos)
			}
			found = append(found, f)
		}
		return true
	})
	return found
}

// useOf returns the finding for a name. Its problem is empty if workflow code may use the name.
func (c checker) useOf(name *ast.Ident, isCalled bool) finding {
	f, object := finding{pos: name.Pos()}, c.TypesInfo.Uses[name]
	if object == nil {
		return f
	}
	f.Problem = problemOfName(object)
	if function, ok := object.(*types.Func); ok && (isCalled || !isStep(function.Type())) {
		if c.ImportObjectFact(function.Origin(), &f.unsafeHelper) {
			f.helper = name.Name
		}
	}
	return f
}

// sortedSource returns the name Keys for a call such as slices.Sorted(maps.Keys(m)), and else nil.
func (c checker) sortedSource(call *ast.CallExpr) *ast.Ident {
	if name, ok := callee(call.Fun).(*ast.Ident); !ok || !ignoresOrder(c.TypesInfo.Uses[name]) {
		return nil
	}
	for _, argument := range call.Args {
		if inner, ok := ast.Unparen(argument).(*ast.CallExpr); ok {
			if name, ok := callee(inner.Fun).(*ast.Ident); ok && problemOfName(c.TypesInfo.Uses[name]) == mapOrder {
				return name
			}
		}
	}
	return nil
}

func (c checker) place(pos token.Pos) string {
	position := c.Fset.Position(pos)
	return fmt.Sprintf("%s:%d", filepath.Base(position.Filename), position.Line)
}

// callee strips the package, the receiver and the type arguments from the function of a call.
func callee(function ast.Expr) ast.Expr {
	switch function := ast.Unparen(function).(type) {
	case *ast.SelectorExpr:
		return function.Sel
	case *ast.IndexExpr:
		return callee(function.X)
	case *ast.IndexListExpr:
		return callee(function.X)
	default:
		return function
	}
}

func isWorkflow(function types.Type) bool {
	for parameter := range function.(*types.Signature).Params().Variables() {
		if pointer, ok := types.Unalias(parameter.Type()).(*types.Pointer); ok && isContextOf(sdk, pointer.Elem()) {
			return true
		}
	}
	return false
}

func isStep(function types.Type) bool {
	parameters := function.(*types.Signature).Params()
	return parameters.Len() > 0 && isContextOf("context", parameters.At(0).Type())
}

func isContextOf(path string, t types.Type) bool {
	return types.Unalias(t).String() == path+".Context"
}
