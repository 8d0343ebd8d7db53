package main

import "go/ast"

// reportCaptures reports the steps that assign to a variable of workflow code. A replay skips a
// finished step, so the variable would keep its earlier value.
func (c checker) reportCaptures(file *ast.File) {
	ast.Inspect(file, func(outer ast.Node) bool {
		var function ast.Expr
		switch outer := outer.(type) {
		case *ast.FuncDecl:
			function = outer.Name
		case *ast.FuncLit:
			function = outer
		}
		if function == nil || !isWorkflow(c.TypesInfo.TypeOf(function)) {
			return true
		}
		ast.Inspect(outer, func(inner ast.Node) bool {
			step, ok := inner.(*ast.FuncLit)
			if !ok || !isStep(c.TypesInfo.TypeOf(step)) {
				return true
			}
			c.reportAssignments(step, outer)
			return false
		})
		return false
	})
}

func (c checker) reportAssignments(step, workflow ast.Node) {
	for node := range ast.Preorder(step) {
		var targets []ast.Expr
		switch node := node.(type) {
		case *ast.AssignStmt:
			targets = node.Lhs
		case *ast.IncDecStmt:
			targets = []ast.Expr{node.X}
		}
		for _, target := range targets {
			variable := c.TypesInfo.Uses[variableOf(target)]
			isCaptured := variable != nil && workflow.Pos() <= variable.Pos() && variable.Pos() < step.Pos()
			if isCaptured && !c.ignored[c.place(target.Pos())] {
				c.Reportf(target.Pos(), "workflow code lets a step assign to %s, which a replay does not repeat;"+
					" return the value instead", variable.Name())
			}
		}
	}
}

// variableOf returns the name at the start of an expression such as order.Lines[0], or nil.
func variableOf(target ast.Expr) *ast.Ident {
	switch target := ast.Unparen(target).(type) {
	case *ast.Ident:
		return target
	case *ast.SelectorExpr:
		return variableOf(target.X)
	case *ast.IndexExpr:
		return variableOf(target.X)
	case *ast.StarExpr:
		return variableOf(target.X)
	}
	return nil
}
