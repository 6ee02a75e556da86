// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"sync"
	"unsafe"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// identity identifies a part, and keeps its address from being reused.
type identity struct {
	kind    reflect.Type
	address unsafe.Pointer
	length  int
}

// identify returns the identity of v, and reports whether v refers to a part.
func identify(v reflect.Value) (identity, bool) {
	if !isReference(v.Kind()) || v.IsNil() {
		return identity{}, false
	}
	id := identity{kind: v.Type(), address: v.UnsafePointer()}
	if v.Kind() == reflect.Map {
		return id, true
	}
	hasMemory := v.Type().Elem().Size() > 0 // values without a size share one address
	if v.Kind() == reflect.Slice {
		id.length = v.Len()
		hasMemory = hasMemory && id.length > 0
	}
	return id, hasMemory
}

func isReference(k reflect.Kind) bool {
	return k == reflect.Pointer || k == reflect.Map || k == reflect.Slice
}

// isScalar reports whether a value of type t is a boolean, a number or a string.
func isScalar(t reflect.Type) bool {
	return t.Kind() <= reflect.Complex128 || t.Kind() == reflect.String
}

// field is a field of a struct.
type field struct {
	index int
	// segment is a slash and the field's JSON name. It is empty for an inlined field.
	segment string
}

// layout separates the fields of a struct that JSON stores from those that it omits.
type layout struct {
	stored  []field
	omitted []int
	// isOpaque is set if the omitted fields belong to the struct's own encoding.
	isOpaque bool
}

// layouts caches the results of layoutOf.
var layouts sync.Map

func layoutOf(t reflect.Type) *layout {
	cached, _ := layouts.Load(t)
	if l, ok := cached.(*layout); ok {
		return l
	}
	l := &layout{isOpaque: isOpaque(t)}
	for i := range t.NumField() {
		f := t.Field(i)
		switch jsontype.RoleOf(f) {
		case jsontype.Named:
			l.stored = append(l.stored, field{index: i, segment: "/" + jsontype.NameOf(f)})
		case jsontype.Inlined:
			l.stored = append(l.stored, field{index: i})
		case jsontype.Excluded, jsontype.Unexported:
			l.omitted = append(l.omitted, i)
		}
	}
	layouts.Store(t, l)
	return l
}

// fieldOf returns a field of the struct v. Unlike v.Field, it can read and set an unexported field.
func fieldOf(v reflect.Value, index int) reflect.Value {
	f := v.Field(index)
	if f.CanInterface() {
		return f
	}
	if !v.CanAddr() {
		f = variable(v).Field(index)
	}
	return reflect.NewAt(f.Type(), f.Addr().UnsafePointer()).Elem()
}

// variable returns a shallow copy of v that can be set.
func variable(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// shallowCopy returns a new part with the content of the part v.
func shallowCopy(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Pointer {
		return variable(v.Elem()).Addr()
	}
	if v.Kind() == reflect.Slice {
		return reflect.AppendSlice(reflect.Zero(v.Type()), v)
	}
	c := reflect.MakeMapWithSize(v.Type(), v.Len())
	for key, item := range v.Seq2() {
		c.SetMapIndex(key, item)
	}
	return c
}

// part is a reference in a state.
type part struct {
	value reflect.Value
	path  string
}

// parts holds the parts that the stored fields of a state reach.
type parts map[identity]part

func partsOf(state any) parts {
	all := parts{}
	all.add(reflect.ValueOf(state).Elem(), "")
	return all
}

func (p parts) add(v reflect.Value, path string) {
	if id, ok := identify(v); ok {
		if _, isKnown := p[id]; isKnown {
			return
		}
		p[id] = part{value: reflect.ValueOf(v.Interface()), path: cmp.Or(path, "/")} // v itself follows its variable
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		p.add(v.Elem(), path)
	case kind == reflect.Struct:
		for _, f := range layoutOf(v.Type()).stored {
			if child := fieldOf(v, f.index); !isScalar(child.Type()) {
				p.add(child, path+f.segment)
			}
		}
	case isList(kind) && !isScalar(v.Type().Elem()):
		for i := range v.Len() {
			p.add(v.Index(i), path+"/"+strconv.Itoa(i))
		}
	case kind == reflect.Map && !isScalar(v.Type().Elem()):
		for key, item := range v.Seq2() {
			p.add(item, fmt.Sprintf("%s/%v", path, key))
		}
	}
}

func isList(k reflect.Kind) bool { return k == reflect.Slice || k == reflect.Array }
