// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package fsm_test

import (
	"testing"

	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
)

// The answer to a temporary asker ends with the asker's claim. Every other agent keeps its messages.
func TestTemporaryAsker_LeavesNoAnswer(t *testing.T) {
	const asker = "questions/00112233445566778899aabbccddeeff"
	for name, test := range map[string]struct {
		agent      string
		level      uint32
		hasVersion bool
		wantLeft   int
	}{
		"temporary asker": {agent: asker, level: table.Level11},
		"level 10":        {agent: asker, level: table.Level10, wantLeft: 1},
		"with a version":  {agent: asker, level: table.Level11, hasVersion: true, wantLeft: 1},
		"another name":    {agent: "questions/faq", level: table.Level11, wantLeft: 1},
	} {
		t.Run(name, func(t *testing.T) {
			q := newQueueTester(t, test.level)
			if test.hasVersion {
				q.do(q.saving(test.agent))
			}
			lease := q.acquire(test.agent, "owner")
			q.do(q.sending(test.agent))
			if got := q.messages(test.agent); len(got) != 1 {
				t.Fatalf("the owner has the messages %v, want one", got)
			}
			q.do(&claim.EndLease{Lease: lease})
			if got := q.messages(test.agent); len(got) != test.wantLeft {
				t.Errorf("the agent has the messages %v, want %d", got, test.wantLeft)
			}
			fsm.CheckStore(t, q.m)
		})
	}
}
