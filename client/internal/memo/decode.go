// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"errors"
	"reflect"
	"slices"

	"github.com/hawserdb/hawser/client/internal/jsontype"
	"github.com/hawserdb/hawser/client/internal/unknown"
)

// errIrregular ends the decoding of JSON that is invalid, or has an unknown or a repeated member.
var errIrregular = errors.New("the JSON cannot be decoded in parts")

// Decode is like [unknown.Decode], but reuses the parts of old, which may be nil. It also returns the tree of
// data. That tree is nil if the state is small, has unknown fields, or has no parts that can be kept.
func Decode[S any](data []byte, old *Tree) (*S, *unknown.Fields, *Tree, error) {
	p := planOf(jsontype.Indirect(reflect.TypeFor[S]()))
	if len(data) >= minDivided && (p.isPure || p.opening != 0) {
		state := new(S)
		d := decoder{data: data}
		tree, err := d.value(reflect.ValueOf(state).Elem(), old, true)
		if d.peek(); err == nil && d.at == len(data) {
			return state, nil, tree, nil
		}
	}
	state, fields, err := unknown.Decode[S](data)
	return state, fields, nil, err
}

type decoder struct {
	scanner

	// divisions counts the divided values around the current one.
	divisions int
}

// value decodes the next value into the zero variable dst. mayDivide applies unless old is already divided.
func (d *decoder) value(dst reflect.Value, old *Tree, mayDivide bool) (*Tree, error) {
	if d.reuse(dst, old) {
		return old, nil
	}
	container := containerType(dst.Type(), d.peek())
	if container != nil && old.isDivided() {
		return d.divide(dst, container, old)
	}
	text, items := d.nextValue()
	if container != nil && mayDivide && len(text) >= minDivided && d.divisions < maxDivisions {
		if container.Kind() == reflect.Struct || len(text)/items >= minMeanItem {
			return d.divide(dst, container, nil)
		}
	}
	d.at += len(text)
	return decodeLeaf(dst, text)
}

// reuse copies the value of old if the next value has its text, and reports whether it had.
func (d *decoder) reuse(dst reflect.Value, old *Tree) bool {
	if !old.isLeafOf(dst.Type()) || !d.takeValue(old.text) {
		return false
	}
	assign(dst, old.value)
	return true
}

// decodeLeaf decodes text into dst. The result is nil if the value must not be kept.
func decodeLeaf(dst reflect.Value, text []byte) (*Tree, error) {
	t := dst.Type()
	isKept := planOf(t).isPure
	value := dst // a decoder of the program may retain the address
	if isKept {
		value = reflect.New(t).Elem()
	}
	if fields, err := unknown.DecodeInto(value, text); err != nil || fields != nil {
		return nil, errIrregular
	}
	if !isKept {
		return nil, nil //nolint:nilnil // a nil Tree holds nothing
	}
	assign(dst, value)
	return &Tree{length: len(text), size: treeOverhead + len(text) + sizeOf(t) + referencedSize(value), text: string(text), value: value}, nil
}

// containerType returns the struct, slice or map that holds the parts of a t whose JSON begins with opening. It
// returns nil if that JSON cannot be divided.
func containerType(t reflect.Type, opening byte) reflect.Type {
	switch {
	case t.Kind() == reflect.Pointer:
		t = t.Elem()
	case t.Kind() != reflect.Interface || t.NumMethod() > 0:
	case opening == '[':
		t = listType
	default:
		t = objectType
	}
	if opening == 0 || planOf(t).opening != opening {
		return nil
	}
	return t
}

// divide decodes the parts of the next value into a container, which dst is, holds or points to.
func (d *decoder) divide(dst reflect.Value, container reflect.Type, old *Tree) (tree *Tree, err error) {
	target := dst
	if dst.Type() != container {
		target = reflect.New(container).Elem()
	}
	start := d.at
	d.at++
	d.divisions++
	tree = &Tree{size: treeOverhead}
	if container.Kind() == reflect.Slice {
		err = d.list(target, tree, old)
	} else {
		err = d.object(target, tree, old)
	}
	d.divisions--
	tree.length = d.at - start
	if dst.Kind() == reflect.Pointer {
		dst.Set(target.Addr())
	} else if dst.Kind() == reflect.Interface {
		dst.Set(target)
	}
	return tree, err
}

// each calls decode for each item or member up to the closing bracket.
func (d *decoder) each(closing byte, decode func() error) error {
	if d.take(closing) {
		return nil
	}
	for {
		if err := decode(); err != nil {
			return err
		}
		if d.take(closing) {
			return nil
		}
		if !d.take(',') {
			return errIrregular
		}
	}
}

func (d *decoder) list(dst reflect.Value, tree, old *Tree) error {
	c := old.cursor()
	room := len(c.items) + len(c.items)/16
	dst.Set(reflect.MakeSlice(dst.Type(), 0, room))
	tree.items = make([]*Tree, 0, room)
	return d.each(']', func() error {
		n := dst.Len()
		dst.Grow(1)
		dst.SetLen(n + 1)
		item, err := d.item(dst.Index(n), &c)
		c.next++
		tree.items = append(tree.items, item)
		tree.size += item.Size()
		return err
	})
}

// item decodes the next item of a list. It divides an item only once the item has changed, because a cursor
// finds only leaves.
func (d *decoder) item(dst reflect.Value, c *cursor) (*Tree, error) {
	old := c.expected()
	if d.reuse(dst, old) {
		return old, nil
	}
	if !c.hasPassedAll() && !old.isDivided() {
		if text, _ := d.nextValue(); c.seek(text) {
			old = c.expected()
		}
	}
	return d.value(dst, old, old != nil)
}

// object decodes the members of a struct or a map.
func (d *decoder) object(dst reflect.Value, tree, old *Tree) error {
	t, c := dst.Type(), old.cursor()
	room := len(c.items) + len(c.items)/16
	tree.items = make([]*Tree, 0, room)
	tree.names = make([]string, 0, room)
	decode := d.field
	if t.Kind() == reflect.Map {
		dst.Set(reflect.MakeMapWithSize(t, room))
		key, item := reflect.New(t.Key()).Elem(), reflect.New(t.Elem()).Elem()
		decode = func(dst reflect.Value, name string, old *Tree) (*Tree, error) {
			key.SetString(name)
			item.SetZero()
			member, err := d.value(item, old, true)
			dst.SetMapIndex(key, item)
			return member, err
		}
	}
	return d.each('}', func() error {
		name, ok := d.takeName()
		if !ok || (t.Kind() == reflect.Struct && slices.Contains(tree.names, name)) {
			return errIrregular
		}
		member, err := decode(dst, name, c.member(name))
		tree.items = append(tree.items, member)
		tree.names = append(tree.names, name)
		tree.size += len(name) + member.Size()
		if t.Kind() == reflect.Map && dst.Len() != len(tree.names) {
			return errIrregular
		}
		return err
	})
}

func (d *decoder) field(dst reflect.Value, name string, old *Tree) (*Tree, error) {
	members := planOf(dst.Type()).members
	i := slices.IndexFunc(members, func(f field) bool { return f.name == name })
	if i < 0 {
		return nil, errIrregular
	}
	return d.value(dst.FieldByIndex(members[i].index), old, true)
}
