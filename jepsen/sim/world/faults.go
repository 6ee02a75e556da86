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
	"github.com/hawserdb/hawser/jepsen/sim/bucket"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// kind is a kind of fault.
type kind struct {
	targets func(*injection) []*node
	// do begins the fault, and heals it when the context ends.
	do      func(*injection, context.Context)
	isClock bool
	// breaks is true if Hawser's guarantees do not cover the fault. Random plans never include such
	// a fault. It exists to prove that the checkers detect data loss.
	breaks bool
	// needsBackups is true if the fault concerns the backups, so that a plan with it has backups.
	needsBackups bool
	// needsService is true if the fault is skipped while the cluster waits for a restore.
	needsService bool
	// isLong is true if the fault outlasts the clients, so that it can take hours. Random plans never
	// include such a fault.
	isLong bool
}

// limit returns the context of a fault that lasts for d. ctx ends when the clients stop.
func (k kind) limit(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if k.isLong {
		ctx = context.WithoutCancel(ctx)
	}
	return context.WithTimeout(ctx, d)
}

// kinds maps names to fault kinds. A kind that matches a fault of jepsen has the same name.
var kinds = map[string]kind{
	"cut-one": {targets: one, do: (*injection).cut}, "cut-leader": {targets: leader, do: (*injection).cut},
	"unplug-one": {targets: one, do: (*injection).unplug}, "unplug-leader": {targets: leader, do: (*injection).unplug},
	"one-way-one": {targets: one, do: (*injection).oneWay}, "one-way-leader": {targets: leader, do: (*injection).oneWay},
	"flap-one": {targets: one, do: (*injection).flap}, "flap-leader": {targets: leader, do: (*injection).flap},
	"bridge":         {targets: majority, do: (*injection).bridge},
	"slow-links":     {targets: all, do: (*injection).slowLinks},
	"poor-links":     {targets: all, do: (*injection).poorLinks},
	"thin-links":     {targets: leader, do: (*injection).thinLinks},
	"resets":         {targets: noNodes, do: (*injection).resets},
	"lost-answers":   {targets: noNodes, do: (*injection).lostAnswers},
	"unplug-clients": {targets: noNodes, do: (*injection).unplugClients},

	"power-zone": {targets: oneZone, do: (*injection).power}, "cut-zone": {targets: oneZone, do: (*injection).cutZone},
	"lose-zone":  {targets: lastZone, do: (*injection).power, isLong: true},
	"slow-names": {targets: noNodes, do: harmNames(slowNames)}, "dead-names": {targets: noNodes, do: harmNames(deadNames)},
	vanishOne: {targets: one, do: (*injection).vanish}, vanishAll: {targets: all, do: (*injection).vanish},
	disturbSwap: {targets: oneZone, do: (*injection).disturbSwap, needsService: true},

	"kill-one": {targets: one, do: (*injection).kill}, "kill-leader": {targets: leader, do: (*injection).kill},
	"kill-majority": {targets: majority, do: (*injection).kill}, "kill-all": {targets: all, do: (*injection).kill},
	"power-one": {targets: one, do: (*injection).power}, "power-leader": {targets: leader, do: (*injection).power}, "power-all": {targets: all, do: (*injection).power},
	"stop-one": {targets: one, do: (*injection).stop}, "stop-leader": {targets: leader, do: (*injection).stop},
	"pause-one": {targets: one, do: (*injection).pause}, "pause-leader": {targets: leader, do: (*injection).pause},
	"pause-client": {targets: noNodes, do: (*injection).pauseClients}, "kill-client": {targets: noNodes, do: (*injection).killClients},
	"power-unsynced": {targets: leader, do: (*injection).powerUnsynced},
	"crash-loop":     {targets: leader, do: (*injection).crashLoop},
	"stall-leader":   {targets: leader, do: (*injection).stall},
	"transfers":      {targets: noNodes, do: (*injection).transfers},
	"replace-node":   {targets: one, do: (*injection).replace, needsService: true},

	"clock-one": {targets: one, do: (*injection).jump, isClock: true}, "clock-leader": {targets: leader, do: (*injection).jump, isClock: true},
	"drift-one": {targets: one, do: (*injection).drift, isClock: true}, "drift-leader": {targets: leader, do: (*injection).drift, isClock: true},

	"slow-disk-one": {targets: one, do: (*injection).slowDisk}, "slow-disk-leader": {targets: leader, do: (*injection).slowDisk},
	"slow-majority":    {targets: leader, do: (*injection).slowMajority},
	stallDisks:         {targets: several, do: (*injection).stallDisks},
	"hung-disk-leader": {targets: leader, do: (*injection).hungDisk},
	"full-disk-one":    {targets: one, do: (*injection).fullDisk}, "full-disk-all": {targets: all, do: (*injection).fullDisk},
	"sync-error-one": {targets: one, do: (*injection).syncError},
	flipOne:          {targets: one, do: (*injection).flip, needsService: true},
	"put-back-all":   {targets: all, do: (*injection).putBack, breaks: true},

	"bucket-drop":     {targets: noNodes, do: harmBucket(bucket.Drop), needsBackups: true},
	"bucket-cut":      {targets: noNodes, do: harmBucket(bucket.Cut), needsBackups: true},
	"bucket-stall":    {targets: noNodes, do: harmBucket(bucket.Stall), needsBackups: true},
	"bucket-throttle": {targets: noNodes, do: harmBucket(bucket.Throttle), needsBackups: true},
	fullBucket:        {targets: noNodes, do: (*injection).fillBucket, needsBackups: true},
	staleListings:     {targets: noNodes, do: harmBucket(bucket.Stale), needsBackups: true},
	LoseCluster:       {targets: noNodes, do: (*injection).hinderRestore, needsBackups: true},
	rehearsal:         {targets: noNodes, do: (*injection).rehearse, needsBackups: true, needsService: true},
	backupNow:         {targets: noNodes, do: (*injection).backUpByHand, needsBackups: true, needsService: true},
	rotateKey:         {targets: all, do: (*injection).rotateKey, needsBackups: true, needsService: true},
	ownKeys:           {targets: all, do: (*injection).useOwnKeys, needsBackups: true, needsService: true},
}

