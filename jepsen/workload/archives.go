// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package workload

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/history"
	"github.com/hawserdb/hawser/snapshot"
)

// Archives is a workload that writes archives while agents are saved, rolled back and forked. It
// reads the archives, and restores parts of them.
type Archives struct {
	recorder *history.Recorder
	site     Site
	forks    atomic.Int64
	archives atomic.Int64
	copies   atomic.Int64

	mu sync.Mutex
	// agents lists the existing agents. values maps the hash of each attempted save to its value.
	// made holds the contents of each archive by name. mu guards all fields below.
	agents []string
	values map[hawser.Hash]string
	made   map[string]map[string]check.Chain
}

const (
	archived = 4
	// maxArchives limits the archives, whose contents stay in memory until the run ends.
	maxArchives = 100
	// archiveTimeout is the timeout for writing an archive.
	archiveTimeout = 10 * time.Second
)

// Name implements Workload.
func (*Archives) Name() string { return "archives" }

// Together implements Together.
func (*Archives) Together() {}

// Prepare implements Workload.
func (a *Archives) Prepare(ctx context.Context, conn *client.Client) error {
	a.values, a.made = map[hawser.Hash]string{}, map[string]map[string]check.Chain{}
	for i := range archived {
		name := nameIn(a, i)
		if made := a.save(ctx, 0, conn.Agent(name)); made.Outcome != history.OK {
			return fmt.Errorf("save the first state of %s: %s", name, made.Error)
		}
		a.agents = append(a.agents, name)
	}
	return keepAll(ctx, conn, a.Name())
}

// Run implements Workload.
func (a *Archives) Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	for ctx.Err() == nil {
		a.mu.Lock()
		agent := conn.Agent(a.agents[rng.IntN(len(a.agents))])
		a.mu.Unlock()
		switch dice := rng.IntN(100); {
		case dice < 2 && a.archives.Add(1) <= maxArchives:
			a.archive(ctx, id, conn, rng)
		case dice < 8:
			a.rollback(ctx, id, agent, rng)
		case dice < 10:
			a.fork(ctx, id, agent)
		default:
			a.save(ctx, id, agent)
		}
		pause(ctx, rng, 80*time.Millisecond)
	}
}

func (a *Archives) save(ctx context.Context, id int, agent *client.Agent) history.Op {
	op := history.Op{Client: id, Agent: agent.ID().Name}
	return save(ctx, a.recorder, op, func(ctx context.Context, state []byte) (hawser.Version, error) {
		a.mu.Lock()
		a.values[sha256.Sum256(state)] = valueOf(op.Agent, state)
		a.mu.Unlock()
		return agent.Save(ctx, state, client.Overwrite())
	})
}

func (a *Archives) rollback(ctx context.Context, id int, agent *client.Agent, rng *rand.Rand) {
	op := a.recorder.Begin(history.Op{Client: id, Kind: history.Rollback, Agent: agent.ID().Name})
	defer a.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	op.Outcome = history.Failed
	head, err := agent.ShowVersion(ctx, 0)
	if err != nil {
		op.Error = err.Error()
		return
	}
	op.Number = a.site.anyVersion(rng, head.Number)
	made, err := agent.Rollback(ctx, op.Number, client.Overwrite())
	op.Outcome, op.Error = outcome(err)
	op.Version, op.Revision = made.Number, uint64(made.Revision)
}

// fork creates an agent that shares its stored data with source.
func (a *Archives) fork(ctx context.Context, id int, source *client.Agent) {
	if a.forks.Add(1) > maxForks {
		return
	}
	if op := fork(ctx, a.recorder, a, id, source); op.Outcome == history.OK {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.agents = append(a.agents, op.Agent)
	}
}

// archive writes an archive of all agents or of this workload's agents, records its contents, and
// restores some versions from it.
func (a *Archives) archive(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) {
	a.unarchive(ctx, id, conn, a.export(ctx, id, conn, rng), rng)
}

