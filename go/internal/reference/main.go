// Command reference writes the SDK's API reference as static pages, and fails on a broken link.
// Unlike a documentation server, it needs neither a published module nor any dependency.
//
// Run it in the SDK's folder: go run ./internal/reference OUTPUT
package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"go/format"
	"go/parser"
	"go/printer"
	"go/token"
	"html/template"
	"log"
	"os"
	"path"
	"path/filepath"
	"strings"
)

const module = "fusee.invalid/fusee"

//go:embed page.html
var layout string

// A page shows one package. The template calls its exported methods.
type page struct {
	*doc.Package
	File string
	Site map[string]*page // By import path.

	positions *token.FileSet
	anchors   map[string]string // For each name that a link may have, where the page shows it.
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: reference OUTPUT")
	}
	if err := write(os.Args[1], "", "fuseetest", "report", "fuseeotel", "fuseeproto"); err != nil {
		log.Fatal(err)
	}
}

func write(output string, folders ...string) error {
	site := map[string]*page{}
	for _, folder := range folders {
		p := &page{File: cmp.Or(folder, "index") + ".html", Site: site, positions: token.NewFileSet()}
		if err := p.read(folder); err != nil {
			return err
		}
		site[p.ImportPath] = p
	}
	err := os.MkdirAll(output, 0o755)
	for _, p := range site {
		var html bytes.Buffer
		calls := template.FuncMap{"page": func() *page { return p }}
		err = errors.Join(err, template.Must(template.New(p.File).Funcs(calls).Parse(layout)).Execute(&html, p))
		err = errors.Join(err, os.WriteFile(filepath.Join(output, p.File), html.Bytes(), 0o644))
	}
	return err
}

func (p *page) read(folder string) error {
	names, err := filepath.Glob(filepath.Join(folder, "*.go"))
	if len(names) == 0 {
		return errors.Join(err, fmt.Errorf("the folder %q has no Go files", folder))
	}
	files := make([]*ast.File, len(names))
	for i, name := range names {
		if files[i], err = parser.ParseFile(p.positions, name, nil, parser.ParseComments); err != nil {
			return err
		}
	}
	if p.Package, err = doc.NewFromFiles(p.positions, files, path.Join(module, folder)); err != nil {
		return err
	}
	p.anchors = map[string]string{"": ""}
	p.addAnchors("", p.Funcs, append(p.Consts, p.Vars...))
	for _, t := range p.Types {
		p.anchors[t.Name] = t.Name
		p.addAnchors("", t.Funcs, append(t.Consts, t.Vars...))
		p.addAnchors(t.Name+".", t.Methods, nil)
		for node := range ast.Preorder(t.Decl) {
			if field, isField := node.(*ast.Field); isField {
				for _, name := range field.Names {
					p.anchors[t.Name+"."+name.Name] = t.Name
				}
			}
		}
	}
	return nil
}

func (p *page) addAnchors(prefix string, functions []*doc.Func, groups []*doc.Value) {
	for _, function := range functions {
		p.anchors[prefix+function.Name] = prefix + function.Name
	}
	for _, group := range groups {
		for _, name := range group.Names {
			p.anchors[name] = group.Names[0]
		}
	}
}

// Symbol returns the name of a function, or that of a method with its type.
func (*page) Symbol(function *doc.Func) string {
	receiver, _, _ := strings.Cut(function.Recv, "[")
	return strings.TrimLeft(receiver+"."+function.Name, "*.")
}

// Prose renders a doc comment, and fails if a link into the SDK has no target.
func (p *page) Prose(text string) (_ template.HTML, err error) {
	reader, writer := p.Parser(), p.Printer()
	reader.LookupSym = func(_, _ string) bool { return true } // By default, a broken link becomes plain text.
	reader.LookupPackage = func(name string) (string, bool) {
		for _, other := range p.Site {
			if other.Name == name {
				return other.ImportPath, true
			}
		}
		return p.Parser().LookupPackage(name)
	}
	writer.DocLinkURL = func(link *comment.DocLink) string {
		target := p.Site[cmp.Or(link.ImportPath, p.ImportPath)]
		if target == nil {
			return link.DefaultURL("https://pkg.go.dev")
		}
		name := strings.TrimPrefix(link.Recv+"."+link.Name, ".")
		anchor, exists := target.anchors[name]
		if !exists {
			err = errors.Join(err, fmt.Errorf("the link [%s] has no target in package %s", name, target.Name))
		}
		return target.File + "#" + anchor
	}
	html := writer.HTML(reader.Parse(text))
	return template.HTML(html), err
}

// Declaration returns the source of a declaration, and checks the links in its fields' comments.
func (p *page) Declaration(declaration ast.Decl) (string, error) {
	for node := range ast.Preorder(declaration) {
		if group, isComment := node.(*ast.CommentGroup); isComment {
			if _, err := p.Prose(group.Text()); err != nil {
				return "", err
			}
		}
	}
	return p.source(declaration)
}

// Example returns the source of an example with its output: a whole file, or the body of a function.
func (p *page) Example(example *doc.Example) (string, error) {
	if file, isFile := example.Code.(*ast.File); isFile {
		return p.source(file)
	}
	code, err := p.source(&printer.CommentedNode{Node: example.Code, Comments: example.Comments})
	return strings.TrimSpace(strings.ReplaceAll(strings.Trim(code, "{}"), "\n\t", "\n")), err
}

func (p *page) source(node any) (string, error) {
	var code strings.Builder
	err := format.Node(&code, p.positions, node)
	return code.String(), err
}
