// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package mutant

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
)

// Switch is the environment variable that names the enabled mutant in a program built with
// [Switched].
const Switch = "HAWSER_MUTANT"

var packageClause = regexp.MustCompile(`(?m)^package \w+$`)

// Switched writes an overlay for one program that contains all the given mutants, and returns the
// argument for the go command's -overlay. One program saves time, because a build takes much longer
// than finding a mutant in a simulation.
//
// Each function that a mutant changes gets a twin with the defect, and calls the twin if [Switch]
// names that mutant.
func Switched(root, dir string, mutants []Mutant) (string, error) {
	texts := map[string]string{}
	for i, m := range mutants {
		for _, e := range m.edits() {
			sound, changed, err := e.texts(root)
			if err == nil {
				text := cmp.Or(texts[e.File], packageClause.ReplaceAllString(sound, "$0\nimport mutantos \"os\""))
				texts[e.File], err = graft(text, sound, changed, m.Name, fmt.Sprint("Mutant", i))
			}
			if err != nil {
				return "", fmt.Errorf("mutant %s: %w", m.Name, err)
			}
		}
	}
	return writeOverlay(root, filepath.Join(dir, "switched"), texts)
}

// graft adds to text the imports and declarations that are in changed but not in sound. It appends
// suffix to the names of twin functions.
func graft(text, sound, changed, name, suffix string) (string, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", changed, parser.SkipObjectResolution)
	if err != nil {
		return "", err
	}
	cut := func(from, to token.Pos) string { return changed[files.Position(from).Offset:files.Position(to).Offset] }
	for _, spec := range file.Imports {
		if line := cut(spec.Pos(), spec.End()); !strings.Contains(text, line) {
			text = strings.Replace(text, "\nimport ", "\nimport "+line+"\nimport ", 1)
		}
	}
	isSwitched := false
	for _, decl := range file.Decls {
		whole := cut(decl.Pos(), decl.End())
		if strings.Contains(sound, whole) || strings.HasPrefix(whole, "import") {
			continue
		}
		if f, ok := decl.(*ast.FuncDecl); ok && strings.Contains(sound, cut(f.Pos(), f.Body.Lbrace+1)) {
			head := cut(f.Pos(), f.Body.Lbrace+1)
			text = strings.Replace(text, head, fmt.Sprintf("%s\nif mutantos.Getenv(%q) == %q { %s }\n", head, Switch, name, callTwin(f, suffix)), 1)
			whole, isSwitched = cut(f.Pos(), f.Name.End())+suffix+cut(f.Name.End(), f.End()), true
		}
		text += "\n" + whole + "\n"
	}
	if !isSwitched {
		return "", fmt.Errorf("%s changes no function's body", name)
	}
	return text, nil
}

// callTwin returns the statements with which f delegates to its twin.
func callTwin(f *ast.FuncDecl, suffix string) string {
	var args []string
	for _, field := range f.Type.Params.List {
		for _, name := range field.Names {
			if name.Name == "_" {
				args = append(args, "*new("+types.ExprString(field.Type)+")")
			} else {
				args = append(args, name.Name)
			}
		}
		if _, isVariadic := field.Type.(*ast.Ellipsis); isVariadic {
			args[len(args)-1] += "..."
		}
	}
	call := f.Name.Name + suffix + "(" + strings.Join(args, ", ") + ")"
	if f.Recv != nil {
		call = f.Recv.List[0].Names[0].Name + "." + call
	}
	if f.Type.Results == nil {
		return call + "; return"
	}
	return "return " + call
}
