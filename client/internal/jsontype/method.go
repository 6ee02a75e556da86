// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsontype

import (
	"encoding"
	"encoding/json"
	"reflect"
)

// HasEncoder reports whether the method set of t has a method with which encoding/json encodes a value.
func HasEncoder(t reflect.Type) bool {
	if implements[json.Marshaler](t) || implements[encoding.TextMarshaler](t) {
		return true
	}
	method, ok := t.MethodByName("MarshalJSONTo")
	return (ok && takesStream(method, "Encoder")) || implements[encoding.TextAppender](t)
}

// HasDecoder reports whether the method set of t has a method with which encoding/json decodes a value.
func HasDecoder(t reflect.Type) bool {
	return HasJSONDecoder(t) || implements[encoding.TextUnmarshaler](t)
}

// HasJSONDecoder is like [HasDecoder], but ignores a method that decodes only strings.
func HasJSONDecoder(t reflect.Type) bool {
	if implements[json.Unmarshaler](t) {
		return true
	}
	method, ok := t.MethodByName("UnmarshalJSONFrom")
	return ok && takesStream(method, "Decoder")
}

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

// takesStream reports whether the last parameter of a method points to the named type of
// encoding/json/jsontext.
func takesStream(method reflect.Method, name string) bool {
	count := method.Type.NumIn()
	if count == 0 {
		return false
	}
	stream := Indirect(method.Type.In(count - 1))
	return stream.PkgPath() == "encoding/json/jsontext" && stream.Name() == name
}

// Indirect returns the type to which t points, or t if it is not a pointer.
func Indirect(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return t.Elem()
	}
	return t
}
