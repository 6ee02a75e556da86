// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package health

import (
	"os"
	"reflect"
	"strings"
	"testing"
)

// Claim: the doc comment of each type alias names all fields and methods of the aliased type,
// because go doc does not show them.
func TestJudge_DocumentsEveryField(t *testing.T) {
	source, err := os.ReadFile("judge.go")
	if err != nil {
		t.Fatal(err)
	}
	for name, typ := range map[string]reflect.Type{
		"Judge": reflect.TypeFor[*Judge](), "Limits": reflect.TypeFor[Limits](), "Result": reflect.TypeFor[Result](), "Verdict": reflect.TypeFor[Verdict](),
	} {
		before, _, found := strings.Cut(string(source), "\ntype "+name+" = ")
		doc := before[strings.LastIndex(before, "\n\n")+1:]
		if !found {
			t.Fatalf("no type %s", name)
		}
		for method := range typ.Methods() {
			if !strings.Contains(doc, method.Name+"(") {
				t.Errorf("%s: the method %s is missing in\n%s", name, method.Name, doc)
			}
		}
		if typ.Kind() != reflect.Struct {
			continue
		}
		for field := range typ.Fields() {
			if !strings.Contains(doc, "- "+field.Name+" "+strings.ReplaceAll(field.Type.String(), "evaluator.", "")) {
				t.Errorf("%s: the field %s %s is missing in\n%s", name, field.Name, field.Type, doc)
			}
		}
	}
}
