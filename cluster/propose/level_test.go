// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/effect"
)

// successor is a state machine whose cluster has replaced another cluster.
type successor struct{ *rig }

func (s *successor) Info() fsm.Info {
	info := s.rig.Info()
	info.Continues = [16]byte{2}
	return info
}

// Claim: a recovered cluster begins no effect while it is about to reach the level at which it inherits the
// idempotency keys. It accepts other commands, and it accepts effects if the level cannot rise yet.
func TestProposer_EffectAwaitsInheritedKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isDue, machine := true, &successor{}
		r := newRig(t, func(c *Config) {
			machine.rig, c.Machine = c.Raft.(*rig), machine
			c.IsLevelDue = func() bool { return isDue }
		})
		defer r.Close()
		r.lead(1)
		if _, err := r.Submit(t.Context(), &effect.BeginEffect{}); !errors.Is(err, hawser.ErrUnavailable) {
			t.Errorf("an effect got %v, want unavailable", err)
		}
		r.submit(t.Context(), save(1, 10))
		isDue = false
		r.submit(t.Context(), &effect.BeginEffect{})
		if got := len(r.entries()); got != 3 {
			t.Errorf("%d entries, want the LeaderStart, the save and the second effect", got)
		}
	})
}
