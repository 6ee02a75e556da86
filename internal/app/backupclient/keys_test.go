// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package backupclient

import (
	"context"
	"fmt"
	"testing"

	"google.golang.org/grpc"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
	"github.com/hawserdb/hawser/snapshot"
)

func keyOf(ctx context.Context, t *testing.T, conn *client.Client, id string) string {
	t.Helper()
	e, _, err := conn.Agent("shop").BeginEffect(ctx, id, hawser.OnUnknownRetry)
	noError(t, err)
	return e.Key
}

// Claim: a restore that continues a cluster gives later effects the keys of the archive's cluster, even
// before the clients switch, and whichever cluster it names. A copy has other keys until it continues.
func TestRestore_IdempotencyKeys(t *testing.T) {
	aged.Exempt(t, "a full restore needs a new cluster")
	simtest.Run(t, func(t *testing.T) {
		ctx, source := t.Context(), simtest.Start(t)
		must(source.Agent("shop").Save(ctx, []byte("open")))
		current := saveArchive(t, source)
		early, late := keyOf(ctx, t, source, "early"), keyOf(ctx, t, source, "late")
		continues := RestoreOptions{Continues: fmt.Sprintf("%x", [16]byte{1})}
		for _, a := range []*snapshot.Archive{current, rewritten(t, current, snapshot.WithoutSteps)} {
			check := func(when, got, want string) {
				t.Helper()
				if got != want {
					t.Errorf("format %d, %s: key %s, want %s", a.Header().Format(), when, got, want)
				}
			}
			nodes, got := simtest.StartCluster(t, 1, simtest.InMemory), ""
			beginFirst := func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
				if method == hawserv1.Archive_Continue_FullMethodName {
					got = keyOf(ctx, t, nodes.Client(), "early")
				}
				return invoke(ctx, method, req, reply, cc, opts...)
			}
			conn := must(simtest.Client(client.Config{Endpoints: []string{nodes.Endpoint(0)}, DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(beginFirst)}}))
			t.Cleanup(func() { _ = conn.Close() })
			must(Restore(ctx, conn, a, continues))
			check("before the clients switch", got, early)

			next := simtest.Start(t)
			must(Restore(ctx, next, saveArchive(t, conn), continues))
			check("after a second restore", keyOf(ctx, t, next, "late"), late)

			copied := simtest.Start(t)
			must(Restore(ctx, copied, a, RestoreOptions{}))
			if keyOf(ctx, t, copied, "early") == early {
				t.Errorf("format %d: a copy has the key of its source", a.Header().Format())
			}
			must(Restore(ctx, copied, a, continues))
			check("after the restore was repeated", keyOf(ctx, t, copied, "late"), late)
		}
	})
}
