// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"os"
	"reflect"
	"strings"
	"sync"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

// caches finds the omitted fields of a state that may cache stored values.
type caches struct {
	// names holds the fields that are not zero, each after the name of its struct.
	names   map[string]bool
	visited map[identity]bool
}

// visit examines a stored value. It skips the types that manage their unexported fields, such as time.Time.
func (c *caches) visit(v reflect.Value) {
	if !v.IsValid() || isScalar(v.Type()) {
		return
	}
	if v.Kind() == reflect.Struct && layoutOf(v.Type()).isOpaque {
		return
	}
	c.visitInside(v)
}

func (c *caches) visitInside(v reflect.Value) {
	if id, ok := identify(v); ok {
		if c.visited[id] {
			return
		}
		c.visited[id] = true
	}
	switch kind := v.Kind(); {
	case kind == reflect.Pointer || kind == reflect.Interface:
		c.visit(v.Elem())
	case kind == reflect.Struct:
		c.visitFields(v)
	case (isList(kind) || kind == reflect.Map) && !isScalar(v.Type().Elem()):
		for _, item := range v.Seq2() {
			c.visit(item)
		}
	}
}

func (c *caches) visitFields(v reflect.Value) {
	l := layoutOf(v.Type())
	for _, i := range l.omitted {
		c.check(v, i)
	}
	for _, f := range l.stored {
		if f.segment == "" {
			c.visitInside(v.Field(f.index))
		} else {
			c.visit(v.Field(f.index))
		}
	}
}

// check records the omitted field i of the struct v, if it holds data.
func (c *caches) check(v reflect.Value, i int) {
	if holdsData(v.Field(i)) {
		c.names[strings.TrimPrefix(v.Type().Name()+"."+v.Type().Field(i).Name, ".")] = true
	}
}

// isOpaque reports whether the struct t encodes itself, or is a protobuf message.
func isOpaque(t reflect.Type) bool {
	return jsontype.HasEncoder(reflect.PointerTo(t)) || jsontype.IsProtobuf(t)
}

// holdsData reports whether the value of an omitted field is data that is not zero. It follows no
// reference, because other goroutines may use the target.
func holdsData(v reflect.Value) bool {
	switch t := v.Type(); {
	case t.Kind() == reflect.Struct && !isLibrary(t):
		return holdsDataInFields(v)
	case isData(t):
		return !v.IsZero()
	}
	return false
}

// holdsDataInFields is [holdsData] for a struct. In a client, only a used sync.Once counts.
func holdsDataInFields(v reflect.Value) bool {
	isGroup := v.Type().Name() == "" || isData(v.Type())
	for f, value := range v.Fields() {
		if (isGroup || f.Type == onceType) && holdsData(value) {
			return true
		}
	}
	return false
}

var onceType = reflect.TypeFor[sync.Once]()

// isLibrary reports whether t belongs to package sync or sync/atomic, whose fields do not show its purpose.
func isLibrary(t reflect.Type) bool { return t.PkgPath() == "sync" || t.PkgPath() == "sync/atomic" }

// dataTypes caches the results of isData.
var dataTypes sync.Map

// isData reports whether a value of type t can be a cache. Locks and interfaces cannot. Neither can a
// client, which is any type that contains a function, a channel, a file or an interface with methods.
func isData(t reflect.Type) bool {
	result, ok := dataTypes.Load(t)
	if !ok {
		c := contents{seen: map[reflect.Type]bool{}}
		c.scan(t)
		result = t.Kind() != reflect.Interface && c.hasData && !c.hasBehavior
		dataTypes.Store(t, result)
	}
	return result == true
}

// contents describes the types that a type contains or refers to.
type contents struct {
	seen                 map[reflect.Type]bool
	hasData, hasBehavior bool
}

func (c *contents) scan(t reflect.Type) {
	if c.seen[t] || t.Size() == 0 {
		return
	}
	c.seen[t] = true
	switch kind := t.Kind(); {
	case t == onceType || t == reflect.TypeFor[sync.Map]():
		c.hasData = true
	case t.PkgPath() == "sync": // a lock, a WaitGroup or a Pool
	case t == reflect.TypeFor[os.File](): // a client of the operating system
		c.hasBehavior = true
	case kind == reflect.Func || kind == reflect.Chan || (kind == reflect.Interface && t.NumMethod() > 0):
		c.hasBehavior = true
	case kind == reflect.Struct:
		c.scanFields(t)
	case kind == reflect.Map && t.Elem().Size() == 0: // a set
		c.scan(t.Key())
	case isReference(kind) || kind == reflect.Array:
		c.scan(t.Elem())
	default:
		c.hasData = true
	}
}

func (c *contents) scanFields(t reflect.Type) {
	for f := range t.Fields() {
		if isLibrary(t) && f.Type.Kind() == reflect.Array { // atomic.Pointer names its target in an empty array
			c.scan(f.Type.Elem())
		}
		c.scan(f.Type)
	}
}
