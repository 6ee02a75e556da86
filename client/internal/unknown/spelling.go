// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package unknown

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// structField identifies a field by its struct and its JSON name.
type structField struct {
	owner reflect.Type
	name  string
}

// spellings holds the stored names of untagged fields, if they differ in case from the names in Go. Package
// json ignores the case when it decodes, but the program that stored the state may not.
type spellings map[structField]string

// record adds the spellings of a stored object that was decoded into known.
func (s spellings) record(stored, known *node) {
	for _, member := range stored.children {
		if known.declared[member.name] != nil {
			continue
		}
		var names []string
		for name := range known.declared {
			if strings.EqualFold(name, member.name) {
				names = append(names, name)
			}
		}
		if len(names) != 1 || jsontype.TagName(known.structType.FieldByIndex(known.declared[names[0]])) != "" {
			continue
		}
		if field := (structField{known.structType, names[0]}); s[field] == "" {
			s[field] = member.name
		}
	}
}

// apply returns data, the JSON of *state, with the stored spellings. It returns data unchanged if a method
// UnmarshalJSON distinguishes the spellings.
func (s spellings) apply(data []byte, state any) ([]byte, error) {
	if len(s) == 0 {
		return data, nil
	}
	root, err := parseState(data, state)
	if err != nil {
		return nil, err
	}
	var renamed []*node
	for _, object := range root.tree {
		for _, member := range object.children {
			if name, ok := s[structField{object.structType, member.name}]; ok && object.members[name] == nil {
				member.name, renamed = name, append(renamed, member)
			}
		}
	}
	slices.SortFunc(renamed, func(a, b *node) int { return a.nameEnd - b.nameEnd })
	var result []byte
	done := 0
	for _, member := range renamed {
		name, _ := json.Marshal(member.name) //nolint:errchkjson // a string always encodes
		result, done = append(append(result, data[done:member.nameStart]...), name...), member.nameEnd
	}
	result = append(result, data[done:]...)
	if t := reflect.TypeOf(state).Elem(); decodesItself(t) && decoded(result, t) != decoded(data, t) {
		return data, nil
	}
	return result, nil
}
