// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package audit

import (
	"cmp"
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/audit"
)

// OfMembers returns the audit note for an administrative request that is not a command, such as a
// membership change, or nil for any other request. err is the request's failure, or nil if it has
// not failed.
func OfMembers(ctx context.Context, request any, err error) *audit.Note {
	n := &audit.Note{Code: hawser.CodeOf(err), Aside: err != nil}
	switch r := request.(type) {
	case *hawserv1.PromoteRequest:
		n.Action, n.Detail = "promote node", r.GetNode()
	case *hawserv1.RemoveRequest:
		n.Action, n.Detail = "remove node", r.GetNode()+forced(r.GetForce())
	case *hawserv1.TransferLeadershipRequest:
		n.Action, n.Detail = "transfer leadership", r.GetNode()
	case *hawserv1.FinishUpgradeRequest:
		n.Action = "finish upgrade"
	case *hawserv1.EndSessionsRequest:
		n.Action, n.Detail = "end sessions", cmp.Or(r.GetIdentity(), "anonymous")+" in "+cmp.Or(r.GetNamespace(), hawser.DefaultNamespace)
	default:
		return nil
	}
	sign(ctx, n)
	return n
}

func forced(force bool) string {
	if force {
		return ", by force"
	}
	return ""
}
