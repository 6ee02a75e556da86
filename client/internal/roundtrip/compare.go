// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"reflect"
	"unicode/utf8"
)

// compare reports the values in saved that restored lacks. It accepts most other differences, because
// a type's own methods may normalize a value.
func (w *walker) compare(saved, restored reflect.Value) {
	switch kind := saved.Kind(); {
	case kind == reflect.Interface:
		if w.isPayload {
			w.compareUntyped(saved.Elem(), restored.Elem())
		}
	case kind == reflect.Pointer:
		w.comparePointers(saved, restored)
	case kind == reflect.Struct:
		w.compareFields(saved, restored)
	case kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		w.compareItems(saved, restored)
	case isCleared(saved, restored):
		w.report(dropped)
	case kind == reflect.String && saved.String() != restored.String() && !utf8.ValidString(saved.String()):
		w.report(invalid)
	}
}

// compareUntyped compares the contents of two interfaces. It decodes a response again, as a
// recipient that knows the type would.
func (w *walker) compareUntyped(saved, restored reflect.Value) {
	switch saved = reflect.Indirect(saved); {
	case !saved.IsValid() || !restored.IsValid() || !restored.CanInterface():
	case saved.Type() == restored.Type():
		w.compare(saved, restored)
	case shapeOf(saved.Type()).hasResponse:
		if data, err := encode(restored.Interface()); err == nil {
			w.decodeAndCompare(saved, State{Data: data})
		}
	}
}

func isCleared(saved, restored reflect.Value) bool { return restored.IsZero() && !saved.IsZero() }

// isEmpty reports whether v, which is not zero, holds no data, so that an encoder may omit it.
func isEmpty(v reflect.Value) bool {
	if v.Kind() == reflect.Pointer {
		return v.Elem().IsZero()
	}
	return (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0
}

func (w *walker) comparePointers(saved, restored reflect.Value) {
	switch {
	case saved.IsNil() || w.compared[saved.Pointer()]: // a type's own methods may restore a cycle
	case !restored.IsNil():
		w.compared[saved.Pointer()] = true
		w.compare(saved.Elem(), restored.Elem())
	case !saved.Elem().IsZero():
		w.report(dropped)
	}
}

func (w *walker) compareFields(saved, restored reflect.Value) {
	t := saved.Type()
	if (shapeOf(t).encodesItself || !w.isJSON) && hasLock(t) {
		return // the encoder may have taken that lock, because other goroutines change the fields
	}
	if w.isPayload && shapeOf(t).isResponse && !w.compareOriginals(saved, restored) {
		return
	}
	for i := range t.NumField() {
		f, before, after := t.Field(i), saved.Field(i), restored.Field(i)
		w.below(segment{name: f.Name}, func() {
			switch {
			case isExempt(t, f):
			case isEncoded(f) && shapeOf(t).encodesItself && !lacksMethod(saved):
				// The method may hold a lock elsewhere, and iterating over a map without it could crash.
				if isCleared(before, after) && !isEmpty(before) {
					w.report(dropped)
				}
			case isEncoded(f):
				w.compare(before, after)
			case w.isJSON && lacksMethod(saved) && isCleared(before, after):
				w.report(noMethod)
			case (!w.isJSON || shapeOf(t).isResponse) && !shapeOf(t).encodesItself && isCleared(before, after):
				w.report(unexported)
			}
		})
	}
}

func (w *walker) compareItems(saved, restored reflect.Value) {
	switch {
	case saved.Len() > 0 && restored.Len() == 0:
		w.report(dropped)
	case shapeOf(saved.Type()).encodesItself: // as in compareFields
	case saved.Kind() == reflect.Map:
		for key, item := range saved.Seq2() {
			if other := restored.MapIndex(key); other.IsValid() {
				w.below(keyOf(key), func() { w.compare(item, other) })
			}
		}
	case saved.Len() == restored.Len() && saved.Type().Elem().Kind() != reflect.Uint8:
		for i := range saved.Len() {
			w.compare(saved.Index(i), restored.Index(i))
		}
	}
}
