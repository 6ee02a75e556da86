// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package memo

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client/internal/unknown"
	"github.com/hawserdb/hawser/internal/testutil"
)

type (
	usage struct {
		Tokens int
		cached bool
	}
	origin  struct{ Model string }
	message struct {
		origin

		Text    string
		Tags    []string        `json:"tags,omitempty"`
		At      time.Time       `json:",omitzero"`
		Usage   usage           `json:",omitzero"`
		Score   float64         `json:",omitempty"`
		Number  json.Number     `json:",omitempty"`
		Raw     json.RawMessage `json:",omitempty"`
		ID      int64           `json:",string"`
		Scratch []int           `json:"-"`
		Extra   any
		Reply   *message
		Counts  map[int][2]*int
		Blob    []byte
	}
	thread struct {
		Title    string
		Messages []message
	}
	// label has an encoder that only applies to an addressable value.
	label string
	chat  struct {
		origin

		Messages []message
		Pinned   *[]*message `json:"pinned,omitempty"`
		Threads  []thread
		ByName   map[string]message `json:"a<b"`
		Extra    any                `json:",omitempty"`
		Score    float64            `json:",omitempty"`
		Until    *time.Time         `json:",omitzero"`
		Label    label
		Labels   map[string]label
		Scratch  string `json:"-"`
	}
)

func (l *label) MarshalText() ([]byte, error) { return []byte(strings.ToUpper(string(*l))), nil }

// editor makes random changes, many of which JSON does not preserve.
type editor struct{ *rand.Rand }

func pick[T any](e editor, choices ...T) T { return choices[e.IntN(len(choices))] }

func (e editor) text() string {
	return fmt.Sprint(e.IntN(50), pick(e, "", `"`, `\`, `\"`, "<é>", "],{", "\u2028", "\n"), strings.Repeat("x", pick(e, 0, 0, 900)), pick(e, "", `\`))
}

func (e editor) untyped(depth int) any {
	if depth <= 0 || e.IntN(3) == 0 {
		return pick[any](e, nil, true, 1, 1.0, 0.0, math.Copysign(0, -1), int64(1<<60+1), e.text(), []any{}, []any(nil), map[string]any(nil),
			usage{Tokens: 1}, []string{"a"}, label("a"), "cut \xc3")
	}
	return pick[any](e, []any{e.untyped(depth - 1), e.text()}, map[string]any{e.text(): e.untyped(depth - 1), "text": e.text()})
}

// change modifies one random place in the variable v.
func (e editor) change(v reflect.Value, depth int) {
	switch target := v.Addr().Interface().(type) {
	case *time.Time:
		*target = pick(e, time.Time{}, time.Time{}.In(time.FixedZone("", 60)), time.Now(), target.UTC(), target.In(time.FixedZone("a", 5400)))
	case *usage:
		*target = usage{Tokens: e.IntN(2), cached: e.IntN(2) == 0}
	case *json.RawMessage:
		*target = append((*target)[:0], pick(e, "", "null", `{ "a": "<" }`, "1")...)
	case *json.Number:
		*target = pick[json.Number](e, "", "1", "1.0", "12")
	case *float64:
		*target = pick(e, 0, math.Copysign(0, -1), 1.5)
	case *any:
		if *target == nil || e.IntN(40/(depth+1)+1) == 0 {
			*target = e.untyped(2)
			return
		}
		content := reflect.New(v.Elem().Type()).Elem()
		content.Set(v.Elem())
		e.change(content, depth+1)
		v.Set(content)
	default:
		e.changeKind(v, depth+1)
	}
}

func (e editor) changeKind(v reflect.Value, depth int) {
	switch kind := v.Kind(); {
	case kind == reflect.String:
		v.SetString(e.text())
	case kind == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(pick[int64](e, 0, 1, 12))
	case v.CanUint():
		v.SetUint(e.Uint64N(3))
	case kind == reflect.Array:
		e.change(v.Index(e.IntN(v.Len())), depth)
	case kind == reflect.Struct:
		if f := v.FieldByIndex(pick(e, reflect.VisibleFields(v.Type())...).Index); f.CanSet() {
			e.change(f, depth)
		}
	case e.IntN(200/(depth*depth)+2) == 0:
		v.SetZero()
	case kind == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		e.change(v.Elem(), depth)
	case kind == reflect.Slice:
		e.changeList(v, depth)
	case kind == reflect.Map:
		e.changeMap(v, depth)
	}
}

func (e editor) changeList(v reflect.Value, depth int) {
	n := v.Len()
	switch i := e.IntN(n + 1); {
	case i == n || e.IntN(4) == 0:
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
		e.change(v.Index(n), depth)
	case e.IntN(4) == 0:
		v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, n)))
	case e.IntN(4) == 0: // item i appears twice, and both share their references
		v.Set(reflect.AppendSlice(v.Slice3(0, i+1, i+1), v.Slice(i, n)))
	default:
		e.change(v.Index(i), depth)
	}
}

