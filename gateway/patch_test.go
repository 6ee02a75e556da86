// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// A node stores a shortened form of the caller's delta, and a keyframe when the chain is
// full. A delta that does not produce the announced state saves nothing.
func TestSave_KeepsTheCallersDelta(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a := serve(t, c, 0)
		const repeated = 2000
		state := make([]byte, 200_000)
		_, _ = rand.NewChaCha8([32]byte{}).Read(state)
		a.call("PUT", "/v1/state/x", string(state)).want(t, 201, "")
		for number := 1; number <= record.MaxChain+1; number++ {
			next := slices.Concat(state, state[number*repeated:][:repeated], bytes.Repeat([]byte{byte(number)}, 5000))
			// Build a wasteful delta, which sends as literal bytes a range that it could copy from
			// the base. The range appears twice in the literal bytes. The node finds the first
			// occurrence in the base, but only a full search would find the second.
			masked := slices.Clone(state)
			clear(masked[number*repeated:][:repeated])
			wasteful, _ := delta.EncodePlain(masked, next, len(next))
			headers := []string{"Content-Type: application/vnd.hawser.delta", fmt.Sprintf("If-Match: <v%d>", number)}
			a.call("PUT", "/v1/state/x", string(wasteful), append(headers, "Repr-Digest: "+digestOf(string(state)))...).want(t, 409, "keyframe_needed")
			a.call("PUT", "/v1/state/x", string(wasteful), append(headers, "Repr-Digest: "+digestOf(string(next)))...).want(t, 201, "")
			cp, err := c.Client().Agent("x").Restore(t.Context())
			if err != nil || !bytes.Equal(cp.State, next) {
				t.Fatalf("version %d differs from the saved state: %v", number+1, err)
			}
			stored := cp.Version.StoredSize
			if isDelta := stored > repeated && stored < repeated+1000; isDelta == (number == record.MaxChain) {
				t.Fatalf("version %d stores %d bytes", number+1, stored)
			}
			state = next
		}
	})
}

// A caller that names the version that it has gets one delta, or else the whole state.
func TestRestore_FromABase(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		states := [][]byte{nil, make([]byte, 100_000)}
		_, _ = rand.NewChaCha8([32]byte{}).Read(states[1])
		for number := 1; number <= 4; number++ {
			a.call("PUT", "/v1/state/x", string(states[number]), "Content-Type: text/plain").want(t, 201, "")
			states = append(states, fmt.Appendf(slices.Clip(states[number]), "message %d", number))
		}
		get := func(base int, state []byte, more string) answer {
			return a.call("GET", fmt.Sprintf("/v1/state/x?base=<v%d>&base_sha256=%x%s", base, sha256.Sum256(state), more), "").want(t, 200, "")
		}
		for _, c := range []struct{ base, version int }{{1, 4}, {3, 4}, {4, 4}, {1, 2}} {
			got := get(c.base, states[c.base], fmt.Sprintf("&version=<v%d>", c.version))
			state, err := delta.Apply(states[c.base], []byte(got.body), 1<<20)
			if err != nil || !bytes.Equal(state, states[c.version]) {
				t.Fatalf("%+v: the delta does not produce the state: %v", c, err)
			}
			if len(got.body) > 100 || got.body[0] != 0x10 {
				t.Errorf("%+v: got %d bytes of format %#x, want a short delta of format 0x10", c, len(got.body), got.body[0])
			}
			types := got.Header.Get("Content-Type") + " " + got.Header.Get("Hawser-Content-Type")
			if want := "application/vnd.hawser.delta text/plain"; types != want {
				t.Errorf("%+v: got the types %q, want %q", c, types, want)
			}
		}
		for name, c := range map[string]struct {
			got  answer
			want []byte
		}{
			"another hash":    {get(2, states[1], ""), states[4]},
			"unknown version": {get(9, states[1], ""), states[4]},
			"a later version": {get(4, states[4], "&version=<v2>"), states[2]},
		} {
			if c.got.body != string(c.want) || c.got.Header.Get("Content-Type") != "text/plain" {
				t.Errorf("%s: got %d bytes of %s, want the whole state", name, len(c.got.body), c.got.Header.Get("Content-Type"))
			}
		}
		a.call("GET", "/v1/state/x?base=1", "").want(t, 400, "invalid")
		a.call("GET", "/v1/state/x?base=1&base_sha256=ab", "").want(t, 400, "invalid")
	})
}