// export writes an archive, reads it back, and returns a sample of its versions.
func (a *Archives) export(ctx context.Context, id int, conn *client.Client, rng *rand.Rand) (some []archivedVersion) {
	op := a.recorder.Begin(history.Op{
		Client: id, Kind: history.Archive, Agent: a.Name() + "/", Value: fmt.Sprintf("archive-%d", a.recorder.Next()),
	})
	defer a.recorder.End(op)
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	namespace, prefix := conn.Namespace(), a.Name()
	if rng.IntN(4) == 0 { // archive all agents
		namespace, prefix = "", ""
	}
	f, err := os.CreateTemp("", "hawser-jepsen-*.hawser")
	if err != nil {
		op.Outcome, op.Error = history.Failed, err.Error()
		return nil
	}
	defer func() { _ = errors.Join(f.Close(), os.Remove(f.Name())) }()
	header, err := writeArchive(ctx, conn.Export, f, namespace, prefix)
	if err != nil {
		op.Outcome, op.Error = history.Failed, err.Error()
		return nil
	}
	op.Outcome, op.Revision = history.OK, uint64(header.Revision)
	some, err = a.read(context.WithoutCancel(ctx), f, op.Value, conn.Namespace(), rng)
	if err != nil {
		op.Error = err.Error() // the archive is unreadable, which the checker reports
	}
	return some
}

// exportFunc is the method Export or ExportAll of a client.
type exportFunc func(context.Context, string, string, func(client.ExportStart) error, func([][]byte) error, ...client.ReadOption) error

// writeArchive writes an archive to f.
func writeArchive(ctx context.Context, export exportFunc, f io.Writer, namespace, prefix string, opts ...client.ReadOption) (h snapshot.Header, err error) {
	var w *snapshot.Writer
	err = export(ctx, namespace, prefix, func(s client.ExportStart) (err error) {
		h = snapshot.Header{Generation: s.Generation, Revision: s.Revision, CreatedAt: s.Time, Namespace: namespace, Prefix: prefix, Work: s.Work}
		copy(h.ClusterID[:], s.Cluster)
		w, err = snapshot.NewWriter(f, h)
		return err
	}, func(items [][]byte) error {
		for _, item := range items {
			if err := w.AppendEncoded(item); err != nil {
				return err
			}
		}
		return nil
	}, opts...)
	if err == nil {
		err = w.Close()
	}
	return h, err
}

// read verifies an archive, and records its contents for this workload's agents. It returns a
// sample of their versions.
func (a *Archives) read(ctx context.Context, f *os.File, name, namespace string, rng *rand.Rand) ([]archivedVersion, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	archive, err := snapshot.Open(f, info.Size())
	if err != nil {
		return nil, err
	}
	if err := a.record(ctx, archive, name, namespace); err != nil {
		return nil, err
	}
	return rebuild(archive, namespace, a.Name(), rng)
}

// record verifies an archive, and records its contents for this workload's agents.
func (a *Archives) record(ctx context.Context, archive *snapshot.Archive, name, namespace string) error {
	report, err := archive.Verify(ctx, nil)
	if err == nil {
		err = report.Err()
	}
	if err != nil {
		return err
	}
	chains := map[string]check.Chain{}
	for entry, err := range archive.Agents(namespace, a.Name()) {
		if err == nil {
			chains[entry.ID.Name], err = a.chain(archive, entry)
		}
		if err != nil {
			return fmt.Errorf("agent %s: %w", entry.ID.Name, err)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.made[name] = chains
	return nil
}

// chain returns the versions of an agent in an archive.
func (a *Archives) chain(archive *snapshot.Archive, entry snapshot.Entry) (chain check.Chain, err error) {
	agent, err := archive.History(entry)
	if err != nil {
		return nil, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	chain = make(check.Chain, entry.Head)
	for version, err := range agent.Versions() {
		if err != nil {
			return nil, err
		}
		value, known := a.values[version.SHA256]
		if !known {
			value = unknownContent(version.SHA256)
		}
		if version.Number == 0 || version.Number > uint64(len(chain)) {
			return nil, fmt.Errorf("found %d versions, but one has the number %d", len(chain), version.Number)
		}
		chain[version.Number-1] = check.Version{Parent: version.Parent, Value: value, Revision: uint64(version.Revision), Epoch: version.Epoch}
	}
	return chain, nil
}

// Check implements Workload.
func (a *Archives) Check(ops []history.Op, final check.Final) []check.Verdict {
	return []check.Verdict{check.Archives(ops, a.made, final), check.Unarchived(ops, final)}
}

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
			number = entry.Live - rng.Uint64N(entry.Versions)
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
// restores all versions under a new prefix, or saves the first version as the new head of its
// original agent.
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
