// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package distance

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
)

const meanSync = 10 * time.Millisecond

// slowFollowers makes the followers' syncs take meanSync on average.
func (r *regions) slowFollowers() {
	for i, disk := range r.disks {
		if i != r.Leader() {
			disk.SetDelay(meanSync * 4 / 3)
		}
	}
}

// Claim: followers with slow disks store many entries per sync, so no queue of syncs builds up.
func TestSlowFollowers(t *testing.T) {
	testutil.Medium(t)
	for _, roundTrip := range []time.Duration{time.Millisecond, nearRegions} {
		inRegions(t, roundTrip, func(r *regions) {
			r.slowFollowers()
			syncTrips := float64(meanSync) / float64(roundTrip)
			calls := r.saveAtRandom(300, func() { time.Sleep(6 * time.Second) })
			calls.check("random arrivals", 50, 1+2.5*syncTrips)
			calls.check("random arrivals", 99, 1+6*syncTrips)
			clients := r.dialMany(16)
			r.saveInLoops(clients, kb, 30).check("1 KB from 16 clients", 50, 1+3*syncTrips)
			r.saveInLoops(clients, 100*kb, 10).check("100 KB from 16 clients", 50, 1+9*syncTrips)
		})
	}
}

// Claim: clients without pauses share one entry if the followers are slow, and entries overlap again when
// those clients have stopped. Without the first rule, the clients need 1.6 round trips. Without the second,
// random arrivals need over 2.
func TestSlowFollowers_LoopingClients(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, nearRegions, func(r *regions) {
		r.slowFollowers()
		clients := r.dialMany(16)
		r.saveAtRandom(300, func() { time.Sleep(time.Second) })
		r.saveInLoops(clients, kb, 100).check("1 KB from 16 clients", 50, 1.5)
		r.saveAtRandom(300, func() { time.Sleep(5 * time.Second) }).check("random arrivals", 50, 1.85)
	})
}

// Claim: overlapping entries do not keep a leader with a slow disk from committing.
func TestSlowLeader(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, nearRegions, func(r *regions) {
		for _, disk := range r.disks {
			disk.SetDelay(2 * r.roundTrip) // an entry takes 2.5 round trips on average
		}
		r.saveAtRandom(200, func() { time.Sleep(5 * time.Second) }).check("random arrivals", 50, 5)
	})
}

// Claim: a follower with very slow syncs receives large requests, so it soon completes a majority.
func TestSlowFollowerCatchesUp(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, time.Millisecond, func(r *regions) {
		clients, leader := r.dialMany(1), r.Leader()
		r.disks[(leader+1)%3].SetDelay(330 * time.Millisecond)
		r.saveInLoops(clients, 100*kb, 100)
		r.Kill((leader + 2) % 3)
		r.saveInLoops(clients, kb, 1).check("the first save without the other follower", 50, 4500)
	})
}

// Claim: a deposed leader stops although its followers have not read megabytes of entries.
func TestStopBesideStalledFollowers(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, farRegions, func(r *regions) {
		// The cut spares gossip and pings, so Raft's random timeouts elect the next leader. Each split vote
		// adds up to 3 s, and three of them can outlast the default timeout of a call.
		clients := []*client.Client{r.dialWithTimeout(time.Minute)}
		leader := r.Leader()
		r.saveInLoops(clients, 2*mb, 3) // the windows grow beyond the streams' buffers
		heal := r.net.Inject(simnet.Fault{Cut: true, Matches: func(from, _ netip.Addr) bool { return from == senderIP(leader) }})
		defer heal()
		r.saveInLoops(clients, 2*mb, 1) // another leader completes this save
		began := time.Now()
		r.Stop(leader)
		if took := time.Since(began); took > 4*time.Second {
			r.t.Errorf("the stop took %v", took)
		}
	})
}

// onThinLink runs load while each node sends at most 2 Mbit/s, and checks that no claim and no term ends.
func (r *regions) onThinLink(load func()) {
	claim, err := r.newAgent(r.dial()).Claim(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	term := r.term()
	for i := range r.Size() {
		r.net.Inject(simnet.Fault{Rate: 250 * kb, Matches: func(from, _ netip.Addr) bool { return from == senderIP(i) }})
	}
	load()
	if err := claim.Err(); err != nil {
		r.t.Errorf("the claim ended: %v", err)
	}
	if got := r.term(); got != term {
		r.t.Errorf("the term rose from %d to %d", term, got)
	}
}

func TestThinLink_Uploads(t *testing.T) {
	testutil.Medium(t)
	atBothDistances(t, func(r *regions) {
		clients := r.dialMany(2)
		r.onThinLink(func() {
			r.saveAtRandom(2, func() {
				r.saveInLoops(clients[:1], 400*kb, 4)
				r.saveInLoops(clients, 200*kb, 4)
				r.saveInLoops(clients, 100*kb, 4)
			})
		})
	})
}

func TestThinLink_CatchUp(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, farRegions, func(r *regions) {
		clients := r.dialMany(1)
		follower := (r.Leader() + 1) % 3
		r.Kill(follower)
		r.saveInLoops(clients, mb, 4)
		r.onThinLink(func() {
			r.saveAtRandom(2, func() { r.Restart(follower) })
		})
	})
}

// Claim: a leader with many entries in flight has a successor when it has stopped.
func TestHandoverUnderLoad(t *testing.T) {
	testutil.Medium(t)
	inRegions(t, farRegions, func(r *regions) {
		clients := r.dialMany(4)
		r.saveAtRandom(200, func() {
			var uploads sync.WaitGroup
			defer uploads.Wait()
			uploads.Go(func() { r.saveInLoops(clients, 2*mb, 4) })
			time.Sleep(10 * r.roundTrip)
			leader, term := r.Leader(), r.term()
			r.Stop(leader)
			if got, _ := r.Node((leader + 1) % 3).Leadership(); got != term+1 {
				r.t.Errorf("a follower is in term %d, want %d", got, term+1)
			}
		})
	})
}
