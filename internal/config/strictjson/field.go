// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package strictjson

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"sync"
)

// field describes a struct field for JSON decoding.
type field struct {
	name                string
	typ                 reflect.Type
	isRequired, isExact bool
}

// fieldCache maps each decoded reflect.Type to its []field.
var fieldCache sync.Map

// fieldsOf returns the fields of a struct, and nil for any other type.
func fieldsOf(t reflect.Type) []field {
	if t == nil || t.Kind() != reflect.Struct {
		return nil
	}
	cached, _ := fieldCache.Load(t)
	if fields, ok := cached.([]field); ok {
		return fields
	}
	var fields []field
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "-" && f.IsExported() && (!f.Anonymous || name != "") {
			fields = append(fields, field{cmp.Or(name, f.Name), f.Type, f.Tag.Get("required") != "", f.Tag.Get("exact") != ""})
		}
	}
	fieldCache.Store(t, fields)
	return fields
}

// elementOf returns the type of the elements of a slice or map, and nil for any other type.
func elementOf(t reflect.Type) reflect.Type {
	if t == nil || t.Kind() != reflect.Slice && t.Kind() != reflect.Map {
		return nil
	}
	return t.Elem()
}

func checkRequired(fields []field, isSet map[string]bool) error {
	for _, f := range fields {
		if f.isRequired && !isSet[f.name] {
			return fmt.Errorf("%q is missing", f.name)
		}
	}
	return nil
}
