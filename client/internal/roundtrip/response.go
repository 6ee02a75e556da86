// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/hawserdb/hawser/client/internal/exact"
)

// response is a value that keeps the JSON from which it was decoded. The response types of the OpenAI
// and Anthropic SDKs do that. They have no encoder, and their decoders misread the output of
// encoding/json.
type response interface{ RawJSON() string }

func isResponse(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && reflect.PointerTo(t).Implements(reflect.TypeFor[response]()) && !hasEncoder(t)
}

// originalJSON returns the JSON from which the response v was decoded. It is empty if v has none.
func originalJSON(v reflect.Value) []byte {
	defer func() { _ = recover() }() // the method may be promoted from a nil pointer
	if !v.CanInterface() {
		return nil
	}
	r, _ := pointerTo(v).(response)
	return []byte(r.RawJSON())
}

// pointerTo returns the address of v, or of a copy if v has no address.
func pointerTo(v reflect.Value) any {
	if v.CanAddr() {
		return v.Addr().Interface()
	}
	clone := reflect.New(v.Type())
	clone.Elem().Set(v)
	return clone.Interface()
}

// decodesTo reports whether data decodes to a value with the same encoding as v. That is false for the
// original JSON of a response that the program has edited.
func decodesTo(data []byte, v reflect.Value) bool {
	decoded, err := decodeAs(v.Type(), data, exact.Unmarshal)
	if err != nil {
		return false
	}
	got, err := encode(pointerTo(decoded))
	if err != nil {
		return false
	}
	want, err := encode(pointerTo(v))
	return err == nil && bytes.Equal(got, want)
}

// KeepResponses replaces each unedited response in data with its original JSON. data must be the output
// of encoding/json for value. It is returned unchanged if value contains no response.
func KeepResponses(value any, data []byte) []byte { return keep(reflect.ValueOf(value), data) }

// mayHoldResponse reports whether the type of v, or of an interface's content in v, contains a response.
// That is much cheaper than parsing the JSON of v.
func mayHoldResponse(v reflect.Value, depth int) bool {
	if !v.IsValid() {
		return false
	}
	s := shapeOf(v.Type())
	switch kind := v.Kind(); {
	case s.hasResponse || !s.hasInterface:
		return s.hasResponse
	case depth > maxDepth:
		return true
	case kind == reflect.Pointer || kind == reflect.Interface:
		return mayHoldResponse(v.Elem(), depth+1)
	case kind == reflect.Struct:
		for _, index := range s.members {
			if field, err := v.FieldByIndexErr(index); err == nil && mayHoldResponse(field, depth+1) {
				return true
			}
		}
	default: // a list or a map
		for _, item := range v.Seq2() {
			if mayHoldResponse(item, depth+1) {
				return true
			}
		}
	}
	return false
}

func keep(v reflect.Value, data []byte) []byte {
	switch kind := v.Kind(); {
	case !mayHoldResponse(v, 0):
		return data
	case kind == reflect.Pointer || kind == reflect.Interface:
		return keep(v.Elem(), data)
	case kind == reflect.Slice || kind == reflect.Array:
		return keepItems(v, data)
	case shapeOf(v.Type()).isResponse:
		if original := originalJSON(v); decodesTo(original, v) {
			return original
		}
	}
	return keepMembers(v, data)
}

func keepItems(list reflect.Value, data []byte) []byte {
	var items []json.RawMessage
	if json.Unmarshal(data, &items) != nil || len(items) == 0 || len(items) != list.Len() {
		return data
	}
	parts := make([][]byte, len(items))
	for i, item := range items {
		parts[i] = keep(list.Index(i), item)
	}
	return join("[", parts, "]")
}

// keepMembers applies keep to the fields of a struct, or to the entries of a map.
func keepMembers(v reflect.Value, data []byte) []byte {
	var members map[string]json.RawMessage
	if json.Unmarshal(data, &members) != nil {
		return data
	}
	var parts [][]byte
	isChanged := false
	for _, name := range slices.Sorted(maps.Keys(members)) {
		member := memberOf(v, name)
		if isAbsent(v, member, members[name]) {
			isChanged = true
			continue
		}
		kept := keep(member, members[name])
		isChanged = isChanged || !bytes.Equal(kept, members[name])
		key, _ := encode(name) // every string has an encoding
		parts = append(parts, slices.Concat(key, []byte(":"), kept))
	}
	if !isChanged {
		return data
	}
	return join("{", parts, "}")
}

// isAbsent reports whether a field of parent is a zero response that must be omitted, because a decoder
// would take its encoding, data, for a value.
func isAbsent(parent, field reflect.Value, data []byte) bool {
	if parent.Kind() != reflect.Struct || !field.IsValid() || !field.CanInterface() {
		return false
	}
	if !shapeOf(field.Type()).isResponse || !field.IsZero() {
		return false
	}
	return shapeOf(parent.Type()).isResponse || !decodesTo(data, field)
}

// memberOf returns the part of a struct or map that is encoded under name, or the zero Value.
func memberOf(v reflect.Value, name string) reflect.Value {
	t := v.Type()
	if t.Kind() == reflect.Map {
		return entryOf(v, name)
	}
	index, ok := shapeOf(t).members[name]
	if !ok {
		return reflect.Value{}
	}
	field, _ := v.FieldByIndexErr(index) // the zero Value below a nil pointer
	return field
}

// entryOf returns the entry of a map whose key is encoded as name, or the zero Value.
func entryOf(m reflect.Value, name string) reflect.Value {
	keyType := m.Type().Key()
	if keyType.Kind() == reflect.String {
		return m.MapIndex(reflect.ValueOf(name).Convert(keyType))
	}
	object, _ := encode(map[string]struct{}{name: {}}) // every string has an encoding
	keys, err := decodeAs(reflect.MapOf(keyType, reflect.TypeFor[struct{}]()), object, json.Unmarshal)
	if err != nil {
		return reflect.Value{}
	}
	return m.MapIndex(keys.MapKeys()[0])
}

// join builds a JSON list or object. Package json would remove the white space from the parts.
func join(opening string, parts [][]byte, closing string) []byte {
	return slices.Concat([]byte(opening), bytes.Join(parts, []byte(",")), []byte(closing))
}

// compareOriginals returns a member of a response's original JSON that has no field, and that restored lacks.
// The SDKs' methods read that JSON.
func compareOriginals(saved, restored reflect.Value) *loss {
	original, kept := originalJSON(saved), originalJSON(restored)
	if bytes.Equal(original, kept) {
		return nil
	}
	before, _ := parse(original).(map[string]any)
	after, _ := parse(kept).(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(before)) {
		hasField := shapeOf(saved.Type()).members[name] != nil
		if !hasField && after[name] == nil && !isBlank(reflect.ValueOf(before[name])) {
			return lose(unkept).in(name)
		}
	}
	return nil
}
