// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package propose

import (
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
)

const (
	// maxPace limits how long the Proposer delays an entry to let the previous entry's callers
	// submit again, however long the previous entry took.
	maxPace = 25 * time.Millisecond
	// These constants control a score, the credit, that decides whether the proposer delays an
	// entry until the previous entry's callers submit again. The credit starts at firstCredit. A
	// useless wait subtracts one, and a useful wait adds gain, up to maxCredit. At zero the
	// proposer stops waiting. Waiting therefore continues as long as one wait in five is useful.
	gain, firstCredit, maxCredit = 4, 6, 32
	// unpacedEntries is the number of entries that are proposed without waiting for callers, once
	// too many waits have been useless.
	unpacedEntries = 96
)

// pacer delays an entry until the callers of the previous entry have submitted again; see the
// package comment. It is guarded by Proposer.mu.
type pacer struct {
	// answered is the number of callers that got results from the previous entry. The next entry
	// waits for them to submit again. arrived counts the commands submitted since then, and until
	// is when the wait ends.
	answered, arrived int
	until             time.Time
	// probe is an agent for which the pacer expects another command, or zero. It is either an agent
	// that a caller of the previous entry saved, or an agent that may now vote in a transaction.
	// isProbeBack is set when a command for that agent arrives, which shows that callers submit
	// again after they get their results.
	probe       hawser.AgentID
	isProbeBack bool
	// earned is the score that decides whether an entry waits for the previous entry's callers to
	// submit again. It rises with each useful wait and falls with each useless one, and is stored
	// relative to firstCredit. skip is the number of upcoming entries that are proposed without
	// such a wait.
	earned, skip int
	// turns predicts how many commands the participants of transactions will submit after an entry
	// is applied.
	turns turns
}

// answer records that a log entry has just delivered results to the callers of proposals, who
// may now submit again. The next entry waits for them for at most maxWait.
func (p *pacer) answer(proposals []*proposal, results []fsm.Result, maxWait time.Duration, now time.Time) {
	callers, voter := p.turns.advance(results)
	for _, c := range proposals {
		if !c.isLast {
			callers++
		}
	}
	probe := voter
	if !proposals[0].isLast || probe.IsZero() {
		probe = proposals[0].agent
	}
	switch {
	case p.skip > 0:
		p.skip--
	case callers > 1: // never delay the next entry to wait for a single caller
		p.answered, p.probe = p.answered+callers, probe
		p.until = now.Add(min(maxWait, maxPace))
	}
}

// arrive counts command c if it was submitted while the next entry waits for the previous entry's
// callers to submit again.
func (p *pacer) arrive(c *proposal) {
	if p.answered > 0 && c.since.Before(p.until) {
		p.arrived++
		p.isProbeBack = p.isProbeBack || c.agent == p.probe && !c.agent.IsZero()
	}
}

// waits reports whether the next entry must still wait for the previous entry's callers to submit
// again.
func (p *pacer) waits(now time.Time) bool { return !p.areBack() && now.Before(p.until) }

// areBack reports whether at least seven eighths of the previous entry's callers have submitted
// another command.
func (p *pacer) areBack() bool { return p.arrived >= p.answered*7/8 }

// hasLoopingCallers reports whether the waits have earned much credit, because callers submit again at once.
func (p *pacer) hasLoopingCallers() bool { return p.earned >= maxCredit/2 }

// leave is called when an entry is proposed, and ends the wait for the previous entry's callers to
// submit again. It also rates the wait as useful or useless, which decides whether later entries
// wait. queued is the number of queued commands.
//
// The wait counts as useful in two cases. Either another command arrived for the agent in p.probe,
// or many commands arrived during the wait and few before it. The second case excludes callers that
// submit without waiting for results, because their commands arrive at a constant rate.
func (p *pacer) leave(queued int, now time.Time) {
	switch {
	case p.answered == 0, p.waits(now): // do not rate the wait for more commands as useful or useless: either there was no such wait, or a full entry ended it early
	case queued == 1: // no second command arrived, so the wait may have delayed the only command for nothing
		p.earned -= gain
	case p.isProbeBack, p.areBack() && queued-p.arrived <= p.answered/4:
		p.earned = min(p.earned+gain, maxCredit-firstCredit)
	default:
		p.earned--
	}
	if p.earned <= -firstCredit {
		p.earned, p.skip = 0, unpacedEntries
	}
	p.answered, p.arrived, p.isProbeBack = 0, 0, false
}
