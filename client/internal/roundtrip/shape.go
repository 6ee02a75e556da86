// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package roundtrip

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// shape describes how encoding/json treats a type.
type shape struct {
	// isSafe is set if JSON returns all data of every value of the type.
	isSafe bool
	// isCustom is set if only a decoding shows what JSON returns; see [isCustom].
	isCustom bool
	// hasEncoder and hasDecoder are set if a pointer to the type has such a method.
	hasEncoder, hasDecoder bool
	// hasLock is set for a struct with a lock among its fields.
	hasLock bool
	// hasInterface is set if an encoded value can contain an interface.
	hasInterface bool
	// isResponse is set for a [response] without an encoder, and hasResponse if the type is or contains one.
	isResponse, hasResponse bool
	// members maps the JSON names of a struct without an encoder to the indexes of its fields.
	members map[string][]int
	// risky lists the fields of a struct that can lose data, if the struct is encoded without a method.
	risky []field
}

// shapes caches the results of shapeOf.
var shapes sync.Map

func shapeOf(t reflect.Type) *shape {
	cached, _ := shapes.Load(t)
	if s, ok := cached.(*shape); ok {
		return s
	}
	s := &shape{
		isSafe: isSafe(t), isCustom: isCustom(t), hasEncoder: hasEncoder(t), hasDecoder: hasDecoder(t),
		hasInterface: contains(t, isInterface), isResponse: isResponse(t), hasResponse: contains(t, isResponse),
	}
	if t.Kind() == reflect.Struct {
		s.hasLock = slices.ContainsFunc(reflect.VisibleFields(t), isLock)
		s.risky = slices.DeleteFunc(slices.Clone(fieldsOf(t)), func(f field) bool { return f.reason == "" && isSafe(f.Type) })
		if !s.hasEncoder {
			s.members = jsontype.Members(t)
		}
	}
	shapes.Store(t, s)
	return s
}

func hasEncoder(t reflect.Type) bool  { return jsontype.HasEncoder(reflect.PointerTo(t)) }
func hasDecoder(t reflect.Type) bool  { return jsontype.HasDecoder(reflect.PointerTo(t)) }
func isInterface(t reflect.Type) bool { return t.Kind() == reflect.Interface }

func isContainer(kind reflect.Kind) bool {
	return kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Array || kind == reflect.Map
}

// isCustom reports whether t has JSON methods that may lose data, or is a map whose keys may do so.
func isCustom(t reflect.Type) bool {
	if t == reflect.TypeFor[time.Time]() || t == reflect.TypeFor[json.RawMessage]() {
		return false
	}
	if t.Kind() == reflect.Map && (isCustom(t.Key()) || !isPlainKey(t.Key())) {
		return true
	}
	return hasEncoder(t) || hasDecoder(t) || isResponse(t)
}

func isPlainKey(t reflect.Type) bool {
	zero := reflect.Zero(t)
	return t.Kind() == reflect.String || zero.CanInt() || zero.CanUint()
}

func isSafe(t reflect.Type) bool {
	return !contains(t, func(part reflect.Type) bool {
		if isInterface(part) || isCustom(part) {
			return true
		}
		isPlainStruct := part.Kind() == reflect.Struct && !hasEncoder(part)
		return isPlainStruct && slices.ContainsFunc(fieldsOf(part), func(f field) bool { return f.reason != "" })
	})
}

// contains reports whether t, or a part that JSON encodes without a method of t, satisfies matches.
func contains(t reflect.Type, matches func(reflect.Type) bool) bool {
	seen := map[reflect.Type]bool{}
	var visit func(t reflect.Type) bool
	visit = func(t reflect.Type) bool {
		if seen[t] {
			return false
		}
		seen[t] = true
		switch {
		case matches(t):
			return true
		case hasEncoder(t):
			return false
		case isContainer(t.Kind()):
			return visit(t.Elem())
		case t.Kind() == reflect.Struct:
			return slices.ContainsFunc(fieldsOf(t), func(f field) bool { return f.reason == "" && visit(f.Type) })
		}
		return false
	}
	return visit(t)
}

