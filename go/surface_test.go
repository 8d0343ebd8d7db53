package fusee_test

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"fusee.invalid/fusee"
	"fusee.invalid/fusee/internal/wire"
)

var record = flag.Bool("record", false, "add new public names to testdata/api.txt")

func TestThePublicSurfaceIsTheRecordedOne(t *testing.T) {
	var present []string
	for _, dir := range []string{".", "report", "fuseetest", "fuseeotel", "fuseeproto"} {
		for _, path := range must(filepath.Glob(dir + "/*.go")) {
			if !strings.HasSuffix(path, "_test.go") {
				present = append(present, surfaceOf(must(parser.ParseFile(token.NewFileSet(), path, nil, 0)))...)
			}
		}
	}
	recorded := slices.Collect(strings.Lines(string(must(os.ReadFile("testdata/api.txt")))))
	for _, line := range recorded {
		if !slices.Contains(present, line) {
			t.Errorf("released programs need this: %s", line)
		}
	}
	for _, line := range present {
		if !*record && !slices.Contains(recorded, line) {
			t.Errorf("this is new; promise it with `go test -run Surface . -record`: %s", line)
		}
	}
	slices.Sort(present)
	if *record && !t.Failed() {
		ok(t, os.WriteFile("testdata/api.txt", []byte(strings.Join(present, "")), 0o644))
	}
}

// surfaceOf returns a line for each exported declaration and field, without the names of parameters.
func surfaceOf(file *ast.File) (lines []string) {
	text := types.ExprString
	add := func(format string, args ...any) {
		lines = append(lines, file.Name.Name+"."+fmt.Sprintf(format, args...)+"\n")
	}
	ast.FileExports(file)
	ast.Inspect(file, func(node ast.Node) bool {
		switch d := node.(type) {
		case *ast.FuncDecl:
			name, receiver := d.Name.Name, ""
			if d.Recv != nil {
				receiver = typesIn(d.Recv, "(%s) ")
				name = strings.FieldsFunc(receiver, func(c rune) bool { return strings.ContainsRune("(*[)", c) })[0] + "." + name
			}
			if token.IsExported(name) {
				add("%s func %s%s%s%s", name, receiver, typesIn(d.Type.TypeParams, "[%s]"),
					typesIn(d.Type.Params, "(%s)"), typesIn(d.Type.Results, " (%s)"))
			}
			return false
		case *ast.ValueSpec:
			for i, name := range d.Names {
				if d.Type != nil {
					name.Name += " " + text(d.Type)
				}
				add("%s = %s", name, text(d.Values[i]))
			}
		case *ast.TypeSpec:
			form := text(d.Type)
			if s, isStruct := d.Type.(*ast.StructType); isStruct {
				form = "struct"
				for _, field := range s.Fields.List {
					if field.Names == nil {
						add("%s embeds %s", d.Name, text(field.Type))
					}
					for _, name := range field.Names {
						add("%s.%s %s", d.Name, name, text(field.Type))
					}
				}
			}
			add("%s type%s %s", d.Name, typesIn(d.TypeParams, "[%s]"), form)
		}
		return true
	})
	return lines
}

func typesIn(list *ast.FieldList, format string) string {
	if list == nil {
		return ""
	}
	var parts []string
	for _, field := range list.List {
		parts = append(parts, slices.Repeat([]string{types.ExprString(field.Type)}, max(1, len(field.Names)))...)
	}
	return fmt.Sprintf(format, strings.Join(parts, ", "))
}

func TestTheOptionsAreThoseOfTheEngine(t *testing.T) {
	for _, c := range []struct {
		public, generated any
		differences       string // The SDK handles these fields in another way.
	}{
		{fusee.StepOptions{}, wire.StepOptions{}, ""},
		{fusee.Retry{}, wire.Retry{}, ""},
		{fusee.Limit{}, wire.Limit{}, ""},
		{fusee.Limit{}, wire.LimitSettings{}, "Name Key Reason"},
		{fusee.Queue{}, wire.Queue{}, ""},
		{fusee.Queue{}, wire.QueueSettings{}, "Name Reason"},
		{fusee.WorkflowOptions{}, wire.WorkflowOptions{}, ""},
		{fusee.StartOptions{}, wire.StartOptions{}, "RequestID WithoutWorker NamedArguments"},
		{fusee.ChildOptions{}, wire.ChildOptions{}, ""},
		{fusee.CompletionOptions{}, wire.CompletionOptions{}, ""},
		{fusee.ResetOptions{}, wire.ResetOptions{}, ""},
		{fusee.RetryRunOptions{}, wire.RetryRunOptions{}, ""},
		{fusee.Calendar{}, wire.Calendar{}, ""},
		{fusee.ScheduleOptions{}, wire.ScheduleOptions{}, "NamedArguments"},
		{fusee.TriggerOptions{}, wire.TriggerOptions{}, "Repeat"},
		{fusee.TriggerOptions{}, wire.BackfillOptions{}, "Start End"},
		{fusee.WorkerConfig{}, wire.WorkFields{}, "Drain Command HostLog Logger ContextPropagator Propagator Codec"},
	} {
		got := strings.Join(append(fieldsOnlyIn(c.public, c.generated), fieldsOnlyIn(c.generated, c.public)...), " ")
		if got != c.differences {
			t.Errorf("%T and %T differ in %q, want %q", c.public, c.generated, got, c.differences)
		}
	}
}

func fieldsOnlyIn(one, other any) (names []string) {
	for _, field := range reflect.VisibleFields(reflect.TypeOf(one)) {
		if _, isThere := reflect.TypeOf(other).FieldByName(field.Name); !isThere {
			names = append(names, field.Name)
		}
	}
	return names
}
