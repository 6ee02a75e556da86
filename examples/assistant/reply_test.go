// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import "testing"

// Claim: the pieces of a stream form the message that the provider would have sent as a whole.
func TestMerge(t *testing.T) {
	for name, each := range map[string]struct {
		deltas []string
		want   string
	}{
		"interleaved calls": {
			[]string{`{"tool_calls":[{"index":0,"a":"1"},{"index":1,"a":"2"}]}`, `{"tool_calls":[{"index":0,"a":"3"}]}`},
			`{"tool_calls":[{"a":"13","index":0},{"a":"2","index":1}]}`,
		},
		"calls without an index": {
			[]string{`{"tool_calls":[{"id":"x","a":"1"},{"id":"y","a":"2"}]}`, `{"tool_calls":[{"a":"3"}]}`},
			`{"tool_calls":[{"a":"1","id":"x"},{"a":"23","id":"y"}]}`,
		},
		"blocks of two types": {
			[]string{`{"r":[{"index":0,"type":"text"}]}`, `{"r":[{"index":0,"type":"encrypted"}]}`},
			`{"r":[{"index":0,"type":"text"},{"index":0,"type":"encrypted"}]}`,
		},
		"plain lists":     {[]string{`{"l":[{"a":"1"},2]}`, `{"l":[{"a":"3"}]}`}, `{"l":[{"a":"1"},2,{"a":"3"}]}`},
		"null and number": {[]string{`{"n":9007199254740993}`, `{"n":null,"l":[]}`}, `{"n":9007199254740993}`},
	} {
		message := object{}
		for _, data := range each.deltas {
			delta, err := decodeObject([]byte(data))
			check(t, err)
			merge(message, delta)
		}
		if got := string(encode(message)); got != each.want {
			t.Errorf("%s: got %s, want %s", name, got, each.want)
		}
	}
}