// LoseCluster is the fault that destroys all nodes and disks. An empty cluster is then restored from the
// bucket, while the bucket fails for the fault's duration.
const LoseCluster = "lose-cluster"

// These faults affect the settings or the checks of the backups.
const (
	rehearsal, backupNow, staleListings = "rehearsal", "backup-now", "bucket-stale"
	rotateKey, ownKeys, flipOne         = "rotate-key", "own-keys", "flip-one"
	fullBucket                          = "bucket-full"
)

// These faults leave dead connections behind.
const vanishOne, vanishAll, disturbSwap = "vanish-one", "vanish-all", "disturb-swap"

// Kinds returns the sorted kinds of faults that random plans can include.
func Kinds() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(kinds)), func(name string) bool { return kinds[name].breaks || kinds[name].isLong })
}

// IsKind reports whether name is a kind of fault.
func IsKind(name string) bool { return kinds[name].do != nil }

// injection is an active fault.
type injection struct {
	*world

	rng     *rand.Rand
	victims []*node
}

func noNodes(*injection) []*node    { return nil }
func one(h *injection) []*node      { return all(h)[:1] }
func majority(h *injection) []*node { return all(h)[:h.size()/2+1] }

// all returns the nodes in a random order.
func all(h *injection) (nodes []*node) {
	for _, i := range h.rng.Perm(h.size()) {
		nodes = append(nodes, h.nodes[i])
	}
	return nodes
}

// leader returns a node that considers itself the leader, or any node if there is no leader.
func leader(h *injection) []*node {
	nodes := all(h)
	i := slices.IndexFunc(nodes, (*node).leads)
	return nodes[max(i, 0):][:1]
}

// othersThan returns all nodes except n, in a random order.
func (h *injection) othersThan(n *node) []*node {
	return slices.DeleteFunc(all(h), func(other *node) bool { return other == n })
}

func (w *world) isNode(ip netip.Addr) bool { return hasAddress(w.nodes, ip) }

// hasAddress reports whether one of the nodes has the address ip.
func hasAddress(nodes []*node, ip netip.Addr) bool {
	return slices.ContainsFunc(nodes, func(n *node) bool { return n.ip == ip })
}

// cutBoth cuts both directions of every link for which hits(a, b) or hits(b, a) is true.
func (w *world) cutBoth(hits func(a, b netip.Addr) bool) (restore func()) {
	return w.net.Inject(simnet.Fault{Cut: true, Matches: func(from, to netip.Addr) bool { return hits(from, to) || hits(to, from) }})
}

func (h *injection) cut(ctx context.Context) {
	defer h.cutBoth(func(a, b netip.Addr) bool { return a == h.victims[0].ip && h.isNode(b) })()
	<-ctx.Done()
}

