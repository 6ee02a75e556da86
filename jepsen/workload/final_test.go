// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload_test

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Claim: Final returns a chain without gaps if the node that lists the versions is behind the node
// that has listed the agents, or ahead of it.
func TestFinal_NodesAtDifferentRevisions(t *testing.T) {
	cluster := hawsertest.StartCluster(t, 1, simtest.InMemory, simtest.Alone)
	save := func(ctx context.Context) {
		if _, err := cluster.Client().Agent("a").Save(ctx, []byte("x"), client.Overwrite()); err != nil {
			t.Error(err)
		}
	}
	save(t.Context())
	save(t.Context())
	for _, isAhead := range []bool{false, true} {
		skew := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
			request, isVersions := req.(*hawserv1.VersionsRequest)
			if isVersions && isAhead {
				save(ctx)
			}
			err := invoke(ctx, method, req, reply, cc, opts...)
			if response, ok := reply.(*hawserv1.VersionsResponse); ok && !isAhead {
				response.Versions = slices.DeleteFunc(response.GetVersions(), func(v *hawserv1.Version) bool { return v.GetRevision() > request.GetRead().GetMinRevision() })
			}
			return err
		}
		conn, err := client.Dial(client.Config{Endpoints: []string{cluster.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(skew)}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		chains, err := workload.Final(t.Context(), conn, 1, nil)
		if chain := chains["a"]; err != nil || len(chain) < 2 || (len(chain) > 2) != isAhead || slices.Contains(chain, check.Version{}) {
			t.Errorf("ahead %v: %+v, %v", isAhead, chain, err)
		}
	}
}
