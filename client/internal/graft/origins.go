// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"maps"
	"reflect"
	"slices"
	"time"
)

// origin is a value of the step's state. It is zero if that value is unknown.
type origin struct {
	// held is the step's own value, and base is that value after encoding and decoding.
	held, base reflect.Value
}

// fits reports whether both values have the type of v. An interface may decode to another type.
func (o origin) fits(v reflect.Value) bool {
	return o.held.IsValid() && o.base.IsValid() && o.held.Type() == v.Type() && o.base.Type() == v.Type()
}

// equals reports whether v has the stored value of o.
func (o origin) equals(v reflect.Value) bool {
	return o.fits(v) && reflect.DeepEqual(o.base.Interface(), v.Interface())
}

// child returns the origin of a value inside o.
func (o origin) child(get func(reflect.Value) reflect.Value) origin {
	if !o.held.IsValid() {
		return origin{}
	}
	return origin{get(o.held), get(o.base)}
}

func (o origin) field(i int) origin {
	return o.child(func(v reflect.Value) reflect.Value { return fieldOf(v, i) })
}

func (o origin) entry(key reflect.Value) origin {
	return o.child(func(v reflect.Value) reflect.Value { return v.MapIndex(key) })
}

func (o origin) item(i int) origin {
	return o.child(func(v reflect.Value) reflect.Value {
		if i >= v.Len() {
			return reflect.Value{}
		}
		return v.Index(i)
	})
}

// Origins relates the parts of a decoded copy of a state to the parts of the state itself.
type Origins struct {
	root origin
	// byCopy holds the origin of each part of the copy.
	byCopy map[identity]origin
	// visited holds the changed parts that Keep has entered.
	visited map[identity]bool
	// result holds the parts of the transaction's result.
	result parts
	// survivors maps each part of the base to its copy, if the transaction's result still has that copy.
	survivors map[identity]identity
	// carried collects the omitted fields whose data Keep takes from the step's state.
	carried caches
}

// Trace returns the origins of the parts of clone, before a transaction changes it. base and clone must
// be decoded separately from the encoding of held.
func Trace[S any](held, base, clone *S) *Origins {
	t := &Origins{
		root:    origin{reflect.ValueOf(held).Elem(), reflect.ValueOf(base).Elem()},
		byCopy:  map[identity]origin{},
		visited: map[identity]bool{},
	}
	t.trace(reflect.ValueOf(clone).Elem(), t.root)
	return t
}

func (t *Origins) trace(v reflect.Value, o origin) {
	if !v.IsValid() || !o.fits(v) {
		return
	}
	if id, ok := identify(v); ok {
		if _, isKnown := t.byCopy[id]; isKnown {
			return
		}
		t.byCopy[id] = o
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		t.trace(v.Elem(), o.child(reflect.Value.Elem))
	case kind == reflect.Struct:
		for _, f := range layoutOf(v.Type()).stored {
			t.trace(fieldOf(v, f.index), o.field(f.index))
		}
	case isList(kind) && !isScalar(v.Type().Elem()):
		for i := range v.Len() {
			t.trace(v.Index(i), o.item(i))
		}
	case kind == reflect.Map && !isScalar(v.Type().Elem()):
		for key, item := range v.Seq2() {
			t.trace(item, o.entry(key))
		}
	}
}

// Rebase makes held the step's state. It is for origins whose held state was the base itself, because the step
// did not have that state yet. held must encode as the base.
func (t *Origins) Rebase(held any) {
	rebased := &Origins{root: origin{reflect.ValueOf(held).Elem(), t.root.base}, byCopy: map[identity]origin{}}
	rebased.trace(t.root.base, rebased.root)
	t.root = rebased.root
	for id, o := range t.byCopy {
		base, _ := identify(o.base)
		if found, ok := rebased.byCopy[base]; ok {
			t.byCopy[id] = found
		} else {
			delete(t.byCopy, id)
		}
	}
}

// Keep puts the step's parts into next, the result of the transaction, wherever their stored value is
// unchanged. That includes a part that has moved. Keep also copies the root's fields that JSON omits.
//
// Keep returns the names of the omitted fields whose data it has carried into a changed state. If such a
// field is a cache, it may be stale.
func (t *Origins) Keep(next any) (carried []string) {
	v := reflect.ValueOf(next).Elem()
	if !t.root.fits(v) {
		return nil
	}
	isChanged := !t.root.equals(v)
	t.carried = caches{names: map[string]bool{}, visited: map[identity]bool{}}
	t.survivors = map[identity]identity{}
	t.result = partsOf(next)
	for id := range t.result {
		if base, ok := identify(t.byCopy[id].base); ok {
			t.survivors[base] = id
		}
	}
	t.keep(v, t.root, true)
	if v.Kind() == reflect.Struct {
		t.keepOmitted(v, t.root)
	}
	if !isChanged {
		return nil
	}
	return slices.Sorted(maps.Keys(t.carried.names))
}

// carry replaces the variable v with the step's value.
func (t *Origins) carry(v reflect.Value, o origin) {
	v.Set(o.held)
	t.carried.visit(v)
}

// keep replaces the variable v with the step's value if v is unchanged, and otherwise examines the values
// inside v. o is the previous value at the place of v. isSame is set if v is known to be the successor of
// that value. Otherwise v may be another record, whose equal parts are not those of the step's record.
func (t *Origins) keep(v reflect.Value, o origin, isSame bool) {
	if isScalar(v.Type()) {
		return
	}
	if v.Kind() == reflect.Interface {
		t.keepInterface(v, o, isSame)
		return
	}
	id, isPart := identify(v)
	traced, isTraced := t.byCopy[id]
	if isTraced {
		o = traced
		isSame = true
	}
	if o.equals(v) && !t.hasMoved(o, v) {
		t.carry(v, o)
		return
	}
	if isPart && t.visited[id] {
		return
	}
	t.visited[id] = true
	if !isSame || !o.fits(v) {
		o = origin{}
	} else if isPart && !isTraced { // Prepare may have stored a value that the rest of the program uses
		v.Set(shallowCopy(v))
	}
	t.keepInside(v, o)
}

