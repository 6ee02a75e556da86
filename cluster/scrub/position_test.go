// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package scrub

import (
	"log/slog"
	"path/filepath"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/internal/storage/disk"
)

// visited is a view that records which agents were verified.
type visited struct {
	aged
	names map[string]bool
}

func (v visited) Agent(id hawser.AgentID) (hawser.Agent, error) {
	v.names[id.Name] = true
	return hawser.Agent{ID: id}, nil
}

// Claim: a pass that takes longer than the time between two restarts verifies every agent, and the next
// pass begins with the first agent again.
func TestScrubber_PassResumesAfterRestarts(t *testing.T) {
	const agents, stepsPerStart = 3 * skipAgents, 10
	v := visited{agents: agents, looks: new(int), names: map[string]bool{}}
	cfg := Config{
		View: func() (View, error) { return v, nil }, Gate: NewGate(Unlimited), Logger: slog.New(slog.DiscardHandler),
		FS: disk.OS, PositionFile: filepath.Join(t.TempDir(), "scrub"),
	}
	now := time.Now().Add(time.Hour) // in the future, so that no step runs out of time
	for starts := 0; ; starts++ {
		if starts == agents/passAgents {
			t.Fatalf("%d agents were verified after %d starts, want %d", len(v.names), starts, agents)
		}
		s := New(cfg)
		for step := 0; step == 0 || (step < stepsPerStart && s.pass.running); step++ {
			now = now.Add(positionInterval)
			s.passStep(t.Context(), now)
		}
		if !s.pass.running {
			break
		}
	}
	if len(v.names) != agents {
		t.Errorf("%d agents were verified, want %d", len(v.names), agents)
	}
	if got := New(cfg).loadPosition(); got != (position{}) {
		t.Errorf("the next pass begins at %+v, want the first agent", got)
	}
}
