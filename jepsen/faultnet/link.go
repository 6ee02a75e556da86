// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package faultnet is a network in which any link can be degraded, in one direction or both.
//
// The hosts of a [LAN] are network namespaces, each with a TUN device, and this process forwards
// every packet between them.
package faultnet

import (
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Quality describes how a link treats packets. The zero value delivers them immediately.
type Quality struct {
	// Cut drops all packets silently.
	Cut bool
	// Loss is the fraction of packets dropped at random, from 0 to 1.
	Loss float64
	// Each packet is delayed by Delay plus a random time of up to Jitter. Packets are not
	// reordered.
	Delay, Jitter time.Duration
	// Rate is the bandwidth in bytes per second. Zero means no limit.
	Rate int
}

// maxQueue is the max queueing delay of a rate-limited link, like the buffer of a router.
const maxQueue = 200 * time.Millisecond

// maxInFlight is the max number of packets in flight on a link. The link drops further packets, as
// a router does.
const maxInFlight = 4096

// link carries packets one way.
type link struct {
	to            io.Writer
	quality       atomic.Pointer[Quality] // the combined effect of all degradations
	lost, delayed atomic.Uint64
	inFlight      chan packet
	done          chan struct{}

	mu        sync.Mutex
	busyUntil time.Time  // when a rate-limited link has drained its queue; guarded by mu
	rng       *rand.Rand // guarded by mu
	faults    []*Quality // guarded by mu
}

type packet struct {
	data []byte
	at   time.Time // delivery time, or zero for immediately
}

func newLink(to io.Writer, rng *rand.Rand) *link {
	k := &link{to: to, rng: rng, inFlight: make(chan packet, maxInFlight), done: make(chan struct{})}
	k.quality.Store(&Quality{})
	return k
}

func (k *link) degrade(q *Quality) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.faults = append(k.faults, q)
	k.sumLocked()
}

func (k *link) restore(q *Quality) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.faults = slices.DeleteFunc(k.faults, func(s *Quality) bool { return s == q })
	k.sumLocked()
}

func (k *link) sumLocked() {
	sum := &Quality{}
	for _, q := range k.faults {
		sum.Cut = sum.Cut || q.Cut
		sum.Loss = 1 - (1-sum.Loss)*(1-q.Loss)
		sum.Delay, sum.Jitter = sum.Delay+q.Delay, sum.Jitter+q.Jitter
		if q.Rate > 0 && (sum.Rate == 0 || q.Rate < sum.Rate) {
			sum.Rate = q.Rate
		}
	}
	k.quality.Store(sum)
}

// drops reports whether to drop a packet at random.
func (k *link) drops(q *Quality) bool {
	if q.Loss == 0 {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.rng.Float64() < q.Loss
}

// delay returns the delay for one packet.
func (k *link) delay(q *Quality) time.Duration {
	if q.Jitter == 0 {
		return q.Delay
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return q.Delay + time.Duration(k.rng.Int64N(int64(q.Jitter)))
}

// queue adds size bytes to the backlog of a rate-limited link, and returns the time until they are
// transmitted.
func (k *link) queue(q *Quality, size int) time.Duration {
	if q.Rate == 0 {
		return 0
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	if k.busyUntil.Before(now) {
		k.busyUntil = now
	}
	k.busyUntil = k.busyUntil.Add(time.Duration(size) * time.Second / time.Duration(q.Rate))
	return k.busyUntil.Sub(now)
}

// full reports whether the queue of a rate-limited link is full.
func (k *link) full(q *Quality) bool {
	if q.Rate == 0 {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Until(k.busyUntil) > maxQueue
}

// send delivers, queues or drops a packet. It does not retain data. Only one goroutine may call it.
func (k *link) send(data []byte) {
	q := k.quality.Load()
	if q.Cut || k.drops(q) || k.full(q) {
		k.lost.Add(1)
		return
	}
	if q.Delay == 0 && q.Rate == 0 && len(k.inFlight) == 0 {
		_, _ = k.to.Write(data) // a full or closed device drops the packet, as a network would
		return
	}
	p := packet{data: slices.Clone(data)}
	if hold := k.delay(q) + k.queue(q, len(data)); hold > 0 {
		p.at = time.Now().Add(hold)
	}
	select {
	case k.inFlight <- p:
		k.delayed.Add(1)
	default:
		k.lost.Add(1)
	}
}

// run delivers delayed packets until the link is closed.
func (k *link) run() {
	for {
		select {
		case p := <-k.inFlight:
			select {
			case <-time.After(time.Until(p.at)):
			case <-k.done:
				return
			}
			if k.quality.Load().Cut {
				k.lost.Add(1)
				continue
			}
			_, _ = k.to.Write(p.data)
		case <-k.done:
			return
		}
	}
}

func (k *link) close() { close(k.done) }

// degrade applies q to the links in some until restore is called.
func degrade(all map[[2]int]*link, some [][2]int, q Quality) (restore func()) {
	for _, k := range some {
		all[k].degrade(&q)
	}
	return func() {
		for _, k := range some {
			all[k].restore(&q)
		}
	}
}

// lost returns the number of packets dropped by the links in some, or by all links if some is nil.
func lost(all map[[2]int]*link, some [][2]int) (sum uint64) {
	for at, k := range all {
		if some == nil || slices.Contains(some, at) {
			sum += k.lost.Load()
		}
	}
	return sum
}

func delayed(all map[[2]int]*link, some [][2]int) (sum uint64) {
	for at, k := range all {
		if some == nil || slices.Contains(some, at) {
			sum += k.delayed.Load()
		}
	}
	return sum
}
