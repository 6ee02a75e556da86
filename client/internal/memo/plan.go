// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

var (
	timeType   = reflect.TypeFor[time.Time]()
	rawType    = reflect.TypeFor[json.RawMessage]()
	objectType = reflect.TypeFor[map[string]any]()
	listType   = reflect.TypeFor[[]any]()
)

// plan describes how the package treats a type.
type plan struct {
	// isPure is set if encoding/json calls no method of the program for a decoded value of the type.
	isPure bool
	// isFlat is set if an assignment copies a decoded value completely.
	isFlat bool
	// opening is the bracket that begins the JSON of the type, if that JSON can be divided. Otherwise it is 0.
	opening byte
	// stored lists the fields of a struct that JSON stores.
	stored []field
	// members lists the JSON members of a struct that can be divided, in the order of their encoding.
	members []field
}

// field is a field of a struct, or of a struct that is embedded in it.
type field struct {
	name                  string
	index                 []int
	omitsEmpty, omitsZero bool
	// hasOtherOption is set if the tag has an option that only encoding/json understands.
	hasOtherOption bool
}

func fieldOf(f reflect.StructField, index []int) field {
	result := field{name: jsontype.NameOf(f), index: index}
	for _, option := range strings.Split(f.Tag.Get("json"), ",")[1:] {
		switch option {
		case "omitempty":
			result.omitsEmpty = true
		case "omitzero":
			result.omitsZero = true
		default:
			result.hasOtherOption = true
		}
	}
	return result
}

// plans caches the results of planOf.
var plans sync.Map

func planOf(t reflect.Type) *plan {
	cached, _ := plans.Load(t)
	if p, ok := cached.(*plan); ok {
		return p
	}
	p := &plan{isPure: isPure(t, map[reflect.Type]bool{}), isFlat: isFlat(t)}
	switch kind := t.Kind(); {
	case hasMethods(t):
	case kind == reflect.Struct:
		p.stored = storedFields(t)
		if hasPlainFields(t) {
			p.opening = '{'
			p.members = membersOf(t)
		}
	case kind == reflect.Slice && p.isPure && t.Elem().Kind() != reflect.Uint8:
		p.opening = '['
	case kind == reflect.Map && p.isPure && t.Key().Kind() == reflect.String:
		p.opening = '{'
	}
	plans.Store(t, p)
	return p
}

func hasMethods(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return jsontype.HasEncoder(pointer) || jsontype.HasDecoder(pointer)
}

// hasOwnZero reports whether the option omitzero calls a method of the program for a field of type t.
func hasOwnZero(t reflect.Type) bool {
	t = jsontype.Indirect(t)
	_, ok := reflect.PointerTo(t).MethodByName("IsZero")
	return ok && t != timeType
}

func storedFields(t reflect.Type) (fields []field) {
	for f := range t.Fields() {
		if jsontype.RoleOf(f).IsStored() {
			fields = append(fields, fieldOf(f, f.Index))
		}
	}
	return fields
}

func isPure(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] || t == timeType || t == rawType || t == reflect.TypeFor[json.Number]() {
		return true
	}
	seen[t] = true
	switch kind := t.Kind(); {
	case hasMethods(t):
		return false
	case kind == reflect.Interface:
		return t.NumMethod() == 0
	case kind == reflect.Map:
		isPlainKey := isScalar(t.Key().Kind()) && !hasMethods(t.Key())
		return isPlainKey && isPure(t.Elem(), seen)
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array:
		return isPure(t.Elem(), seen)
	case kind == reflect.Struct:
		return !slices.ContainsFunc(storedFields(t), func(f field) bool {
			declared := t.Field(f.index[0])
			isUnsettable := !declared.IsExported() && (declared.Type.Kind() == reflect.Pointer || hasMethods(declared.Type))
			return isUnsettable || (f.omitsZero && hasOwnZero(declared.Type)) || !isPure(declared.Type, seen)
		})
	}
	return isScalar(t.Kind())
}

func isScalar(kind reflect.Kind) bool { return kind <= reflect.Float64 || kind == reflect.String }

func isFlat(t reflect.Type) bool {
	switch kind := t.Kind(); {
	case t == timeType:
		return true
	case kind == reflect.Array:
		return isFlat(t.Elem())
	case kind == reflect.Struct:
		return !slices.ContainsFunc(storedFields(t), func(f field) bool { return !isFlat(t.Field(f.index[0]).Type) })
	}
	return isScalar(t.Kind())
}

// hasPlainFields reports whether the JSON of each field of the struct t is the JSON of the field's value.
func hasPlainFields(t reflect.Type) bool {
	return !slices.ContainsFunc(storedFields(t), func(f field) bool {
		declared := t.Field(f.index[0])
		switch {
		case f.hasOtherOption, f.omitsZero && hasOwnZero(declared.Type):
			return true
		case jsontype.RoleOf(declared) == jsontype.Inlined:
			return declared.Type.Kind() != reflect.Struct || hasMethods(declared.Type) || !hasPlainFields(declared.Type)
		}
		return !declared.IsExported()
	})
}

func membersOf(t reflect.Type) (members []field) {
	for _, index := range jsontype.Members(t) {
		members = append(members, fieldOf(t.FieldByIndex(index), index))
	}
	slices.SortFunc(members, func(a, b field) int { return slices.Compare(a.index, b.index) })
	return members
}

// isOmitted reports whether the field's tag leaves its value v out of the JSON.
func (f *field) isOmitted(v reflect.Value) bool {
	return (f.omitsEmpty && isEmpty(v)) || (f.omitsZero && isZero(v))
}

func isEmpty(v reflect.Value) bool {
	kind := v.Kind()
	if kind == reflect.Map || kind == reflect.Slice || kind == reflect.Array {
		return v.Len() == 0
	}
	isNullable := kind == reflect.Pointer || kind == reflect.Interface
	return (isNullable || isScalar(kind)) && v.IsZero()
}

func isZero(v reflect.Value) bool {
	if v.IsZero() {
		return true
	}
	v = reflect.Indirect(v)
	return v.Type() == timeType && timeOf(v).IsZero()
}

func timeOf(v reflect.Value) time.Time {
	t, _ := reflect.TypeAssert[time.Time](v)
	return t
}