func (e editor) changeMap(v reflect.Value, depth int) {
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	key, item := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
	e.change(key, depth)
	if keys := v.MapKeys(); len(keys) > 0 && e.IntN(4) > 0 {
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
		key = pick(e, keys...)
		item.Set(v.MapIndex(key))
	}
	e.change(item, depth)
	if e.IntN(10) == 0 {
		item = reflect.Value{}
	}
	v.SetMapIndex(key, item)
}

func (e editor) messages(n int) []message {
	all := make([]message, n)
	for i := range all {
		all[i].Text = fmt.Sprint(i, strings.Repeat("y", 1500))
		for range 8 {
			e.change(reflect.ValueOf(&all[i]).Elem(), 3)
		}
	}
	return all
}

func (e editor) chat() *chat {
	c := &chat{Messages: e.messages(14), Threads: []thread{{Messages: e.messages(14)}, {}}, ByName: map[string]message{}, Pinned: &[]*message{}, Extra: e.messages(14)}
	for i, m := range e.messages(14) {
		c.ByName[fmt.Sprint(i, pick(e, "", "é", "<", `"`))] = m
		*c.Pinned = append(*c.Pinned, &m)
	}
	return c
}

func marshal(t testing.TB, state any) []byte {
	t.Helper()
	data, err := json.Marshal(state)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// checkDecode compares Decode with a decoding that has no tree.
func checkDecode[S any](t *testing.T, data []byte, old *Tree) (*S, *Tree) {
	t.Helper()
	got, fields, tree, err := Decode[S](data, old)
	want, wantFields, wantErr := unknown.Decode[S](data)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("got the error %v, want %v", err, wantErr)
	}
	if (fields == nil) != (wantFields == nil) {
		t.Fatalf("got the unknown fields %v, want %v", fields, wantFields)
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got the state\n%+v\nwant\n%+v", got, want)
	}
	return got, tree
}

func checkEncode[S any](t *testing.T, state *S, tree *Tree) []byte {
	t.Helper()
	got, err := Encode(state, tree)
	want, wantErr := json.Marshal(state)
	if fmt.Sprint(err) != fmt.Sprint(wantErr) {
		t.Fatalf("got the error %v, want %v", err, wantErr)
	}
	if !bytes.Equal(got, want) {
		t.Fatalf("got the JSON\n%s\nwant\n%s", got, want)
	}
	return got
}

// checkHistory loads, changes and saves a state repeatedly. It also changes each state after its save, and
// sometimes loads an older or a reformatted version.
func checkHistory[S any](t *testing.T, e editor, first any) {
	t.Helper()
	versions := [][]byte{marshal(t, first)}
	var tree *Tree
	divided := 0
	for range 50 {
		data := versions[len(versions)-1]
		if e.IntN(8) == 0 || len(data) < minDivided {
			data = pick(e, versions[0], pick(e, versions...))
		}
		if indented := new(bytes.Buffer); e.IntN(15) == 0 && json.Indent(indented, data, "", " ") == nil {
			data = indented.Bytes()
		}
		var state *S
		state, tree = checkDecode[S](t, data, tree)
		if tree.isDivided() {
			divided++
		}
		checkEncode(t, state, tree)
		for i := range 30 {
			e.change(reflect.ValueOf(state).Elem(), 0)
			if i == 8 {
				versions = append(versions, checkEncode(t, state, tree))
			}
		}
	}
	if divided == 0 {
		t.Error("no version was divided")
	}
}

// Claim: with any earlier tree, Decode and Encode return the same results as without one.
func TestTree_ChangesNoResult(t *testing.T) {
	e := editor{rand.New(rand.NewPCG(testutil.Seed(t), 0))}
	t.Run("struct", func(t *testing.T) { checkHistory[chat](t, e, e.chat()) })
	t.Run("list", func(t *testing.T) { checkHistory[[]*message](t, e, e.messages(20)) })
	t.Run("map", func(t *testing.T) { checkHistory[map[string]any](t, e, e.chat()) })
	t.Run("interface", func(t *testing.T) { checkHistory[any](t, e, e.messages(20)) })
}

