// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/audit"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxFacts is the maximum number of events that are queued for the cluster's history.
	maxFacts = 256
	// maxKinds is the maximum number of groups of similar calls (see callKey) that the Collector
	// counts separately between two flushes.
	maxKinds = 64
	// minFlushInterval and maxFlushInterval bound the time between two sends of the aggregated
	// audit notes.
	minFlushInterval = time.Second
	maxFlushInterval = time.Minute
	// sendTimeout limits one attempt to send.
	sendTimeout = 5 * time.Second
)

// Config configures a [Collector]. All fields are required.
type Config struct {
	// Node is this node's ID.
	Node string
	// Send delivers a record to the leader.
	Send func(ctx context.Context, r *audit.Record) error
	// Settings returns this node's view of the audit settings.
	Settings func() (audit.Settings, error)
	Logger   *slog.Logger
}

// callKey groups calls that are counted together.
type callKey struct {
	identity, proof, address, instance, action string
	subject                                    hawser.AgentID
	code                                       hawser.Code
}

// Collector aggregates one node's denials and reads for the audit log. It is safe for concurrent
// use.
type Collector struct {
	cfg   Config
	tasks async.Group
	// reads is set if reads are audited.
	reads atomic.Bool

	mu sync.Mutex
	// counts holds the number of calls in each group of similar calls, for at most maxKinds groups.
	// The field order lists the groups in order of arrival, and the field more counts the calls
	// that did not fit in counts, by their outcome. All three fields are guarded by mu.
	counts map[callKey]uint64
	order  []callKey
	more   map[hawser.Code]uint64
	// facts queues at most maxFacts events for the cluster's history, and drops the oldest event
	// when it is full. It is guarded by mu.
	facts []audit.Fact
}

// Start starts a Collector. The caller must call Close.
func Start(cfg Config) *Collector {
	g := &Collector{cfg: cfg, counts: map[callKey]uint64{}, more: map[hawser.Code]uint64{}}
	g.tasks.Go(g.run)
	return g
}

// Close stops the Collector and waits for its goroutine. Unsent data is lost.
func (g *Collector) Close() { g.tasks.Close() }

// run sends the queued events of the cluster's history every second. It sends the aggregated audit
// notes at a separate interval, which doubles after each flush that had notes to send.
func (g *Collector) run(ctx context.Context) {
	facts, notes := time.NewTicker(minFlushInterval), time.NewTimer(minFlushInterval)
	defer facts.Stop()
	defer notes.Stop()
	for pause := minFlushInterval; ; {
		select {
		case <-ctx.Done():
			return
		case <-facts.C:
			g.sendFacts(ctx)
		case <-notes.C:
			if settings, err := g.cfg.Settings(); err == nil {
				g.reads.Store(settings.Reads)
			}
			if pause = min(2*pause, maxFlushInterval); !g.flush(ctx) {
				pause = minFlushInterval
			}
			notes.Reset(pause)
		}
	}
}

// RecordFact queues an event that this node observed for the cluster's history. It does not block.
func (g *Collector) RecordFact(f audit.Fact) {
	f.Reason = clip(f.Reason)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queueLocked(append(g.facts, f))
}

func (g *Collector) queueLocked(facts []audit.Fact) {
	g.facts = facts[max(len(facts)-maxFacts, 0):]
}

// sendFacts sends the queued events of the cluster's history, and requeues them if that fails.
func (g *Collector) sendFacts(ctx context.Context) {
	g.mu.Lock()
	facts := g.facts
	g.facts = nil
	g.mu.Unlock()
	if len(facts) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := g.cfg.Send(ctx, &audit.Record{Facts: facts}); err != nil {
		g.cfg.Logger.DebugContext(ctx, "failed to record events in the cluster history; retrying", "error", err)
		g.mu.Lock()
		defer g.mu.Unlock()
		g.queueLocked(append(facts, g.facts...))
	}
}

