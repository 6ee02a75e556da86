// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"go/ast"
	"go/types"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// listKeys returns every JSON key that the commands write, prefixed with a label for the function
// that writes it. It finds the keys by inspecting the argument types of the calls that write JSON.
func listKeys(t *testing.T) []string {
	t.Helper()
	dirs, err := filepath.Glob("internal/*")
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, dir := range append(dirs, ".") {
		source := compat.Load(t, "./"+filepath.ToSlash(dir))
		for _, f := range source.Files {
			for _, decl := range f.Decls {
				label := labelOf(f, decl)
				ast.Inspect(decl, func(n ast.Node) bool {
					if call, ok := n.(*ast.CallExpr); ok && jsonArgument(call) != nil {
						keys(source.Types[jsonArgument(call)].Type, "", func(key string) {
							lines = append(lines, "json "+label+": "+key)
						})
					}
					return true
				})
			}
		}
	}
	return lines
}

// labelOf returns the label under which the JSON keys of a declaration are recorded.
func labelOf(f *ast.File, decl ast.Decl) string {
	name := f.Name.Name
	if fn, ok := decl.(*ast.FuncDecl); ok {
		name += "." + fn.Name.Name
	}
	for label, names := range releasedLabels {
		if slices.Contains(names, name) {
			return label
		}
	}
	return name
}

// jsonArgument returns the argument that a call writes as JSON, nil for none.
func jsonArgument(call *ast.CallExpr) ast.Expr {
	name := ""
	switch f := call.Fun.(type) {
	case *ast.Ident:
		name = f.Name
	case *ast.SelectorExpr:
		name = f.Sel.Name
	}
	place, writes := map[string]int{"WriteJSON": 0, "WriteLine": 0, "safeJSON": 0, "Marshal": 0, "Encode": 0, "Result": 1, "ResultTable": 1}[name]
	if !writes || place >= len(call.Args) {
		return nil
	}
	return call.Args[place]
}

// keys calls visit with the path of each JSON key below a type.
func keys(t types.Type, path string, visit func(string)) {
	if name := types.Unalias(t).String(); name == "time.Time" || strings.HasSuffix(name, "/view.Fence") {
		t = types.Typ[types.String]
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		keys(t.Elem(), path, visit)
	case *types.Slice:
		keys(t.Elem(), path+"[]", visit)
	case *types.Map:
		keys(t.Elem(), path+"{}", visit)
	case *types.Struct:
		for name, field := range jsonFields(t) {
			keys(field, path+"."+name, visit)
		}
	case *types.Basic:
		kind := "number"
		if t.Info()&types.IsString != 0 {
			kind = "string"
		} else if t.Info()&types.IsBoolean != 0 {
			kind = "true or false"
		}
		visit(strings.TrimSpace(path + " " + kind))
	}
}

// jsonFields returns the type of each JSON key of a struct. As in encoding/json, an outer field
// hides an embedded field that has the same key.
func jsonFields(t *types.Struct) map[string]types.Type {
	all, own := map[string]types.Type{}, map[string]types.Type{}
	for i := range t.NumFields() {
		name, _, _ := strings.Cut(reflect.StructTag(t.Tag(i)).Get("json"), ",")
		field := t.Field(i).Type()
		if name != "" && name != "-" {
			own[name] = field
		}
		if pointer, ok := field.(*types.Pointer); ok {
			field = pointer.Elem()
		}
		if inner, ok := field.Underlying().(*types.Struct); ok && name == "" && t.Field(i).Embedded() {
			maps.Copy(all, jsonFields(inner))
		}
	}
	maps.Copy(all, own)
	return all
}
