// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gc

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hawserdb/hawser"
)

// All expired agents are deleted, across several views, and the next scan follows a minute later.
func TestJanitor_ExpiresAgents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFake()
		m.idle = map[hawser.AgentID]bool{}
		for i := range 2*scanAgents + 7 {
			m.idle[agentID(fmt.Sprintf("idle%04d", i))] = true
		}
		m.start(t)
		time.Sleep(passInterval / 2)
		m.inspect(func() {
			if len(m.idle) != 0 {
				t.Errorf("%d agents are left", len(m.idle))
			}
			m.idle[agentID("later")] = true
		})
		time.Sleep(passInterval / 4)
		m.inspect(func() {
			if len(m.idle) != 1 {
				t.Error("it looked again at once")
			}
		})
		time.Sleep(passInterval)
		m.inspect(func() {
			if len(m.idle) != 0 {
				t.Errorf("%d agents are left", len(m.idle))
			}
		})
	})
}
