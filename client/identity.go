// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// verifyEndpoint returns nil if the node at e belongs to the client's cluster. It queries the node on each
// new connection, because an address can be reassigned to another machine, and nodes of earlier
// releases execute calls that name another cluster.
func (c *conn) verifyEndpoint(ctx context.Context, e *endpoint) error {
	if c.router.isVerified(e) {
		return nil
	}
	select {
	case e.verifySem <- struct{}{}:
		defer func() { <-e.verifySem }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if c.router.isVerified(e) {
		return nil
	}
	resp, err := nodeStatus(ctx, e)
	switch {
	case status.Code(err) == codes.Unimplemented: // a program's own fake node, which has no cluster
		return nil
	case err != nil:
		return err
	case len(resp.GetHeader().GetClusterId()) == 0,
		wire.ClusterFromProto(resp.GetHeader().GetClusterId()).IsZero() && !c.router.cluster().IsZero():
		return wire.ToStatus(&hawser.Error{
			Code: hawser.CodeUnavailable, Op: "endpoint", Key: e.address, Msg: cmp.Or(resp.GetReason(), "it does not know its cluster yet"),
		}, wire.Leader{})
	}
	return c.checkCluster(e, resp.GetHeader())
}

// nodeStatus requests the status of the node at e. The node responds without contacting the leader
// or any other node.
func nodeStatus(ctx context.Context, e *endpoint) (*hawserv1.StatusResponse, error) {
	return hawserv1.NewClusterClient(e.conn).Status(ctx, &hawserv1.StatusRequest{Alone: true})
}

// checkCluster records the cluster that the node at e reported, and returns an error if that is not the
// client's cluster.
func (c *conn) checkCluster(e *endpoint, h *hawserv1.Header) error {
	moved, own, isNew := c.router.checkCluster(e, h)
	if moved { // the generation continues from that of the replaced cluster
		c.generation.Store(h.GetGeneration())
	}
	if own.IsZero() {
		return nil
	}
	err := wrongClusterError(e.address, wire.ClusterFromProto(h.GetClusterId()), own)
	if isNew {
		c.cfg.Logger.Error("an endpoint belongs to another cluster and is not used", "endpoint", e.address, "error", err)
	}
	return wire.ToStatus(err, wire.Leader{})
}

func wrongClusterError(address string, theirs, own wire.ClusterID) error {
	return &hawser.Error{
		Code: hawser.CodeWrongCluster, Op: "endpoint", Key: address,
		Msg: fmt.Sprintf("it belongs to cluster %s, this client to cluster %s; take it out of the endpoints, or start the program again if it is to work with that cluster", theirs, own),
	}
}

// cluster returns the client's cluster id, or zero while it is unknown.
func (r *router) cluster() wire.ClusterID {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.own
}

// setCluster sets the client's cluster unless it already has one, and reports whether it did. d is
// non-nil if the choice is unconfirmed.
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

// checkCluster compares the cluster in a response from e with the client's cluster. If the responding
// cluster replaces the client's, the client switches to it and moved is true. For any other foreign
// cluster, own is the client's cluster, and news reports whether the mismatch is new. Otherwise own
// is zero.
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