func (h *injection) unplug(ctx context.Context) {
	defer h.cutBoth(h.victims[0].sends)()
	<-ctx.Done()
}

func (h *injection) bridge(ctx context.Context) {
	defer h.cutBoth(func(a, b netip.Addr) bool { return a == h.victims[0].ip && b == h.victims[1].ip })()
	<-ctx.Done()
}

// oneWay drops all packets from a node, or all packets to it. It affects the other nodes, and
// sometimes the clients too.
func (h *injection) oneWay(ctx context.Context) {
	isDeaf, withClients := h.rng.IntN(2) == 0, h.rng.IntN(2) == 0
	defer h.net.Inject(simnet.Fault{Cut: true, Matches: func(from, to netip.Addr) bool {
		if isDeaf {
			from, to = to, from
		}
		return from == h.victims[0].ip && (withClients || h.isNode(to))
	}})()
	<-ctx.Done()
}

func (h *injection) flap(ctx context.Context) {
	for async.Sleep(ctx, between(h.rng, 0, 700*time.Millisecond)) {
		down, cancel := context.WithTimeout(ctx, between(h.rng, 50*time.Millisecond, 700*time.Millisecond))
		h.cut(down)
		cancel()
	}
}

// unplugClients cuts about half of the clients off from the nodes, so that their leases expire.
func (h *injection) unplugClients(ctx context.Context) {
	lots := h.rng.Uint64()
	defer h.cutBoth(func(a, b netip.Addr) bool {
		return !h.isNode(a) && h.isNode(b) && a != clientIP(workload.Harness) && lots>>(a.As4()[3]%64)&1 == 0
	})()
	<-ctx.Done()
}

// slowLinks delays the packets to one node, or all packets between nodes.
func (h *injection) slowLinks(ctx context.Context) {
	toAll := h.rng.IntN(2) == 0
	defer h.net.Inject(simnet.Fault{Delay: between(h.rng, 10*time.Millisecond, 200*time.Millisecond), Matches: func(from, to netip.Addr) bool {
		return h.isNode(from) && (to == h.victims[0].ip || toAll && h.isNode(to))
	}})()
	<-ctx.Done()
}

// thinLinks limits the bandwidth from the leader to the other nodes to 64 kbit/s, 2 Mbit/s or 10 Mbit/s.
func (h *injection) thinLinks(ctx context.Context) {
	defer h.net.Inject(simnet.Fault{Rate: pick(h.rng, 8_000, 250_000, 1_250_000), Matches: func(from, to netip.Addr) bool {
		return from == h.victims[0].ip && h.isNode(to)
	}})()
	<-ctx.Done()
}

func (h *injection) poorLinks(ctx context.Context) {
	defer h.net.Inject(simnet.Fault{Loss: 0.3 * h.rng.Float64(), Matches: func(netip.Addr, netip.Addr) bool { return true }})()
	<-ctx.Done()
}

func (h *injection) resets(ctx context.Context) {
	for async.Sleep(ctx, between(h.rng, 0, time.Second)) {
		h.net.Reset(one(h)[0].sends)
	}
}

// lostAnswers repeatedly holds back responses to clients and then resets their connections, so that
// clients retry requests that were executed.
func (h *injection) lostAnswers(ctx context.Context) {
	answers := func(from, to netip.Addr) bool { return h.isNode(from) && !h.isNode(to) }
	for async.Sleep(ctx, between(h.rng, 0, 500*time.Millisecond)) {
		restore := h.net.Inject(simnet.Fault{Cut: true, Matches: answers})
		async.Sleep(ctx, between(h.rng, 0, 500*time.Millisecond))
		h.net.Reset(answers)
		restore()
	}
}

func (h *injection) jump(ctx context.Context) {
	by := pick(h.rng, 5*time.Second, 3*time.Hour, 20*365*24*time.Hour)
	h.wrongClock(ctx, pick(h.rng, by, -by), 0)
}

// drift runs a wall clock at a random speed between zero and twice the normal rate.
func (h *injection) drift(ctx context.Context) {
	h.wrongClock(ctx, 0, 2*h.rng.Float64()-1)
}

// wrongClock skews the wall clock of the fault's target node until ctx is done, and records the
// interval for the checkers.
func (h *injection) wrongClock(ctx context.Context, offset time.Duration, drift float64) {
	defer h.recorder.End(h.recorder.Begin(history.Op{Client: workload.Harness, Kind: history.WrongClock, Node: h.victims[0].String()}))
	defer h.victims[0].clock.set(offset, drift)()
	<-ctx.Done()
}
