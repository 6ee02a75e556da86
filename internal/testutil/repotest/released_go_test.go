// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package repotest

import (
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/compat"
)

// Claim: a program written against the listed API still compiles. Method: compare one line per
// exported name, taken from the compiler's export data.
func TestReleased_GoAPI(t *testing.T) {
	t.Chdir(root)
	compat.API(t, "go.txt", listAPI(t))
}

// Claim: the comparison reports exactly the breaking changes.
func TestReleased_GoAPIFindsBreaks(t *testing.T) {
	was := describe(t, `package p
		type T struct { A, B int; c int }
		type I interface { M() }
		type Closed interface { M(); m() }
		type E uint8
		const ( One E = 1; Limit = 5 )
		func (T) Get(key string) (T, error) { return T{}, nil }
		func F(f func(a int) error) {}`)
	for source, want := range map[string]string{
		`package p
		type T struct { A, B int; c int; D string }
		type I interface { M() }
		type Closed interface { M(); N(); m() }
		type E uint8
		const ( One E = 1; Two E = 2; Limit = 6 )
		func (T) Get(name string) (T, error) { return T{}, nil }
		func F(f func(b int) error) {}`: "",
		`package p
		type T struct { A int; B int64; c int }
		type I interface { M(); N() }
		type Closed interface { M(); m() }
		type E uint8
		const ( One E = 2; Limit = 5 )
		func (*T) Get(key string) (T, error) { return T{}, nil }
		func F(f func(a int)) {}`: "const p.One p.E = 1; field p.T.B int; func p.F(func(int) error); method (p.T) Get(string) (p.T, error); type p.I interface, to implement: M",
	} {
		missing := compat.Missing([]byte(strings.Join(was, "\n")+"\n"), describe(t, source))
		slices.Sort(missing)
		if got := strings.Join(missing, "; "); got != want {
			t.Errorf("missing: %s\nwant:    %s", got, want)
		}
	}
}
