// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package policy

import (
	"fmt"
	"time"

	"github.com/hawserdb/hawser/internal/telemetry/duration"
)

// Thresholds for suspecting a leader. Several signals must agree. Raft's own timeouts are longer,
// and cover the failures that these signals miss.
const (
	// SilentAfter is the age of the last Raft contact at which a leader counts as silent. A stalled
	// fsync can keep a healthy leader silent for longer, so silence alone is not enough to suspect
	// it.
	SilentAfter = 600 * time.Millisecond
	// MuteAfter is the time for which pings must go unanswered before the leader counts as
	// unresponsive.
	MuteAfter = 300 * time.Millisecond
	// FrozenAfter replaces MuteAfter if the leader sends no gossip, but gossip has not declared it dead
	// yet. Gossip is slow to do so, because it allows for distant nodes.
	FrozenAfter = 400 * time.Millisecond
	// WellAnswered is the min fraction of gossip probes that a well-connected node answers.
	WellAnswered = 0.8
	// PoorlyAnswered is the fraction of answered probes at or below which a leader counts as poorly
	// connected. It corresponds to 20% packet loss in each direction. At that rate TCP is unusable,
	// although heartbeats arrive eventually.
	PoorlyAnswered = 0.6
	// FaltersAfter is the ping delay that indicates a lossy network. It distinguishes packet loss
	// from a leader that is only short of CPU. A busy leader also answers late, but faster than TCP
	// needs for two retransmissions. Add two round trips, which one retransmission takes.
	FaltersAfter = 500 * time.Millisecond
)

// ConnState is the state of a node's idle connection to the leader.
type ConnState uint8

// These constants are the states of the connection to the leader.
const (
	// ConnNone means that there is no connection, or that it was closed and is being redialled.
	ConnNone ConnState = iota
	// ConnUp means that the connection to the leader's process is open.
	ConnUp
	// ConnRefused means that the connection was closed and a new dial was refused, so no process is
	// listening.
	ConnRefused
	// ConnRestarted means that the node answers, but from a different process than the one that
	// led.
	ConnRestarted
)

// Role is a node's Raft role.
type Role uint8

// These constants are a node's Raft roles. Follower includes a node that knows no leader.
const (
	Follower Role = iota
	Candidate
	Leader
)

// LeaderView is a node's view of its current Raft leader.
type LeaderView struct {
	Self string
	Role Role
	// Leader is the current Raft leader, or "" if there is none. Term is the current Raft term.
	Leader string
	Term   uint64
	Line   ConnState
	Gossip Liveness
	// Silent is the age of the last Raft contact. Heard is false if there has been no contact.
	Silent time.Duration
	Heard  bool
	// Mute is the time for which all pings have gone unanswered, since the last pause of this process.
	// It is 0 after an answer, and if no ping was sent.
	Mute time.Duration
	// Quiet is the age of the leader's last gossip packet, or 0 if none has arrived.
	Quiet time.Duration
	// Answered is the fraction of recent gossip probes that the leader answered, or 0 if gossip
	// lists it as dead. OthersAnswer is set if this node and the well-connected voters form a
	// majority without the leader.
	Answered     float64
	OthersAnswer bool
	// Falters is set if recent pings went unanswered for longer than [FaltersAfter], or if another voter
	// has recently suspected a poor leader.
	Falters bool
	// WasPaused is set if this node's own process was paused while it measured Answered and Falters. The
	// node then cannot distinguish a lost answer from one that it read too late.
	WasPaused bool
}

// Poor reports whether the leader answers few probes while the other voters answer well.
func (s LeaderView) Poor() bool {
	return !s.WasPaused && s.MissesProbes() && s.Answered <= PoorlyAnswered
}

// MissesProbes reports whether the other voters answer probes well and the leader does not. The node
// then pings the leader directly, so that Falters is known by the time the leader is Poor.
func (s LeaderView) MissesProbes() bool {
	return s.Leader != "" && s.Leader != s.Self && s.OthersAnswer && s.Answered < WellAnswered
}

// Suspects reports whether the node considers the leader of its term dead, or has not heard from
// any leader since it started. reason describes the evidence against the leader, even if that
// evidence is insufficient. reason is empty only if there is no evidence.
func (s LeaderView) Suspects() (suspects bool, reason string) {
	gossipGone := s.Gossip == Dead || s.Gossip == Left
	switch silent := !s.Heard || s.Silent > SilentAfter; {
	case s.Leader == "" && !s.Heard && s.Role == Follower:
		return true, "it has heard from none since it started"
	case s.Leader == "" || s.Leader == s.Self:
		return false, ""
	case s.Line == ConnRefused:
		return true, "its process is gone: the connection to it was closed and a new one is refused"
	case s.Line == ConnRestarted:
		return true, "its process was restarted"
	case gossipGone && silent && s.Mute >= MuteAfter:
		return true, fmt.Sprintf("gossip says it is %s, %s, and it does not answer", s.Gossip, s.contact())
	case s.Quiet > SilentAfter && silent && s.Mute >= FrozenAfter:
		return true, fmt.Sprintf("it has sent no gossip for %s, %s, and it does not answer", duration.Format(s.Quiet), s.contact())
	case gossipGone && s.Poor() && s.Falters:
		return true, fmt.Sprintf("gossip says it is %s, and pings wait for longer than %v", s.Gossip, FaltersAfter)
	case s.Poor() && s.Falters:
		return true, fmt.Sprintf("its network is poor: it has answered %.0f %% of the probes of late, the others have, and pings wait for longer than %v", 100*s.Answered, FaltersAfter)
	case gossipGone && silent:
		return false, fmt.Sprintf("gossip says it is %s, %s; it is asked directly", s.Gossip, s.contact())
	case gossipGone:
		return false, fmt.Sprintf("gossip says it is %s, but raft had contact %s ago", s.Gossip, duration.Format(s.Silent))
	case silent && s.Mute >= MuteAfter:
		return false, fmt.Sprintf("%s and it does not answer, but gossip says it is %s: raft's own timeout decides", s.contact(), s.Gossip)
	}
	return false, ""
}

func (s LeaderView) contact() string {
	if !s.Heard {
		return "raft never had contact"
	}
	return fmt.Sprintf("raft has had no contact for %s", duration.Format(s.Silent))
}

// Agrees reports whether this node agrees with another node that suspects the given leader of the
// given term. The reason is human-readable text.
func (s LeaderView) Agrees(leader string, term uint64) (agrees bool, reason string) {
	switch {
	case s.Term != term:
		return false, fmt.Sprintf("is in term %d, not %d", s.Term, term)
	case leader == s.Self && s.Role == Leader:
		return false, "leads"
	case leader == s.Self:
		return true, "does not lead any more"
	case s.Leader == leader:
		if agrees, reason = s.Suspects(); reason == "" {
			reason = "sees nothing wrong with the leader"
		}
		return agrees, reason
	case s.Leader != "":
		return false, "follows " + s.Leader
	case s.Role == Candidate || s.Heard && s.Silent > SilentAfter:
		return true, "has lost the leader"
	}
	return false, "has not heard from a leader yet"
}