func (t *Origins) keepInterface(v reflect.Value, o origin, isSame bool) {
	id, _ := identify(v.Elem())
	_, isTraced := t.byCopy[id]
	if !isTraced && o.equals(v) && !t.hasMoved(o, v) {
		t.carry(v, o)
		return
	}
	if v.IsNil() {
		return
	}
	if !o.fits(v) {
		o = origin{}
	}
	inner := variable(v.Elem())
	t.keep(inner, o.child(reflect.Value.Elem), isSame)
	if hashOf(inner) != hashOf(v) {
		v.Set(inner)
	}
}

// keepInside examines the values inside the changed value v. o is the predecessor of v, or zero.
func (t *Origins) keepInside(v reflect.Value, o origin) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer && !v.IsNil():
		t.keep(v.Elem(), o.child(reflect.Value.Elem), true)
	case kind == reflect.Struct && !t.hasIndex(v):
		for _, f := range layoutOf(v.Type()).stored {
			child := fieldOf(v, f.index)
			if f.segment == "" && child.Kind() == reflect.Struct { // its omitted fields may index all of v
				t.keepInside(child, o.field(f.index))
				continue
			}
			isCollection := child.Kind() == reflect.Map || isList(child.Kind())
			t.keep(child, o.field(f.index), isCollection || f.segment == "")
		}
	case isList(kind) && !isScalar(v.Type().Elem()):
		for i := range v.Len() {
			t.keep(v.Index(i), o.item(i), false)
		}
	case kind == reflect.Map && !isScalar(v.Type().Elem()):
		for key, value := range v.Seq2() {
			item := variable(value)
			t.keep(item, o.entry(key), false)
			if hashOf(item) != hashOf(value) { // Prepare may have stored a map that other goroutines read
				v.SetMapIndex(key, item)
			}
		}
	}
}

// hasIndex reports whether a decoder or the transaction has put a reference into an omitted field of v.
// It may lead to the copy's parts, which must then stay in the state.
func (t *Origins) hasIndex(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	l := layoutOf(v.Type())
	for _, f := range l.stored {
		if f.segment == "" && t.hasIndex(v.Field(f.index)) {
			return true
		}
	}
	return slices.ContainsFunc(l.omitted, func(i int) bool { return t.mayLeadToPart(v.Field(i)) })
}

// mayLeadToPart reports whether the value of an omitted field may refer to a part of the result. It
// follows no reference, because other goroutines may use the target.
func (t *Origins) mayLeadToPart(v reflect.Value) bool {
	switch kind := v.Kind(); {
	case isScalar(v.Type()) || v.IsZero() || v.Type() == reflect.TypeFor[time.Time]():
		return false
	case kind == reflect.Interface:
		return t.mayLeadToPart(v.Elem())
	case kind == reflect.Array:
		return !isScalar(v.Type().Elem())
	case kind == reflect.Struct:
		for i := range v.NumField() {
			if t.mayLeadToPart(v.Field(i)) {
				return true
			}
		}
	case kind == reflect.Map && isScalar(v.Type().Key()) && isScalar(v.Type().Elem()):
		id, _ := identify(v)
		_, isStored := t.result[id]
		return isStored
	}
	return isReference(v.Kind())
}

// keepOmitted copies the omitted fields of a struct that neither a decoder nor the transaction has set.
// It drops an index, which may lead to replaced parts, so that the program builds it again.
func (t *Origins) keepOmitted(v reflect.Value, o origin) {
	l := layoutOf(v.Type())
	for _, i := range l.omitted {
		if v.Field(i).IsZero() && o.base.Field(i).IsZero() && !t.isIndex(v.Field(i).Type()) {
			fieldOf(v, i).Set(fieldOf(o.held, i))
			t.carried.check(v, i)
		}
	}
	for _, f := range l.stored {
		if f.segment == "" && v.Field(f.index).Kind() == reflect.Struct {
			t.keepOmitted(fieldOf(v, f.index), o.field(f.index))
		}
	}
}

// isIndex reports whether kind is the type of a stored pointer, or of a pointer into a stored slice,
// or a map or slice of such pointers.
func (t *Origins) isIndex(kind reflect.Type) bool {
	if kind.Kind() == reflect.Map || kind.Kind() == reflect.Slice {
		kind = kind.Elem()
	}
	if kind.Kind() != reflect.Pointer {
		return false
	}
	for id := range t.byCopy {
		if id.kind.Kind() != reflect.Map && id.kind.Elem() == kind.Elem() {
			return true
		}
	}
	return false
}

// hasMoved reports whether the transaction has moved a part of o out of v, or another part into v.
func (t *Origins) hasMoved(o origin, v reflect.Value) bool {
	before := parts{}
	before.add(o.base, "")
	inside := parts{}
	inside.add(v, "")
	for id := range inside {
		base, isTraced := identify(t.byCopy[id].base)
		if _, wasInside := before[base]; isTraced && !wasInside {
			return true
		}
	}
	for id := range before {
		survivor, hasSurvived := t.survivors[id]
		if _, isInside := inside[survivor]; hasSurvived && !isInside {
			return true
		}
	}
	return false
}
