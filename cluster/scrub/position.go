// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser/internal/storage/disk"
)

const (
	// positionInterval is the interval at which a pass stores its position.
	positionInterval = time.Minute
	// skipAgents is the number of agents that a resumed pass skips in one step.
	skipAgents = 1000
)

// position is the progress of the verification of all versions. It contains no name, because its file
// is neither encrypted nor purged. If earlier agents are deleted, a resumed pass therefore leaves as
// many agents to the next pass.
type position struct {
	// agents counts the verified agents. number is the version at which the next agent continues.
	agents, number uint64
}

// loadPosition returns the stored position, or zero if there is no usable one.
func (s *Scrubber) loadPosition() (p position) {
	if s.cfg.PositionFile == "" {
		return position{}
	}
	text, err := disk.ReadFile(s.cfg.FS, s.cfg.PositionFile)
	if err != nil {
		return position{}
	}
	if _, err := fmt.Sscanf(string(text), "%d %d\n", &p.agents, &p.number); err != nil {
		return position{}
	}
	return p
}

// storePosition stores p, unless it is already stored. A failure only makes a restart repeat work.
func (s *Scrubber) storePosition(p position, now time.Time) {
	s.storedAt = now
	if s.cfg.PositionFile == "" || p == s.stored {
		return
	}
	if err := disk.WriteFile(s.cfg.FS, s.cfg.PositionFile, fmt.Appendf(nil, "%d %d\n", p.agents, p.number)); err != nil {
		s.cfg.Logger.Debug("failed to store the position of the verification", "error", err)
		return
	}
	s.stored = p
}

// beginPass begins the verification of all versions at the stored position.
func (s *Scrubber) beginPass(now time.Time) {
	s.pass.begin()
	s.stored = s.loadPosition()
	s.storedAt = now
	s.pass.skip = s.stored.agents
	s.pass.number = s.stored.number
}

// skipVerified advances a resumed pass over some of the agents that were verified before the restart.
func (w *walk) skipVerified(v View) error {
	ids, err := v.AgentsAfter(w.after, int(min(w.skip, skipAgents)))
	if err != nil {
		return err
	}
	if len(ids) == 0 {
		w.skip = 0
		return nil
	}
	w.after = ids[len(ids)-1]
	w.agents += uint64(len(ids))
	w.skip -= uint64(len(ids))
	return nil
}
