// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsontype

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// Role is the way in which encoding/json treats a field of a struct.
type Role int

const (
	// Named is a field that is stored under its name, unless another field hides that name; see [Members].
	Named Role = iota
	// Inlined is a field whose members are stored in the object of the enclosing struct.
	Inlined
	// Excluded is a field with the tag `json:"-"`.
	Excluded
	// Unexported is a field that encoding/json cannot access.
	Unexported
)

// IsStored reports whether encoding/json reads a field with the role r.
func (r Role) IsStored() bool { return r == Named || r == Inlined }

// RoleOf returns the role of a field.
func RoleOf(f reflect.StructField) Role {
	isEmbeddedStruct := f.Anonymous && Indirect(f.Type).Kind() == reflect.Struct
	switch {
	case f.Tag.Get("json") == "-":
		return Excluded
	case !f.IsExported() && !isEmbeddedStruct:
		return Unexported
	case TagName(f) != "":
		return Named
	case isEmbeddedStruct || hasEmbedOption(f):
		return Inlined
	}
	return Named
}

// IsProtobuf reports whether the struct t is a protobuf message, whose unexported fields hold no data of
// the program.
func IsProtobuf(t reflect.Type) bool {
	return t.NumField() > 0 && strings.HasPrefix(t.Field(0).Type.PkgPath(), "google.golang.org/protobuf/internal/")
}

// NameOf returns the JSON name of a [Named] field.
func NameOf(f reflect.StructField) string { return cmp.Or(TagName(f), f.Name) }

// TagName returns the name in a field's tag, which is empty if the tag has no valid name. Of a name with a
// quote or backslash, encoding/json uses only the identifier at the start.
func TagName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if !strings.ContainsAny(name, "\\'\"`") {
		return name
	}
	if strings.IndexFunc(name, unicode.IsNumber) == 0 {
		return ""
	}
	end := strings.IndexFunc(name, func(r rune) bool { return r != '_' && !isLetterOrDigit(r) })
	return name[:end]
}

func isLetterOrDigit(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) }

// hasEmbedOption reports whether the tag option "embed" applies to a field. It applies to a struct, and to
// a map or raw JSON value that collects the unknown members.
func hasEmbedOption(f reflect.StructField) bool {
	options := strings.Split(f.Tag.Get("json"), ",")[1:]
	if !slices.Contains(options, "embed") {
		return false
	}
	t := Indirect(f.Type)
	isObject := t.Kind() == reflect.Map && t.Key().Kind() == reflect.String
	isRaw := t.PkgPath() == "encoding/json/jsontext" && t.Name() == "Value"
	return t.Kind() == reflect.Struct || isObject || isRaw
}
