// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown

import (
	"fmt"
	"slices"
	"strings"
)

const (
	reasonEqual    = "the step moved or removed one of several equal objects"
	reasonReplaced = "the step replaced its object, or removed that object and added a similar one"
	reasonChanged  = "the step changed or replaced its struct, which may now be another record"
)

// matcher pairs the objects of a state before and after a step.
type matcher struct {
	olds, news []*node
	// sources holds the predecessor of each new object that has one.
	sources map[*node]*node
	// taken holds the old objects that have a successor. The value is true if a pointer proves it.
	taken map[*node]bool
}

// match returns the predecessor of each object in after that has one. It fails if an unknown field
// might be misplaced.
func match(before, after *node) (map[*node]*node, error) {
	m := &matcher{olds: before.tree, news: after.tree, sources: map[*node]*node{}, taken: map[*node]bool{}}
	if before.isObject() && after.isObject() {
		m.sources[after], m.taken[before] = before, true
	}
	m.pairPointers()
	if err := m.pairEqual(func(n *node) string { return n.slot + n.text }); err != nil {
		return nil, err
	}
	if err := m.pairEqual(contentOf); err != nil {
		return nil, err
	}
	slots, names := map[string]bool{}, map[string]bool{} // of the new objects that may be changed copies
	for _, n := range m.freeNews(m.news) {
		slots[n.slot] = true
		for name := range n.members {
			names[name] = true
		}
	}
	if err := m.pairPlaces(); err != nil {
		return nil, err
	}
	for _, old := range m.freeOlds(m.olds) {
		if slots[old.slot] || slices.ContainsFunc(old.children, func(n *node) bool { return names[n.name] }) {
			if err := m.check(reasonReplaced, old); err != nil {
				return nil, err
			}
		}
	}
	if err := m.checkNewPointers(); err != nil {
		return nil, err
	}
	return m.sources, m.checkCopiedFields()
}

// contentOf returns a text that is equal for equal objects of one type.
func contentOf(n *node) string { return fmt.Sprint(n.structType) + n.text }

