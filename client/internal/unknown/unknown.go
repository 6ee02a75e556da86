// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package unknown keeps the stored JSON fields that a state's type lacks, because another build of
// the program may need them.
//
// A field is unknown if decoding and encoding the state drops it. The field belongs to its object,
// and a save adds it to that object's successor: the object behind the same pointer, or an equal copy.
// A changed struct without a pointer may be another record, so it has no successor. docs/reference/run.md has the rules.
//
// The package also keeps the stored spelling of a field that has no name in its tag.
package unknown

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// Fields holds the unknown fields and the stored spellings of one decoded state. It is immutable, and nil if
// there are none.
type Fields struct {
	// root is nil if all fields are known.
	root      *node
	spellings spellings
}

// HasUnknown reports whether the stored state has a field that its type lacks.
func (f *Fields) HasUnknown() bool { return f != nil && f.root != nil }

// AmbiguousError reports an unknown field whose place in a state cannot be determined.
type AmbiguousError struct{ field, reason string }

// Error implements error.
func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("cannot keep the field %s, which this build does not know: %s; nothing was saved; "+
		"run a build that knows the field, or remove the field with a migration", e.field, e.reason)
}

// Find returns the fields of stored that *state lacks. Call it before the program changes the state.
func Find(stored []byte, state any) (*Fields, error) {
	data, err := json.Marshal(state)
	if err != nil || bytes.Equal(data, stored) {
		return nil, nil //nolint:nilerr,nilnil // the save reports the error, unless the step replaces the value
	}
	before, err := parse(stored)
	if err != nil {
		return nil, err
	}
	root, err := parseState(data, state)
	if err != nil {
		return nil, err
	}
	f := &Fields{spellings: spellings{}}
	if err := f.compare(before, root); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(root.tree, func(n *node) bool { return n.unknown != nil }) {
		f.root = root
	} else if len(f.spellings) == 0 {
		f = nil
	}
	return f, nil
}

// compare records the unknown fields of each object in known, and the spellings of its other fields.
func (f *Fields) compare(stored, known *node) (err error) {
	var sources []*node
	switch {
	case stored.text == known.text:
	case stored.isObject() && known.isObject():
		f.spellings.record(stored, known)
		for _, member := range stored.children {
			if !known.knows(member.name) && stored.members[member.name] == member {
				known.unknown = append(known.unknown, member)
			}
		}
		for _, member := range known.children {
			sources = append(sources, known.source(stored, member.name))
		}
	case stored.isList() && known.isList():
		sources, err = itemSources(stored, known)
	}
	for i, source := range sources {
		if source != nil && err == nil {
			err = f.compare(source, known.children[i])
		}
	}
	return err
}

// itemSources returns the stored item for each decoded item, because a method UnmarshalJSON may sort
// or filter a list.
func itemSources(stored, known *node) (sources []*node, err error) {
	rest := slices.Clone(stored.children)
	for _, item := range known.children {
		i := slices.IndexFunc(rest, func(other *node) bool { return agree(other, item) })
		if i < 0 {
			break
		}
		sources = append(sources, rest[i])
		copy(rest[1:], rest[:i]) // unlike slices.Delete, this costs nothing for the first item
		rest = rest[1:]
	}
	switch len(known.children) {
	case len(sources):
		return sources, nil
	case len(stored.children):
		return stored.children, nil
	}
	for _, item := range stored.children {
		for _, member := range item.children {
			if item.isObject() && len(known.tree) > 0 && !slices.ContainsFunc(known.children, func(n *node) bool { return n.knows(member.name) }) {
				return nil, &AmbiguousError{known.path + "[0]." + member.name, "decoding changes both the length and the items of its list"}
			}
		}
	}
	return nil, nil
}

// agree reports whether two objects have the same value for each common member that is no container.
func agree(a, b *node) bool {
	return a.isObject() && b.isObject() && !slices.ContainsFunc(b.children, func(member *node) bool {
		other := a.members[member.name]
		return other != nil && !member.isObject() && !member.isList() && other.text != member.text
	})
}

// addition is an unknown field for an object of the new state.
type addition struct{ target, field *node }

// Add returns data, the JSON of *state, with the unknown fields and the stored spellings. It returns an
// *AmbiguousError if the place of an unknown field is ambiguous.
func (f *Fields) Add(data []byte, state any) ([]byte, error) {
	if f == nil {
		return data, nil
	}
	data, err := f.addUnknown(data, state)
	if err != nil {
		return nil, err
	}
	return f.spellings.apply(data, state)
}

func (f *Fields) addUnknown(data []byte, state any) ([]byte, error) {
	if f.root == nil {
		return data, nil
	}
	root, err := parseState(data, state)
	if err != nil {
		return nil, err
	}
	sources, err := match(f.root, root)
	if err != nil {
		return nil, err
	}
	var all []addition
	for _, target := range root.tree {
		for _, field := range cmp.Or(sources[target], target).unknown {
			if !target.knows(field.name) {
				all = append(all, addition{target, field})
			}
		}
	}
	return withIgnored(data, all, reflect.TypeOf(state).Elem())
}

// withIgnored returns data with those additions that do not change the decoded state. A method
// UnmarshalJSON may read a field under a former name. That field would override the step's value.
func withIgnored(data []byte, all []addition, state reflect.Type) ([]byte, error) {
	merged, expected := with(data, all), decoded(data, state)
	if expected == "" || decoded(merged, state) == expected {
		return merged, nil
	}
	key := func(a addition) string { return a.target.slot + a.field.name }
	groups := groupBy(all, key)
	for name, group := range groups {
		if got := decoded(with(data, group), state); got != expected && got != "" {
			delete(groups, name)
		}
	}
	if decoded(data, state) != expected { // decoding adds a time or a random value, so the comparisons show nothing
		return merged, nil
	}
	ignored := slices.DeleteFunc(all, func(a addition) bool { return groups[key(a)] == nil })
	if merged = with(data, ignored); len(ignored) > 0 && decoded(merged, state) != expected {
		return nil, &AmbiguousError{ignored[0].target.path + "." + ignored[0].field.name, "the changed state does not decode with it"}
	}
	return merged, nil
}

// with inserts each addition at the end of its object.
func with(data []byte, additions []addition) []byte {
	var merged []byte
	done := 0
	for _, a := range slices.SortedStableFunc(slices.Values(additions), func(a, b addition) int { return a.target.end - b.target.end }) {
		if merged, done = append(merged, data[done:a.target.end-1]...), a.target.end-1; merged[len(merged)-1] != '{' {
			merged = append(merged, ',')
		}
		name, _ := json.Marshal(a.field.name) //nolint:errchkjson // a string always encodes
		merged = fmt.Appendf(merged, "%s:%s", name, a.field.text)
	}
	return append(merged, data[done:]...)
}

// decoded returns the JSON of the state that data decodes to, or "" if data does not decode.
func decoded(data []byte, state reflect.Type) string {
	value := reflect.New(state).Interface()
	if json.Unmarshal(data, value) != nil {
		return ""
	}
	data, err := json.Marshal(value)
	if err != nil {
		return ""
	}
	return string(data)
}

func groupBy[T any](items []T, key func(T) string) map[string][]T {
	groups := map[string][]T{}
	for _, item := range items {
		groups[key(item)] = append(groups[key(item)], item)
	}
	return groups
}
