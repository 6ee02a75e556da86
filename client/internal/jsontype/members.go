// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsontype

import (
	"reflect"
	"slices"
	"sync"
)

// members caches the results of [Members].
var members sync.Map

// Members maps the JSON names of the struct type t to the indexes of their fields, as for
// [reflect.Value.FieldByIndex]. It includes the fields of inlined structs. The caller must not modify
// the result.
//
// If several fields have one name, the least nested field gets it, and then the tagged one. After a tie,
// no field gets it.
func Members(t reflect.Type) map[string][]int {
	cached, _ := members.Load(t)
	if indexes, ok := cached.(map[string][]int); ok {
		return indexes
	}
	indexes := map[string][]int{}
	for name, rivals := range candidates(t) {
		if f, ok := dominant(rivals); ok {
			indexes[name] = f.Index
		}
	}
	members.Store(t, indexes)
	return indexes
}

// inlined is a struct whose fields [candidates] must visit.
type inlined struct {
	kind  reflect.Type
	index []int
	// isRepeat is set if the type is inlined in an earlier place too. Its own fields may then cause a tie,
	// but the structs in it are not visited again.
	isRepeat bool
}

// candidates returns the fields that claim each name, the least nested first. Their indexes begin at t.
func candidates(t reflect.Type) map[string][]reflect.StructField {
	byName := map[string][]reflect.StructField{}
	seen := map[reflect.Type]bool{t: true}
	for queue := []inlined{{kind: t}}; len(queue) > 0; queue = queue[1:] {
		outer := queue[0]
		for f := range outer.kind.Fields() {
			f.Index = slices.Concat(outer.index, f.Index)
			inner := Indirect(f.Type)
			switch role := RoleOf(f); {
			case role == Named:
				byName[NameOf(f)] = append(byName[NameOf(f)], f)
			case role == Inlined && inner.Kind() == reflect.Struct && !outer.isRepeat:
				queue = append(queue, inlined{kind: inner, index: f.Index, isRepeat: seen[inner]})
				seen[inner] = true
			}
		}
	}
	return byName
}

// dominant returns the field that gets a name, and reports whether there is one.
func dominant(rivals []reflect.StructField) (reflect.StructField, bool) {
	var tagged, untagged []reflect.StructField
	for _, f := range rivals {
		switch {
		case len(f.Index) > len(rivals[0].Index):
		case TagName(f) != "":
			tagged = append(tagged, f)
		default:
			untagged = append(untagged, f)
		}
	}
	if len(tagged) > 0 {
		return tagged[0], len(tagged) == 1
	}
	return untagged[0], len(untagged) == 1
}
