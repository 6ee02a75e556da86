// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/internal/diff"
)

func compare(t testing.TB, from, to []byte, limits diff.Limits) diff.Result {
	t.Helper()
	r, err := diff.Compare(t.Context(), from, to, limits)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Each kind of difference between JSON documents is reported with its path. Formatting differences
// are ignored.
func TestCompare_JSON(t *testing.T) {
	for name, tc := range map[string]struct {
		from, to string
		want     []string
	}{
		"equal":               {`{"a":1}`, `{"a":1}`, nil},
		"order and space":     {`{"a":1,"b":[1,2]}`, " {\n \"b\" : [ 1 , 2 ], \"a\":1 }\n", nil},
		"escapes":             {`{"k\u0061":"\u00e9\n/"}`, `{"ka":"é\u000A\/"}`, nil},
		"added":               {`{"a":1}`, `{"a":1,"b":{"c":null}}`, []string{`+/b {"c":null}`}},
		"removed":             {`{"a":1,"b":[ 1 ]}`, `{"a":1}`, []string{`-/b [1]`}},
		"changed":             {`{"a":{"b":1}}`, `{"a":{"b":2}}`, []string{`~/a/b 1 2`}},
		"another type":        {`{"a":{"b":1}}`, `{"a":[1]}`, []string{`~/a {"b":1} [1]`}},
		"null is a value":     {`{"a":null}`, `{}`, []string{`-/a null`}},
		"whole document":      {`1`, `"1"`, []string{`~ 1 "1"`}},
		"pointer escapes":     {`{"a/b":{"m~n":1,"":2}}`, `{"a/b":{"m~n":2,"":3}}`, []string{`~/a~1b/m~0n 1 2`, `~/a~1b/ 2 3`}},
		"digits are kept":     {`[9007199254740993]`, `[9007199254740992]`, []string{`~/0 9007199254740993 9007199254740992`}},
		"numbers as written":  {`[1.0,1e2]`, `[1,100]`, []string{`~/0 1.0 1`, `~/1 1e2 100`}},
		"lone surrogates":     {`["\ud800"]`, `["\ud801"]`, []string{`~/0 "\ud800" "\ud801"`}},
		"history grows":       {`[{"s":1},{"s":2}]`, `[{"s":1},{"s":2},{"s":3},{"s":4}]`, []string{`+/2 {"s":3}`, `+/3 {"s":4}`}},
		"history shrinks":     {`[1,2,3,4]`, `[1,2]`, []string{`-/2 3`, `-/3 4`}},
		"inserted":            {`[1,2,3,4]`, `[1,2,9,3,4]`, []string{`+/2 9`}},
		"removed within":      {`[1,2,3,4]`, `[1,3,4]`, []string{`-/1 2`}},
		"changed within":      {`[1,{"a":1,"b":2},3]`, `[1,{"a":1,"b":7},3]`, []string{`~/1/b 2 7`}},
		"changed and grown":   {`[1,2]`, `[1,3,4]`, []string{`~/1 2 3`, `+/2 4`}},
		"sliding window":      {`[1,2,3,4]`, `[3,4,5,6]`, []string{`-/0 1`, `-/1 2`, `+/2 5`, `+/3 6`}},
		"equal item appended": {`["x"]`, `["x", "x"]`, []string{`+/1 "x"`}},
		"another id": {
			`[{"id":1,"a":1,"b":1,"c":1,"d":1}]`, `[{"id":2,"a":2,"b":2,"c":2,"d":2}]`,
			[]string{`-/0 {"id":1,"a":1,"b":1,"c":1,"d":1}`, `+/0 {"id":2,"a":2,"b":2,"c":2,"d":2}`},
		},
		"moved":              {`[1,2,3,4]`, `[2,3,4,1]`, []string{`-/0 1`, `+/3 1`}},
		"flags":              {`[0,1,0,0,1,0,1,1]`, `[0,0,0,0,1,1,1,1]`, []string{`~/1 1 0`, `~/5 0 1`}},
		"reformatted window": {`[{"a":1,"b":"é"},{"a":2,"b":"é"}]`, `[{"b":"\u00e9", "a":2}, {"b":"x", "a":3}]`, []string{`-/0 {"a":1,"b":"é"}`, `+/1 {"b":"x","a":3}`}},
		"edit beside a removal": {
			`["the first message of all","the refund is 100 EUR today"]`, `["the refund is 900 EUR today"]`,
			[]string{`-/0 "the first message of all"`, `~/0 "the refund is 100 EUR today" "the refund is 900 EUR today"`},
		},
		"replaced item": {
			`[{"a":"aaaaaaaaa","b":"bbbbbbbbb","c":"ccccccccc","d":"ddddddddd","e":"eeeeeeeee"}]`, `[{"summary":1}]`,
			[]string{`-/0 {"a":"aaaaaaaaa","b":"bbbbbbbbb","c":"ccccccccc","d":"ddddddddd","e":"eeeeeeeee"... (81 bytes)`, `+/0 {"summary":1}`},
		},
		"updated record": {
			`[{"a":1,"b":1,"c":1,"d":1,"e":1}]`, `[{"a":2,"b":2,"c":2,"d":2,"e":2}]`,
			[]string{`~/0/a 1 2`, `~/0/b 1 2`, `~/0/c 1 2`, `~/0/d 1 2`, `~/0/e 1 2`},
		},
		"decoded":             {`[]`, `["\u041f\u0440\ud83d\ude00\/"]`, []string{`+/0 "Пр😀/"`}},
		"control characters":  {`[]`, "[\"\\u001b[2J\u009b\u202e\x7f\xff\"]", []string{`+/0 "\u001b[2J\u009b\u202e\u007f\udcff"`}},
		"emptied":             {`{"a":[1]}`, `{"a":[ ]}`, []string{`-/a/0 1`}},
		"old order, then new": {`{"z":1,"y":2,"x":3}`, `{"w":0,"x":4,"z":2}`, []string{`~/z 1 2`, `-/y 2`, `~/x 3 4`, `+/w 0`}},
	} {
		t.Run(name, func(t *testing.T) {
			r := compare(t, []byte(tc.from), []byte(tc.to), diff.Limits{})
			if !r.JSON || r.Truncated || len(r.Ranges) != 0 {
				t.Fatalf("result %+v", r)
			}
			if got := printed(r.Changes); !slices.Equal(got, tc.want) {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func printed(changes []diff.Change) []string {
	var lines []string
	for _, c := range changes {
		switch c.Kind {
		case diff.Added:
			lines = append(lines, "+"+c.Path+" "+c.New)
		case diff.Removed:
			lines = append(lines, "-"+c.Path+" "+c.Old)
		case diff.Changed:
			lines = append(lines, "~"+c.Path+" "+c.Old+" "+c.New)
		}
	}
	return lines
}

// Keys that are not valid Unicode share a path, but are not equal.
func TestCompare_InvalidKeysDiffer(t *testing.T) {
	for from, to := range map[string]string{"{\"\xff\":1}": "{\"\xfe\":1}", `[{"\ud800":1}]`: `[{"\ud801":1}]`, `{"\ufffd":1}`: `{"\ud801":1}`} {
		if r := checkApplies(t, []byte(from), []byte(to)); len(r.Ranges) == 0 {
			t.Errorf("%q and %q: %+v", from, to, r)
		}
	}
}

// States that are text but not JSON have their changed passages beside the byte ranges.
func TestCompare_Text(t *testing.T) {
	far := strings.Repeat("=", 10_000)
	near := far[:30]
	for name, tc := range map[string]struct {
		from, to string
		want     []diff.Edit
	}{
		"equal":      {"pay", "pay", nil},
		"middle":     {far + "100" + far, far + "900" + far, []diff.Edit{{Before: "..." + near, Old: "100", New: "900", After: near + "..."}}},
		"JSON Lines": {"[1]\n[2]\n", "[1]\n[3]\n", []diff.Edit{{Before: `"[1]\n[`, Old: "2", New: "3", After: `]\n"`}}},
		"first text": {"", "\x1b[2J", []diff.Edit{{Before: `"`, New: `\u001b[2J`, After: `"`}}},
		"not UTF-8":  {"a\xff", "b", nil},
		"NUL":        {"a", "b\x00", nil},
	} {
		if got := checkApplies(t, []byte(tc.from), []byte(tc.to)).Edits; !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

// States are compared as bytes if either is not JSON or has a duplicate key.
func TestCompare_Bytes(t *testing.T) {
	type r = diff.Range
	span := func(start, end int64) diff.Span { return diff.Span{Start: start, End: end} }
	far := strings.Repeat("=", 40)
	for name, tc := range map[string]struct {
		from, to string
		want     []diff.Range
	}{
		"equal":          {"abc", "abc", nil},
		"empty":          {"", "", nil},
		"grown":          {"abc", "abcdef", []r{{Old: span(3, 3), New: span(3, 6)}}},
		"cut":            {"abcdef", "abc", []r{{Old: span(3, 6), New: span(3, 3)}}},
		"within":         {"abXXcd", "abYcd", []r{{Old: span(2, 4), New: span(2, 3)}}},
		"repeated bytes": {"aa", "aaa", []r{{Old: span(2, 2), New: span(2, 3)}}},
		"near each other": {
			"_X==X_", "_Y==Y_",
			[]r{{Old: span(1, 5), New: span(1, 5)}},
		},
		"far from each other": {
			"_X" + far + "X_", "_Y" + far + "Y_",
			[]r{{Old: span(1, 2), New: span(1, 2)}, {Old: span(42, 43), New: span(42, 43)}},
		},
		"only one is JSON":            {"{", "{}", []r{{Old: span(1, 1), New: span(1, 2)}}},
		"a key twice":                 {`{"a":1,"a":2}`, `{"a":1,"a":3}`, []r{{Old: span(11, 12), New: span(11, 12)}}},
		"a key twice, once unchanged": {`{"a":1,"a":2}`, `{"a":3,"a":2}`, []r{{Old: span(5, 6), New: span(5, 6)}}},
		"a key twice deep":            {`[0,{"a":1}]`, `[0,{"a":1,"\u0061":1}]`, []r{{Old: span(9, 9), New: span(9, 20)}}},
	} {
		t.Run(name, func(t *testing.T) {
			got := compare(t, []byte(tc.from), []byte(tc.to), diff.Limits{})
			if got.JSON || got.Truncated || len(got.Changes) != 0 || !reflect.DeepEqual(got.Ranges, tc.want) {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

// A result respects every limit, and is marked as truncated.
func TestCompare_Limits(t *testing.T) {
	var many, none, others bytes.Buffer
	for i := range 5000 {
		fmt.Fprintf(&many, `,"k%d":%d`, i, i)
		others.WriteString("x" + strings.Repeat("=", 40))
		none.WriteString("y" + strings.Repeat("=", 40))
	}
	deep := func(v string) []byte { return []byte(strings.Repeat(`{"a":`, 200) + v + strings.Repeat("}", 200)) }
	for name, tc := range map[string]struct {
		from, to []byte
		limits   diff.Limits
		want     int
	}{
		"added":           {[]byte(`{"z":0}`), []byte(`{"z":0` + many.String() + `}`), diff.Limits{Changes: 10}, 10},
		"removed":         {[]byte(`{"z":0` + many.String() + `}`), []byte(`{"z":0}`), diff.Limits{}, 1000},
		"elements":        {[]byte(`[0` + strings.Repeat(",1", 3000) + `]`), []byte(`[1` + strings.Repeat(",2", 3000) + `]`), diff.Limits{}, 1000},
		"ranges":          {none.Bytes(), others.Bytes(), diff.Limits{Changes: 10}, 10},
		"depth":           {deep("1"), deep("2"), diff.Limits{}, 1},
		"too many to see": {[]byte(`[0` + strings.Repeat(",1", 600_000) + `]`), []byte(`[1` + strings.Repeat(",2", 600_000) + `]`), diff.Limits{}, 1},
	} {
		got := compare(t, tc.from, tc.to, tc.limits)
		if !got.Truncated || len(got.Changes)+len(got.Ranges) != tc.want {
			t.Errorf("%s: truncated %v, %d changes, %d ranges", name, got.Truncated, len(got.Changes), len(got.Ranges))
		}
		for _, c := range got.Changes {
			if len(c.Old) > 120 || len(c.New) > 120 || strings.Count(c.Path, "/") > 64 {
				t.Errorf("%s: %+v", name, c)
			}
		}
	}
	if got := compare(t, deep("1"), deep("2"), diff.Limits{Depth: 600}); got.Truncated || len(got.Changes) != 1 || got.Changes[0].New != "2" {
		t.Errorf("deep enough: %+v", got)
	}
}

// A long value is truncated at a character boundary, and its length is shown.
func TestCompare_ShortensValues(t *testing.T) {
	long := `"` + strings.Repeat("é", 100) + `"`
	got := compare(t, []byte(`1`), []byte(` [ 1 , `+long+` ] `), diff.Limits{Value: 9})
	if len(got.Changes) != 1 || got.Changes[0].New != `[1,"ééééé... (210 bytes)` {
		t.Errorf("got %+v", got)
	}
}

// A state that shares most bytes with a valid one is still validated.
func TestCompare_SyntaxErrorAmongEqualItems(t *testing.T) {
	valid := `{"list":[` + strings.Repeat(`{"a":["b",12]},`, 400) + `"end"],"n":1}`
	for i := range len(valid) {
		if i > 60 && i < len(valid)-60 {
			continue
		}
		for _, other := range []string{valid[:i], valid[:i] + valid[i+1:], valid[:i] + "3" + valid[i:], valid[:i] + "]" + valid[i:]} {
			if got := checkApplies(t, []byte(valid), []byte(other)); got.JSON != json.Valid([]byte(other)) {
				t.Fatalf("a change at byte %d: JSON is %t, unlike json.Valid", i, got.JSON)
			}
		}
	}
}

// A removal is found anywhere in an array that has more items than are aligned at once.
func TestCompare_VeryLongArray(t *testing.T) {
	rest := strings.Repeat("1,2,", 300_000)
	for _, parts := range [][2]string{{"", rest}, {rest, rest}, {rest, ""}} {
		got := compare(t, []byte("["+parts[0]+"7,"+parts[1]+"0]"), []byte("["+parts[0]+parts[1]+"0]"), diff.Limits{})
		want := []string{fmt.Sprintf("-/%d 7", len(parts[0])/2)}
		if !slices.Equal(printed(got.Changes), want) || got.Truncated {
			t.Errorf("got %q, truncated %t, want %q", printed(got.Changes), got.Truncated, want)
		}
	}
}

// Values are whole as far as Limits.Whole allows, and the others are marked.
func TestCompare_WholeValues(t *testing.T) {
	long := `"` + strings.Repeat("x", 200) + `"`
	got := compare(t, []byte(`[]`), []byte("["+long+","+long+",1]"), diff.Limits{Whole: 300}).Changes
	if got[0].New != long || got[0].Shortened {
		t.Errorf("the first change is %+v, want its whole value", got[0])
	}
	if got[1].New == long || !got[1].Shortened {
		t.Errorf("the second change is %+v, want a shortened value", got[1])
	}
	if got[2].Shortened {
		t.Errorf("the short value is marked as shortened: %+v", got[2])
	}
}

func TestCompare_ReturnsTheErrorOfItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := diff.Compare(ctx, []byte(`[1,2]`), []byte(`[2,3]`), diff.Limits{}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
}
