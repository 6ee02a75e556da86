// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// discoveryTimeout limits how long a new client waits for more endpoints to report their cluster
// id, if fewer than half have responded.
const discoveryTimeout = 2 * time.Second

// discoverCluster determines the client's cluster before the first call. It chooses the cluster to
// which most endpoints belong, not the first cluster to respond. round counts the earlier attempts.
// If noWait is set, it does not wait for slow endpoints; status queries use this, because operators
// make them while most nodes are down.
func (c *conn) discoverCluster(ctx context.Context, round int, noWait bool) error {
	if !c.router.cluster().IsZero() {
		return nil
	}
	select {
	case c.discoverSem <- struct{}{}:
		defer func() { <-c.discoverSem }()
	case <-ctx.Done():
		return ctx.Err()
	}
	endpoints := c.router.configured()
	if !c.router.cluster().IsZero() || len(endpoints) == 1 { // with a single endpoint, the first response determines the cluster
		return nil
	}
	if c.discoverStart.IsZero() {
		c.discoverStart = time.Now()
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout<<min(round, 6))
	defer cancel()
	b := c.pollClusterIDs(ctx, endpoints)
	first, votes, second := b.count()
	switch {
	case votes == 0 && b.answered: // the nodes have yet to bootstrap or join a cluster
		return nil
	case votes == 0 && !slices.ContainsFunc(b.errs, func(err error) bool { return !isPermanent(err) }):
		return &permanentError{b.lastErr}
	case votes == 0:
		return b.lastErr
	case votes == second:
		return wire.ToStatus(b.tieError(), wire.Leader{})
	case 2*votes < len(endpoints) && !noWait && time.Since(c.discoverStart) < discoveryTimeout:
		return wire.ToStatus(&hawser.Error{
			Code: hawser.CodeUnavailable, Op: "first contact",
			Msg: fmt.Sprintf("only %d of %d endpoints reported a cluster ID", votes, len(endpoints)), Err: wire.FromStatus(b.lastErr),
		}, wire.Leader{})
	}
	d := b.unconfirmed(first, votes)
	if !c.router.setCluster(first, d) {
		return nil // a concurrent response has already set the cluster
	}
	for _, a := range b.answers {
		_ = c.checkCluster(a.endpoint, a.header) // called only to log a warning if the endpoint belongs to another cluster
	}
	if d != nil {
		c.cfg.Logger.Warn("too few endpoints respond to confirm the cluster; the client creates nothing until more respond or Config.Cluster is set",
			"cluster", first.String(), "answer", votes, "endpoints", len(endpoints), "silent", d.silent)
		c.spawn(c.confirmCluster)
	}
	return nil
}

// clusterPoll holds the results of asking every endpoint for its cluster id.
type clusterPoll struct {
	asked int
	// distinctNames is set if the endpoints have at least two different host names or addresses.
	distinctNames bool
	// answers holds the responses of the nodes that belong to a cluster.
	answers []clusterReply
	// silent lists the endpoints that did not respond, and errs holds their errors. lastErr is the
	// last error in errs. answered is set if any node responded.
	silent   []*endpoint
	answered bool
	lastErr  error
	errs     []error
}

type clusterReply struct {
	endpoint *endpoint
	header   *hawserv1.Header
	members  []*hawserv1.Member
}

func (a clusterReply) cluster() wire.ClusterID { return wire.ClusterFromProto(a.header.GetClusterId()) }

// pollClusterIDs queries all endpoints concurrently. It returns when a majority belongs to one cluster, all
// queries have finished, or ctx ends.
func (c *conn) pollClusterIDs(ctx context.Context, endpoints []*endpoint) *clusterPoll {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	type reply struct {
		clusterReply
		err error
	}
	replies := make(chan reply, len(endpoints))
	b := &clusterPoll{asked: len(endpoints)}
	for _, e := range endpoints {
		b.distinctNames = b.distinctNames || e.address != endpoints[0].address
		c.expectResponse(e)
		asking.Go(func() {
			resp, err := nodeStatus(ctx, e)
			replies <- reply{clusterReply{e, resp.GetHeader(), resp.GetMembers()}, err}
		})
	}
	for range endpoints {
		r := <-replies
		if r.err != nil {
			b.lastErr, b.silent, b.errs = r.err, append(b.silent, r.endpoint), append(b.errs, r.err)
			continue
		}
		b.answered = true
		if !r.cluster().IsZero() {
			b.answers = append(b.answers, r.clusterReply)
		}
		if b.votes(r.cluster()) > len(endpoints)/2 {
			break
		}
	}
	return b
}

