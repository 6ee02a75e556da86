// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/rig"
	"github.com/hawserdb/hawser/jepsen/workload"
)

// contents has every node give what it lists, by itself.
func (r *run) contents(ctx context.Context) (check.Verdict, error) {
	ctx, cancel := context.WithTimeout(ctx, recoverTime)
	defer cancel()
	nodes := r.rig.Nodes()[:r.rig.Size()]
	got, errs := make([][]check.Restored, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, node := range nodes {
		all.Go(func() {
			conn, err := workload.DialNode(r.rig.Files, node.Client)
			if err != nil {
				errs[i] = err
				return
			}
			defer func() { _ = conn.Close() }()
			got[i], errs[i] = workload.Restored(ctx, conn, r.last, r.final[node.Name], rand.New(rand.NewPCG(r.Seed, uint64(i))))
		})
	}
	all.Wait()
	restored := map[string][]check.Restored{}
	for i, node := range nodes {
		restored[node.Name] = got[i]
	}
	v := check.Contents(restored, r.final)
	for i, err := range errs {
		if err != nil {
			v.Inconclusive = fmt.Sprintf("node %s has given %d versions within %s, and not all heads: %v", nodes[i].Name, len(got[i]), recoverTime, err)
		}
	}
	return v, nil
}

// panicsOf looks for calls that have panicked, of which a client is told little.
func panicsOf(r *rig.Rig) (check.Verdict, error) {
	found, logs, err := r.Panics()
	return check.Verdict{Name: "no call has panicked", Checked: logs, Violations: found[:min(len(found), 20)]}, err
}

// damaged returns when files were damaged, on the clock of the history.
func (r *run) damaged() (spans []check.Span) {
	at := func(t time.Time) time.Duration { return r.recorder.Now() - time.Since(t) }
	for _, d := range r.rig.Damages() {
		spans = append(spans, check.Span{Begin: at(d.Begin), End: at(d.End)})
	}
	return spans
}
