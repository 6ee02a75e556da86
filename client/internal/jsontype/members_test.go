// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package jsontype

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil"
)

// fill gives each integer that encoding/json could read in v a different value.
func fill(v reflect.Value, next *int64, depth int) {
	switch kind := v.Kind(); {
	case kind == reflect.Int && v.CanSet():
		*next++
		v.SetInt(*next)
	case kind == reflect.Pointer && v.CanSet() && depth < 8:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem(), next, depth+1)
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			fill(field, next, depth+1)
		}
	}
}

// objectOf builds the decoded JSON of v from the results of Members.
func objectOf(v reflect.Value) any {
	v = reflect.Indirect(v)
	if v.Kind() == reflect.Int {
		return float64(v.Int())
	}
	object := map[string]any{}
	for name, index := range Members(v.Type()) {
		object[name] = objectOf(v.FieldByIndex(index))
	}
	return object
}

func checkMembers(t *testing.T, kind reflect.Type) {
	t.Helper()
	v := reflect.New(kind)
	fill(v.Elem(), new(int64), 0)
	data, err := json.Marshal(v.Interface())
	if err != nil {
		t.Fatal(err)
	}
	var want any
	if err := json.Unmarshal(data, &want); err != nil {
		t.Fatal(err)
	}
	if got := objectOf(v); !reflect.DeepEqual(got, want) {
		t.Errorf("%v: got the members %v, but encoding/json writes %s", kind, got, data)
	}
}

type (
	left   struct{ ID, Left int }
	right  struct{ ID, Right int }
	number int
	Count  int
	Chain  struct {
		*Chain
		Link int
	}
	nested struct {
		left
		Own int
	}
	viaA struct{ nested }
	viaB struct{ nested }
)

// Claim: Members agrees with encoding/json for the types that reflection cannot build.
func TestMembers_DeclaredTypes(t *testing.T) {
	for _, value := range []any{
		struct {
			left
			right
		}{},
		struct {
			left `json:"named"`
			number
			Count
			hidden int
		}{},
		struct {
			viaA
			viaB
		}{},
		struct {
			viaA
			left
		}{},
		Chain{},
	} {
		checkMembers(t, reflect.TypeOf(value))
	}
}

var tags = []string{"", "", "", "", "A", "B", "a", "-", "-,", ",omitempty", "A,omitzero", ",embed", "a b", "é", "€", `B"c`, `1'`, `'A'`}

// randomStruct returns a type whose fields compete for few names. It may embed the earlier types.
func randomStruct(rng *rand.Rand, earlier []reflect.Type) reflect.Type {
	var fields []reflect.StructField
	for _, i := range rng.Perm(4)[:1+rng.IntN(4)] {
		f := reflect.StructField{Name: string(rune('A' + i)), Type: reflect.TypeFor[int]()}
		f.Tag = reflect.StructTag(fmt.Sprintf("json:%q", tags[rng.IntN(len(tags))]))
		if len(earlier) > 0 && rng.IntN(2) == 0 {
			f.Type = earlier[rng.IntN(len(earlier))]
			f.Anonymous = rng.IntN(4) > 0
		}
		if rng.IntN(4) == 0 {
			f.Type = reflect.PointerTo(f.Type)
		}
		fields = append(fields, f)
	}
	return reflect.StructOf(fields)
}

// Claim: Members agrees with encoding/json for generated types.
func TestMembers_GeneratedTypes(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for range 500 {
		var kinds []reflect.Type
		for range 4 {
			kinds = append(kinds, randomStruct(rng, kinds))
			checkMembers(t, kinds[len(kinds)-1])
		}
	}
}

// Claim: a map is inlined exactly if encoding/json stores its entries in the enclosing object.
func TestRoleOf_EmbeddedMap(t *testing.T) {
	type open struct {
		Rest map[string]int `json:",embed"`
	}
	value := open{Rest: map[string]int{"a": 1}}
	data, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	var stored map[string]int
	want := json.Unmarshal(data, &stored) == nil && maps.Equal(stored, value.Rest)
	if got := RoleOf(reflect.TypeFor[open]().Field(0)) == Inlined; got != want {
		t.Errorf("got inlined: %t, but encoding/json writes %s", got, data)
	}
}
