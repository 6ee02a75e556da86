// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"go/ast"
	"go/types"
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// listKeys returns the keys of all that the commands write as JSON, each after the file
// that writes it. Method: the types that are given to the functions that write JSON.
func listKeys(t *testing.T) []string {
	t.Helper()
	source := compat.Load(t, ".")
	var lines []string
	for i, f := range source.Files {
		ast.Inspect(f, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && jsonArgument(call) != nil {
				keys(source.Types[jsonArgument(call)].Type, "", func(key string) {
					lines = append(lines, "json "+strings.TrimSuffix(source.Names[i], ".go")+": "+key)
				})
			}
			return true
		})
	}
	return lines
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
	place, writes := map[string]int{"writeJSON": 0, "writeLine": 0, "safeJSON": 0, "Marshal": 0, "Encode": 0, "result": 1, "resultTable": 1}[name]
	if !writes || place >= len(call.Args) {
		return nil
	}
	return call.Args[place]
}

// keys calls visit with the path of each JSON key below a type.
func keys(t types.Type, path string, tell func(string)) {
	if name := types.Unalias(t).String(); name == "time.Time" || strings.HasSuffix(name, "/view.Fence") {
		t = types.Typ[types.String]
	}
	switch t := t.Underlying().(type) {
	case *types.Pointer:
		keys(t.Elem(), path, tell)
	case *types.Slice:
		keys(t.Elem(), path+"[]", tell)
	case *types.Map:
		keys(t.Elem(), path+"{}", tell)
	case *types.Struct:
		for name, field := range jsonFields(t) {
			keys(field, path+"."+name, tell)
		}
	case *types.Basic:
		kind := "number"
		if t.Info()&types.IsString != 0 {
			kind = "string"
		} else if t.Info()&types.IsBoolean != 0 {
			kind = "true or false"
		}
		tell(strings.TrimSpace(path + " " + kind))
	}
}

// jsonFields returns the type of each key of a struct. A field hides the key of an embedded struct.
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
