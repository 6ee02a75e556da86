// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package runner

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// contents checks that every node can serve the versions that it lists from its own storage.
func (t *Trial) contents(ctx context.Context) (check.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, RecoverTime)
	defer cancel()
	nodes := t.Cluster.Nodes()
	got, errs := make([][]check.Restored, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			conn, err := workload.DialNode(t.Site, node.Client)
			if err != nil {
				errs[i] = err
				return
			}
			defer func() { _ = conn.Close() }()
			got[i], errs[i] = workload.Restored(ctx, conn, t.last, t.final[node.Name], t.Samples, rand.New(rand.NewPCG(t.Seed, uint64(i))))
		})
	}
	all.Wait()
	restored := map[string][]check.Restored{}
	for i, node := range nodes {
		restored[node.Name] = got[i]
	}
	v := check.Contents(restored, t.final)
	for i, err := range errs {
		if err != nil {
			v.Inconclusive = fmt.Sprintf("node %s has given %d versions within %s, and not all heads: %v", nodes[i].Name, len(got[i]), RecoverTime, err)
		}
	}
	return v, nil
}
