// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"fmt"
	"reflect"

	"github.com/hawserdb/hawser/client/internal/exact"
	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// walker visits the parts of a value that encoding/json has encoded, so it meets no cycle.
type walker struct {
	isPayload, keepsResponses bool
	// isUntyped is set within an interface. Its content is decoded as maps and lists, without any decoder.
	isUntyped bool
}

// walk returns the first loss in v, or nil. data is the JSON of v, or nil if that is not at hand.
func (w walker) walk(v reflect.Value, data []byte) *loss {
	if !v.IsValid() {
		return nil
	}
	s := shapeOf(v.Type())
	switch {
	case s.isSafe:
		return nil
	case !s.isCustom:
		return w.walkParts(v, s, data)
	case !w.isUntyped:
		return w.decodeAndCompare(v, s, data)
	case callsEncoder(v):
		return checkEncoder(v)
	case s.isResponse && w.isPayload:
		w.isUntyped = false // the recipient decodes a response with its type
		return w.decodeAndCompare(v, s, data)
	}
	return w.walkParts(v, s, data)
}

// callsEncoder reports whether encoding/json encodes v with a method.
func callsEncoder(v reflect.Value) bool {
	return shapeOf(v.Type()).hasEncoder && (v.CanAddr() || jsontype.HasEncoder(v.Type()))
}

// walkParts checks a value that encoding/json encodes without a method.
func (w walker) walkParts(v reflect.Value, s *shape, data []byte) *loss {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		return w.walk(v.Elem(), data)
	case kind == reflect.Interface:
		return w.walkInterface(v)
	case kind == reflect.Struct:
		return w.walkFields(v, s)
	case v.Type() == reflect.TypeFor[map[string]any]():
		return w.walkAny(v.Interface())
	case kind == reflect.Map:
		for entries := v.MapRange(); entries.Next(); {
			if l := w.walk(entries.Value(), nil); l != nil {
				return l.in(nameOf(entries.Key()))
			}
		}
	case kind == reflect.Slice || kind == reflect.Array:
		for i := range v.Len() {
			if l := w.walk(v.Index(i), nil); l != nil {
				return l
			}
		}
	}
	return nil
}

func (w walker) walkInterface(v reflect.Value) *loss {
	if v.NumMethod() == 0 || w.isUntyped {
		return w.walkAny(v.Interface())
	}
	if v.IsNil() || string(encodeInPlace(v)) == "null" {
		return nil
	}
	return lose(abstract)
}

// walkAny checks the content of an interface. It avoids reflection for decoded JSON.
func (w walker) walkAny(value any) *loss {
	switch value := value.(type) {
	case nil, string, bool, int, float64:
	case []any:
		for _, item := range value {
			if l := w.walkAny(item); l != nil {
				return l
			}
		}
	case map[string]any:
		for key, item := range value {
			if l := w.walkAny(item); l != nil {
				return l.in(key)
			}
		}
	default:
		w.isUntyped = true
		return w.walk(reflect.ValueOf(value), nil)
	}
	return nil
}

func (w walker) walkFields(v reflect.Value, s *shape) *loss {
	for i := range s.risky {
		f := &s.risky[i]
		value, err := v.FieldByIndexErr(f.Index)
		if err != nil {
			continue // the field is behind a nil pointer
		}
		var l *loss
		switch {
		case f.reason == unsettable && w.isUntyped:
			l = w.walk(value, nil)
		case f.reason == unexported && s.hasEncoder && hasData(value):
			l = lose(noMethod)
		case f.reason != "" && hasData(value):
			l = lose(f.reason)
		case f.reason == "" && !f.isOmitted(value):
			l = w.walk(value, nil)
		}
		if l != nil {
			return l.in(f.Name)
		}
	}
	return nil
}

func nameOf(key reflect.Value) string {
	if key.Kind() == reflect.String {
		return key.String()
	}
	if key.CanInt() {
		return fmt.Sprint(key.Int())
	}
	return "*"
}

// decodeAndCompare checks a value whose type has its own JSON methods.
func (w walker) decodeAndCompare(v reflect.Value, s *shape, data []byte) *loss {
	if s.isResponse && w.keepsResponses && v.IsZero() && data == nil {
		return nil // KeepResponses omits it
	}
	if data == nil {
		data = encodeInPlace(v)
		if data == nil {
			return nil // the value has no JSON of its own, so its parent has omitted it
		}
		if w.keepsResponses {
			data = keep(v, data)
		}
	}
	if s.hasEncoder && !callsEncoder(v) {
		if l := w.walkParts(v, s, nil); l != nil {
			return l
		}
	}
	restored, err := decodeAs(v.Type(), data, exact.Unmarshal)
	if err != nil && string(data) != "null" { // a pointer decodes null without a method
		return undecodable(err)
	}
	if !s.hasLock && v.Comparable() && v.Equal(restored) {
		return nil
	}
	if callsEncoder(v) {
		return comparer{}.compareEncoded(v, restored, data)
	}
	return comparer{isPayload: w.isPayload}.compare(v, restored)
}

// checkEncoder checks the content of an interface for data that its own encoder omits or masks.
func checkEncoder(v reflect.Value) *loss {
	if v.Kind() == reflect.String && !shapeOf(v.Type()).hasDecoder {
		text, isText := parse(encodeInPlace(v)).(string)
		return lossIf(isText && hasData(v) && comparer{isStrict: true}.losesText(v.String(), text))
	}
	if v.Kind() != reflect.Struct || shapeOf(v.Type()).hasLock {
		return nil
	}
	restored, err := decodeAs(v.Type(), encodeInPlace(v), exact.Unmarshal)
	if err != nil {
		return nil // the interface gets the JSON without this decoder
	}
	return comparer{}.compareUnencoded(v, restored)
}
