// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
)

// listAPI describes the public packages as they are compiled now.
func listAPI(t *testing.T) []string {
	t.Helper()
	files, paths := exportFiles(t)
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	l := &lister{seen: map[*types.TypeName]bool{}}
	for _, path := range paths {
		p, err := imports.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		l.add(p)
	}
	return l.lines
}

// exportFiles returns the export data file of each package, and the paths of the public packages.
func exportFiles(t *testing.T) (files map[string]string, paths []string) {
	t.Helper()
	files = map[string]string{}
	dec := json.NewDecoder(bytes.NewReader(goCommand(t, "list", "-export", "-deps", "-json=ImportPath,Export", ".", "./api/...", "./client/...", "./hawsertest", "./snapshot")))
	for {
		var p struct{ ImportPath, Export string }
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return files, paths
		} else if err != nil {
			t.Fatal(err)
		}
		files[p.ImportPath] = p.Export
		if isPublic(p.ImportPath) {
			paths = append(paths, p.ImportPath)
		}
	}
}

// public lists the package trees, besides the root package, whose exported API must stay
// compatible. This includes the types that they expose from other packages.
var public = []string{"api/", "client/", "hawsertest/", "snapshot/"}

// isPublic reports whether a package's exported API must stay compatible.
func isPublic(path string) bool {
	path, known := strings.CutPrefix(path+"/", module+"/")
	return known && !strings.Contains("/"+path, "/internal/") &&
		(path == "" || slices.ContainsFunc(public, func(p string) bool { return strings.HasPrefix(path, p) }))
}

// describe type-checks the Go source of a package, and returns one line for each element of its
// exported API.
func describe(t *testing.T, source string) []string {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", source, 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := new(types.Config).Check(module+"/p", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	l := &lister{seen: map[*types.TypeName]bool{}}
	l.add(p)
	return l.lines
}

// lister writes one line for each element of the exported API that a program may rely on.
type lister struct {
	lines []string
	seen  map[*types.TypeName]bool
}

func (l *lister) line(format string, args ...any) {
	l.lines = append(l.lines, fmt.Sprintf(format, args...))
}

// add lists what a package exports.
func (l *lister) add(p *types.Package) {
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if !o.Exported() {
			continue
		}
		full := short(p) + "." + name
		switch o := o.(type) {
		case *types.Const:
			l.line("const %s %s%s", full, l.write(o.Type()), ownValue(o))
		case *types.Var:
			l.line("var %s %s", full, l.write(o.Type()))
		case *types.Func:
			l.line("func %s%s", full, l.signature(o.Signature()))
		case *types.TypeName:
			l.typeName(o)
		}
	}
}

// ownValue returns the value of a constant as text if Hawser defines the constant's type, as it
// does for error codes. Such values are stored and sent, so they must not change. For other
// constants, such as limits and durations, which may change, it returns "".
func ownValue(c *types.Const) string {
	if named, ok := c.Type().(*types.Named); ok && isOurs(named.Obj()) {
		return " = " + c.Val().ExactString()
	}
	return ""
}

func isOurs(o types.Object) bool {
	return o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path()+"/", module+"/")
}

// typeName adds a type with its fields and methods to the API listing, unless the type is already
// listed.
func (l *lister) typeName(o *types.TypeName) {
	if l.seen[o] || !isOurs(o) {
		return
	}
	l.seen[o] = true
	full := short(o.Pkg()) + "." + o.Name()
	if o.IsAlias() {
		l.line("type %s = %s", full, l.write(types.Unalias(o.Type())))
		return
	}
	named := o.Type().(*types.Named) // every type that is not an alias is a named type
	full += l.parameters(named.TypeParams())
	switch under := named.Underlying().(type) {
	case *types.Struct:
		also := ""
		if types.Comparable(named) {
			also = ", comparable"
		}
		l.line("type %s struct%s", full, also)
		l.fields(full, under)
	case *types.Interface:
		l.line("type %s interface%s", full, toImplement(o.Pkg(), under))
	default:
		l.line("type %s %s", full, l.write(under))
	}
	l.methods(full, named)
}

