// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser/internal/telemetry/duration"
)

const (
	// minCampaignInterval is the min time between two campaigns of one node.
	minCampaignInterval = time.Second
	// yieldStep is the delay that staggers the voters' campaigns. The second-best candidate waits
	// between one and two times yieldStep, and each later candidate waits one yieldStep longer.
	yieldStep = 50 * time.Millisecond
	// campaignGracePeriod is the time for which other voters wait for a node that has started a
	// campaign but has not yet raised its term. A slow disk or a lack of CPU can cause that delay.
	// The voters wait because two candidates in one term split the vote, and Raft then waits for
	// its own timeouts.
	campaignGracePeriod = 300 * time.Millisecond
)

// Log identifies the last entry of a node's log. Raft elects a node only if its log is at least as
// up to date as the logs of a majority.
type Log struct{ Term, Index uint64 }

// Compare orders logs as Raft does: by term, and then by index.
func (l Log) Compare(o Log) int {
	return cmp.Or(cmp.Compare(l.Term, o.Term), cmp.Compare(l.Index, o.Index))
}

// Answer is another voter's opinion of the suspected leader.
type Answer struct {
	Voter string
	Term  uint64
	// Suspects is set if the voter also considers the leader of that term dead. Reason explains the
	// answer in either case.
	Suspects bool
	Reason   string
	Log      Log
	// MayLead is set if the voter could campaign now. Stands is set if it has just started to
	// campaign.
	MayLead, Stands bool
}

// ElectionInput is the input to [Elect].
type ElectionInput struct {
	LeaderView
	// Voters lists the voters of the latest configuration in the node's log.
	Voters []string
	Log    Log
	// Fetching is set while the node fetches the state from another member.
	Fetching bool
	// Appending is the age of the node's log append in progress.
	Appending time.Duration
	// Asked is set if the voters were just polled about this leader and term. Answers holds the
	// replies that arrived.
	Asked   bool
	Answers []Answer
	// RoundTrip is the time that the slowest of the answers took.
	RoundTrip time.Duration
	// Attempted is set if the node has campaigned before. SinceAttempt is the time since that
	// campaign.
	Attempted    bool
	SinceAttempt time.Duration
	// Agreed is the time for which a majority has agreed that the leader is dead.
	Agreed time.Duration
	// Jitter is a random number in [0, 1). It does not change while a majority continues to agree
	// that the leader is dead.
	Jitter float64
}

// Move is the next step to take about a suspected leader.
type Move uint8

// These constants are the values of [Move].
const (
	// Stay means that the node does nothing to replace the leader.
	Stay Move = iota
	// Ask means poll the other voters and then decide again.
	Ask
	// Yield means that a majority considers the leader dead, but another voter should campaign
	// first. The caller waits for Election.After, polls the voters again, and calls Elect again.
	Yield
	// Campaign means start an election now.
	Campaign
)

// Election is the result of [Elect].
type Election struct {
	Move  Move
	After time.Duration
	// Agreed is set if a majority of the voters considers the leader dead.
	Agreed bool
	// Notes describe what the node observed, and why it takes no further action.
	Notes []string
}

// Elect decides whether the node starts an election. It does not modify e.
//
// The decision affects only the speed of failover. Raft's voting rules apply regardless, so a wrong
// campaign costs an election but never a write.
func Elect(e ElectionInput) Election {
	suspects, reason := e.Suspects()
	var d Election
	if reason != "" {
		d.note("leader %s: %s", cmp.Or(e.Leader, "unknown"), reason)
	}
	if !suspects {
		return d
	}
	if why := e.ineligibleReason(); why != "" {
		d.note("this node does not stand for election: %s", why)
		return d
	}
	if !e.Asked {
		d.Move = Ask
		return d
	}
	e.tally(&d)
	return d
}

func (d *Election) note(format string, args ...any) {
	d.Notes = append(d.Notes, fmt.Sprintf(format, args...))
}

// Majority reports whether n voters form a majority.
func (e ElectionInput) Majority(n int) bool { return n >= quorum(len(e.Voters)) }

// MayLead reports whether the node could campaign if the leader were dead.
func (e ElectionInput) MayLead() bool { return e.ineligibleReason() == "" }

// Stands reports whether the node has just started to campaign.
func (e ElectionInput) Stands() bool { return e.Attempted && e.SinceAttempt < campaignGracePeriod }

// ineligibleReason returns the reason why the node must not campaign, or "" if it may.
func (e ElectionInput) ineligibleReason() string {
	switch {
	case !slices.Contains(e.Voters, e.Self):
		return "it is not a voter of the latest configuration"
	case e.Fetching:
		return "it is receiving the state"
	case e.Appending >= SlowAppend:
		return "its disk is stalled"
	case e.Role != Follower:
		return "raft does already"
	case e.Attempted && e.SinceAttempt < minCampaignInterval:
		return fmt.Sprintf("it did %s ago", duration.Format(e.SinceAttempt))
	}
	return ""
}

// tally counts three groups of voters: those that suspect the leader, those that would vote for
// this node, and those that are better candidates than this node. It records the resulting decision
// in d.
func (e ElectionInput) tally(d *Election) {
	agree, votes, better := 1, 1, 0
	var against, stands []string
	for _, a := range e.validAnswers() {
		switch {
		case a.Term > e.Term:
			d.note("%s is in term %d already: another one stands for election, or leads", a.Voter, a.Term)
			return
		case a.Term < e.Term || !a.Suspects:
			against = append(against, a.Voter+" "+a.Reason)
			continue
		}
		agree++
		if a.Log.Compare(e.Log) <= 0 {
			votes++
		}
		if a.Stands {
			stands = append(stands, a.Voter)
		}
		if a.MayLead && cmp.Or(a.Log.Compare(e.Log), strings.Compare(e.Self, a.Voter)) > 0 {
			better++
		}
	}
	majority := quorum(len(e.Voters))
	if e.Leader == "" && len(against) > 0 {
		d.note("others know of a leader, or had one%s", listed(against))
		return
	}
	if agree < majority {
		d.note("%d of %d voters take the leader for gone, %d are needed%s", agree, len(e.Voters), majority, listed(against))
		return
	}
	d.Agreed = true
	if votes < majority {
		d.note("this node does not stand for election: the log of too many voters goes further than its own")
		return
	}
	if len(stands) > 0 {
		d.Move, d.After = Yield, campaignGracePeriod
		d.note("%s stands for election", strings.Join(stands, ", "))
		return
	}
	if wait := e.yieldDelay(better); e.Agreed < wait {
		d.Move, d.After = Yield, wait-e.Agreed
		d.note("%d voters go first", better)
		return
	}
	d.Move = Campaign
}

// yieldDelay returns how long this node delays its election campaign, given the number of voters
// that are better candidates.
func (e ElectionInput) yieldDelay(better int) time.Duration {
	if better == 0 {
		return 0
	}
	// A better candidate may need one more poll, and its campaign then needs time to become known.
	step := yieldStep + 2*e.RoundTrip
	return time.Duration(better)*step + time.Duration(e.Jitter*float64(yieldStep))
}

// validAnswers returns the valid answers: at most one from each other voter.
func (e ElectionInput) validAnswers() []Answer {
	var counted []Answer
	for _, a := range e.Answers {
		if a.Voter != e.Self && slices.Contains(e.Voters, a.Voter) &&
			!slices.ContainsFunc(counted, func(c Answer) bool { return c.Voter == a.Voter }) {
			counted = append(counted, a)
		}
	}
	return counted
}

func listed(against []string) string {
	if len(against) == 0 {
		return ""
	}
	return ": " + strings.Join(against, ", ")
}
