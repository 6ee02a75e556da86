// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/client/internal/diff"
)

// messagesOf returns JSON messages with a total size of about size bytes.
func messagesOf(b *testing.B, size, words int) []string {
	b.Helper()
	g := newGenerator(1)
	var messages []string
	for i := 0; size > 0; i++ {
		messages = append(messages, strings.TrimSpace(string(encode(b, g.message(i, words), ""))))
		size -= len(messages[i]) + 1
	}
	return messages
}

func chat(step int, messages []string) string {
	return fmt.Sprintf(`{"step":%d,"messages":[%s]}`, step, strings.Join(messages, ","))
}

// shapes make two states of about size bytes. The first five are neighbouring versions of a conversation
// or a table, and the others are hard cases.
var shapes = []struct {
	name   string
	states func(b *testing.B, size int) (from, to string)
}{
	{"appended", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 500)
		return chat(1, m[:len(m)-1]), chat(2, m)
	}},
	{"window", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 500)
		return chat(1, m[:len(m)-2]), chat(2, m[2:])
	}},
	{"window of short messages", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 20)
		return chat(1, m[:len(m)-2]), chat(2, m[2:])
	}},
	{"edited", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 500)
		from := chat(1, m)
		m[len(m)/2] = strings.Replace(m[len(m)/2], `","id"`, ` Thanks.","id"`, 1)
		return from, chat(2, m)
	}},
	{"one of many keys", func(_ *testing.B, size int) (_, _ string) {
		var table strings.Builder
		for i := 0; table.Len() < size; i++ {
			fmt.Fprintf(&table, `"account-%d":{"balance":%d,"open":true},`, i, i)
		}
		from := "{" + table.String() + `"step":1}`
		return from, strings.Replace(from, `:5000,`, `:7,`, 1)
	}},
	{"one huge string", func(_ *testing.B, size int) (_, _ string) {
		half := strings.Repeat(`A line of a \"log\".\n`, size/2/22)
		return `"a ` + half + " b " + half + ` c"`, `"xx ` + half + " yy " + half + ` z"`
	}},
	{"rewritten string", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		return string(encode(b, newGenerator(1).text(size/5), "")), string(encode(b, newGenerator(2).text(size/5), ""))
	}},
	{"equal items", func(_ *testing.B, size int) (_, _ string) {
		items := strings.Repeat(`{"role":"user","content":"ok, please continue with it"},`, size/2/56)
		return "[1," + items + "2," + items + "3]", "[" + items[56:] + "4," + items + items[:112] + "5]"
	}},
	{"random bits", func(_ *testing.B, size int) (_, _ string) {
		bits := func(seed int) string {
			g, list := newGenerator(seed), make([]string, size/50)
			for i := range list {
				list[i] = strings.Repeat("1", 48) + "01"[g.IntN(2):][:1]
			}
			return chat(1, list)
		}
		return bits(1), bits(2)
	}},
	{"deep", func(_ *testing.B, size int) (_, _ string) {
		opening := strings.Repeat(`[0,{"pad":"`+strings.Repeat("x", size/30)+`","a":`, 30)
		return opening + "1" + strings.Repeat("},1]", 30), opening + "2" + strings.Repeat("},2]", 30)
	}},
	{"reordered keys", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 500)
		from := chat(1, m)
		for i, message := range m {
			content, rest, _ := strings.Cut(message[1:len(message)-1], `,"id":`)
			m[i] = `{"id":` + rest + "," + content + "}"
		}
		return from, chat(2, m[2:])
	}},
	{"shuffled", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 500)
		shuffled := slices.Clone(m)
		newGenerator(2).Shuffle(len(m), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
		return chat(1, m), chat(2, shuffled)
	}},
	{"all edited", func(b *testing.B, size int) (_, _ string) {
		b.Helper()
		m := messagesOf(b, size, 500)
		return chat(1, m), strings.ReplaceAll(chat(2, m[2:]), `"id":"m`, `"id":"n`)
	}},
}

func BenchmarkCompare(b *testing.B) {
	for _, shape := range shapes {
		for _, megabytes := range []int{1, 10} {
			b.Run(fmt.Sprintf("%s/%dMB", shape.name, megabytes), func(b *testing.B) {
				was, is := shape.states(b, megabytes*1e6)
				from, to := []byte(was), []byte(is)
				b.ReportAllocs()
				var r diff.Result
				for b.Loop() {
					r = compare(b, from, to, diff.Limits{})
				}
				if !r.JSON {
					b.Fatal("the states were compared as bytes")
				}
				b.ReportMetric(float64(len(r.Changes)), "changes")
			})
		}
	}
}
