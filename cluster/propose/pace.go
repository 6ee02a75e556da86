// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"time"

	"github.com/hawserdb/hawser"
)

const (
	// maxPace bounds the wait of an entry for callers, however long the last entry took.
	maxPace = 25 * time.Millisecond
	// A wait in vain costs one credit, and a wait that is worth it earns gain: on a busy machine
	// callers are often late, and one good wait in five pays. Pacing begins with firstCredit.
	gain, firstCredit, maxCredit = 4, 6, 32
	// restEntries is how many entries leave without waiting when the credit is used up.
	restEntries = 96
)

// pace makes an entry wait for the callers that the last entry answered; see the package
// comment. Guarded by Proposer.mu.
type pace struct {
	// answered is how many callers the next entry waits for, 0 for none. came counts the commands
	// that have arrived since, and until is when the wait ends.
	answered, came int
	until          time.Time
	// probe is the agent of one of those callers, if it has one. isProbeBack says that it came.
	probe       hawser.AgentID
	isProbeBack bool
	// earned is the credit beyond firstCredit. rest is how many entries still leave without waiting.
	earned, rest int
}

// answer notes that an entry which took so long has answered its callers now.
func (p *pace) answer(proposals []*proposal, took time.Duration, now time.Time) {
	switch {
	case p.rest > 0:
		p.rest--
	case len(proposals) > 1: // a lone caller never waits, and nobody waits for it
		p.answered, p.probe = p.answered+len(proposals), proposals[0].agent
		p.until = now.Add(min(took, maxPace))
	}
}

// arrive counts a command.
func (p *pace) arrive(c *proposal) {
	if p.answered > 0 && c.since.Before(p.until) {
		p.came++
		p.isProbeBack = p.isProbeBack || c.agent == p.probe && !c.agent.IsZero()
	}
}

// waits reports whether the next entry waits for callers.
func (p *pace) waits(now time.Time) bool { return !p.areBack() && now.Before(p.until) }

// areBack reports whether the callers have sent again, except the slowest eighth.
func (p *pace) areBack() bool { return p.came >= p.answered*7/8 }

// leave ends the wait, because an entry leaves while so many commands are queued.
//
// The wait was worth it if the probe came back, however late the others are. It was also worth it
// if enough commands came, and few had arrived before the answers. Commands that do not depend on
// answers arrive at an even rate: as many of them arrive during an entry as during the wait.
func (p *pace) leave(queued int, now time.Time) {
	switch {
	case p.answered == 0, p.waits(now): // there was no wait, or the entry is full
	case queued == 1: // a command may have waited for nobody
		p.earned -= gain
	case p.isProbeBack, p.areBack() && queued-p.came <= p.answered/4:
		p.earned = min(p.earned+gain, maxCredit-firstCredit)
	default:
		p.earned--
	}
	if p.earned <= -firstCredit {
		p.earned, p.rest = 0, restEntries
	}
	p.answered, p.came, p.isProbeBack = 0, 0, false
}
