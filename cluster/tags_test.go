// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/compat"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: streamed saves and SaveAll set tags, also beside 32 labels, and a query finds a tag
// in either Unicode form.
func TestTags_SavesAndQueries(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c, ctx := simtest.StartCluster(t, 3, simtest.InMemory).Client(), t.Context()
		labels, large := map[string]string{}, make([]byte, 300<<10)
		for i := range hawser.MaxLabels {
			labels[fmt.Sprint(i)] = ""
		}
		_, _ = rand.Read(large) // never fails
		tags := client.Tags("z", "zoe\u0308", "z")
		v, err := c.Agent("a").Save(ctx, large, tags, client.Labels(labels), client.Order(2))
		if err != nil || len(v.Labels) != len(labels) || !slices.Equal(v.Tags, []string{"z", "zo\u00eb"}) || v.Order != 2 {
			t.Fatalf("saved %+v: %v", v, err)
		}
		if _, err := c.SaveAll(ctx, client.SaveOf(c.Agent("a"), nil, client.Overwrite()), client.SaveOf(c.Agent("b"), nil, tags),
			client.SaveOf(c.Agent("c"), nil, tags, client.Order(1)), client.SaveOf(c.Agent("d"), nil, client.Tags("z"))); err != nil {
			t.Fatal(err)
		}
		names, token := "", ""
		for more := true; more; more = token != "" {
			for a, err := range c.Agents(ctx, "", client.HasTags("z", "zoe\u0308"), client.Limit(1), client.From(&token)) {
				if names += a.ID.Name; err != nil {
					t.Fatal(err)
				}
			}
		}
		if names != "bac" {
			t.Errorf("found %q, want bac", names)
		}
		var refusal error
		for _, err := range c.Agents(ctx, "", client.HasTags()) {
			refusal = err
		}
		if !errors.Is(refusal, hawser.ErrInvalid) || !strings.Contains(refusal.Error(), "0 tags") {
			t.Errorf("a query without a tag: %v", refusal)
		}
	})
}

// Claim: while an upgrade is on hold, saves with tags and queries fail with the reason.
func TestTags_NeedLevel5(t *testing.T) {
	testutil.Medium(t)
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, func(cfg *cluster.Config) {
			cfg.HoldUpgrade, cfg.DataDir = cluster.HoldUntilFinished, compat.Data(t, "3e359e39")
		}).Client()
		var errs [3]error
		_, errs[0] = c.Agent("new").Save(t.Context(), nil, client.Tags("x"))
		_, errs[1] = c.SaveAll(t.Context(), client.SaveOf(c.Agent("new"), nil), client.SaveOf(c.Agent("other"), nil, client.Tags("x")))
		for _, err := range c.Agents(t.Context(), "", client.HasTags("x")) {
			errs[2] = err
		}
		for i, err := range errs {
			if err == nil || !strings.Contains(err.Error(), "needs feature level 5") {
				t.Errorf("call %d: %v", i, err)
			}
		}
	})
}

// BenchmarkTaggedSave saves 1 KiB to one node, in turn without tags, with three tags that the agent
// keeps, and with the same three tags in every request. It reports the ratios of the medians.
func BenchmarkTaggedSave(b *testing.B) {
	c, state := hawsertest.StartCluster(b, 1).Client(), make([]byte, 1<<10)
	_, _ = rand.Read(state) // never fails
	tags := client.Tags("user=anna", "customer=acme", "status=idle")
	agents, options := []*client.Agent{c.Agent("none"), c.Agent("kept"), c.Agent("sent")}, [][]client.SaveOption{nil, nil, {tags}}
	if _, err := agents[1].Save(b.Context(), state, tags); err != nil {
		b.Fatal(err)
	}
	var took [3][]time.Duration
	for b.Loop() {
		_, _ = rand.Read(state[:16])
		for i, a := range agents {
			began := time.Now()
			if _, err := a.Save(b.Context(), state, options[i]...); err != nil {
				b.Fatal(err)
			}
			took[i] = append(took[i], time.Since(began))
		}
	}
	median := func(i int) float64 { return float64(slices.Sorted(slices.Values(took[i]))[b.N/2]) }
	b.ReportMetric(median(0), "ns/none")
	b.ReportMetric(median(1)/median(0), "kept/none")
	b.ReportMetric(median(2)/median(0), "sent/none")
}
