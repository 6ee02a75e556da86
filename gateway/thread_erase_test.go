// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway_test

import (
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser/internal/layout"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: an erasure of a part fails and names the rest, also when it is repeated. An erasure of the root
// removes the thread, without a warning about backups if the cluster writes none.
func TestErase_FailsWhileAgentsRemain(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		a := serve(t, simtest.StartCluster(t, 1, simtest.InMemory), 0)
		for _, name := range []string{"chat", "chat/a", "chat/b"} {
			a.call("PUT", "/v1/state/"+name, "{}", "Content-Type: "+layout.CheckpointType).want(t, 201, "")
		}
		for range 2 {
			got := a.call("POST", "/v1/erase/chat/a", "").want(t, 409, "refused")
			if !strings.Contains(got.body, `"reason_code":"erasure_incomplete","remaining":["chat","chat/b"]`) {
				t.Errorf("the erasure of a part returns %s", got.body)
			}
			a.call("GET", "/v1/state/chat/a", "").want(t, 404, "not_found")
		}
		if got := a.call("POST", "/v1/erase/chat", "").want(t, 200, ""); !strings.Contains(got.body, `"warnings":[]`) {
			t.Errorf("the erasure of a thread with a custom prefix returns %s", got.body)
		}
		a.call("GET", "/v1/state/chat/b", "").want(t, 404, "not_found")
		if got := a.call("POST", "/v1/erase/langgraph/missing", "").want(t, 200, ""); !strings.Contains(got.body, `"warnings":[]`) {
			t.Errorf("the erasure of a missing thread returns %s", got.body)
		}
	})
}

// Claim: an undelete of a thread whose id is in use needs force, and its response names the missing agents.
func TestUndelete_ReusedID(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory)
		a, run := serve(t, c, 0), layout.Runs+"/"+sampleID+"/1"
		for _, name := range []string{run, sampleRecord} {
			a.call("PUT", "/v1/state/"+name, "{}").want(t, 201, "")
			a.call("DELETE", "/v1/state/"+name, "").want(t, 204, "")
			time.Sleep(time.Second)
		}
		a.call("PUT", "/v1/state/"+sampleRecord, "{}").want(t, 201, "")
		a.call("POST", "/v1/undelete/"+sampleRecord, "").want(t, 409, "refused")
		if got := a.call("POST", "/v1/undelete/"+sampleRecord+"?force=true", "").want(t, 200, ""); !strings.Contains(got.body, `"missing":["`+run+`"]`) {
			t.Errorf("the undelete returns %s", got.body)
		}
	})
}
