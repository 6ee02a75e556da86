// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"bytes"
	"maps"
	"math"
	"reflect"
	"slices"
)

// This file copies, compares and measures the decoded values of pure types.

// assign sets the variable dst to a deep copy of src.
func assign(dst, src reflect.Value) {
	dst.Set(src)
	detach(dst)
}

// detach replaces the pointers, slices and maps in the variable v with copies.
func detach(v reflect.Value) {
	if isScalar(v.Kind()) {
		return
	}
	t := v.Type()
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for _, f := range planOf(t).stored {
			detach(v.Field(f.index[0]))
		}
	case kind == reflect.Array:
		detachItems(v)
	case v.IsNil():
	case kind == reflect.Interface || t == objectType:
		v.Set(reflect.ValueOf(copyAny(v.Interface())))
	case kind == reflect.Pointer:
		target := reflect.New(t.Elem())
		assign(target.Elem(), v.Elem())
		v.Set(target)
	case kind == reflect.Slice:
		items := reflect.MakeSlice(t, v.Len(), v.Len())
		reflect.Copy(items, v)
		detachItems(items)
		v.Set(items)
	case kind == reflect.Map:
		v.Set(copyMap(v))
	}
}

func detachItems(list reflect.Value) {
	if planOf(list.Type().Elem()).isFlat {
		return
	}
	for i := range list.Len() {
		detach(list.Index(i))
	}
}

func copyMap(m reflect.Value) reflect.Value {
	t := m.Type()
	result := reflect.MakeMapWithSize(t, m.Len())
	key, item := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
	for entries := m.MapRange(); entries.Next(); {
		key.SetIterKey(entries)
		item.SetIterValue(entries)
		detach(item)
		result.SetMapIndex(key, item)
	}
	return result
}

// copyAny returns a deep copy of a value that was decoded into an interface.
func copyAny(value any) any {
	switch value := value.(type) {
	case []any:
		items := make([]any, len(value))
		for i, item := range value {
			items[i] = copyAny(item)
		}
		return items
	case map[string]any:
		members := maps.Clone(value)
		for name, member := range value {
			switch member.(type) {
			case []any, map[string]any:
				members[name] = copyAny(member)
			}
		}
		return members
	}
	return value
}

// equal reports whether v certainly has the same JSON as kept, a decoded value of the same type.
func equal(kept, v reflect.Value) bool {
	t := kept.Type()
	switch kind := kept.Kind(); {
	case kind == reflect.String:
		return kept.String() == v.String()
	case kept.CanFloat():
		return math.Float64bits(kept.Float()) == math.Float64bits(v.Float()) // 0 and -0 differ in JSON
	case isScalar(kind):
		return kept.Equal(v)
	case t == timeType:
		return timeOf(kept) == timeOf(v) //nolint:staticcheck // Equal would ignore the time zone
	case kind == reflect.Struct:
		return equalFields(kept, v)
	case kind == reflect.Array:
		return equalItems(kept, v)
	case kept.IsNil() || v.IsNil():
		return kept.IsNil() == v.IsNil()
	case kind == reflect.Interface || t == objectType:
		return equalAny(kept.Interface(), v.Interface())
	case kind == reflect.Pointer:
		return equal(kept.Elem(), v.Elem())
	case kind == reflect.Map:
		return equalEntries(kept, v)
	case t.Elem().Kind() == reflect.Uint8:
		return bytes.Equal(kept.Bytes(), v.Bytes())
	}
	return equalItems(kept, v)
}

func equalFields(kept, v reflect.Value) bool {
	for _, f := range planOf(kept.Type()).stored {
		a, b := kept.Field(f.index[0]), v.Field(f.index[0])
		if !equal(a, b) {
			return false
		}
		if f.omitsZero && a.IsZero() != b.IsZero() { // the option also examines the fields that JSON omits
			return false
		}
	}
	return true
}

func equalItems(kept, v reflect.Value) bool {
	if kept.Len() != v.Len() {
		return false
	}
	for i := range kept.Len() {
		if !equal(kept.Index(i), v.Index(i)) {
			return false
		}
	}
	return true
}

func equalEntries(kept, v reflect.Value) bool {
	if kept.Len() != v.Len() {
		return false
	}
	for key, item := range kept.Seq2() {
		if other := v.MapIndex(key); !other.IsValid() || !equal(item, other) {
			return false
		}
	}
	return true
}

func equalAny(kept, value any) bool {
	switch kept := kept.(type) {
	case []any:
		items, _ := value.([]any)
		return items != nil && slices.EqualFunc(kept, items, equalAny)
	case map[string]any:
		members, _ := value.(map[string]any)
		return members != nil && maps.EqualFunc(kept, members, equalAny)
	case float64:
		number, ok := value.(float64)
		return ok && math.Float64bits(kept) == math.Float64bits(number)
	}
	return kept == value
}

// A map has a header, and allocates its entries in groups.
const mapHeader, mapGroup = 48, 8

// referencedSize estimates the memory to which v refers, in bytes.
func referencedSize(v reflect.Value) (size int) {
	t := v.Type()
	switch kind := v.Kind(); {
	case kind == reflect.String:
		return v.Len()
	case isScalar(kind):
	case kind == reflect.Struct:
		for _, f := range planOf(t).stored {
			size += referencedSize(v.Field(f.index[0]))
		}
	case kind == reflect.Array || kind == reflect.Slice:
		if kind == reflect.Slice {
			size = v.Cap() * sizeOf(t.Elem())
		}
		if elem := t.Elem().Kind(); elem == reflect.String || !isScalar(elem) {
			for i := range v.Len() {
				size += referencedSize(v.Index(i))
			}
		}
	case v.IsNil():
	case kind == reflect.Map:
		size = mapHeader + max(mapGroup, 2*v.Len())*(sizeOf(t.Key())+sizeOf(t.Elem()))
		for key, item := range v.Seq2() {
			size += referencedSize(key) + referencedSize(item)
		}
	default: // a pointer or an interface
		size = sizeOf(v.Elem().Type()) + referencedSize(v.Elem())
	}
	return size
}

func sizeOf(t reflect.Type) int { return int(t.Size()) } //nolint:gosec // the size of a type fits in an int
