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
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// doubt records that the client may be using the wrong cluster, because at most half of its
// endpoints are known to belong to the cluster that it chose. In this state, the client reads and
// works with existing agents. It creates nothing, because an agent that is missing here may exist
// in the right cluster.
type doubt struct {
	cluster          wire.ClusterID
	votes, endpoints int
	// silent lists the addresses that do not respond, and foreign lists those that belong to other
	// clusters.
	silent, foreign []string
}

// presumption describes how a call could do harm in the wrong cluster.
type presumption struct {
	// creates is set if the call always creates something. needs lists the agents that the call
	// creates if they are missing.
	creates bool
	needs   []hawser.AgentID
	// missingIsNew is set if the caller creates the agent when the call returns "not found".
	missingIsNew bool
}

// doubtFor returns the details of the client's unconfirmed cluster. It returns nil if the cluster
// is confirmed, or if ctx marks the call as harmless.
func (c *conn) doubtFor(ctx context.Context) *doubt {
	if d := c.router.doubt.Load(); d != nil && !harmless.Is(ctx) {
		return d
	}
	return nil
}

// doubt returns an error that explains why the call must wait, and records it as the call's last
// error.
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

// checkNew rejects a call that would create something while the client's cluster is unconfirmed.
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

// acquires records that the call acquires a claim or a lock. Acquiring a lock counts as creating
// it, because a lock exists only while it is held.
func (cl *call) acquires(of hawser.Resource) {
	cl.key = of.String()
	if of.Kind == hawser.ResourceClaim {
		cl.presumes.needs = []hawser.AgentID{of.Name}
	} else {
		cl.presumes.creates = true
	}
}

// mayCreate returns the agent of a save if the save could create the agent, and otherwise nil.
func mayCreate(id hawser.RequestID) []hawser.AgentID {
	if id.Expect != nil && *id.Expect != 0 {
		return nil
	}
	return []hawser.AgentID{id.Agent}
}

// Bounds of the pause between attempts to confirm the cluster.
const (
	firstDoubtPause = 250 * time.Millisecond
	maxDoubtPause   = 3 * time.Second
)

// settleDoubt polls all endpoints until the client's cluster is confirmed or the client is closed.
func (c *conn) settleDoubt() {
	for pause := firstDoubtPause; c.router.doubt.Load() != nil; pause = min(2*pause, maxDoubtPause) {
		if !async.Sleep(c.ctx, pause) {
			return
		}
		endpoints := c.router.configured()
		ctx, cancel := context.WithTimeout(c.ctx, contactPatience)
		b := askAll(ctx, endpoints)
		cancel()
		c.review(b)
	}
}

// review updates the confirmation state from the latest responses of all endpoints. The client
// switches to another cluster only if that cluster has more endpoints than the current cluster was
// known to have.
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

// move switches the client to another cluster. The client loses its claims and locks, and its
// streams end. Existing handles still carry the old cluster's generation, so the new cluster
// rejects their writes.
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

// leaveLocked replaces the endpoints in use by fresh endpoints, and forgets the addresses that it
// learned from nodes. It returns the old endpoints, which the caller closes.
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
			continue // cannot happen: the same address worked before
		}
		fresh.configured = true
		r.endpoints[i] = fresh
		left = append(left, e)
	}
	return left
}
