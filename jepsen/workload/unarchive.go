// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/snapshot"
)

const (
	// maxCopies is the max number of agents created from archives.
	maxCopies = 24
	// copiesAtOnce is the number of agents restored from one archive.
	copiesAtOnce = 3
)

// archivedVersion is a version read from an archive.
type archivedVersion struct {
	agent  string
	number uint64
	state  []byte
}

// rebuild materializes one version, the newest or a random one, for each of a few agents in an
// archive.
func rebuild(archive *snapshot.Archive, namespace, prefix string, rng *rand.Rand) (some []archivedVersion, err error) {
	var entries []snapshot.Entry
	for entry, err := range archive.Agents(namespace, prefix) {
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	rng.Shuffle(len(entries), func(i, j int) { entries[i], entries[j] = entries[j], entries[i] })
	for _, entry := range entries[:min(copiesAtOnce, len(entries))] {
		number := entry.Live
		if rng.IntN(2) == 0 {
			number = 1 + rng.Uint64N(entry.Live)
		}
		h, err := archive.History(entry)
		if err != nil {
			return nil, fmt.Errorf("agent %s: %w", entry.ID.Name, err)
		}
		version, err := h.Version(number)
		if err != nil {
			return nil, err
		}
		state, err := h.Materialise(version)
		if err != nil {
			return nil, fmt.Errorf("version %d of agent %s: %w", number, entry.ID.Name, err)
		}
		some = append(some, archivedVersion{entry.ID.Name, number, state})
	}
	return some, nil
}

// unarchive restores archived versions into the live cluster that they came from. It either
// restores all of them under a new prefix, or the first on top of its agent's current head.
func (a *Archives) unarchive(ctx context.Context, id int, conn *client.Client, some []archivedVersion, rng *rand.Rand) {
	if len(some) == 0 {
		return
	}
	if rng.IntN(2) == 0 || a.copies.Add(int64(len(some))) > maxCopies {
		agent := conn.Agent(some[0].agent)
		calling, cancel := context.WithTimeout(ctx, callTime)
		head, err := agent.ShowVersion(calling, 0)
		cancel()
		if err == nil {
			a.restoreOne(ctx, id, agent, some[0], head.Number)
		}
		return
	}
	prefix := fmt.Sprintf("%s/copy-%d", a.Name(), a.recorder.Next())
	for i, one := range some {
		agent := conn.Agent(fmt.Sprintf("%s/%d", prefix, i))
		if a.restoreOne(ctx, id, agent, one, 0).Outcome == history.OK {
			a.mu.Lock()
			a.agents = append(a.agents, agent.ID().Name)
			a.mu.Unlock()
		}
	}
}

// restoreOne saves an archived version as the version after head, like `hawser snapshot restore`.
func (a *Archives) restoreOne(ctx context.Context, id int, agent *client.Agent, one archivedVersion, head uint64) history.Op {
	op := history.Op{Client: id, Kind: history.Unarchive, Agent: agent.ID().Name, Agents: []string{one.agent}, Number: one.number, Expect: &head}
	return write(ctx, a.recorder, op, func(ctx context.Context) (hawser.Version, error) {
		return agent.Save(ctx, one.state, client.ExpectVersion(head))
	})
}

// Finish implements Finisher. It ensures that the run writes and restores at least one archive.
func (a *Archives) Finish(ctx context.Context, conn *client.Client) error {
	rng := rand.New(rand.NewPCG(1, uint64(a.recorder.Count())))
	a.archive(ctx, 0, conn, rng)
	return ctx.Err()
}