// flush sends the aggregated audit notes, and reports whether there were any.
func (g *Collector) flush(ctx context.Context) bool {
	order, counts, more := g.take()
	if len(order) == 0 {
		return false
	}
	r := &audit.Record{}
	for _, k := range order {
		r.Notes = append(r.Notes, audit.Note{
			Identity: k.identity, Proof: k.proof, Address: k.address, Instance: k.instance, Node: g.cfg.Node,
			Action: k.action, Subject: k.subject, Code: k.code, Count: counts[k], Aside: true,
		})
	}
	for _, code := range slices.Sorted(maps.Keys(more)) {
		r.Notes = append(r.Notes, audit.Note{Address: unknownAddress, Node: g.cfg.Node, Action: "other calls", Code: code, Count: more[code], Aside: true})
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if err := g.cfg.Send(ctx, r); err != nil {
		g.cfg.Logger.WarnContext(ctx, "failed to write entries to the audit log; retrying", "error", err)
		for _, k := range order {
			g.add(k, counts[k])
		}
		g.mu.Lock()
		for code, n := range more {
			g.more[code] += n
		}
		g.mu.Unlock()
	}
	return true
}

func (g *Collector) take() (order []callKey, counts map[callKey]uint64, more map[hawser.Code]uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	order, counts, more = g.order, g.counts, g.more
	g.order, g.counts, g.more = nil, map[callKey]uint64{}, map[hawser.Code]uint64{}
	return order, counts, more
}

func (g *Collector) add(k callKey, n uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.counts[k]; !known {
		if len(g.order) == maxKinds {
			g.more[k.code] += n
			return
		}
		g.order = append(g.order, k)
	}
	g.counts[k] += n
}

// Ended counts a finished call if the call was denied or is an audited read. req is the call's
// first request. A nil Collector counts nothing.
func (g *Collector) Ended(ctx context.Context, method string, req any, err error) {
	if g != nil && (isDenied(err) || g.isAudited(method)) {
		n := &audit.Note{}
		setCaller(withSource(ctx), n)
		g.add(callKey{n.Identity, n.Proof, n.Address, n.Instance, path.Base(method), subjectOf(req), hawser.CodeOf(err)}, 1)
	}
}

// isAudited reports whether a call is audited even if it is allowed. Exports are always audited.
// Calls that give access to states or output streams are audited only if reads are audited.
func (g *Collector) isAudited(method string) bool {
	isRead := method == hawserv1.State_Restore_FullMethodName || method == hawserv1.Queues_ClaimDue_FullMethodName ||
		method == hawserv1.Streams_FollowStream_FullMethodName || method == hawserv1.Streams_SignStream_FullMethodName
	return method == hawserv1.Archive_Export_FullMethodName || isRead && g.reads.Load()
}

// isDenied reports whether err is an authentication or authorization failure.
func isDenied(err error) bool {
	if err == nil {
		return false
	}
	code := wire.CodeOf(wire.FromStatus(err))
	return code == hawser.CodeUnauthenticated || code == hawser.CodePermissionDenied
}

// subjectOf returns the agent, cut, lock or prefix that a request names in one of the usual fields.
func subjectOf(req any) hawser.AgentID {
	switch r := req.(type) {
	case interface{ GetAgent() *hawserv1.Agent }:
		return named(r.GetAgent())
	case interface{ GetName() *hawserv1.Agent }:
		return named(r.GetName())
	case interface{ GetResource() *hawserv1.Resource }:
		return named(r.GetResource().GetName())
	case interface{ GetSave() *hawserv1.SaveRequest }:
		return named(r.GetSave().GetAgent())
	case interface {
		GetNamespace() string
		GetPrefix() string
	}:
		name := r.GetPrefix()
		if one, ok := req.(interface{ GetName() string }); ok {
			name = cmp.Or(one.GetName(), name)
		}
		return hawser.AgentID{Namespace: clip(r.GetNamespace()), Name: clip(name)}
	case interface{ GetNamespace() string }:
		return hawser.AgentID{Namespace: clip(r.GetNamespace())}
	}
	return hawser.AgentID{}
}

func named(a *hawserv1.Agent) hawser.AgentID {
	return hawser.AgentID{Namespace: clip(a.GetNamespace()), Name: clip(a.GetName())}
}
