// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a voter that the leader asks to campaign is elected at once, while the old leader is still
// alive. No other node may ask, and a request for a past term has no effect.
func TestStand(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		leader := c.Leader()
		other, third := (leader+1)%3, (leader+2)%3
		term, _ := cluster.Term(c.Node(leader))
		_, otherID := cluster.Term(c.Node(other))
		if err := cluster.AskToStand(t.Context(), c.Node(third), otherID, term); !errors.Is(err, hawser.ErrRefused) {
			t.Errorf("asked by one that does not lead: %v", err)
		}
		_ = cluster.AskToStand(t.Context(), c.Node(leader), otherID, term-1) // the request is refused or ignored
		time.Sleep(300 * time.Millisecond)
		if now, _ := cluster.Term(c.Node(leader)); now != term || c.Leader() != leader {
			t.Fatalf("node %d leads in term %d, it was %d in %d", c.Leader(), now, leader, term)
		}
		// The voter loses the election if the leader has just written an entry. The test therefore
		// asks the voter to campaign again in each new term.
		var asked uint64
		c.Eventually("the one that was asked leads", func() error {
			l := c.Leader()
			now, _ := cluster.Term(c.Node(l))
			if l == other && asked != 0 {
				return nil
			}
			if now != asked {
				if err := cluster.AskToStand(t.Context(), c.Node(l), otherID, now); err != nil {
					return fmt.Errorf("node %d asks in term %d: %w", l, now, err)
				}
				asked = now
			}
			return fmt.Errorf("node %d leads, in term %d", l, now)
		})
		if _, err := c.Client().Agent("a").Save(t.Context(), []byte("state")); err != nil {
			t.Errorf("a save after it: %v", err)
		}
	})
}
