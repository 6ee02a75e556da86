// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: every read of a deleted agent's newest state returns Hawser-Seen. With that header, the
// retry of a save creates the agent once, although its first attempt never arrived.
func TestSave_RetryRecreatesADeletedAgent(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		if seen := a.call("GET", "/v1/state/x", "").want(t, 404, "not_found").Header.Get("Hawser-Seen"); seen != "" {
			t.Errorf("an unused name has Hawser-Seen %q", seen)
		}
		for range hawser.IdempotencyWindow + 1 {
			a.call("PUT", "/v1/state/x", "old").want(t, 201, "")
		}
		reads := []struct{ method, header string }{
			{"GET", "Accept: */*"}, {"GET", `If-None-Match: "1"`}, {"GET", "Range: bytes=0-1"}, {"HEAD", "Accept: */*"},
		}
		for i, read := range reads {
			deleted := a.call("DELETE", "/v1/state/x", "").want(t, 204, "").Header.Get("Hawser-Seen")
			seen := a.call(read.method, "/v1/state/x", "", read.header).want(t, 404, "").Header.Get("Hawser-Seen")
			if seen == "" || seen != deleted {
				t.Fatalf("%v: Hawser-Seen is %q, and was %q after the delete", read, seen, deleted)
			}
			retry := []string{"If-None-Match: *", fmt.Sprintf("Idempotency-Key: %032x", i+1), "Hawser-Seen: " + seen, "Hawser-Attempt: 2"}
			first := a.call("PUT", "/v1/state/x", "new", retry...).want(t, 201, "").Header.Get("ETag")
			if second := a.call("PUT", "/v1/state/x", "new", retry...).want(t, 201, "").Header.Get("ETag"); second != first {
				t.Errorf("%v: one save made versions %s and %s", read, first, second)
			}
		}
	})
}

// Claim: after a restore of the cluster, a Hawser-Seen of the earlier generation is accepted only
// for the creation of an agent without a fence.
func TestSave_SeenOfAnEarlierGeneration(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		if seen := a.call("PUT", "/v1/state/x", "one").want(t, 201, "").Header.Get("Hawser-Seen"); strings.HasPrefix(seen, "1.") {
			t.Fatalf("Hawser-Seen %q has no earlier generation", seen)
		}
		const key, earlier = "Idempotency-Key: 000102030405060708090a0b0c0d0e0f", "Hawser-Seen: 1.70"
		a.call("PUT", "/v1/state/x", "two", key, earlier, "If-Match: 1").want(t, 409, "wrong_generation")
		a.call("PUT", "/v1/state/y", "one", key, earlier, "If-None-Match: *", "Hawser-Fence: 1").want(t, 409, "wrong_generation")
		a.call("PUT", "/v1/state/y", "one", key, earlier, "If-None-Match: *").want(t, 201, "")
	})
}
