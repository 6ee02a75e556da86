// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"encoding/json"
	"reflect"
	"slices"
)

// Encode is like json.Marshal, but reuses the parts of tree, which may be nil.
func Encode[S any](state *S, tree *Tree) ([]byte, error) {
	if tree == nil || state == nil {
		return json.Marshal(state)
	}
	e := encoder{data: make([]byte, 0, tree.length+tree.length/16+minDivided/4)}
	if e.value(reflect.ValueOf(state).Elem(), tree) != nil {
		return json.Marshal(state) // its error describes the whole state
	}
	return e.data, nil
}

type encoder struct{ data []byte }

// value appends the JSON of v.
func (e *encoder) value(v reflect.Value, old *Tree) error {
	if old.isDivided() {
		if container, ok := containerOf(v); ok {
			return e.divide(container, old)
		}
	}
	_, err := e.leaf(v, old)
	return err
}

// leaf appends the JSON of v, and reports whether v has the value of old.
func (e *encoder) leaf(v reflect.Value, old *Tree) (isUnchanged bool, err error) {
	isUnchanged = old.isLeafOf(v.Type()) && equal(old.value, v)
	if isUnchanged && old.isCanonical.Load() {
		e.data = append(e.data, old.text...)
		return true, nil
	}
	if v.CanAddr() { // encoding/json calls a method with a pointer receiver only for an addressable value
		v = v.Addr()
	}
	text, err := json.Marshal(v.Interface())
	if err != nil {
		return false, err
	}
	if isUnchanged && string(text) == old.text {
		old.isCanonical.Store(true)
	}
	e.data = append(e.data, text...)
	return isUnchanged, nil
}

// containerOf returns the struct, slice or map that v is, holds or points to, and reports whether its JSON can
// be divided.
func containerOf(v reflect.Value) (reflect.Value, bool) {
	if v.Kind() == reflect.Pointer || (v.Kind() == reflect.Interface && v.NumMethod() == 0) {
		v = v.Elem()
	}
	if !v.IsValid() || planOf(v.Type()).opening == 0 {
		return v, false
	}
	return v, v.Kind() == reflect.Struct || !v.IsNil()
}

func (e *encoder) divide(v reflect.Value, old *Tree) error {
	if v.Kind() == reflect.Slice {
		return e.list(v, old)
	}
	e.data = append(e.data, '{')
	var err error
	if v.Kind() == reflect.Map {
		err = e.entries(v, old)
	} else {
		err = e.fields(v, old)
	}
	e.data = append(e.data, '}')
	return err
}

func (e *encoder) list(v reflect.Value, old *Tree) error {
	e.data = append(e.data, '[')
	c := old.cursor()
	for i := range v.Len() {
		if i > 0 {
			e.data = append(e.data, ',')
		}
		if err := e.item(v.Index(i), &c); err != nil {
			return err
		}
		c.next++
	}
	e.data = append(e.data, ']')
	return nil
}

func (e *encoder) item(v reflect.Value, c *cursor) error {
	old, start := c.expected(), len(e.data)
	if old.isDivided() {
		return e.value(v, old)
	}
	isUnchanged, err := e.leaf(v, old)
	if err == nil && !isUnchanged {
		c.seek(e.data[start:])
	}
	return err
}

func (e *encoder) fields(v reflect.Value, old *Tree) error {
	c := old.cursor()
	for _, f := range planOf(v.Type()).members {
		value := v.FieldByIndex(f.index)
		if f.isOmitted(value) {
			continue
		}
		if err := e.member(f.name, value, c.member(f.name)); err != nil {
			return err
		}
	}
	return nil
}

func (e *encoder) entries(v reflect.Value, old *Tree) error {
	c := old.cursor()
	names, values := sortedEntries(v, old.names)
	for i, name := range names {
		if err := e.member(name, values[i], c.member(name)); err != nil {
			return err
		}
	}
	return nil
}

// sortedEntries returns the keys of the map m in order, and their values. It sorts nothing if m has the
// expected keys.
func sortedEntries(m reflect.Value, expected []string) (names []string, values []reflect.Value) {
	if len(expected) == m.Len() && slices.IsSorted(expected) {
		if values, ok := valuesOf(m, expected); ok {
			return expected, values
		}
	}
	names = make([]string, 0, m.Len())
	for key := range m.Seq() {
		names = append(names, key.String())
	}
	slices.Sort(names)
	values, _ = valuesOf(m, names)
	return names, values
}

// valuesOf returns the values that the map m has for names, and reports whether it has all of them.
func valuesOf(m reflect.Value, names []string) ([]reflect.Value, bool) {
	key := reflect.New(m.Type().Key()).Elem()
	values := make([]reflect.Value, len(names))
	for i, name := range names {
		key.SetString(name)
		values[i] = m.MapIndex(key)
		if !values[i].IsValid() {
			return nil, false
		}
	}
	return values, true
}

func (e *encoder) member(name string, v reflect.Value, old *Tree) error {
	if e.data[len(e.data)-1] != '{' {
		e.data = append(e.data, ',')
	}
	if isPlain(name) {
		e.data = append(e.data, '"')
		e.data = append(e.data, name...)
		e.data = append(e.data, '"')
	} else if _, err := e.leaf(reflect.ValueOf(name), nil); err != nil {
		return err
	}
	e.data = append(e.data, ':')
	return e.value(v, old)
}