// lossOfType implements [CheckType]. isCertain is set if every value that is not nil contains a t.
func lossOfType(t reflect.Type, isCertain bool, seen map[reflect.Type]bool) *loss {
	if seen[t] || hasEncoder(t) || hasDecoder(t) || isResponse(t) {
		return nil
	}
	seen[t] = true
	switch kind := t.Kind(); {
	case isCertain && slices.Contains([]reflect.Kind{reflect.Func, reflect.Chan, reflect.Complex64, reflect.Complex128}, kind):
		return lose(unsupported)
	case isContainer(kind):
		return lossOfType(t.Elem(), isCertain && kind == reflect.Pointer, seen)
	case kind != reflect.Struct:
		return nil
	}
	for _, f := range fieldsOf(t) {
		if f.reason == unexported {
			return lose(unexported).in(f.Name)
		}
		if f.reason != "" || f.Type.Kind() == reflect.Pointer {
			continue
		}
		if l := lossOfType(f.Type, isCertain && !f.omitsZero && !f.omitsEmpty, seen); l != nil {
			return l.in(f.Name)
		}
	}
	return nil
}

// field is a field of a struct, or of a struct that is inlined in it. Index and Name begin at the outer struct.
type field struct {
	reflect.StructField

	// reason is empty if JSON stores the field. Otherwise it explains the loss of a value that is not zero.
	reason                string
	omitsZero, omitsEmpty bool
}

// fields caches the results of fieldsOf.
var fields sync.Map

// fieldsOf lists the fields of the struct t that are meant to be stored. The caller must not modify the result.
func fieldsOf(t reflect.Type) []field {
	cached, _ := fields.Load(t)
	all, ok := cached.([]field)
	if !ok {
		all = inlinedFields(t, reflect.StructField{Type: t}, nil)
		fields.Store(t, all)
	}
	return all
}

// inlinedFields lists the fields of parent, a struct that is inlined in root through the types in outer.
func inlinedFields(root reflect.Type, parent reflect.StructField, outer []reflect.Type) (all []field) {
	t := jsontype.Indirect(parent.Type)
	outer = append(slices.Clip(outer), t)
	for declared := range t.Fields() {
		if isExempt(t, declared) {
			continue
		}
		options := strings.Split(declared.Tag.Get("json"), ",")[1:]
		f := field{StructField: declared, omitsZero: slices.Contains(options, "omitzero"), omitsEmpty: slices.Contains(options, "omitempty")}
		f.Index = slices.Concat(parent.Index, f.Index)
		f.Name = strings.TrimPrefix(parent.Name+"."+f.Name, ".")
		role, target := jsontype.RoleOf(declared), jsontype.Indirect(f.Type)
		switch {
		case role == jsontype.Unexported && isResponse(t): // the original JSON, which the decoder sets
			continue
		case role == jsontype.Unexported:
			f.reason = unexported
		case !f.IsExported() && f.Type.Kind() == reflect.Pointer:
			f.reason = unsettable
		case role == jsontype.Named && !slices.Equal(jsontype.Members(root)[jsontype.NameOf(declared)], f.Index):
			f.reason = hidden
		case role == jsontype.Inlined && slices.Contains(outer, target):
			f.reason = hidden
		case role == jsontype.Inlined && target.Kind() == reflect.Struct:
			all = append(all, inlinedFields(root, f.StructField, outer)...)
			continue
		}
		all = append(all, f)
	}
	return all
}

// isOmitted reports whether the field's tag leaves its value v out of the JSON.
func (f *field) isOmitted(v reflect.Value) bool {
	if f.omitsEmpty && v.Kind() != reflect.Struct && v.Kind() != reflect.Array && !hasData(v) {
		return true
	}
	if !f.omitsZero {
		return false
	}
	if v.IsZero() {
		return true
	}
	if !v.CanInterface() {
		return false
	}
	custom, ok := pointerTo(v).(interface{ IsZero() bool })
	return ok && custom.IsZero()
}

// isExempt reports whether a field of the struct t is meant to be lost, or holds no data, like a mutex
// or the internals of a protobuf message. Protobuf's opaque API keeps the data in fields with a prefix.
func isExempt(t reflect.Type, f reflect.StructField) bool {
	isInternal := !f.IsExported() && jsontype.IsProtobuf(t) && !strings.HasPrefix(f.Name, "xxx_hidden_")
	return jsontype.RoleOf(f) == jsontype.Excluded || f.Name == "_" || f.Type.Size() == 0 || isLock(f) || isInternal
}

func isLock(f reflect.StructField) bool {
	t := jsontype.Indirect(f.Type)
	return t.PkgPath() == "sync" && t != reflect.TypeFor[sync.Map]()
}

// hasData reports whether v is neither zero nor an empty list or map.
func hasData(v reflect.Value) bool {
	if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
		return v.Len() > 0
	}
	return v.IsValid() && !v.IsZero()
}
