// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client_test

import (
	"context"
	"testing"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/internal/testutil/fakecluster"
)

// Claim: if one node's copy of a version is corrupt, the client restores it from another node. This
// holds whether the node or the client detects the corruption, and even if no other node is
// configured. If every copy is corrupt, the restore fails as corrupt.
func TestRestore_AsksAnotherNode(t *testing.T) {
	flip := func(_ context.Context, call fakecluster.Call) (any, error) {
		resp, err := call.Execute()
		if err == nil {
			resp.(fakecluster.Messages)[0].(*hawserv1.RestoreResponse).Keyframe.Data[0] ^= 1
		}
		return resp, err
	}
	refuse := func(context.Context, fakecluster.Call) (any, error) {
		return nil, wire.ToStatus(&hawser.Error{Code: hawser.CodeCorrupt, Op: "version", Msg: "damaged"}, wire.Leader{})
	}
	for name, damage := range map[string]fakecluster.Fault{"found by the client": flip, "found by the node": refuse} {
		for where, endpoints := range map[string][]int{"all endpoints": nil, "one endpoint": {0}} {
			t.Run(name+", "+where, func(t *testing.T) {
				bubble(t, func(t *testing.T) {
					cluster, c := start(t, 3)
					save(t, c.Agent("a"))
					asked := 0
					damaged := func(node int) bool { return node == asked }
					cluster.SetFault(fakecluster.Always("Restore", func(ctx context.Context, call fakecluster.Call) (any, error) {
						if damaged(call.Node) {
							return damage(ctx, call)
						}
						return call.Execute()
					}))
					for asked = range 3 {
						cp, err := dial(t, cluster, endpoints...).Agent("a").Restore(t.Context())
						if err != nil || cp.Version.Number != 1 {
							t.Errorf("damaged on node %d: version %d, %v", asked, cp.Version.Number, err)
						}
					}
					damaged = func(int) bool { return true }
					_, err := dial(t, cluster, endpoints...).Agent("a").Restore(t.Context(), client.AtVersion(1))
					wantError(t, err, hawser.ErrCorrupt)
				})
			})
		}
	}
}
