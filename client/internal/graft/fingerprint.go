// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package graft

import (
	"encoding/json"
	"hash/maphash"
	"math"
	"reflect"

	"github.com/hawserdb/hawser/client/internal/jsontype"
)

var seed = maphash.MakeSeed()

// fingerprint hashes the content of a part: scalars by value, and inner parts by identity. It must be
// shallow, because a replaced part can share inner parts with the new state.
func fingerprint(v reflect.Value) (sum uint64) {
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		return hashOf(v.Elem())
	case isList(kind):
		for i := range v.Len() {
			sum = combine(sum, hashOf(v.Index(i)))
		}
	case kind == reflect.Map:
		for key, item := range v.Seq2() {
			sum += combine(hashOf(key), hashOf(item)) // a sum does not depend on the order
		}
	}
	return sum
}

func combine(a, b uint64) uint64 { return maphash.Comparable(seed, [2]uint64{a, b}) }

func hashOf(v reflect.Value) uint64 {
	switch kind := v.Kind(); {
	case kind == reflect.Invalid || kind == reflect.Func:
		return 0
	case kind == reflect.Interface:
		return hashOf(v.Elem())
	case kind == reflect.Array:
		return fingerprint(v)
	case kind == reflect.Struct:
		return hashStruct(v)
	case isReference(kind):
		id, _ := identify(v)
		return maphash.Comparable(seed, id)
	case v.CanFloat(): // NaN has no stable hash
		return math.Float64bits(v.Float())
	}
	return maphash.Comparable(seed, v.Interface())
}

// hashStruct hashes the stored fields. For a struct without any, such as time.Time, it hashes the encoding.
func hashStruct(v reflect.Value) (sum uint64) {
	stored := layoutOf(v.Type()).stored
	for _, f := range stored {
		sum = combine(sum, hashOf(fieldOf(v, f.index)))
	}
	if len(stored) > 0 {
		return sum
	}
	if !v.CanAddr() {
		v = variable(v)
	}
	if !jsontype.HasEncoder(v.Addr().Type()) {
		return 0
	}
	data, err := json.Marshal(v.Addr().Interface())
	if err != nil {
		return 0
	}
	return maphash.Bytes(seed, data)
}