// Claim: JSON that is invalid, or has unknown, misspelled or repeated members, has the same result as without
// a tree. So has the tree of another type.
func TestDecode_IrregularInput(t *testing.T) {
	e := editor{rand.New(rand.NewPCG(testutil.Seed(t), 0))}
	data := marshal(t, thread{Title: "a", Messages: e.messages(20)})
	_, tree := checkDecode[thread](t, data, nil)
	for _, edit := range [][2]string{
		{`"Title":"a"`, `"Title":"a","New":1`},
		{`"Title"`, `"title"`},
		{`"Title"`, `"\u0054itle"`},
		{`"Title":"a"`, `"Messages":[{"Score":1}]`},
		{`"Text"`, `"New":1,"Text"`},
		{`"a",`, `"a"`},
		{`"a",`, `"a",,`},
		{`"a"`, `"a"1`},
		{`"a"`, `1`},
		{`"a"`, ``},
		{`":`, `"`},
		{`[`, `[,`},
		{`[`, `{`},
		{`"Extra":`, `"Extra":` + strings.Repeat("[", 9998) + strings.Repeat("]", 9998) + `,"Extra":`},
	} {
		checkDecode[thread](t, bytes.Replace(data, []byte(edit[0]), []byte(edit[1]), 1), tree)
	}
	for _, end := range []string{"", "]", ",]}", "],}", "]}}", "]} ", "]}\x00", `],"`} {
		checkDecode[thread](t, slices.Concat(data[:len(data)-2], []byte(end)), tree)
	}
	checkDecode[map[string]any](t, bytes.Replace(data, []byte(`"Title"`), []byte(`"Messages"`), 1), tree)
	other, _ := checkDecode[map[string]any](t, data, tree)
	checkEncode(t, other, tree)
}

// Claim: a state that JSON cannot encode has the error of json.Marshal.
func TestEncode_Error(t *testing.T) {
	e := editor{rand.New(rand.NewPCG(1, 1))}
	state, tree := checkDecode[chat](t, marshal(t, e.chat()), nil)
	state.Messages[3].Reply = &state.Messages[3]
	if _, err := Encode(state, tree); err == nil {
		t.Error("a cycle was encoded")
	}
	state.Messages[3] = message{Score: math.NaN()}
	checkEncode(t, state, tree)
}

var decodings atomic.Int64

// counted has another value after each decoding.
type counted int64

func (c *counted) UnmarshalJSON([]byte) error {
	*c = counted(decodings.Add(1))
	return nil
}

// Claim: a decoder of the program runs for each decoding, and the parts beside its value are still reused.
func TestDecode_CallsMethodsEachTime(t *testing.T) {
	type state struct {
		Counted []counted
		Lines   []string
	}
	data := marshal(t, state{Counted: []counted{0}, Lines: slices.Repeat([]string{strings.Repeat("x", 100)}, 200)})
	first, _, old, err := Decode[state](data, nil)
	if err != nil {
		t.Fatal(err)
	}
	second, _, tree, err := Decode[state](data, old)
	if err != nil {
		t.Fatal(err)
	}
	if first.Counted[0] == second.Counted[0] {
		t.Error("the result of UnmarshalJSON was reused")
	}
	if tree.items[1].items[7] != old.items[1].items[7] {
		t.Error("an unchanged line was decoded again")
	}
}

// Claim: after a window has moved and a message was inserted, only the new messages are decoded.
func TestDecode_FindsMovedItems(t *testing.T) {
	e := editor{rand.New(rand.NewPCG(1, 1))}
	messages := e.messages(40)
	for i := range messages {
		messages[i].ID = int64(i)
	}
	_, old := checkDecode[[]message](t, marshal(t, messages), nil)
	messages = append(slices.Insert(messages[2:], 10, message{Text: "summary"}), message{Text: "new"})
	_, tree := checkDecode[[]message](t, marshal(t, messages), old)
	decoded := slices.DeleteFunc(slices.Clone(tree.items), func(item *Tree) bool { return slices.Contains(old.items, item) })
	if len(decoded) != 2 {
		t.Errorf("%d messages were decoded, want 2", len(decoded))
	}
}

// BenchmarkTurn decodes a chat of 1 MB, appends a message, and encodes the chat.
func BenchmarkTurn(b *testing.B) {
	type line struct{ Role, Content string }
	for _, size := range []int{60, 1000} {
		for _, mode := range []string{"json", "cold", "kept"} {
			b.Run(fmt.Sprint(size, "/", mode), func(b *testing.B) {
				var lines []line
				for i := range 1_000_000 / (size + 30) {
					lines = append(lines, line{"user", fmt.Sprint(i, strings.Repeat("some text\n", size/11))})
				}
				data := marshal(b, lines)
				var tree *Tree
				for b.Loop() {
					var state *[]line
					if mode == "json" {
						state, _, _ = unknown.Decode[[]line](data)
					} else {
						state, _, tree, _ = Decode[[]line](data, tree)
					}
					*state = append(*state, line{"user", "hello"})
					if _, err := Encode(state, tree); err != nil {
						b.Fatal(err)
					}
					if mode == "cold" {
						tree = nil
					}
				}
			})
		}
	}
}