func (l *lister) fields(of string, s *types.Struct) {
	for i := range s.NumFields() {
		f := s.Field(i)
		if !f.Exported() {
			continue
		}
		embedded, tag := "", s.Tag(i)
		if f.Embedded() {
			embedded = " embedded"
		}
		if tag != "" {
			tag = " `" + tag + "`"
		}
		l.line("field %s.%s %s%s%s", of, f.Name(), l.write(f.Type()), embedded, tag)
	}
}

// toImplement lists the methods of an interface that users may implement, because adding a method
// to it would be a breaking change. Interfaces with an unexported method and generated gRPC clients
// are exempt.
func toImplement(p *types.Package, i *types.Interface) string {
	var names []string
	for m := range i.Methods() {
		if !m.Exported() {
			return ""
		}
		names = append(names, m.Name())
	}
	if strings.HasPrefix(p.Path(), module+"/api/") {
		return ""
	}
	return ", to implement: " + strings.Join(names, " ")
}

// methods lists a type's methods, including promoted ones, with their receiver kinds.
func (l *lister) methods(of string, named *types.Named) {
	value := types.NewMethodSet(named)
	all := value
	if !types.IsInterface(named) {
		all = types.NewMethodSet(types.NewPointer(named))
	}
	for s := range all.Methods() {
		m := s.Obj()
		if !m.Exported() {
			continue
		}
		pointer := "*"
		if value.Lookup(m.Pkg(), m.Name()) != nil {
			pointer = ""
		}
		l.line("method (%s%s) %s%s", pointer, of, m.Name(), l.signature(s.Type().(*types.Signature))) // the type of a method is always a signature
	}
}

// parameters writes the type parameters of a function or type.
func (l *lister) parameters(list *types.TypeParamList) string {
	if list.Len() == 0 {
		return ""
	}
	var out []string
	for p := range list.TypeParams() {
		out = append(out, p.Obj().Name()+" "+l.write(p.Constraint()))
	}
	return "[" + strings.Join(out, ", ") + "]"
}

// signature formats a function's parameter and result types, without their names.
func (l *lister) signature(s *types.Signature) string {
	list := func(t *types.Tuple) string {
		var out []string
		for v := range t.Variables() {
			out = append(out, l.write(v.Type()))
		}
		return strings.Join(out, ", ")
	}
	in, out := list(s.Params()), list(s.Results())
	if s.Variadic() {
		in += "..."
	}
	if s.Results().Len() > 1 {
		out = "(" + out + ")"
	}
	return strings.TrimSuffix(l.parameters(s.TypeParams())+"("+in+") "+out, " ")
}

// write formats a type and lists the Hawser types that it refers to.
func (l *lister) write(t types.Type) string {
	switch t := t.(type) {
	case *types.Pointer:
		return "*" + l.write(t.Elem())
	case *types.Slice:
		return "[]" + l.write(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.write(t.Elem()))
	case *types.Map:
		return "map[" + l.write(t.Key()) + "]" + l.write(t.Elem())
	case *types.Signature:
		return "func" + l.signature(t)
	case *types.Named:
		l.typeName(t.Obj())
		for a := range t.TypeArgs().Types() {
			l.write(a)
		}
	case *types.Alias:
		l.typeName(t.Obj())
	}
	return types.TypeString(t, short)
}

// short returns the package's path relative to the module.
func short(p *types.Package) string {
	if p.Path() == module {
		return "hawser"
	}
	path := strings.TrimPrefix(p.Path(), module+"/")
	return cmp.Or(releasedPaths[path], path)
}

// releasedPaths maps the current path of each moved internal package to the path that it has in the
// compatibility data recorded from earlier releases. Programs use the types of such a package
// through public packages, but cannot import it.
var releasedPaths = map[string]string{
	"internal/backupstore":      "internal/archives",
	"internal/codec/record":     "internal/record",
	"internal/health/evaluator": "internal/judge",
	"internal/storage/disk":     "internal/disk",
}
