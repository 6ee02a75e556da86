// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// encode is like json.Marshal. An encoder's panic must not fail the call that is being checked.
func encode(value any) (data []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return json.Marshal(value)
}

// parse decodes JSON, and keeps numbers as written. It returns nil for invalid JSON.
func parse(data []byte) (value any) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil {
		return nil
	}
	return value
}

// compareEncodings reports the fields that encoding/json encodes differently in saved and restored. stored
// is the data from which restored was decoded.
func (w *walker) compareEncodings(saved, restored reflect.Value, stored []byte) {
	before := stored
	decoded := pointerTo(restored)
	switch {
	case w.isPayload: // stored may contain the original JSON of responses
		var err error
		before, err = encode(pointerTo(saved))
		if err != nil {
			return
		}
	case !saved.CanAddr(): // the save has called no method with a pointer receiver
		decoded = restored.Interface()
	}
	if after, _ := encode(decoded); !bytes.Equal(before, after) { // a value without an encoding differs
		w.diff(saved.Type(), parse(before), parse(after))
	}
}

// opaque is the type of a JSON value that belongs to no known field.
var opaque = reflect.TypeFor[struct{}]()

// diff reports the differences between two parsed encodings of the type t.
func (w *walker) diff(t reflect.Type, before, after any) {
	t = jsontype.Indirect(t)
	if t.Kind() == reflect.Interface || (isBlank(before) && isBlank(after)) {
		return // inspect checks the contents of interfaces
	}
	switch before := before.(type) {
	case map[string]any:
		if after, ok := after.(map[string]any); ok {
			w.diffMembers(t, before, after)
			return
		}
	case []any:
		if after, _ := after.([]any); len(after) == len(before) {
			if isSet(t) {
				sortItems(before)
				sortItems(after)
			}
			for i := range before {
				w.diff(itemType(t), before[i], after[i])
			}
			return
		}
	case json.Number:
		if after, ok := after.(json.Number); ok && isSameNumber(before, after) {
			return
		}
	default:
		if before == after {
			return
		}
	}
	if w.isPayload || !w.hasReportedInside() {
		w.report(changed)
	}
}

func (w *walker) diffMembers(t reflect.Type, before, after map[string]any) {
	all := maps.Clone(before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		diff := func(t reflect.Type) { w.diff(t, before[name], after[name]) }
		if index, ok := shapeOf(t).members[name]; ok {
			w.belowField(t, index, diff)
		} else {
			w.below(segment{name, true}, func() { diff(itemType(t)) })
		}
	}
}

// belowField calls visit for a field of t, which may be in an embedded struct.
func (w *walker) belowField(t reflect.Type, index []int, visit func(reflect.Type)) {
	if len(index) == 0 {
		visit(t)
		return
	}
	f := jsontype.Indirect(t).Field(index[0])
	w.below(segment{name: f.Name}, func() { w.belowField(f.Type, index[1:], visit) })
}

// isSet reports whether a type that is encoded as a list keeps its items in a map, so that their order is random.
func isSet(t reflect.Type) bool {
	isMap := func(f reflect.StructField) bool { return jsontype.Indirect(f.Type).Kind() == reflect.Map }
	return t.Kind() == reflect.Map || (t.Kind() == reflect.Struct && slices.ContainsFunc(reflect.VisibleFields(t), isMap))
}

func sortItems(list []any) {
	slices.SortFunc(list, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
}

func itemType(t reflect.Type) reflect.Type {
	hasItems := t.Kind() == reflect.Slice || t.Kind() == reflect.Array || t.Kind() == reflect.Map
	if !hasItems || shapeOf(t).encodesItself {
		return opaque
	}
	return t.Elem()
}

// isBlank reports whether a parsed value is absent, null, or an empty list or object.
func isBlank(value any) bool { return value == nil || isEmpty(reflect.ValueOf(value)) }

// isSameNumber compares integers exactly, and other numbers as float64 values, so that 1.0 equals 1.
func isSameNumber(a, b json.Number) bool {
	if !strings.ContainsAny(string(a+b), ".eE") {
		return a == b
	}
	x, _ := a.Float64() // infinite if out of range
	y, _ := b.Float64()
	return x == y
}