// count returns the cluster with the most votes, its votes, and the votes of the runner-up.
func (b *clusterPoll) count() (first wire.ClusterID, votes, second int) {
	for id, n := range b.tally() {
		if n > votes {
			first, votes, second = id, n, votes
		} else {
			second = max(second, n)
		}
	}
	return first, votes, second
}

func (b *clusterPoll) votes(id wire.ClusterID) int { return b.tally()[id] }

// tally counts the votes for each cluster. Each responding node votes for its cluster. An
// unresponsive endpoint counts for a cluster if only that cluster lists it as a member. The votes
// of a replaced cluster count for its replacement.
func (b *clusterPoll) tally() map[wire.ClusterID]int {
	successor := map[wire.ClusterID]wire.ClusterID{}
	for _, a := range b.answers {
		if before := wire.ClusterFromProto(a.header.GetContinues()); !before.IsZero() {
			successor[before] = a.cluster()
		}
	}
	all, members := map[wire.ClusterID]int{}, map[string]map[wire.ClusterID]bool{}
	for _, a := range b.answers {
		id := a.cluster()
		if after, ok := successor[id]; ok {
			id = after
		}
		all[id]++
		for _, m := range a.members {
			if members[m.GetClientAddress()] == nil {
				members[m.GetClientAddress()] = map[wire.ClusterID]bool{}
			}
			members[m.GetClientAddress()][id] = true
		}
	}
	for _, e := range b.silent {
		if of := members[e.address]; len(of) == 1 {
			for id := range of {
				all[id]++
			}
		}
	}
	return all
}

// unconfirmed returns an [unconfirmedCluster] if too few endpoints have reported the cluster ID id
// to be sure that it is the right cluster. votes is the number of those endpoints. unconfirmed
// returns nil if they are a majority, or if all endpoints have the same host name.
func (b *clusterPoll) unconfirmed(id wire.ClusterID, votes int) *unconfirmedCluster {
	if 2*votes > b.asked || !b.distinctNames {
		return nil
	}
	d := &unconfirmedCluster{cluster: id, votes: votes, endpoints: b.asked}
	for _, e := range b.silent {
		d.silent = append(d.silent, e.address)
	}
	for _, a := range b.answers {
		if a.cluster() != id {
			d.foreign = append(d.foreign, a.endpoint.address)
		}
	}
	slices.Sort(d.silent)
	slices.Sort(d.foreign)
	return d
}

// generation returns the highest generation that the nodes of cluster id reported.
func (b *clusterPoll) generation(id wire.ClusterID) (generation uint64) {
	for _, a := range b.answers {
		if a.cluster() == id {
			generation = max(generation, a.header.GetGeneration())
		}
	}
	return generation
}

// tieError returns the error for a tie between two clusters.
func (b *clusterPoll) tieError() error {
	var belong []string
	for _, a := range b.answers {
		belong = append(belong, fmt.Sprintf("%s to %s", a.endpoint.address, a.cluster()))
	}
	slices.Sort(belong)
	return &hawser.Error{
		Code: hawser.CodeWrongCluster, Op: "first contact",
		Msg: "the endpoints belong to different clusters: " + strings.Join(belong, ", ") + "; remove the endpoints of the wrong cluster",
	}
}

