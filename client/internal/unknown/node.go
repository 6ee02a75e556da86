// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// node is a JSON value of an encoded state.
type node struct {
	// name is the node's key in its object. text is its JSON, which ends at the offset end.
	name, text string
	end        int
	// nameStart and nameEnd are the offsets of the quoted key.
	nameStart, nameEnd int
	// children holds the members of an object or the items of a list. members indexes the former.
	children []*node
	members  map[string]*node

	// path locates the node in the state, and slot is that path without list indexes.
	path, slot string
	// pointer is the pointer through which the node was encoded, or nil.
	pointer any
	// place identifies the variable that holds the node. It is zero if a list lies between the node
	// and the last pointer, because the items of a list shift.
	place place
	// declared holds the JSON names of the fields if the node was encoded from a struct.
	declared map[string][]int
	// structType is the type of that struct, or nil.
	structType reflect.Type
	// isMap is set if the node was encoded from a map.
	isMap bool
	// tree holds the objects in the node, in the order of the JSON. An object is its own first element.
	tree []*node
	// unknown holds the members that decoding has dropped from the stored object.
	unknown []*node
}

// place is a path of keys from a pointer, or from the state itself if from is nil.
type place struct {
	from any
	path string
}

func (n *node) isObject() bool { return n.text[0] == '{' }
func (n *node) isList() bool   { return n.text[0] == '[' }

// parse returns the tree of a JSON text.
func parse(data []byte) (*node, error) {
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	return parseValue(d, string(data))
}

func parseValue(d *json.Decoder, text string) (*node, error) {
	start := int(d.InputOffset())
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &node{}
	if token == json.Delim('{') {
		n.members = map[string]*node{}
	}
	if _, ok := token.(json.Delim); ok {
		if err := n.parseChildren(d, text); err != nil {
			return nil, err
		}
	}
	n.end = int(d.InputOffset())
	n.text = strings.TrimLeft(text[start:n.end], ",: \t\r\n")
	return n, nil
}

func (n *node) parseChildren(d *json.Decoder, text string) (err error) {
	for d.More() {
		var key json.Token
		before := int(d.InputOffset())
		if n.members != nil {
			if key, err = d.Token(); err != nil {
				return err
			}
		}
		after := int(d.InputOffset())
		child, err := parseValue(d, text)
		if err != nil {
			return err
		}
		if name, ok := key.(string); ok {
			child.name, n.members[name] = name, child
			child.nameStart, child.nameEnd = before+strings.IndexByte(text[before:after], '"'), after
		}
		n.children = append(n.children, child)
	}
	_, err = d.Token()
	return err
}

// parseState returns the tree of data, which is the JSON of state.
func parseState(data []byte, state any) (*node, error) {
	root, err := parse(data)
	if err != nil {
		return nil, err
	}
	root.path, root.slot, root.place.path = "state", "state", "state"
	root.bind(reflect.Indirect(reflect.ValueOf(state)))
	return root, nil
}

// bind locates the node's descendants, and relates them to v, the Go value that was encoded. v is
// invalid if a method MarshalJSON hides that value.
func (n *node) bind(v reflect.Value) {
	if !n.isObject() && !n.isList() {
		return
	}
	at := n.place
	for ; v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface; v = v.Elem() {
		if v.Kind() == reflect.Pointer && v.CanInterface() && v.Type().Elem().Size() > 0 && n.path != "state" {
			n.pointer = v.Interface()
			at = place{n.pointer, "*"}
		}
	}
	if n.isObject() {
		n.tree = []*node{n}
		n.isMap = v.Kind() == reflect.Map
		if v.Kind() == reflect.Struct {
			n.declared = jsontype.Members(v.Type())
			n.structType = v.Type()
		}
	}
	for i, child := range n.children {
		if n.isList() {
			child.path, child.slot = fmt.Sprintf("%s[%d]", n.path, i), n.slot+"[]"
		} else {
			key := fmt.Sprintf("%q", child.name)
			child.path, child.slot = n.path+"."+child.name, n.slot+key
			if at.path != "" {
				child.place = place{at.from, at.path + key}
			}
		}
		child.bind(n.member(v, i))
		n.tree = append(n.tree, child.tree...)
	}
}

// member returns the part of v that was encoded as the node's child i, or an invalid value.
func (n *node) member(v reflect.Value, i int) reflect.Value {
	name := n.children[i].name
	switch kind := v.Kind(); {
	case n.isList() && (kind == reflect.Slice || kind == reflect.Array) && v.Len() == len(n.children):
		return v.Index(i)
	case n.declared[name] != nil:
		field, _ := v.FieldByIndexErr(n.declared[name]) // invalid behind a nil pointer
		return field
	case n.isObject() && kind == reflect.Map:
		key := reflect.New(reflect.MapOf(v.Type().Key(), reflect.TypeFor[bool]())) // lets package json decode any kind of key
		quoted, err := json.Marshal(map[string]bool{name: true})
		if err == nil && json.Unmarshal(quoted, key.Interface()) == nil && key.Elem().Len() == 1 {
			return v.MapIndex(key.Elem().MapKeys()[0])
		}
	}
	return reflect.Value{}
}

// source returns the member of a stored object from which the node's member was decoded, or nil.
func (n *node) source(stored *node, name string) *node {
	if found := stored.members[name]; found != nil || n.declared == nil {
		return found
	}
	for _, member := range stored.children {
		if strings.EqualFold(member.name, name) {
			return member
		}
	}
	return nil
}

// knows reports whether the node's object has a member or a field with a name. Like package json,
// it ignores the case of a field's name.
func (n *node) knows(name string) bool {
	for declared := range n.declared {
		if strings.EqualFold(declared, name) {
			return true
		}
	}
	return n.members[name] != nil
}
