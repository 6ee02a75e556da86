// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// appender appends to the agent "log", and remembers the state of each version.
type appender struct {
	*api
	states []string // states[n] belongs to the nth version
}

func newAppender(t *testing.T, a *api) *appender {
	t.Helper()
	a.call("PUT", "/v1/state/log", "[]").want(t, 201, "")
	return &appender{a, []string{"", "[]"}}
}

// add inserts text before the last byte of the newest state. It saves the result with an append
// request whose base is the version of states[base]. The string query is appended to the request's
// URL.
func (a *appender) add(base int, text, query string, headers ...string) answer {
	head, from := len(a.states)-1, a.states[base]
	state, keep := strings.TrimSuffix(a.states[head], "]")+text+"]", len(from)-1
	got := a.call("POST", fmt.Sprintf("/v1/append/log?base=<v%d>&base_size=%d&keep=%d%s", base, len(from), keep, query), state[keep:],
		append(headers, fmt.Sprintf("If-Match: <v%d>", head), "Hawser-Base-Digest: "+digestOf(from), "Repr-Digest: "+digestOf(state))...)
	if got.StatusCode == 201 {
		a.states = append(a.states, state)
	}
	return got
}

func (a *appender) check(t *testing.T, versions ...int) {
	t.Helper()
	for _, n := range versions {
		if got := a.call("GET", fmt.Sprintf("/v1/state/log?version=<v%d>", n), "").want(t, 200, ""); got.body != a.states[n] {
			t.Errorf("version %d has %.80q, want %.80q", n, got.body, a.states[n])
		}
	}
}

// Claim: appends of any size can follow a small state until the chain has 64 deltas. An append to
// an older version then shortens the chain, also if it is sent in parts through a follower.
func TestAppend_ChainLimit(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3, simtest.InMemory)
		a := newAppender(t, serve(t, c, (c.Leader()+1)%3))
		for head := 1; head <= 64; head++ {
			var text strings.Builder
			for range 200 {
				text.WriteString(rand.Text())
			}
			a.add(head, text.String(), "").want(t, 201, "")
		}
		a.add(65, "full", "").want(t, 409, "keyframe_needed")
		a.add(2, "merged", "").want(t, 201, "")
		a.add(66, "next", "").want(t, 201, "")
		a.check(t, 2, 65, 66, 67)

		a.call("POST", "/v1/remove/log", `{"versions":[<v2>,<v66>]}`).want(t, 204, "")
		a.add(66, "removed base", "").want(t, 409, "keyframe_needed")
		a.check(t, 3, 67)
	})
}

// Claim: the node saves nothing if the base or the body differs from what the caller has declared.
func TestAppend_Rejected(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := newAppender(t, serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0))
		a.add(1, "x", "", "Content-Digest: "+digestOf("y]")).want(t, 400, "invalid")
		a.add(1, "x", "&consume=one").want(t, 400, "invalid")
		a.add(1, "x", "&consume=<m1>").want(t, 400, "invalid") // the message does not exist
		digests := []string{"Hawser-Base-Digest: " + digestOf("[]"), "Repr-Digest: " + digestOf("[x]")}
		a.call("POST", "/v1/append/log?base=<v1>&base_size=2&keep=3", "x]", digests...).want(t, 400, "invalid")
		a.call("POST", "/v1/append/log?base=<v1>&base_size=5&keep=1", "x]", digests...).want(t, 400, "invalid")
		a.call("POST", "/v1/append/log?base=<v7>&base_size=2&keep=1", "x]", digests...).want(t, 409, "keyframe_needed")
		a.states[1] = "{]"
		a.add(1, "x", "").want(t, 409, "keyframe_needed")
		a.states[1] = "[]"
		a.add(1, "x", "", "Content-Digest: "+digestOf("x]")).want(t, 201, "")
		a.check(t, 2)
	})
}

// Claim: an append can be a part of POST /v1/save-each.
func TestAppend_InSaveEach(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := newAppender(t, serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0))
		fields := fmt.Sprintf(`"agent":"log","append":"base=<v1>&base_size=2&keep=1","headers":{"Hawser-Base-Digest":%q,"Repr-Digest":%q}`, digestOf("[]"), digestOf("[x]"))
		a.call("POST", "/v1/save-each", part(fields, "x]")).want(t, 200, "")
		a.states = append(a.states, "[x]")
		a.check(t, 2)
	})
}
