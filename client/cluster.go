// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// changeTime is added to each attempt to change the cluster: catching up and
// handing over take longer than a save.
const changeTime = 5 * time.Second

// Cluster shows and changes the set of nodes. Make one with [Client.Cluster].
type Cluster struct{ client *Client }

// Status describes the node that answers, one of the configured endpoints, and
// what it knows of the cluster. A node answers without a leader, too.
func (c *Cluster) Status(ctx context.Context) (Status, error) {
	resp, err := c.client.status(ctx)
	if err != nil {
		return Status{}, err
	}
	return statusFromProto(resp), nil
}

// Members lists the nodes of the configuration.
func (c *Cluster) Members(ctx context.Context) ([]Member, error) {
	pages := list(readOptions{}, func(limit uint32, token string) ([]Member, string, error) {
		cl := &call{conn: c.client.conn, op: "members", aboutNode: true}
		resp, err := hawserv1.NewClusterClient(cl).Members(ctx, &hawserv1.MembersRequest{Limit: limit, PageToken: token})
		return convert(resp.GetMembers(), memberFromProto), resp.GetNextPageToken(), err
	})
	var members []Member
	for m, err := range pages {
		if err != nil {
			return nil, err
		}
		members = append(members, m)
	}
	return members, nil
}

// Promote makes a standby a voter. node is its id or, where only one node has
// it, its name. Promoting a voter changes nothing. Errors: hawser.ErrNotFound,
// hawser.ErrRefused, and hawser.ErrOutcomeUnknown as a *hawser.Error.
func (c *Cluster) Promote(ctx context.Context, node string) error {
	api, id := c.change("promote", node)
	_, err := api.Promote(ctx, &hawserv1.PromoteRequest{Node: node, Request: id})
	return err
}

// Remove takes a node out of the configuration, even if too few live voters
// would be left with force. Removing a node that is not there changes nothing.
// Errors as of [Cluster.Promote].
func (c *Cluster) Remove(ctx context.Context, node string, force bool) error {
	api, id := c.change("remove", node)
	_, err := api.Remove(ctx, &hawserv1.RemoveRequest{Node: node, Request: id, Force: force})
	return err
}

// TransferLeadership hands the leadership to a voter, to the one that follows
// best if node is empty. Errors as of [Cluster.Promote]; without a node it is
// not repeated once it may have been executed, since that would move the
// leadership on.
func (c *Cluster) TransferLeadership(ctx context.Context, node string) error {
	api, id := c.change("transfer leadership", node)
	_, err := api.TransferLeadership(ctx, &hawserv1.TransferLeadershipRequest{Node: node, Request: id})
	return err
}

// FinishUpgrade makes an upgrade final that nodes hold with --hold-upgrade, and returns the feature
// level. New features work from then on, and no node can go back to the earlier version. A repetition
// is harmless.
//
// Errors: hawser.ErrRefused while a member runs an earlier version, hawser.ErrUnavailable while a
// member does not answer, hawser.ErrUnimplemented from nodes of bc06c10a and earlier.
func (c *Cluster) FinishUpgrade(ctx context.Context) (level uint32, err error) {
	resp, err := hawserv1.NewClusterClient(c.client.change("finish upgrade", "")).FinishUpgrade(ctx, &hawserv1.FinishUpgradeRequest{})
	return resp.GetFeatureLevel(), err
}

// change returns the connection for a change of the nodes, and a new id for it.
func (c *Cluster) change(op, node string) (hawserv1.ClusterClient, *hawserv1.RequestID) {
	nonce := hawser.NewNonce()
	cl := c.client.change(op, node)
	cl.kind, cl.slow = reconfigures, changeTime
	if node == "" {
		cl.kind = onlyOnce
	}
	return hawserv1.NewClusterClient(cl), &hawserv1.RequestID{Nonce: nonce[:], Generation: c.client.generation.Load()}
}
