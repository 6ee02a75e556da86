// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package world

import (
	"context"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/testutil/simnet"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// kind is a kind of fault.
type kind struct {
	whom func(*hit) []*node
	// do begins the fault, and heals it when the context ends.
	do      func(*hit, context.Context)
	isClock bool
	// breaks is true if the guarantees do not cover the fault, so seeds never draw it. Such a fault
	// proves that the checkers detect a loss.
	breaks bool
}

// kinds maps names to fault kinds. A kind that matches a fault of jepsen has the same name.
var kinds = map[string]kind{
	"cut-one": {whom: one, do: (*hit).cut}, "cut-leader": {whom: leader, do: (*hit).cut},
	"unplug-one": {whom: one, do: (*hit).unplug}, "unplug-leader": {whom: leader, do: (*hit).unplug},
	"one-way-one": {whom: one, do: (*hit).oneWay}, "one-way-leader": {whom: leader, do: (*hit).oneWay},
	"flap-one": {whom: one, do: (*hit).flap}, "flap-leader": {whom: leader, do: (*hit).flap},
	"bridge":         {whom: majority, do: (*hit).bridge},
	"slow-links":     {whom: all, do: (*hit).slowLinks},
	"poor-links":     {whom: all, do: (*hit).poorLinks},
	"resets":         {whom: nobody, do: (*hit).resets},
	"lost-answers":   {whom: nobody, do: (*hit).lostAnswers},
	"unplug-clients": {whom: nobody, do: (*hit).unplugClients},

	"kill-one": {whom: one, do: (*hit).kill}, "kill-leader": {whom: leader, do: (*hit).kill},
	"kill-majority": {whom: majority, do: (*hit).kill}, "kill-all": {whom: all, do: (*hit).kill},
	"power-one": {whom: one, do: (*hit).power}, "power-leader": {whom: leader, do: (*hit).power}, "power-all": {whom: all, do: (*hit).power},
	"stop-one": {whom: one, do: (*hit).stop}, "stop-leader": {whom: leader, do: (*hit).stop},
	"pause-one": {whom: one, do: (*hit).pause}, "pause-leader": {whom: leader, do: (*hit).pause},
	"pause-client": {whom: nobody, do: (*hit).pauseClients}, "kill-client": {whom: nobody, do: (*hit).killClients},
	"stall-leader": {whom: leader, do: (*hit).stall},
	"transfers":    {whom: nobody, do: (*hit).transfers},
	"replace-node": {whom: one, do: (*hit).replace},

	"clock-one": {whom: one, do: (*hit).jump, isClock: true}, "clock-leader": {whom: leader, do: (*hit).jump, isClock: true},
	"drift-one": {whom: one, do: (*hit).drift, isClock: true}, "drift-leader": {whom: leader, do: (*hit).drift, isClock: true},

	"slow-disk-one": {whom: one, do: (*hit).slowDisk}, "slow-disk-leader": {whom: leader, do: (*hit).slowDisk},
	"hung-disk-leader": {whom: leader, do: (*hit).hungDisk},
	"full-disk-one":    {whom: one, do: (*hit).fullDisk}, "full-disk-all": {whom: all, do: (*hit).fullDisk},
	"sync-error-one": {whom: one, do: (*hit).syncError},
	"flip-one":       {whom: one, do: (*hit).flip},
	"put-back-all":   {whom: all, do: (*hit).putBack, breaks: true},
}

// Kinds returns the kinds of faults that seeds draw, sorted.
func Kinds() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(kinds)), func(name string) bool { return kinds[name].breaks })
}

// IsKind reports whether name is a kind of fault.
func IsKind(name string) bool { return kinds[name].do != nil }

// hit is an active fault.
type hit struct {
	*world

	rng     *rand.Rand
	victims []*node
}

func nobody(*hit) []*node     { return nil }
func one(h *hit) []*node      { return all(h)[:1] }
func majority(h *hit) []*node { return all(h)[:size/2+1] }

// all returns the nodes in a random order.
func all(h *hit) (nodes []*node) {
	for _, i := range h.rng.Perm(size) {
		nodes = append(nodes, h.nodes[i])
	}
	return nodes
}

// leader returns a node that leads, or any node if none does.
func leader(h *hit) []*node {
	nodes := all(h)
	i := slices.IndexFunc(nodes, func(n *node) bool { opened := n.running(); return opened != nil && opened.Leads() })
	return nodes[max(i, 0):][:1]
}

func (w *world) isNode(ip netip.Addr) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.ip == ip })
}

