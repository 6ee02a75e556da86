// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// segment is the name of a field, or a key of a map.
type segment struct {
	name  string
	isKey bool
}

// path leads from a state to one of its parts. It omits the indexes of lists.
type path []segment

// from returns the path as text that begins with root.
func (p path) from(root string) string {
	names := []string{root}
	for _, s := range p {
		names = append(names, s.name)
	}
	return strings.Join(names, ".")
}

// fields is like from without the keys, so that all entries of a map share one warning.
func (p path) fields() string {
	return slices.DeleteFunc(slices.Clone(p), func(s segment) bool { return s.isKey }).from("")
}

// walker visits the parts of one state.
type walker struct {
	isJSON bool
	// isPayload selects the stricter checks, which cost too much for each save of a large state.
	isPayload bool
	onLoss    func(at path, reason string)
	at        path
	// compared holds the pointers that compare has followed.
	compared map[uintptr]bool
	// reported holds the paths at or inside which a check other than diff has found a loss. They have no keys.
	reported map[string]bool
}

func (w *walker) report(reason string) {
	if w.reported == nil {
		w.reported = map[string]bool{}
	}
	if reason != changed {
		for end := range len(w.at) + 1 {
			w.reported[w.at[:end].fields()] = true
		}
	}
	w.onLoss(w.at, reason)
}

// hasReportedInside reports whether another check has found a loss in the current field.
func (w *walker) hasReportedInside() bool { return w.reported[w.at.fields()] }

// below calls visit for a part of the current value.
func (w *walker) below(s segment, visit func()) {
	if len(w.at) < maxDepth {
		w.at = append(w.at, s)
		visit()
		w.at = w.at[:len(w.at)-1]
	}
}

func keyOf(key reflect.Value) segment {
	if key.Kind() == reflect.String {
		return segment{key.String(), true}
	}
	return segment{"*", true}
}

// inspect checks the type of v, and then its contents. isUntyped is set within an interface.
func (w *walker) inspect(v reflect.Value, isUntyped bool) {
	for _, field := range shapeOf(v.Type()).lost {
		w.onLoss(slices.Concat(w.at, field), unexported)
	}
	w.walk(v, isUntyped)
}

// inspectAny checks the content of an interface. It avoids reflection for decoded JSON.
func (w *walker) inspectAny(value any) {
	switch value := value.(type) {
	case nil, string, bool, float64, []byte, []string, []float32, []float64:
	case []any:
		for _, item := range value {
			w.inspectAny(item)
		}
	case map[string]any:
		for key, item := range value {
			w.below(segment{key, true}, func() { w.inspectAny(item) })
		}
	default:
		w.inspect(reflect.ValueOf(value), true)
	}
}

// walk checks the interfaces in v.
func (w *walker) walk(v reflect.Value, isUntyped bool) {
	s := shapeOf(v.Type())
	switch kind := v.Kind(); {
	case !isUntyped && !s.hasInterface:
	case kind == reflect.Interface || v.Type() == reflect.TypeFor[map[string]any]():
		w.inspectAny(v.Interface())
	case s.encodesItself || v.Type() == reflect.TypeFor[json.Number]() || isLarge(v):
		w.checkIntegers(v)
	case kind == reflect.Pointer && !v.IsNil():
		w.walk(v.Elem(), isUntyped)
	case kind == reflect.Slice || kind == reflect.Array:
		for i := range v.Len() {
			w.walk(v.Index(i), isUntyped)
		}
	case kind == reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			w.below(keyOf(entries.Key()), func() { w.walk(entries.Value(), isUntyped) })
		}
	case kind == reflect.Struct:
		for _, f := range s.fields {
			isNumber := isUntyped && !strings.Contains(f.Tag.Get("json"), ",string")
			w.below(segment{name: f.Name}, func() { w.walk(v.FieldByIndex(f.Index), isNumber) })
		}
	}
}

// checkIntegers reports v if its JSON contains an integer that a float64 changes.
func (w *walker) checkIntegers(v reflect.Value) {
	if v.CanAddr() {
		v = v.Addr()
	}
	if !v.CanInterface() {
		return
	}
	if data, err := json.Marshal(v.Interface()); err == nil && hasInexactInteger(data) {
		w.report(rounded)
	}
}

// maxExact is the limit up to which a float64 holds every integer. It has maxExactDigits digits.
const maxExact, maxExactDigits = 1 << 53, 16

func isLarge(v reflect.Value) bool {
	return v.CanInt() && (v.Int() > maxExact || v.Int() < -maxExact) || v.CanUint() && v.Uint() > maxExact
}

// hasInexactInteger reports whether a JSON text contains an integer that changes when it is decoded as a
// float64 and encoded again.
func hasInexactInteger(data []byte) bool {
	for i, inString := 0, false; i < len(data); i++ {
		switch c := data[i]; {
		case c == '\\':
			i++
		case c == '"':
			inString = !inString
		case !inString && '0' <= c && c <= '9':
			start := i
			for i+1 < len(data) && strings.IndexByte("0123456789.eE+-", data[i+1]) >= 0 {
				i++
			}
			if number := data[start : i+1]; len(number) >= maxExactDigits && isInexact(string(number)) {
				return true
			}
		}
	}
	return false
}

func isInexact(number string) bool {
	if strings.ContainsAny(number, ".eE") {
		return false
	}
	f, err := strconv.ParseFloat(number, 64)
	return err != nil || strconv.FormatFloat(f, 'f', -1, 64) != number || strconv.FormatFloat(f, 'f', 0, 64) != number
}
