// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/aged"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// bootstrappedWith returns a token, and an option that bootstraps the cluster with it as the
// administrator's token.
func bootstrappedWith(t *testing.T) (token string, option hawsertest.Option) {
	t.Helper()
	token, file := auth.NewToken(), filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return token, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.AdminTokenFile = file })
}

// Claim: a cluster bootstrapped with an administrator's token refuses all other callers from the
// start, however it is bootstrapped, and the token is valid at every node.
func TestAccess_EnabledAtBootstrap(t *testing.T) {
	testutil.Medium(t)
	for _, tt := range []struct {
		name  string
		nodes int
		await bool
	}{{"one node", 1, false}, {"three nodes", 3, false}, {"for an archive", 1, true}} {
		t.Run(tt.name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T) {
				token, option := bootstrappedWith(t)
				c := simtest.PrepareCluster(t, tt.nodes, option, hawsertest.WithConfig(func(cfg *cluster.Config) { cfg.AwaitArchive = tt.await }))
				var strangers []hawserv1.AccessClient
				for i := range tt.nodes {
					c.StartNode(i)
					conn, err := simtest.Conn(c.Endpoint(i), grpc.WithTransportCredentials(insecure.NewCredentials()))
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = conn.Close() })
					strangers = append(strangers, hawserv1.NewAccessClient(conn))
				}
				for i := range tt.nodes {
					c.Eventually("the node is ready", func() error {
						for _, stranger := range strangers {
							ctx, cancel := context.WithTimeout(t.Context(), time.Second)
							if resp, err := stranger.ShowAccess(ctx, &hawserv1.ShowAccessRequest{}); err == nil {
								t.Fatalf("somebody without a token was served: %v", resp)
							}
							cancel()
						}
						return c.Node(i).Ready(t.Context())
					})
					if state, err := as(t, c, i, token).Access().Show(t.Context(), ""); err != nil || !state.Enforced || len(state.Tokens) != 1 {
						t.Errorf("with the token at node %d: %+v, %v", i, state, err)
					}
				}
			})
		})
	}
}

// Claim: if a leader dies after creating the token and before enabling access control, the next
// leader continues with that token. On a cluster that is already in use the token file has no
// effect, so no caller is locked out.
func TestAccess_BootstrapResumes(t *testing.T) {
	aged.Exempt(t, "only an unused cluster enables access control by itself")
	simtest.Run(t, func(t *testing.T) {
		for _, isUsed := range []bool{false, true} {
			c := simtest.StartCluster(t, 1)
			var token string
			c.Eventually("the cluster knows tokens", func() (err error) {
				token, _, err = c.Client().Access().CreateAdminToken(t.Context(), "first", 0)
				return err
			})
			if isUsed {
				if _, err := c.Client().Agent("a").Save(t.Context(), []byte("x")); err != nil {
					t.Fatal(err)
				}
			}
			c.Stop(0)
			_, option := bootstrappedWith(t)
			c.Configure(0, option)
			c.Restart(0)
			state, err := as(t, c, 0, token).Access().Show(t.Context(), "")
			if err != nil || state.Enforced == isUsed || len(state.Tokens) != 1 {
				t.Errorf("in use %v: %+v, %v", isUsed, state, err)
			}
			if _, err := c.Client().Agent("b").Save(t.Context(), []byte("x"), client.Overwrite()); (err == nil) != isUsed {
				t.Errorf("in use %v, without a token: %v", isUsed, err)
			}
		}
	})
}

// Claim: the list of callers that access control would reject contains each caller once, even if
// the caller used several nodes. If a node is down, the list is still returned, and names the node
// that did not respond.
func TestAccess_UnauthenticatedCallersOnSeveralNodes(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 3)
		for i := range 3 {
			if _, err := as(t, c, i, "").Agent("a").Save(t.Context(), []byte("x"), client.Overwrite()); err != nil {
				t.Fatal(err)
			}
		}
		down := (c.Leader() + 1) % 3
		_, id := cluster.Term(c.Node(down))
		c.Stop(down)
		asked := as(t, c, c.Leader(), "")
		var found []client.Stranger
		c.Eventually("an answer without the node", func() (err error) {
			var silent []string
			if found, silent, err = asked.Access().Strangers(t.Context()); err == nil && !slices.Equal(silent, []string{id}) {
				return fmt.Errorf("%v did not answer, want %s", silent, id) // the other follower may be too busy to answer
			}
			return err
		})
		callers := map[client.Stranger]bool{}
		for _, x := range found {
			who := client.Stranger{Address: x.Address, Instance: x.Instance, Identity: x.Identity}
			if callers[who] {
				t.Errorf("%+v is listed twice: %+v", who, found)
			}
			callers[who] = true
		}
		if len(found) == 0 {
			t.Error("nobody is listed")
		}
	})
}
