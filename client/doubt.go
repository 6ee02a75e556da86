// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/harmless"
	"github.com/hawserdb/hawser/internal/sleep"
	"github.com/hawserdb/hawser/internal/wire"
)

// doubt says that the client may be in the wrong cluster: no more than half of its endpoints
// are known to belong to the one that it took for its own. Until that is settled the client
// reads there, and works with agents that exist there. It makes nothing new: an agent that
// is missing may well exist in the right cluster.
type doubt struct {
	cluster          wire.ClusterID
	votes, endpoints int
	// silent are the addresses that do not answer, foreign those of other clusters.
	silent, foreign []string
}

// presumption is what a call takes for granted. It holds only if the client is in the right cluster.
type presumption struct {
	// creates says that the call makes something new. So it does if an agent in needs is missing.
	creates bool
	needs   []hawser.AgentID
	// missingIsNew says that the caller begins a new agent if the call does not find it.
	missingIsNew bool
}

// doubtFor returns the doubt that holds for a call with this context, or nil.
func (c *conn) doubtFor(ctx context.Context) *doubt {
	if d := c.router.doubt.Load(); d != nil && !harmless.Is(ctx) {
		return d
	}
	return nil
}

// doubt notes and returns why the call waits.
func (cl *call) doubt(d *doubt) error {
	var others []string
	if len(d.silent) > 0 {
		others = append(others, "no answer: "+strings.Join(d.silent, ", "))
	}
	if len(d.foreign) > 0 {
		others = append(others, "of other clusters: "+strings.Join(d.foreign, ", "))
	}
	cl.doubted = true
	cl.last = &hawser.Error{
		Code: hawser.CodeUnavailable, Op: cl.op, Key: cl.key,
		Msg: fmt.Sprintf("only %d of %d endpoints are known to belong to cluster %s, which may be the wrong one: nothing new is made there, and what is missing there may exist elsewhere (%s); "+
			"wait for the others, take addresses that are gone out of the endpoints, or name the cluster (Config.Cluster, --cluster)",
			d.votes, d.endpoints, d.cluster, strings.Join(others, "; ")),
	}
	return cl.last
}

// checkNew refuses a call that would make something new while the client doubts its cluster.
func (cl *call) checkNew(ctx context.Context) error {
	d := cl.conn.doubtFor(ctx)
	if d == nil {
		return nil
	}
	if cl.presumes.creates {
		return wire.ToStatus(cl.doubt(d), wire.Leader{})
	}
	for _, agent := range cl.presumes.needs {
		show := hawserv1.NewStateClient(cl.conn.read("show", agent.String(), readOptions{})).Show
		_, err := show(ctx, &hawserv1.ShowRequest{Agent: wire.AgentToProto(agent)})
		if errors.Is(err, hawser.ErrNotFound) {
			err = cl.doubt(d)
		}
		if err != nil {
			return wire.ToStatus(err, wire.Leader{})
		}
	}
	return nil
}

// acquires notes that the call leads to a claim or a lock. A lock exists only as long as it is held.
func (cl *call) acquires(of hawser.Resource) {
	cl.key = of.String()
	if of.Kind == hawser.ResourceClaim {
		cl.presumes.needs = []hawser.AgentID{of.Name}
	} else {
		cl.presumes.creates = true
	}
}

// mayCreate returns the agent of a save if that could be its first version.
func mayCreate(id hawser.RequestID) []hawser.AgentID {
	if id.Expect != nil && *id.Expect != 0 {
		return nil
	}
	return []hawser.AgentID{id.Agent}
}

// Pauses between two attempts to settle a doubt.
const (
	firstDoubtPause = 250 * time.Millisecond
	maxDoubtPause   = 3 * time.Second
)

// settleDoubt asks all endpoints again and again, until the client is sure of its cluster, has
// gone over to the right one, or is closed.
func (c *conn) settleDoubt() {
	for pause := firstDoubtPause; c.router.doubt.Load() != nil; pause = min(2*pause, maxDoubtPause) {
		if !sleep.For(c.ctx, pause) {
			return
		}
		endpoints := c.router.configured()
		ctx, cancel := context.WithTimeout(c.ctx, contactPatience)
		b := askAll(ctx, endpoints)
		cancel()
		c.review(b)
	}
}

// review takes the newest answers of all endpoints into account. The client goes over to
// another cluster only if more endpoints belong to that than did to this one.
func (c *conn) review(b *census) {
	before, own := c.router.doubt.Load(), c.router.cluster()
	first, votes, second := b.count()
	if first != own && votes > second && votes > before.votes {
		c.cfg.Logger.Warn("more endpoints belong to another cluster; the client goes over to it, and gives up what it holds",
			"from", own.String(), "cluster", first.String(), "answer", votes, "endpoints", b.asked)
		own = first
		c.move(first, b)
	} else {
		c.router.doubt.Store(b.doubt(own, max(before.votes, b.votes(own))))
	}
	if c.router.doubt.Load() == nil {
		c.cfg.Logger.Info("the client is sure of its cluster", "cluster", own.String(), "endpoints", b.asked)
	}
}

// move takes the client to another cluster. Nothing that it holds, and no stream, goes on in
// the one before. What handles know of that carries its generation, which the other refuses.
func (c *conn) move(to wire.ClusterID, b *census) {
	r := c.router
	r.mu.Lock()
	r.own, r.leader, r.generation, r.term = to, nil, 0, 0
	c.generation.Store(b.generation(to))
	r.doubt.Store(b.doubt(to, b.votes(to)))
	left := r.leaveLocked()
	r.mu.Unlock()
	for _, e := range left {
		e.close()
	}
	c.moved("the client has gone over to cluster " + to.String() + ", to which more of its endpoints belong")
}

// leaveLocked puts new endpoints in the place of those in use, and returns these. Addresses
// that nodes told are forgotten.
func (r *router) leaveLocked() (left []*endpoint) {
	r.endpoints = slices.DeleteFunc(r.endpoints, func(e *endpoint) bool {
		if !e.configured {
			left = append(left, e)
		}
		return !e.configured
	})
	for i, e := range r.endpoints {
		used := e.met != 0 && e.foreign.IsZero()
		e.met, e.foreign = 0, wire.ClusterID{}
		if !used || r.closed {
			continue
		}
		fresh, err := r.newEndpoint(e.address, e.index)
		if err != nil {
			continue // it was made before, so it can be made
		}
		fresh.configured = true
		r.endpoints[i] = fresh
		left = append(left, e)
	}
	return left
}
