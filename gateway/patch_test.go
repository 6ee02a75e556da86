// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"bytes"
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
