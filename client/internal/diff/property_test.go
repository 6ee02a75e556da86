// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff_test

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/internal/diff"
)

// generator makes random documents, and random changes to them.
type generator struct{ *rand.Rand }

func newGenerator(seed int) generator { return generator{rand.New(rand.NewPCG(uint64(seed), 0))} }

var vocabulary = strings.Split("the |a |refund |order |100 |900 |EUR|, |. |\n|\"|\\|<|返金|は|円です。|привет |é|e\u0301|😀|\x1b|  ", "|")

func (g generator) text(words int) string {
	var text strings.Builder
	for range words {
		text.WriteString(vocabulary[g.IntN(len(vocabulary))])
	}
	return text.String()
}

func (g generator) value(depth int) any {
	switch kind := g.IntN(8); {
	case depth > 0 && kind < 3:
		list := make([]any, g.IntN(12))
		for i := range list {
			list[i] = g.value(depth - 1)
		}
		return list
	case depth > 0 && kind < 5:
		object := map[string]any{}
		for range g.IntN(8) {
			object[g.text(1)+"/~"[:g.IntN(3)]] = g.value(depth - 1)
		}
		return object
	case kind%2 == 0:
		return g.text(g.IntN(3) * g.IntN(60))
	}
	return []any{0, 1, 2, true, nil}[g.IntN(5)]
}

// mutate returns a changed copy of a value.
func (g generator) mutate(v any) any {
	if g.IntN(12) == 0 {
		return g.value(2)
	}
	switch v := v.(type) {
	case []any:
		list := []any{}
		for _, item := range v {
			switch g.IntN(8) {
			case 0:
			case 1:
				list = append(list, g.value(2), item)
			case 2:
				list = slices.Insert(list, g.IntN(len(list)+1), item)
			case 3, 4:
				list = append(list, g.mutate(item))
			default:
				list = append(list, item)
			}
		}
		return list
	case map[string]any:
		object := map[string]any{g.text(1): g.value(1)}
		for _, key := range slices.Sorted(maps.Keys(v)) {
			if choice := g.IntN(6); choice > 2 {
				object[key] = v[key]
			} else if choice > 0 {
				object[key] = g.mutate(v[key])
			}
		}
		return object
	case string:
		runes := []rune(v)
		for range g.IntN(4) {
			at := g.IntN(len(runes) + 1)
			runes = slices.Replace(runes, at, min(at+g.IntN(4), len(runes)), []rune(g.text(g.IntN(3)))...)
		}
		return string(runes)
	}
	return v
}

func encode(t testing.TB, v any, indent string) []byte {
	t.Helper()
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(indent != "")
	encoder.SetIndent("", indent)
	if err := encoder.Encode(v); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// Claim: an untruncated diff turns the old state into the new one, and each path leads to its value. The
// shortened diff has the same changes, and never shows the same text for an old and a new value.
func TestCompare_DiffsApply(t *testing.T) {
	for seed := range 1500 {
		g := newGenerator(seed)
		old := []any{g.value(3), g.value(2), g.value(1)}
		from, to := encode(t, old, ""), encode(t, g.mutate(old), " "[:g.IntN(2)])
		whole := checkApplies(t, from, to)
		if !whole.JSON {
			t.Fatalf("seed %d: the states were compared as bytes", seed)
		}
		was, is := decode(t, from), decode(t, to)
		for _, c := range whole.Changes {
			if c.OldPath == "" {
				c.OldPath = c.Path
			}
			checkValue(t, was, c.OldPath, c.Old)
			checkValue(t, is, c.Path, c.New)
		}
		short := compare(t, from, to, diff.Limits{Changes: unlimited.Changes})
		if len(short.Changes) != len(whole.Changes) {
			t.Fatalf("seed %d: got %d shortened changes, want %d", seed, len(short.Changes), len(whole.Changes))
		}
		for _, c := range short.Changes {
			if c.Old == c.New || slices.ContainsFunc(c.Edits, func(e diff.Edit) bool { return e.Old == e.New }) {
				t.Fatalf("seed %d: the change shows no difference: %+v", seed, c)
			}
		}
	}
}

// checkValue checks that a document has a value at a path, unless the value is empty.
func checkValue(t *testing.T, doc any, path, value string) {
	t.Helper()
	if value == "" {
		return
	}
	for _, segment := range segments(path) {
		switch container := doc.(type) {
		case map[string]any:
			doc = container[segment]
		case []any:
			i, _ := strconv.Atoi(segment)
			doc = container[i]
		}
	}
	if !reflect.DeepEqual(doc, decode(t, []byte(value))) {
		t.Fatalf("the value at %q is %v, want %s", path, doc, value)
	}
}
