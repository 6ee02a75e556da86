// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/claim"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxClaimed is the maximum number of agents that one ClaimAny claims.
	maxClaimed = 256
	// maxListedClaims is the maximum number of a lease's claims in one response. If the lease has
	// more, each response starts at a random offset.
	maxListedClaims = 1000
	// maxAgentsPerLease is the maximum number of agents that a caller may request under one lease.
	maxAgentsPerLease = 10_000
)

// ClaimAny implements hawserv1.CoordinationServer.
func (s *Service) ClaimAny(ctx context.Context, r *hawserv1.ClaimAnyRequest) (*hawserv1.ClaimAnyResponse, error) {
	id, err := wire.LeaseFromProto(r.GetLease())
	if err != nil {
		return nil, err
	}
	namespace, prefix, err := scopeOf(r.GetNamespace(), r.GetPrefix())
	if err != nil {
		return nil, err
	}
	if r.GetKnown() > maxAgentsPerLease || r.GetMore() > maxAgentsPerLease {
		return nil, hawser.Errorf(hawser.CodeInvalid, "claim any", prefix, "requested %d agents in addition to %d; a lease holds at most %d", r.GetMore(), r.GetKnown(), maxAgentsPerLease)
	}
	b, err := s.open()
	if err != nil {
		return nil, err
	}
	c := claimAny{lease: id, namespace: namespace, prefix: prefix, known: int(r.GetKnown()), more: int(r.GetMore()), generation: r.GetGeneration()}
	return route(ctx, b, leaderCall[*hawserv1.ClaimAnyResponse]{
		local:   func(ctx context.Context, _ uint32) (*hawserv1.ClaimAnyResponse, error) { return s.claimAny(ctx, b, c) },
		request: r,
		unknown: outcomeUnknown("claim any", prefix, "some agents may have been claimed; it is safe to retry"),
	})
}

// claimAny is a validated ClaimAnyRequest.
type claimAny struct {
	lease             hawser.LeaseID
	namespace, prefix string
	known, more       int
	generation        uint64
}

// claimAny runs a request on this node, which believes that it is the leader. Calls are serialized,
// so that each chooses among the agents that earlier calls left free.
func (s *Service) claimAny(ctx context.Context, b *Backend, c claimAny) (*hawserv1.ClaimAnyResponse, error) {
	if err := b.Reads.Wait(ctx); err != nil {
		return nil, err
	}
	select {
	case s.choosing <- struct{}{}:
		defer func() { <-s.choosing }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	found, err := c.findCandidates(b, s.free)
	if err != nil {
		return nil, err
	}
	resp := &hawserv1.ClaimAnyResponse{Agents: uint64(found.agents)}
	claims, revision := found.held, hawser.Revision(0)
	if len(found.free) > 0 {
		result, err := b.submit(ctx, &claim.ClaimFree{Lease: c.lease, Namespace: c.namespace, Names: found.free, Generation: c.generation})
		if err != nil {
			return nil, err
		}
		claims, revision = append(claims, result.Claims...), result.Revision
	}
	for _, claimed := range claims {
		resp.Claims = append(resp.Claims, claimedToProto(claimed))
	}
	info := b.Machine.Info()
	resp.Header = b.header(info, max(revision, info.Revision))
	return resp, nil
}

// claimCandidates holds the agents that the leader has found for a ClaimAny request.
type claimCandidates struct {
	free   []string
	agents int
	// held lists the claims of the lease, at most maxListedClaims of them. It is set only if the
	// request states a different number of claims than the lease has.
	held []table.Claimed
}

func (c claimAny) findCandidates(b *Backend, free *freeAgents) (f claimCandidates, err error) {
	view, err := b.Machine.View()
	if err != nil {
		return f, err
	}
	defer closeView(view)
	if g := uint64(view.Info().Generation); c.generation != 0 && c.generation != g {
		return f, &hawser.Error{Code: hawser.CodeWrongGeneration, Op: "claim any", Key: c.prefix, Msg: "the lease belongs to another generation of this cluster and is lost; open a new lease"}
	}
	_, held, err := view.Claims().ClaimsOf(c.lease, c.namespace, c.prefix, 0, 0)
	if err != nil {
		return f, err
	}
	if held != c.known {
		skip := rand.IntN(max(held-maxListedClaims, 0) + 1)
		if f.held, _, err = view.Claims().ClaimsOf(c.lease, c.namespace, c.prefix, skip, maxListedClaims); err != nil {
			return f, err
		}
	}
	want := min(max(c.known+c.more-held, 0), maxClaimed)
	f.free, f.agents, err = free.take(hawser.AgentID{Namespace: c.namespace, Name: c.prefix}, want, func(limit int) ([]string, int, error) {
		return view.Claims().Free(c.namespace, c.prefix, limit)
	})
	return f, err
}

// claimedToProto converts c, omitting the head's potentially long fields.
func claimedToProto(c table.Claimed) *hawserv1.ClaimedAgent {
	m := &hawserv1.ClaimedAgent{Agent: wire.AgentToProto(c.Agent), Token: c.Token, Seen: c.Seen, BaseEpoch: c.BaseEpoch}
	if c.Head != nil {
		head := *c.Head
		head.Labels, head.DerivedFrom = nil, nil
		m.Head = wire.VersionToProto(head)
	}
	return m
}

const (
	// largePoolSize is the minimum number of agents under a prefix for which scans are cached. Such
	// a scan takes several milliseconds. Each member of a pool polls every two seconds, and a large
	// pool has many members.
	largePoolSize = 10_000
	// scanCacheFactor is the lifetime of a cached scan, as a multiple of the scan's duration.
	scanCacheFactor = 4
	// maxScanResults limits the unclaimed agents that one scan of a prefix records, and
	// maxCachedScans limits the number of cached scans.
	maxScanResults, maxCachedScans = 10_000, 16
)

// freeAgents finds unclaimed agents for ClaimAny. It briefly caches the results for prefixes with
// many agents. It is not safe for concurrent use.
type freeAgents struct {
	scans map[hawser.AgentID]*freeScan // cached scans, keyed by namespace and prefix
}

// freeScan is the result of one scan of the agents under a prefix.
type freeScan struct {
	free   []string
	agents int
	// truncated is set if there may be more free agents than the scan recorded.
	truncated bool
	expires   time.Time
}

// take returns up to want agents under prefix that had no owner at the last scan, and the total
// number of agents. The callback scan performs a new scan: it returns the first limit unowned
// agents and the total.
func (f *freeAgents) take(prefix hawser.AgentID, want int, scan func(limit int) ([]string, int, error)) (free []string, agents int, err error) {
	l := f.scans[prefix]
	if l == nil || time.Now().After(l.expires) || want > 0 && len(l.free) == 0 && l.truncated {
		begun := time.Now()
		l = &freeScan{}
		if l.free, l.agents, err = scan(maxScanResults); err != nil {
			return nil, 0, err
		}
		l.truncated, l.expires = len(l.free) == maxScanResults, time.Now().Add(scanCacheFactor*time.Since(begun))
		f.keep(prefix, l)
	}
	free = l.free[:min(want, len(l.free))]
	l.free = l.free[len(free):]
	return free, l.agents, nil
}

func (f *freeAgents) keep(prefix hawser.AgentID, l *freeScan) {
	delete(f.scans, prefix)
	if l.agents < largePoolSize {
		return
	}
	if f.scans == nil || len(f.scans) >= maxCachedScans {
		f.scans = map[hawser.AgentID]*freeScan{}
	}
	f.scans[prefix] = l
}
