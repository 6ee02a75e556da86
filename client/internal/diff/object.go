// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package diff

import (
	"bytes"
	"strings"
	"unicode/utf8"
)

// object is the keys and values of a JSON object, in turn.
type object struct {
	text   []byte
	tokens []token
}

func (o object) len() int           { return len(o.tokens) / 2 }
func (o object) value(i int) []byte { return o.tokens[2*i+1].in(o.text) }

// member returns the JSON of a key and its value.
func (o object) member(i int) []byte { return o.text[o.tokens[2*i].start:o.tokens[2*i+1].end] }

func (o object) exactKey(i int) []byte { return unquote(o.tokens[2*i].in(o.text)) }

func (o object) key(i int) []byte {
	key := o.exactKey(i)
	if !utf8.Valid(key) { // a path must be valid
		return bytes.ToValidUTF8(key, []byte(string(utf8.RuneError)))
	}
	return key
}

// objectOf reports false if the object has too many members.
func (w *walk) objectOf(text []byte) (object, bool) {
	o := object{text, w.index.tokens[&text[0]]}
	if o.tokens != nil {
		return o, true
	}
	w.spend(len(text))
	for i := skipSpace(text, 1); text[i] != '}'; {
		if o.len() == maxMembers {
			return o, false
		}
		var t token
		t, i = nextToken(text, i)
		o.tokens = append(o.tokens, t)
	}
	return o, true
}

var pointerEscapes = strings.NewReplacer("~", "~0", "/", "~1")

func (w *walk) compareObjects(from, to []byte) {
	was, ok1 := w.objectOf(from)
	is, ok2 := w.objectOf(to)
	if !ok1 || !ok2 {
		w.coarse(from, to)
		return
	}
	oldRest, newRest := unmatchedMembers(was, is)
	oldKeys, newKeys := w.keysOf(was, oldRest), w.keysOf(is, newRest)
	w.checkKeys(was, oldRest, oldKeys, newKeys)
	visit := func(key, from, to []byte) {
		if bytes.Equal(from, to) || !w.hasCapacity() {
			return
		}
		segment := pointerEscapes.Replace(string(key))
		w.at(segment, segment, func() { w.compare(from, to) })
	}
	for _, i := range oldRest {
		var other []byte
		if j, ok := newKeys[string(was.key(i))]; ok {
			other = is.value(j)
			w.ambiguous = w.ambiguous || !bytes.Equal(was.exactKey(i), is.exactKey(j))
		}
		visit(was.key(i), was.value(i), other)
	}
	for _, j := range newRest {
		if _, ok := oldKeys[string(is.key(j))]; !ok {
			visit(is.key(j), nil, is.value(j))
		}
	}
}

// unmatchedMembers returns the positions of the members that need a comparison. It omits the members
// that have the same bytes at the same distance from the start or the end of both objects.
func unmatchedMembers(was, is object) (oldRest, newRest []int) {
	n, m := was.len(), is.len()
	for n > 0 && m > 0 && bytes.Equal(was.member(n-1), is.member(m-1)) {
		n--
		m--
	}
	for i := range max(n, m) {
		if i < min(n, m) && bytes.Equal(was.member(i), is.member(i)) {
			continue
		}
		if i < n {
			oldRest = append(oldRest, i)
		}
		if i < m {
			newRest = append(newRest, i)
		}
	}
	return oldRest, newRest
}

// keysOf maps the keys at some positions of an object to these positions.
func (w *walk) keysOf(o object, positions []int) map[string]int {
	w.spend(16 * len(positions))
	keys := make(map[string]int, len(positions))
	for _, i := range positions {
		keys[string(o.key(i))] = i
	}
	w.ambiguous = w.ambiguous || len(keys) < len(positions)
	return keys
}

// checkKeys marks the documents as ambiguous if a matched member has the key of an unmatched one.
func (w *walk) checkKeys(was object, rest []int, oldKeys, newKeys map[string]int) {
	for i := range was.len() {
		if len(rest) > 0 && rest[0] == i {
			rest = rest[1:]
			continue
		}
		key := was.key(i)
		_, isOld := oldKeys[string(key)]
		_, isNew := newKeys[string(key)]
		w.ambiguous = w.ambiguous || isOld || isNew
	}
}
