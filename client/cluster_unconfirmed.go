// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client/internal/harmless"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// unconfirmedCluster records that the client may be using the wrong cluster, because at most half of its
// endpoints are known to belong to the cluster that it chose. In this state, the client reads and
// works with existing agents. It creates nothing, because an agent that is missing here may exist
// in the right cluster.
type unconfirmedCluster struct {
	cluster          wire.ClusterID
	votes, endpoints int
	// silent lists the addresses that do not respond, and foreign lists those that belong to other
	// clusters.
	silent, foreign []string
}

// creationRisk describes what a call may create. Creating anything is harmful if the client is
// connected to the wrong cluster.
type creationRisk struct {
	// creates is true if the call always creates something in the cluster. needs lists the agents
	// that the call would create if they did not exist.
	creates bool
	needs   []hawser.AgentID
	// missingIsNew is set if the caller would react to "not found" by creating the agent.
	missingIsNew bool
}

// unconfirmedFor returns the client's [unconfirmedCluster] record. It returns nil if the client is
// sure of its cluster, or if ctx marks the call as harmless in any cluster.
func (c *conn) unconfirmedFor(ctx context.Context) *unconfirmedCluster {
	if d := c.router.unconfirmed.Load(); d != nil && !harmless.Is(ctx) {
		return d
	}
	return nil
}

// unconfirmedError returns an error that explains that the call must wait because the client may be
// using the wrong cluster. It also records that error as the call's last error.
func (cl *call) unconfirmedError(d *unconfirmedCluster) error {
	var others []string
	if len(d.silent) > 0 {
		others = append(others, "no response: "+strings.Join(d.silent, ", "))
	}
	if len(d.foreign) > 0 {
		others = append(others, "in other clusters: "+strings.Join(d.foreign, ", "))
	}
	cl.unconfirmed = true
	cl.last = hawser.Errorf(hawser.CodeUnavailable, cl.op, cl.key,
		"only %d of %d endpoints are known to belong to cluster %s, which may be the wrong cluster: the client creates nothing there, and data that is missing there may exist elsewhere (%s); "+
			"wait for the other endpoints, remove obsolete endpoints, or specify the cluster (Config.Cluster, --cluster)",
		d.votes, d.endpoints, d.cluster, strings.Join(others, "; "))
	return cl.last
}

// checkCreate returns an error if the call would create something while the client may be using the
// wrong cluster.
func (cl *call) checkCreate(ctx context.Context) error {
	d := cl.conn.unconfirmedFor(ctx)
	if d == nil {
		return nil
	}
	if cl.risk.creates {
		return wire.ToStatus(cl.unconfirmedError(d), wire.Leader{})
	}
	for _, agent := range cl.risk.needs {
		show := hawserv1.NewStateClient(cl.conn.read("show", agent.String(), readOptions{})).Show
		_, err := show(ctx, &hawserv1.ShowRequest{Agent: wire.AgentToProto(agent)})
		if errors.Is(err, hawser.ErrNotFound) {
			err = cl.unconfirmedError(d)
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
		cl.risk.needs = []hawser.AgentID{of.Name}
	} else {
		cl.risk.creates = true
	}
}

// mayCreate returns the agent that the save with this request ID could create, as a list of one. It
// returns nil if the save cannot create an agent.
func mayCreate(id hawser.RequestID) []hawser.AgentID {
	if id.Expect != nil && *id.Expect != 0 {
		return nil
	}
	return []hawser.AgentID{id.Agent}
}

// Bounds of the pause between attempts to confirm the cluster.
const (
	firstConfirmPause = 250 * time.Millisecond
	maxConfirmPause   = 3 * time.Second
)

// confirmCluster polls all endpoints until enough of them agree on the client's cluster, or until
// the client is closed.
func (c *conn) confirmCluster() {
	for pause := firstConfirmPause; c.router.unconfirmed.Load() != nil; pause = min(2*pause, maxConfirmPause) {
		if !async.Sleep(c.ctx, pause) {
			return
		}
		endpoints := c.router.configured()
		ctx, cancel := context.WithTimeout(c.ctx, discoveryTimeout)
		b := c.pollClusterIDs(ctx, endpoints)
		cancel()
		c.updateConfirmation(b)
	}
}

// updateConfirmation uses the latest responses of all endpoints to decide whether the client is
// using the right cluster. The client switches to another cluster only if that cluster has more
// endpoints than the current cluster was known to have.
func (c *conn) updateConfirmation(b *clusterPoll) {
	before, own := c.router.unconfirmed.Load(), c.router.cluster()
	first, votes, second := b.count()
	if first != own && votes > second && votes > before.votes {
		c.cfg.Logger.Warn("more endpoints belong to another cluster; switching to that cluster and giving up all leases",
			"from", own.String(), "cluster", first.String(), "answer", votes, "endpoints", b.asked)
		own = first
		c.switchCluster(first, b)
	} else {
		c.router.unconfirmed.Store(b.unconfirmed(own, max(before.votes, b.votes(own))))
	}
	if c.router.unconfirmed.Load() == nil {
		c.cfg.Logger.Info("cluster confirmed", "cluster", own.String(), "endpoints", b.asked)
	}
}

// switchCluster switches the client to another cluster. The client loses its claims and locks, and its
// streams end. Existing handles still carry the old cluster's generation, so the new cluster
// rejects their writes.
func (c *conn) switchCluster(to wire.ClusterID, b *clusterPoll) {
	r := c.router
	r.mu.Lock()
	r.own, r.leader, r.generation, r.term = to, nil, 0, 0
	c.generation.Store(b.generation(to))
	r.unconfirmed.Store(b.unconfirmed(to, b.votes(to)))
	left := r.resetEndpointsLocked()
	r.mu.Unlock()
	for _, e := range left {
		e.close()
	}
	c.onSwitch("the client switched to cluster " + to.String() + ", which has more of its endpoints")
}

// resetEndpointsLocked replaces the endpoints in use with new endpoints, and forgets the addresses
// that nodes have advertised. It returns the old endpoints, which the caller must close.
func (r *router) resetEndpointsLocked() (left []*endpoint) {
	r.endpoints = slices.DeleteFunc(r.endpoints, func(e *endpoint) bool {
		if !e.configured {
			left = append(left, e)
		}
		return !e.configured
	})
	for i, e := range r.endpoints {
		used := e.verifiedAt != 0 && e.foreign.IsZero()
		e.verifiedAt, e.foreign = 0, wire.ClusterID{}
		if !used || r.closed {
			continue
		}
		fresh, err := r.newEndpoint(e.address, e.index)
		if err != nil {
			continue // cannot happen, because an endpoint was created for this address before
		}
		fresh.configured = true
		r.endpoints[i] = fresh
		left = append(left, e)
	}
	return left
}
