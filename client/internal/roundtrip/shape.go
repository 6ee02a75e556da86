// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"reflect"
	"slices"
	"sync"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// shape describes how encoding/json treats a type.
type shape struct {
	// lost lists the unexported fields in the type, at any depth.
	lost []path
	// hasInterface is set if an encoded value can contain an interface.
	hasInterface bool
	// encodesItself is set if the type has a method for its encoding.
	encodesItself bool
	// hasMethod is set if the type or one of its parts has a method for its encoding or decoding.
	hasMethod bool
	// isResponse is set for a [response] without an encoder, and hasResponse if the type is or contains one.
	isResponse, hasResponse bool
	// members maps the JSON names of a struct without an encoder to the indexes of its fields.
	members map[string][]int
	// fields lists the encoded fields of a struct.
	fields []reflect.StructField
}

// shapes caches the results of shapeOf.
var shapes sync.Map

func shapeOf(t reflect.Type) *shape {
	cached, _ := shapes.Load(t)
	if s, ok := cached.(*shape); ok {
		return s
	}
	s := &shape{encodesItself: encodesItself(t)}
	if t.Kind() == reflect.Struct && !s.encodesItself {
		s.isResponse = isResponse(t)
		s.members = jsontype.Members(t)
	}
	s.scan(t, nil, map[reflect.Type]bool{})
	shapes.Store(t, s)
	return s
}

func (s *shape) scan(t reflect.Type, at path, seen map[reflect.Type]bool) {
	if seen[t] {
		return
	}
	seen[t] = true
	s.hasMethod = s.hasMethod || hasMethod(t)
	switch kind := t.Kind(); {
	case kind == reflect.Interface:
		s.hasInterface = true
	case encodesItself(t):
	case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map:
		s.scan(t.Elem(), at, seen)
	case kind == reflect.Struct:
		s.hasResponse = s.hasResponse || isResponse(t)
		for f := range t.Fields() {
			switch below := append(slices.Clip(at), segment{name: f.Name}); {
			case isExempt(t, f):
			case !isEncoded(f) && isResponse(t): // the decoder may set the field, so compareFields checks it
			case !isEncoded(f):
				s.lost = append(s.lost, below)
			default:
				if len(at) == 0 {
					s.fields = append(s.fields, f)
				}
				s.scan(f.Type, below, seen)
			}
		}
	}
}

func encodesItself(t reflect.Type) bool { return jsontype.HasEncoder(reflect.PointerTo(t)) }

// hasMethod reports whether t, or the key of the map type t, has an encoder or a decoder.
func hasMethod(t reflect.Type) bool {
	if t.Kind() == reflect.Map && hasMethod(t.Key()) {
		return true
	}
	return encodesItself(t) || jsontype.HasDecoder(reflect.PointerTo(t))
}

// lacksMethod reports whether v's type encodes itself, but encoding/json finds no method in one
// direction. It calls a method with a pointer receiver only for an addressable value.
func lacksMethod(v reflect.Value) bool {
	t := v.Type()
	isCallable := v.CanAddr() || jsontype.HasEncoder(t)
	return shapeOf(t).encodesItself && (!isCallable || !jsontype.HasDecoder(reflect.PointerTo(t)))
}

// isEncoded reports whether encoding/json reads a field.
func isEncoded(f reflect.StructField) bool { return jsontype.RoleOf(f).IsStored() }

// isExempt reports whether a field of the struct t is meant to be lost, or holds no data, like a mutex
// or the internals of a protobuf message.
func isExempt(t reflect.Type, f reflect.StructField) bool {
	isProto := !f.IsExported() && jsontype.IsProtobuf(t)
	return jsontype.RoleOf(f) == jsontype.Excluded || f.Name == "_" || f.Type.Size() == 0 || isLock(f) || isProto
}

func isLock(f reflect.StructField) bool {
	t := jsontype.Indirect(f.Type)
	return t.PkgPath() == "sync" && t != reflect.TypeFor[sync.Map]()
}

func hasLock(t reflect.Type) bool { return slices.ContainsFunc(reflect.VisibleFields(t), isLock) }
