// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gossip

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// Liveness is a member's state according to gossip.
type Liveness uint8

const (
	// Alive means that the member is believed to answer probes.
	Alive Liveness = iota + 1
	// Dead means that the member stopped answering without announcing a departure.
	Dead
	// Left means that the member announced its departure.
	Left
)

// String returns the name of the liveness state.
func (l Liveness) String() string {
	switch l {
	case Alive:
		return "alive"
	case Dead:
		return "dead"
	case Left:
		return "left"
	}
	return fmt.Sprintf("liveness %d", uint8(l))
}

// Member is a node as gossip sees it.
type Member struct {
	// ID is the ServerID.
	ID       string
	Liveness Liveness
	// Since is when Liveness last changed, by this node's clock.
	Since time.Time
	// GossipAddress is the node's gossip host:port.
	GossipAddress string
	// Meta is the node's latest metadata. If this binary cannot decode it, MetaKnown is false and
	// Meta is zero.
	Meta      Meta
	MetaKnown bool
	// Answered is the fraction of this node's last seven pings that the member answered in time. A
	// member starts with 1, also when it returns after more than two seconds. It is 1 for a dead or
	// departed member and for this node itself.
	Answered float64
	// RoundTrip is the shorter round trip of the last two answered probes, or 0 if there were fewer.
	RoundTrip time.Duration
	// Heard is when the last packet from GossipAddress arrived, or zero.
	Heard time.Time
}

// pingWindow is the number of pings that Answered covers. A longer window delays the replacement of a
// leader that loses packets.
const pingWindow = 7

// briefDeath is how long a member can be dead without a reset of Answered.
const briefDeath = pingWindow * probeInterval

const (
	// The table keeps at most maxGone dead and departed members, each for the duration keepGone.
	keepGone = time.Hour
	maxGone  = 64
)

// table holds the members that memberlist has reported through its callbacks.
type table struct {
	mu      sync.Mutex
	members map[string]*row
}

type row struct {
	Member
	leaving bool
	// missed is a ring buffer of the results of recent pings. next is the index of the oldest.
	missed [pingWindow]bool
	next   int
	// lastRoundTrip is the round trip of the last answered probe.
	lastRoundTrip time.Duration
}

// answered returns the value of [Member.Answered].
func (r *row) answered() float64 {
	if r.Liveness != Alive {
		return 1
	}
	answers := 0
	for _, isMissed := range r.missed {
		if !isMissed {
			answers++
		}
	}
	return float64(answers) / pingWindow
}

func newTable() *table {
	return &table{members: map[string]*row{}}
}

// put records that n is alive.
func (t *table) put(n *memberlist.Node) {
	meta, leaving, err := decodeMeta(n.Meta)
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.members[n.Name]
	if r == nil {
		r = &row{ID: strings.Clone(n.Name)}
		t.members[r.ID] = r
	}
	// On a lossy network a process is declared dead and returns at once. Its missed pings must still
	// count.
	wasPresent := r.Liveness == Alive || r.Liveness == Dead && time.Since(r.Since) < briefDeath
	if !wasPresent || r.Meta.BootID != meta.BootID {
		clear(r.missed[:])
	}
	if r.Liveness != Alive {
		r.Liveness, r.Since = Alive, time.Now()
	}
	r.GossipAddress, r.Meta, r.MetaKnown, r.leaving = n.Address(), meta, err == nil, leaving
}

// gone records that n died or left.
func (t *table) gone(n *memberlist.Node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.members[n.Name]
	if r == nil {
		return
	}
	r.Liveness, r.Since = Dead, time.Now()
	if r.leaving {
		r.Liveness = Left
	}
	t.pruneLocked(r.Since)
}

// pinged records the result of a ping.
func (t *table) pinged(id string, isAnswered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.members[id]; r != nil {
		r.missed[r.next] = !isAnswered
		r.next = (r.next + 1) % pingWindow
	}
}

// recordRoundTrip records the round trip of one of memberlist's probes.
func (t *table) recordRoundTrip(id string, roundTrip time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.members[id]; r != nil {
		r.RoundTrip = min(r.lastRoundTrip, roundTrip)
		r.lastRoundTrip = roundTrip
	}
}

// heard records that a packet has arrived from address.
func (t *table) heard(address string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range t.members {
		if r.GossipAddress == address {
			r.Heard = time.Now()
		}
	}
}

// pruneLocked removes dead and departed members beyond keepGone or maxGone.
func (t *table) pruneLocked(now time.Time) {
	var gone []*row
	for id, r := range t.members {
		switch {
		case r.Liveness == Alive:
		case now.Sub(r.Since) > keepGone:
			delete(t.members, id)
		default:
			gone = append(gone, r)
		}
	}
	if len(gone) <= maxGone {
		return
	}
	slices.SortFunc(gone, func(a, b *row) int { return a.Since.Compare(b.Since) })
	for _, r := range gone[:len(gone)-maxGone] {
		delete(t.members, r.ID)
	}
}

// list returns copies of all members, sorted by id.
func (t *table) list() []Member {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pruneLocked(time.Now())
	members := make([]Member, 0, len(t.members))
	for _, r := range t.members {
		m := r.Member
		m.Answered = r.answered()
		members = append(members, m)
	}
	slices.SortFunc(members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	return members
}
