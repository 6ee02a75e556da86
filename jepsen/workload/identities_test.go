// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload_test

import (
	"context"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// Claim: with access control, identities succeed while they have permission and are denied
// afterward, and the checker observes both.
func TestIdentities(t *testing.T) {
	testutil.Medium(t)
	cluster := hawsertest.StartCluster(t, 3)
	site := workload.Site{Files: client.Files{Token: filepath.Join(t.TempDir(), "token")}}
	for i := range 3 {
		site.Nodes = append(site.Nodes, cluster.Endpoint(i))
	}
	cluster.Eventually("there is an administrator", func() error {
		token, _, err := cluster.Client().Access().CreateAdminToken(t.Context(), "root", 0)
		if err != nil {
			return err
		}
		return os.WriteFile(site.Files.Token, []byte(token), 0o600)
	})
	status, err := cluster.Client().Cluster().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	site.Cluster = status.ClusterID
	recorder, err := history.Create(filepath.Join(t.TempDir(), "history.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	all := workload.All(recorder, site)
	w := all[slices.IndexFunc(all, func(w workload.Workload) bool { return w.Name() == workload.IdentitiesName })]
	admin, err := workload.Dial(t.Context(), recorder, site, w, 0, site.Nodes)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = admin.Close() }()
	if err := admin.Access().Enforce(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	var clients sync.WaitGroup
	defer clients.Wait()
	for id := range 3 {
		clients.Go(func() { w.Run(ctx, id, admin, rand.New(rand.NewPCG(1, uint64(id)))) })
	}
	for ctx.Err() == nil && !check.Identities(recorder.Ended(), nil).Good() {
		time.Sleep(50 * time.Millisecond)
	}
	stop()
	clients.Wait()
	ops, err := recorder.Close()
	if err != nil {
		t.Fatal(err)
	}
	last := uint64(1) // a follower may not have applied the acknowledged saves yet
	for _, op := range ops {
		last = max(last, op.Revision)
	}
	chains, err := workload.Final(t.Context(), admin, hawser.Revision(last), ops)
	if err != nil {
		t.Fatal(err)
	}
	for _, v := range w.Check(ops, check.Final{"n": chains}) {
		if t.Logf("%s: %d checked, %s", v.Name, v.Checked, v.Note); !v.Good() {
			t.Errorf("%+v", v)
		}
	}
}
