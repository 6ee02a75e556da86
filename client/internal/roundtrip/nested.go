// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"reflect"
	"slices"
	"unsafe"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// compareNested returns an unexported field of a plain struct within saved, a value that encodes itself. The
// methods may move or sort the parts, so the field counts as lost only if it has no data anywhere in restored.
func compareNested(saved, restored reflect.Value) *loss {
	before := findUnexported(saved)
	if len(before) == 0 {
		return nil
	}
	after := findUnexported(restored)
	for _, f := range before {
		if !slices.Contains(after, f) {
			return lose(unexported).in(f.name).in(f.owner.Name())
		}
	}
	return nil
}

// unexportedField identifies a field of a struct type.
type unexportedField struct {
	owner reflect.Type
	name  string
}

// reference identifies the target of a pointer, a map or a slice.
type reference struct {
	kind    reflect.Type
	address unsafe.Pointer
}

// finder collects the unexported fields that have data. An encoder may omit a cycle, so the value may have one.
type finder struct {
	found []unexportedField
	seen  map[reference]bool
}

func findUnexported(v reflect.Value) []unexportedField {
	var f finder
	f.visit(v)
	return f.found
}

func (f *finder) visit(v reflect.Value) {
	if !v.IsValid() || isScalar(v.Kind()) {
		return
	}
	s := shapeOf(v.Type())
	if s.isSafe || s.hasLock { // only the encoder takes the lock
		return
	}
	switch kind := v.Kind(); {
	case kind == reflect.Interface:
		f.visit(v.Elem())
	case kind == reflect.Pointer:
		if f.isNew(v) {
			f.visit(v.Elem())
		}
	case kind == reflect.Struct:
		f.visitFields(v, s)
	case isContainer(kind):
		if isScalar(v.Type().Elem().Kind()) || (kind != reflect.Array && !f.isNew(v)) {
			return
		}
		for _, item := range v.Seq2() {
			f.visit(item)
		}
	}
}

// isNew reports whether the target of v has not been visited yet.
func (f *finder) isNew(v reflect.Value) bool {
	target := reference{v.Type(), v.UnsafePointer()}
	if f.seen[target] {
		return false
	}
	if f.seen == nil {
		f.seen = map[reference]bool{}
	}
	f.seen[target] = true
	return true
}

// visitFields ignores the unexported fields of a type with JSON methods, and of a type without stored fields,
// such as time.Location. Such a type may keep a cache there.
func (f *finder) visitFields(v reflect.Value, s *shape) {
	t := v.Type()
	isPlain := !s.isCustom && len(s.members) > 0
	for i := range t.NumField() {
		declared := t.Field(i)
		switch {
		case isExempt(t, declared) || isBehavior(declared.Type):
		case jsontype.RoleOf(declared).IsStored():
			f.visit(v.Field(i))
		case isPlain && hasData(v.Field(i)):
			if id := (unexportedField{t, declared.Name}); !slices.Contains(f.found, id) {
				f.found = append(f.found, id)
			}
		}
	}
}
