// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster"
	"github.com/hawserdb/hawser/cluster/scrub"
	"github.com/hawserdb/hawser/hawsertest"
	"github.com/hawserdb/hawser/internal/testutil/simtest"
)

// Claim: a node that cannot rebuild an agent's state names the agent and the memory that it needs, until
// the agent is deleted. Verify checks all other versions, and reports none as bad.
func TestCluster_StateExceedsMemory(t *testing.T) {
	simtest.Run(t, func(t *testing.T) {
		c := simtest.StartCluster(t, 1, simtest.InMemory, hawsertest.WithConfig(func(cfg *cluster.Config) {
			cfg.Resources = cluster.ResourcesFor(170<<20, 1)
			cfg.Tuning.ScrubDelay = time.Second
		}))
		large := c.Client().Agent("large")
		state := slices.Repeat(noise(50<<10), scrub.Large/(50<<10)+1)
		for i := range 2 {
			state[i]++
			if _, err := large.Save(t.Context(), state); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := c.Client().Agent("small").Save(t.Context(), []byte("1")); err != nil {
			t.Fatal(err)
		}
		awaitReport := func(want string) {
			c.Eventually("the node reports "+want, func() error {
				conditions, err := conditionsAt(t.Context(), c.Node(0), true)
				var got []string
				for _, found := range conditions {
					text, _, _ := strings.Cut(found.GetText(), ":")
					got = append(got, found.GetName()+": "+text)
				}
				if strings.Join(got, "; ") != want {
					return errors.Join(err, fmt.Errorf("it reports %q", got))
				}
				return err
			})
		}
		awaitReport(`memory-low: it has 170 MiB of memory, but needs 185 MiB to rebuild agent "large" in namespace "default"`)

		var versions uint64
		var last error
		for agent, err := range c.Client().Verify(t.Context(), "") {
			versions += agent.Versions
			last = err
			if len(agent.Bad) > 0 {
				t.Errorf("Verify reports %v as bad", agent.Bad)
			}
		}
		if versions != 2 {
			t.Errorf("Verify has checked %d versions, want the two keyframes", versions)
		}
		if !errors.Is(last, hawser.ErrTooLarge) {
			t.Errorf("Verify ends with %v, want ErrTooLarge", last)
		}

		if err := large.Delete(t.Context()); err != nil {
			t.Fatal(err)
		}
		awaitReport("")
	})
}