// cutBoth cuts the links for which hits is true in one direction or the other.
func (w *world) cutBoth(hits func(a, b netip.Addr) bool) (mend func()) {
	return w.net.Spoil(simnet.Fault{Cut: true, Hits: func(from, to netip.Addr) bool { return hits(from, to) || hits(to, from) }})
}

func (h *hit) cut(ctx context.Context) {
	defer h.cutBoth(func(a, b netip.Addr) bool { return a == h.victims[0].ip && h.isNode(b) })()
	<-ctx.Done()
}

func (h *hit) unplug(ctx context.Context) {
	defer h.cutBoth(h.victims[0].sends)()
	<-ctx.Done()
}

func (h *hit) bridge(ctx context.Context) {
	defer h.cutBoth(func(a, b netip.Addr) bool { return a == h.victims[0].ip && b == h.victims[1].ip })()
	<-ctx.Done()
}

// oneWay drops all packets from a node, or all packets to it. It affects the other nodes, and
// sometimes the clients too.
func (h *hit) oneWay(ctx context.Context) {
	isDeaf, withClients := h.rng.IntN(2) == 0, h.rng.IntN(2) == 0
	defer h.net.Spoil(simnet.Fault{Cut: true, Hits: func(from, to netip.Addr) bool {
		if isDeaf {
			from, to = to, from
		}
		return from == h.victims[0].ip && (withClients || h.isNode(to))
	}})()
	<-ctx.Done()
}

func (h *hit) flap(ctx context.Context) {
	for async.Sleep(ctx, between(h.rng, 0, 700*time.Millisecond)) {
		down, cancel := context.WithTimeout(ctx, between(h.rng, 50*time.Millisecond, 700*time.Millisecond))
		h.cut(down)
		cancel()
	}
}

// unplugClients cuts about every second client off, so that its leases expire.
func (h *hit) unplugClients(ctx context.Context) {
	lots := h.rng.Uint64()
	defer h.cutBoth(func(a, b netip.Addr) bool {
		return !h.isNode(a) && h.isNode(b) && a != clientIP(workload.Harness) && lots>>(a.As4()[3]%64)&1 == 0
	})()
	<-ctx.Done()
}

// slowLinks delays the packets to one node, or all packets between nodes.
func (h *hit) slowLinks(ctx context.Context) {
	toAll := h.rng.IntN(2) == 0
	defer h.net.Spoil(simnet.Fault{Delay: between(h.rng, 10*time.Millisecond, 200*time.Millisecond), Hits: func(from, to netip.Addr) bool {
		return h.isNode(from) && (to == h.victims[0].ip || toAll && h.isNode(to))
	}})()
	<-ctx.Done()
}

func (h *hit) poorLinks(ctx context.Context) {
	defer h.net.Spoil(simnet.Fault{Loss: 0.3 * h.rng.Float64(), Hits: func(netip.Addr, netip.Addr) bool { return true }})()
	<-ctx.Done()
}

func (h *hit) resets(ctx context.Context) {
	for async.Sleep(ctx, between(h.rng, 0, time.Second)) {
		h.net.Reset(one(h)[0].sends)
	}
}

// lostAnswers repeatedly holds back responses to clients and then resets their connections, so that
// clients retry requests that were executed.
func (h *hit) lostAnswers(ctx context.Context) {
	answers := func(from, to netip.Addr) bool { return h.isNode(from) && !h.isNode(to) }
	for async.Sleep(ctx, between(h.rng, 0, 500*time.Millisecond)) {
		mend := h.net.Spoil(simnet.Fault{Cut: true, Hits: answers})
		async.Sleep(ctx, between(h.rng, 0, 500*time.Millisecond))
		h.net.Reset(answers)
		mend()
	}
}

func (h *hit) jump(ctx context.Context) {
	by := pick(h.rng, 5*time.Second, 3*time.Hour, 20*365*24*time.Hour)
	h.wrongClock(ctx, pick(h.rng, by, -by), 0)
}

// drift runs a wall clock at a random speed between zero and twice the normal rate.
func (h *hit) drift(ctx context.Context) {
	h.wrongClock(ctx, 0, 2*h.rng.Float64()-1)
}

// wrongClock skews the victim's wall clock until ctx is done, and records the interval for the
// checkers.
func (h *hit) wrongClock(ctx context.Context, offset time.Duration, drift float64) {
	defer h.recorder.End(h.recorder.Begin(history.Op{Client: workload.Harness, Kind: history.WrongClock, Node: h.victims[0].String()}))
	defer h.victims[0].clock.set(offset, drift)()
	<-ctx.Done()
}