// checkNewPointers checks each equal object that has another pointer and another path. If its neighbors have kept
// their pointers, the step has not copied them all, and may have added a record that equals a removed one.
func (m *matcher) checkNewPointers() error {
	uncopiedSlots := map[string]bool{}
	for old, hasSamePointer := range m.taken {
		if hasSamePointer {
			uncopiedSlots[old.slot] = true
		}
	}
	for _, n := range m.news {
		old := m.sources[n]
		if old == nil || old.pointer == nil || n.pointer == nil {
			continue
		}
		if n.pointer != old.pointer && n.path != old.path && uncopiedSlots[old.slot] {
			if err := m.check(reasonReplaced, old); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkCopiedFields checks each struct in a field that the step has copied to a new place. The field may now hold
// the next record, even if that record is equal.
func (m *matcher) checkCopiedFields() error {
	added := map[string]bool{}
	for i := 0; i < len(m.news); i++ {
		if n := m.news[i]; m.sources[n] == nil && n.structType != nil {
			added[contentOf(n)] = true
			i += len(n.tree) - 1 // the parts of a new record are no copies
		}
	}
	for _, parent := range m.olds {
		if parent.structType == nil {
			continue
		}
		for _, old := range parent.children {
			if old.structType != nil && old.place.path != "" && added[contentOf(old)] {
				if err := m.check(reasonEqual, old); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (m *matcher) freeOlds(olds []*node) []*node {
	return slices.DeleteFunc(slices.Clone(olds), func(old *node) bool { _, ok := m.taken[old]; return ok })
}

func (m *matcher) freeNews(news []*node) []*node {
	return slices.DeleteFunc(slices.Clone(news), func(n *node) bool { return m.sources[n] != nil })
}

// check returns an error if one of the old objects contains an unknown field that no pointer locates.
func (m *matcher) check(reason string, olds ...*node) error {
	for _, old := range olds {
		for _, inner := range old.tree {
			if inner.unknown != nil && !m.taken[inner] {
				return &AmbiguousError{inner.path + "." + inner.unknown[0].name, reason}
			}
		}
	}
	return nil
}

// pairPointers pairs the objects that have the same pointer. A pointer that the old state has twice
// identifies neither object.
func (m *matcher) pairPointers() {
	byPointer := map[any][]*node{}
	for _, old := range m.olds {
		if old.pointer != nil {
			byPointer[old.pointer] = append(byPointer[old.pointer], old)
		}
	}
	byPlace := map[place]*node{}
	for _, n := range m.news {
		if olds := byPointer[n.pointer]; len(olds) == 1 {
			m.sources[n], m.taken[olds[0]] = olds[0], true
		}
		byPlace[n.place] = n
	}
	for _, old := range m.olds { // an unchanged variable behind such a pointer may have another index in a list
		if n := byPlace[old.place]; old.place.from != nil && n != nil && n.text == old.text && old.pointer == nil {
			m.pairTrees(old, n)
		}
	}
}

// pairEqual pairs equal objects that have the same key. Outer objects come first.
func (m *matcher) pairEqual(key func(*node) string) error {
	olds := slices.SortedStableFunc(slices.Values(m.freeOlds(m.olds)), func(a, b *node) int { return len(b.text) - len(a.text) })
	originals, copies := groupBy(olds, key), groupBy(m.freeNews(m.news), key)
	for _, first := range olds {
		before, after := m.freeOlds(originals[key(first)]), m.freeNews(copies[key(first)])
		if delete(originals, key(first)); len(before) == 0 || len(after) == 0 {
			continue
		}
		byPath := groupBy(after, func(n *node) string { return n.path })
		if !slices.ContainsFunc(before, func(old *node) bool { return byPath[old.path] == nil }) {
			for i, old := range before {
				after[i] = byPath[old.path][0]
			}
		} else if len(after) > len(before) || len(groupBy(before, unknownText)) > 1 {
			if err := m.check(reasonEqual, before...); err != nil {
				return err
			}
		}
		for i := range min(len(before), len(after)) {
			m.pairTrees(before[i], after[i])
		}
	}
	return nil
}

// pairTrees pairs two equal objects, and the objects in them.
func (m *matcher) pairTrees(old, n *node) {
	for i, inner := range old.tree {
		if m.sources[n.tree[i]] == nil {
			m.sources[n.tree[i]] = inner
		}
		if _, isTaken := m.taken[inner]; !isTaken { // keeps a pointer's proof
			m.taken[inner] = false
		}
	}
}

// unknownText returns a text that is equal for equal objects with the same unknown fields.
func unknownText(old *node) string {
	var text strings.Builder
	for i, inner := range old.tree {
		for _, field := range inner.unknown {
			fmt.Fprintf(&text, "%d%q%s,", i, field.name, field.text)
		}
	}
	return text.String()
}

// pairPlaces checks each variable whose object has changed. Only a pointer shows that a changed struct is still
// the same record, so no unknown field may stay in such a variable, or move into it. A map is no record, and
// remains the same object.
func (m *matcher) pairPlaces() error {
	byPlace := map[place]*node{}
	for _, old := range m.olds {
		if old.place.path != "" {
			byPlace[old.place] = old
		}
	}
	for _, n := range m.news {
		old, source := byPlace[n.place], m.sources[n]
		if old == nil || old == source {
			continue
		}
		if source != nil && !m.taken[source] { // the step may have changed the value into that of another record
			if err := m.check(reasonChanged, source); err != nil {
				return err
			}
		}
		if old.pointer != nil || n.pointer != nil {
			continue
		}
		if !old.isMap || old.unknown != nil {
			if err := m.check(reasonChanged, old); err != nil {
				return err
			}
		}
		if source == nil {
			m.sources[n], m.taken[old] = old, false
		}
	}
	return nil
}
