// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"reflect"
	"slices"
	"strings"
)

// compareMaps compares the entries of two maps. A decoder may spell a key differently, so a missing key is
// a loss only if no new key has taken its place.
func (c comparer) compareMaps(saved, restored reflect.Value) *loss {
	var missing []string
	added := restored.Len()
	for key, item := range saved.Seq2() {
		other := restored.MapIndex(key)
		if !other.IsValid() {
			if item.Kind() != reflect.Interface || !isBlank(item) { // an encoder may omit a blank member
				missing = append(missing, nameOf(key))
			}
			continue
		}
		added--
		if l := c.compare(item, other); l != nil {
			return l.in(nameOf(key))
		}
	}
	if len(missing) > added {
		return lose(dropped).in(slices.Min(missing))
	}
	return nil
}

// compareLists compares the items of two lists. A decoder may sort a list, and remove blank and repeated items.
func (c comparer) compareLists(saved, restored reflect.Value) *loss {
	if saved.Type().Elem().Kind() == reflect.Uint8 {
		return lossIf(restored.Len() < saved.Len())
	}
	l := lossIf(restored.Len() < saved.Len())
	for i := 0; l == nil && i < saved.Len(); i++ {
		l = c.compare(saved.Index(i), restored.Index(i))
	}
	if l == nil || c.containsAll(saved, restored) {
		return nil
	}
	return l
}

// containsAll reports whether each distinct item of saved has its own item in restored, at any position.
func (c comparer) containsAll(saved, restored reflect.Value) bool {
	before, after := groupByText(saved), groupByText(restored)
	var changed []reflect.Value // the restored items whose JSON is new
	for text, items := range after {
		if before[text] == nil {
			changed = append(changed, items...)
		}
	}
	free := len(changed)
	for text, items := range before {
		if isBlank(items[0]) {
			continue
		}
		candidates := after[text]
		if candidates == nil {
			candidates = changed
			free--
		}
		for _, item := range items {
			if !slices.ContainsFunc(candidates, func(other reflect.Value) bool { return c.compare(item, other) == nil }) {
				return false
			}
		}
	}
	return free >= 0
}

// groupByText groups the items of a list by their JSON in lower case.
func groupByText(list reflect.Value) map[string][]reflect.Value {
	groups := map[string][]reflect.Value{}
	for _, item := range list.Seq2() {
		text := strings.ToLower(string(encodeInPlace(item)))
		groups[text] = append(groups[text], item)
	}
	return groups
}