// verifyEndpoint returns nil if the node at e belongs to the client's cluster, and runs a supported release.
// It queries the node on each new connection, because an address can be reassigned to another machine.
func (c *conn) verifyEndpoint(ctx context.Context, e *endpoint) error {
	if c.router.isVerified(e) && e.isSupported.Load() {
		return nil
	}
	select {
	case e.verifySem <- struct{}{}:
		defer func() { <-e.verifySem }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.router.isVerified(e) && e.isSupported.Load() {
		return nil
	}
	resp, err := nodeStatus(ctx, e)
	switch {
	case status.Code(err) == codes.Unimplemented: // a fake node in a user's test has no Status method and no cluster ID
		return nil
	case err != nil:
		return err
	case len(resp.GetHeader().GetClusterId()) == 0,
		wire.ClusterFromProto(resp.GetHeader().GetClusterId()).IsZero() && !c.router.cluster().IsZero():
		return wire.ToStatus(&hawser.Error{
			Code: hawser.CodeUnavailable, Op: "endpoint", Key: e.address, Msg: cmp.Or(resp.GetReason(), "the node has not joined a cluster yet"),
			Reason: statusFromProto(resp).ReasonCode,
		}, wire.Leader{})
	case !e.isSupported.Load(): // such a node would silently ignore the fields that it does not know
		return wire.ToStatus(&hawser.Error{
			Code: hawser.CodeUnimplemented, Op: "endpoint", Key: e.address, Reason: hawser.ReasonFeatureLevel,
			Msg: fmt.Sprintf("the node runs a release before %s; upgrade all nodes before their clients", wire.OldestRelease),
		}, wire.Leader{})
	}
	return c.checkCluster(e, resp.GetHeader())
}

// nodeStatus requests the status of the node at e. The node responds without contacting the leader
// or any other node.
func nodeStatus(ctx context.Context, e *endpoint) (*hawserv1.StatusResponse, error) {
	if err := e.awaitConnection(ctx); err != nil {
		return nil, err
	}
	began := time.Now()
	resp, err := hawserv1.NewClusterClient(e.conn).Status(ctx, &hawserv1.StatusRequest{Alone: true})
	if err == nil {
		e.roundTrip.Store(int64(time.Since(began)))
		level := resp.GetSelf().GetFeatureLevel() // 0 is unknown
		e.isSupported.Store(level == 0 || level >= wire.OldestLevel)
	}
	return resp, err
}

// checkCluster records the cluster that the node at e reported, and returns an error if that is not the
// client's cluster.
func (c *conn) checkCluster(e *endpoint, h *hawserv1.Header) error {
	moved, own, isNew := c.router.checkCluster(e, h)
	if moved { // the client has switched to a replacement cluster, so adopt that cluster's generation
		c.generation.Store(h.GetGeneration())
	}
	if own.IsZero() {
		return nil
	}
	err := wrongClusterError(e.address, wire.ClusterFromProto(h.GetClusterId()), own)
	if isNew {
		c.cfg.Logger.Error("ignoring an endpoint that belongs to another cluster", "endpoint", e.address, "error", err)
	}
	return wire.ToStatus(err, wire.Leader{})
}

func wrongClusterError(address string, theirs, own wire.ClusterID) error {
	return hawser.Errorf(hawser.CodeWrongCluster, "endpoint", address,
		"the endpoint belongs to cluster %s, but this client uses cluster %s; remove the endpoint, or restart the program to use the endpoint's cluster", theirs, own)
}

// cluster returns the client's cluster id, or zero while it is unknown.
func (r *router) cluster() wire.ClusterID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.own
}

// setCluster records id as the client's cluster unless the client already has a cluster, and
// reports whether it did so. d is non-nil if too few endpoints have confirmed that id is the right
// cluster.
func (r *router) setCluster(id wire.ClusterID, d *unconfirmedCluster) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.own.IsZero() {
		return false
	}
	r.own = id
	r.unconfirmed.Store(d)
	return true
}

// configured returns the configured endpoints.
func (r *router) configured() []*endpoint {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(r.endpoints), func(e *endpoint) bool { return !e.configured })
}

// isVerified reports whether the cluster id of the node at e was verified on the current connection.
func (r *router) isVerified(e *endpoint) bool {
	handshakes := e.handshakes.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	return e.verifiedAt == handshakes+1 && e.foreign.IsZero() && e.ready()
}

// checkCluster compares the cluster ID in a response from e with the client's cluster. It returns:
//   - moved, if e's cluster replaced the client's cluster, and the client has switched to it
//   - own, the client's cluster ID, if e belongs to an unrelated cluster, and otherwise zero
//   - isNew, if e reports that unrelated cluster for the first time
func (r *router) checkCluster(e *endpoint, h *hawserv1.Header) (moved bool, own wire.ClusterID, isNew bool) {
	id := wire.ClusterFromProto(h.GetClusterId())
	if id.IsZero() {
		return false, wire.ClusterID{}, false
	}
	handshakes := e.handshakes.Load()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.own.IsZero():
		r.own = id
	case id != r.own && wire.ClusterFromProto(h.GetContinues()) == r.own:
		r.own, r.leader, r.generation, r.term = id, nil, 0, 0
		moved = true
	case id != r.own:
		isNew = e.foreign != id
		e.foreign = id
		if r.leader == e {
			r.leader = nil
		}
		return false, r.own, isNew
	}
	e.verifiedAt, e.foreign = handshakes+1, wire.ClusterID{}
	return moved, wire.ClusterID{}, false
}

// foreignEndpoints returns the configured endpoints that belong to another cluster, and whether all
// configured endpoints do.
func (r *router) foreignEndpoints() (addresses []string, all bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	all = true
	for _, e := range r.endpoints {
		switch {
		case !e.configured:
		case e.foreign.IsZero():
			all = false
		default:
			addresses = append(addresses, e.address)
		}
	}
	return addresses, all
}
