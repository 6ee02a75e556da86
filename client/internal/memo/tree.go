// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"reflect"
	"slices"
	"sync/atomic"
)

const (
	// minDivided is the size of the smallest JSON value that is divided into parts, in bytes.
	minDivided = 16 << 10
	// minMeanItem is the smallest mean size of the items of a divided list or map. For smaller items, a
	// part would cost more than it saves.
	minMeanItem = 48
	// maxDivisions is the max number of divided values that contain each other.
	maxDivisions = 8
	// treeOverhead is the memory that a Tree needs besides its text and value.
	treeOverhead = 160
)

// Tree holds a JSON value. It is either divided into items or members, or it is a leaf with a text and a
// value. A nil Tree holds nothing.
type Tree struct {
	// length is the size of the JSON, and size is the estimated memory of the tree, in bytes.
	length, size int

	// items holds the items or members of a divided value, and names holds the names of the members.
	items []*Tree
	names []string

	text string
	// value is the result of decoding text. It is never modified.
	value reflect.Value
	// isCanonical is set once encoding value is known to return text.
	isCanonical atomic.Bool
}

// Size estimates the memory that t uses, in bytes.
func (t *Tree) Size() int {
	if t == nil {
		return 0
	}
	return t.size
}

func (t *Tree) isDivided() bool { return t != nil && !t.value.IsValid() }

// isLeafOf reports whether t is a leaf whose value has the given type.
func (t *Tree) isLeafOf(kind reflect.Type) bool {
	return t != nil && t.value.IsValid() && t.value.Type() == kind
}

// cursor follows the items or members of an old value while a new value is processed.
type cursor struct {
	items []*Tree
	names []string
	next  int
	// positions maps the texts of the items, or the names of the members, to their indexes. It is built at the first difference.
	positions map[string]int
}

func (t *Tree) cursor() cursor {
	if t == nil {
		return cursor{}
	}
	return cursor{items: t.items, names: t.names}
}

// expected returns the old item that follows the last one found, or nil.
func (c *cursor) expected() *Tree {
	if c.next >= len(c.items) {
		return nil
	}
	return c.items[c.next]
}

// hasPassedAll reports whether the new list has begun with all old items, so that further items are new.
func (c *cursor) hasPassedAll() bool { return c.positions == nil && c.next >= len(c.items) }

// seek moves the cursor to the old item with the given text, and reports whether there is one. Items thus
// stay aligned after an insertion or a removal.
func (c *cursor) seek(text []byte) bool {
	if c.hasPassedAll() {
		return false
	}
	if c.positions == nil {
		c.positions = make(map[string]int, len(c.items))
		for i, item := range slices.Backward(c.items) {
			if item != nil {
				c.positions[item.text] = i
			}
		}
	}
	i, ok := c.positions[string(text)]
	if ok {
		c.next = i
	}
	return ok
}

// member returns the old member with the given name, or nil.
func (c *cursor) member(name string) *Tree {
	if c.next >= len(c.names) || c.names[c.next] != name {
		if c.positions == nil {
			c.positions = make(map[string]int, len(c.names))
			for i, name := range c.names {
				c.positions[name] = i
			}
		}
		i, ok := c.positions[name]
		if !ok {
			return nil
		}
		c.next = i
	}
	c.next++
	return c.items[c.next-1]
}
