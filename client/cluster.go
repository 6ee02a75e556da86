// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// changeTime is added to the timeout of each attempt to change the membership. Catching up and
// transferring leadership take longer than a save.
const changeTime = 5 * time.Second

// Cluster inspects and administers a cluster. Create one with [Client.Cluster].
type Cluster struct{ client *Client }

// Status returns the status of one of the configured endpoints, and that node's view of the
// cluster. It works even if there is no leader.
func (c *Cluster) Status(ctx context.Context) (Status, error) {
	resp, err := c.client.status(ctx)
	if err != nil {
		return Status{}, err
	}
	return statusFromProto(resp), nil
}

// Members lists the nodes in the cluster's configuration.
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

// Promote makes a standby a voter. node is the node's id, or its name if that is unique. Promoting
// a voter has no effect. Errors: hawser.ErrNotFound, hawser.ErrRefused, and
// hawser.ErrOutcomeUnknown as a *hawser.Error.
func (c *Cluster) Promote(ctx context.Context, node string) error {
	api, id := c.change("promote", node)
	_, err := api.Promote(ctx, &hawserv1.PromoteRequest{Node: node, Request: id})
	return err
}

// Remove removes a node from the configuration. With force, it does so even if too few live voters
// would remain. Removing an unknown node has no effect. The errors are those of [Cluster.Promote].
func (c *Cluster) Remove(ctx context.Context, node string, force bool) error {
	api, id := c.change("remove", node)
	_, err := api.Remove(ctx, &hawserv1.RemoveRequest{Node: node, Request: id, Force: force})
	return err
}

// TransferLeadership transfers leadership to the given voter, or to the most up-to-date voter if
// node is empty. In that case the call is not retried once it may have been executed, because a
// retry would move leadership again. The errors are those of [Cluster.Promote].
func (c *Cluster) TransferLeadership(ctx context.Context, node string) error {
	api, id := c.change("transfer leadership", node)
	_, err := api.TransferLeadership(ctx, &hawserv1.TransferLeadershipRequest{Node: node, Request: id})
	return err
}

// FinishUpgrade finalizes an upgrade that nodes are holding back with --hold-upgrade, and returns
// the feature level. Afterward, new features are available and no node can be downgraded.
// FinishUpgrade is idempotent.
//
// Errors: hawser.ErrRefused while a member runs an earlier version, hawser.ErrUnavailable while a
// member does not respond, hawser.ErrUnimplemented from nodes of 0.1.0 and earlier.
func (c *Cluster) FinishUpgrade(ctx context.Context) (level uint32, err error) {
	resp, err := hawserv1.NewClusterClient(c.client.change("finish upgrade", "")).FinishUpgrade(ctx, &hawserv1.FinishUpgradeRequest{})
	return resp.GetFeatureLevel(), err
}

// change returns a gRPC client and a new request id for a membership change.
func (c *Cluster) change(op, node string) (hawserv1.ClusterClient, *hawserv1.RequestID) {
	nonce := hawser.NewNonce()
	cl := c.client.change(op, node)
	cl.kind, cl.workTime = reconfigures, changeTime
	if node == "" {
		cl.kind = onlyOnce
	}
	return hawserv1.NewClusterClient(cl), &hawserv1.RequestID{Nonce: nonce[:], Generation: c.client.generation.Load()}
}
