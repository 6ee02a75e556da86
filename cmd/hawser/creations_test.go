// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/cmd/hawser/internal/cmdutil"
	"github.com/hawserdb/hawser/internal/testutil"
	"github.com/hawserdb/hawser/internal/testutil/cmdtest"
)

var creationsAgents = flag.Int("creations.agents", 2000, "agents that TestCreations makes at least")

const (
	creationsFolder  = "made"
	creationsClients = 4
	// creationsAtOnce is the number of saves that each client has in flight.
	creationsAtOnce = 24
	// creationsTogether is the number of agents that one SaveAll creates.
	creationsTogether = 8
)

// Claim: each agent with an acknowledged save is listed exactly once, even in concurrent lists. An
// agent whose save failed is not listed. Method: many clients create agents while the test kills,
// stops and changes leaders. The clients record every error, and retry each unknown outcome with
// its request ID. -creations.agents=100000 creates more agents.
func TestCreations(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	f := cmdtest.StartCluster(t, 3)
	c := &creations{failed: map[string]error{}, errors: map[string]int{}}
	for range creationsClients {
		conn, err := client.Dial(client.Config{Endpoints: f.Endpoints()})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		c.conns = append(c.conns, conn)
	}
	var struck atomic.Bool
	var work, lists sync.WaitGroup
	for i := range creationsClients * creationsAtOnce {
		work.Go(func() {
			for !struck.Load() || c.made.Load() < int64(*creationsAgents) {
				if t.Context().Err() != nil {
					return
				}
				c.create(t.Context(), i)
			}
		})
	}
	listing, stop := context.WithCancel(t.Context())
	defer stop()
	lists.Go(func() {
		for listing.Err() == nil {
			if err := c.list(listing, t); err != nil && listing.Err() == nil {
				c.note("list", err)
			}
		}
	})
	rounds := 0
	for ; rounds == 0 || c.made.Load() < int64(*creationsAgents); rounds++ {
		changeLeaders(t, f)
	}
	struck.Store(true)
	work.Wait()
	stop()
	lists.Wait()
	if err := c.list(t.Context(), t); err != nil {
		t.Fatal(err)
	}
	c.compare(t, f.Want(t, cmdutil.ExitOK, "", "agent", "list", creationsFolder, "--limit", "0", "-o", "json").Stdout)
	t.Logf("%d rounds of faults, %d lists; %d agents acknowledged, %d failed; errors: %v", rounds, c.lists, len(c.saved), len(c.failed), c.errors)
}

// changeLeaders kills the leader, transfers the leadership, and stops a leader.
func changeLeaders(t *testing.T, f *cmdtest.Cluster) {
	t.Helper()
	killed := f.Leader(t)
	if err := errors.Join(f.Process(killed).Kill(), f.Start(killed)); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
	f.Want(t, cmdutil.ExitOK, "", "cluster", "transfer")
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.CommandTimeout)
	defer cancel()
	stopped := f.Leader(t)
	if err := errors.Join(f.Process(stopped).Stop(ctx), f.Start(stopped)); err != nil {
		t.Fatal(err)
	}
	f.WaitReady(t)
}

// creations tracks agents that are each created by one save, and the outcomes.
type creations struct {
	conns []*client.Client
	made  atomic.Int64 // number of agents whose creation has begun

	mu     sync.Mutex
	saved  []string // names of the saved agents, in the order in which their saves were acknowledged
	failed map[string]error
	errors map[string]int
	lists  int
}

func (c *creations) note(op string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.errors[op+": "+hawser.CodeOf(err).String()]++
}

// create creates one agent or a group of agents, and retries until the outcome is known. Half of
// the clients use a short timeout, so that their first attempt often has an unknown outcome.
func (c *creations) create(ctx context.Context, i int) {
	first, count := c.made.Add(1), 1
	if first%16 == 0 {
		count = creationsTogether
		first = c.made.Add(int64(count)) - int64(count) + 1
	}
	names := make([]string, count)
	for k := range names { // spread the new names over the whole sort order
		names[k] = fmt.Sprintf("%s/%08x", creationsFolder, uint32(first+int64(k))*2654435761)
	}
	limit := client.DefaultRequestTimeout
	if i%2 == 0 {
		limit = 200 * time.Millisecond
	}
	conn := c.conns[i%len(c.conns)]
	ids, err := c.save(ctx, conn, limit, names, nil)
	for errors.Is(err, hawser.ErrOutcomeUnknown) && ctx.Err() == nil {
		c.note("save", err)
		ids, err = c.save(ctx, conn, client.DefaultRequestTimeout, names, ids)
	}
	if err != nil {
		c.note("save", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range names {
		if err != nil {
			c.failed[name] = err
		} else {
			c.saved = append(c.saved, name)
		}
	}
}

// save saves agents with the given request IDs, or with new ones. It returns the IDs whose outcome
// is unknown.
func (c *creations) save(
	ctx context.Context, conn *client.Client, limit time.Duration, names []string, ids []hawser.RequestID,
) ([]hawser.RequestID, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	saves := make([]client.Saving, len(names))
	for i, name := range names {
		var opts []client.SaveOption
		if ids != nil {
			opts = append(opts, client.WithRequestID(ids[i]))
		}
		if len(names) == 1 {
			_, err := conn.Agent(name).Save(ctx, []byte(name), opts...)
			if unknown, ok := errors.AsType[*hawser.UnknownOutcomeError](err); ok {
				ids = []hawser.RequestID{unknown.RequestID}
			}
			return ids, err
		}
		saves[i] = client.SaveOf(conn.Agent(name), []byte(name), opts...)
	}
	_, err := conn.SaveAll(ctx, saves...)
	if unknown, ok := errors.AsType[*client.UnknownSavesError](err); ok {
		ids = unknown.IDs
	}
	return ids, err
}

// list lists all agents, and checks that each previously acknowledged agent appears once.
func (c *creations) list(ctx context.Context, t *testing.T) error {
	t.Helper()
	c.mu.Lock()
	before := slices.Clone(c.saved)
	c.lists++
	c.mu.Unlock()
	var names []string
	for a, err := range c.conns[0].Agents(ctx, creationsFolder) {
		if err != nil {
			return err
		}
		names = append(names, a.ID.Name)
	}
	c.checkListed(t, before, names)
	return nil
}

// checkListed fails the test unless names is sorted and contains every agent in before.
func (c *creations) checkListed(t *testing.T, before, names []string) {
	t.Helper()
	listed := make(map[string]bool, len(names))
	for i, name := range names {
		if i > 0 && names[i-1] >= name {
			t.Errorf("%s is listed after %s", name, names[i-1])
		}
		listed[name] = true
	}
	var missing []string
	for _, name := range before {
		if !listed[name] {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		t.Errorf("%d agents are listed, and %d of %d are not whose saves were acknowledged before: %.20q", len(names), len(missing), len(before), missing)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range maps.Keys(c.failed) {
		if listed[name] {
			t.Errorf("%s is there, though its save has failed: %v", name, c.failed[name])
		}
	}
}

// compare checks that the command's list, taken after all saves, contains exactly the acknowledged
// agents.
func (c *creations) compare(t *testing.T, output string) {
	t.Helper()
	var names []string
	for _, a := range cmdtest.Decode[[]cmdutil.AgentView](t, output) {
		names = append(names, a.Agent)
	}
	c.checkListed(t, c.saved, names)
	if len(names) != len(c.saved) {
		t.Errorf("%d agents are listed, the saves of %d were acknowledged", len(names), len(c.saved))
	}
}
