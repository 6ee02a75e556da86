// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package workload runs clients against a cluster, and records their operations.
package workload

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/jepsen/check"
	"github.com/hawserdb/hawser/jepsen/fencedresource"
	"github.com/hawserdb/hawser/jepsen/history"
)

// Workload is a pattern of client operations with its checkers. Its methods are safe for concurrent
// use.
type Workload interface {
	// Name returns the workload's name, which is also the prefix of its agents' names.
	Name() string
	// Prepare creates the initial state, before any fault is injected.
	Prepare(ctx context.Context, conn *client.Client) error
	// Run runs one client on its own connection until ctx is done.
	Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand)
	// Check runs the workload's checkers. ops and final contain only this workload's data.
	Check(ops []history.Op, final check.Final) []check.Verdict
}

// Reader is a workload with one additional read-only client per node, which contacts only that
// node.
type Reader interface {
	Workload

	Read(ctx context.Context, id int, conn *client.Client, rng *rand.Rand)
}

// Together is a workload whose clients share memory, so they cannot run in separate processes.
type Together interface {
	Workload

	Together()
}

// Finisher is a workload that records its final state after all faults are healed and all writes
// have stopped.
type Finisher interface {
	Finish(ctx context.Context, conn *client.Client) error
}

// Inspector is a workload that reads each node's own copy of its data at the end of a run.
type Inspector interface {
	// Inspect reads the data up to the revision at. node contacts only the node with the given name.
	Inspect(ctx context.Context, name string, node *client.Client, at hawser.Revision) error
}

// Site describes a cluster to its clients, regardless of their endpoints.
type Site struct {
	// Resource is the socket of the resource that locks guard.
	Resource string `json:"resource,omitempty"`
	// Files holds an administrator's credentials. It is empty without access control.
	Files client.Files `json:"files"`
	// AuthorityKey is the key file of the CA in Files.CA, or "".
	AuthorityKey string `json:"authority_key,omitempty"`
	// Nodes are the addresses of all nodes.
	Nodes []string `json:"nodes,omitempty"`
	// Cluster is the cluster ID.
	Cluster string `json:"cluster,omitempty"`
	// Namespace is the namespace of all clients, or "" for the default namespace.
	Namespace string `json:"namespace,omitempty"`
	// Hold is the max time for which the cluster holds limited agents back, because it was just restored.
	Hold time.Duration `json:"hold,omitempty"`
	// Floor is the number above which the versions of new agents start.
	Floor uint64 `json:"floor,omitempty"`
	// Connect opens a connection for the client with the given ID. If Connect is nil, clients use
	// the machine's network.
	Connect func(ctx context.Context, id int, address string) (net.Conn, error) `json:"-"`
}

// Namespaces returns all namespaces that the workloads use.
func (s Site) Namespaces() []string {
	return []string{cmp.Or(s.Namespace, hawser.DefaultNamespace), s.Namespace + new(Orders).Name(), s.Namespace + TagsName}
}

// anyVersion returns a random version number of an agent, up to last.
func (s Site) anyVersion(rng *rand.Rand, last uint64) uint64 {
	floor := min(s.Floor, last-1) // the checkers report a number at or below the floor
	return floor + 1 + rng.Uint64N(last-floor)
}

// All returns every workload.
func All(r *history.Recorder, site Site) []Workload {
	toResource := func(ctx context.Context) (net.Conn, error) { return site.connect(ctx, Harness, "unix", site.Resource) }
	return []Workload{
		&Register{recorder: r, site: site}, &Claims{recorder: r}, &Bank{recorder: r, site: site, name: "bank"},
		&Locks{recorder: r, resource: fencedresource.Dial(toResource)},
		&Leases{recorder: r}, &Messages{recorder: r}, &Effects{recorder: r, site: site}, &Cuts{recorder: r},
		&Archives{recorder: r, site: site},
		&Semaphores{recorder: r}, &Pools{recorder: r}, &Identities{recorder: r, site: site}, &Queues{recorder: r, site: site},
		&Streams{recorder: r}, &Tags{recorder: r, site: site}, &Orders{recorder: r, site: site}, &Crews{recorder: r},
		&ServedBank{Bank{recorder: r, site: site, name: ServedBankName}},
		&Market{Bank{recorder: r, site: site, name: MarketName, groups: []string{storedGroup, memoryGroup}}},
	}
}

// Names returns the names of all workloads.
func Names() (names []string) {
	for _, w := range All(nil, Site{}) {
		names = append(names, w.Name())
	}
	return names
}

// callTime is the timeout of one operation. An operation that times out has an unknown outcome.
const callTime = 3 * time.Second

// save sends a state with a unique value, and records the result. op.Value is the prefix of that
// value.
func save(
	ctx context.Context, r *history.Recorder, op history.Op, send func(context.Context, []byte) (hawser.Version, error),
) history.Op {
	op.Kind, op.Value = history.Save, fmt.Sprintf("%sc%d-%d", op.Value, op.Client, r.Next())
	return write(ctx, r, op, func(ctx context.Context) (hawser.Version, error) { return send(ctx, content(op.Agent, op.Value)) })
}

// Save saves a new state of an agent unconditionally, and records the result.
func Save(ctx context.Context, r *history.Recorder, id int, a *client.Agent) history.Op {
	return overwrite(ctx, r, history.Op{Client: id, Agent: a.ID().Name}, a)
}

// overwrite saves a new state unconditionally, and records the result.
func overwrite(ctx context.Context, r *history.Recorder, op history.Op, by worker, opts ...client.SaveOption) history.Op {
	return save(ctx, r, op, func(ctx context.Context, state []byte) (hawser.Version, error) {
		return by.Save(ctx, state, append(opts, client.Overwrite())...)
	})
}

// create saves the first states of n agents of a workload, and disables retention for them. It
// returns their names.
func create(ctx context.Context, r *history.Recorder, conn *client.Client, w Workload, n int, name func(i int) string) (names []string, err error) {
	for i := range n {
		made := save(ctx, r, history.Op{Agent: name(i)}, func(ctx context.Context, state []byte) (hawser.Version, error) {
			return conn.Agent(name(i)).Save(ctx, state)
		})
		if made.Outcome != history.OK {
			return nil, fmt.Errorf("save the first state of %s: %s", made.Agent, made.Error)
		}
		names = append(names, made.Agent)
	}
	return names, keepAll(ctx, conn, w.Name())
}

// nameIn returns the name of the agent or lock i of a workload.
func nameIn(w Workload, i int) string { return fmt.Sprintf("%s/%d", w.Name(), i) }

// record runs do with the timeout callTime, and records the operation. do fills in the results, and
// its error determines the outcome.
func record(ctx context.Context, r *history.Recorder, of history.Op, do func(context.Context, *history.Op) error) history.Op {
	op := r.Begin(of)
	defer r.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	op.Outcome, op.Error = outcome(do(ctx, op))
	return *op
}

// fork creates a new agent of a workload from source, and records the result.
func fork(ctx context.Context, r *history.Recorder, w Workload, id int, source *client.Agent) history.Op {
	of := history.Op{Client: id, Kind: history.Fork, Agent: fmt.Sprintf("%s/fork-%d", w.Name(), r.Next()), Agents: []string{source.ID().Name}}
	return record(ctx, r, of, func(ctx context.Context, op *history.Op) error {
		made, err := source.Fork(ctx, op.Agent)
		op.Version, op.Revision = made.Number, uint64(made.Revision)
		return err
	})
}

// write calls send to modify an agent, and records the result.
func write(ctx context.Context, r *history.Recorder, op history.Op, send func(context.Context) (hawser.Version, error)) history.Op {
	begun := r.Begin(op)
	defer r.End(begun)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	v, err := send(ctx)
	begun.Outcome, begun.Error = outcome(err)
	begun.Code = hawser.CodeOf(err)
	begun.Version, begun.Revision, begun.Machine = v.Number, uint64(v.Revision), v.CreatedAt.UnixNano()
	if conflict, ok := errors.AsType[*hawser.ConflictError](err); ok && begun.Outcome == history.Failed {
		begun.Conflict, begun.Version = true, conflict.Head.Number
	}
	return *begun
}

// keepAll disables retention for the agents under prefix, so that no clock fault removes their
// versions.
func keepAll(ctx context.Context, conn *client.Client, prefix string) error {
	_, err := conn.SetRetention(ctx, prefix, hawser.Retention{})
	return err
}

// restore reads a version, or the head if number is 0, and records the result.
func restore(ctx context.Context, r *history.Recorder, id int, a *client.Agent, number uint64) history.Op {
	return read(ctx, r, history.Op{Client: id, Number: number}, a, client.AtVersion(number))
}

// read restores an agent with opts, and records the result.
func read(ctx context.Context, r *history.Recorder, of history.Op, a *client.Agent, opts ...client.RestoreOption) history.Op {
	of.Agent = a.ID().Name
	return readBy(ctx, r, of, func(ctx context.Context) (history.Op, []byte, error) {
		got, err := a.Restore(ctx, opts...)
		return history.Op{Version: got.Version.Number, Revision: uint64(got.Revision)}, got.State, err
	})
}

// readBy records the state, version and revision that get returns.
func readBy(ctx context.Context, r *history.Recorder, of history.Op, get func(context.Context) (history.Op, []byte, error)) history.Op {
	of.Kind = history.Restore
	op := r.Begin(of)
	defer r.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	got, state, err := get(ctx)
	op.Led = got.Led
	if errors.Is(err, hawser.ErrNotFound) || of.Number != 0 && errors.Is(err, hawser.ErrVersionGone) {
		op.Outcome = history.OK // not found is a valid result
		return *op
	}
	op.Code = hawser.CodeOf(err)
	if op.Outcome, op.Error = outcome(err); err == nil {
		op.Version, op.Revision, op.Value = got.Version, got.Revision, valueOf(of.Agent, state)
	}
	return *op
}

// outcome converts the error of a write to its outcome and error text.
func outcome(err error) (history.Outcome, string) {
	switch {
	case err == nil:
		return history.OK, ""
	case errors.Is(err, hawser.ErrOutcomeUnknown):
		return history.Unknown, err.Error()
	case errors.Is(err, hawser.ErrCorrupt):
		return history.Failed, history.Corrupt + err.Error()
	}
	return history.Failed, err.Error()
}

// Final returns a node's versions of all agents, at the revision at or later.
func Final(ctx context.Context, node *client.Client, at hawser.Revision, ops []history.Op) (map[string]check.Chain, error) {
	values := map[hawser.Hash]string{}
	for _, op := range ops {
		switch op.Kind { //nolint:exhaustive // other kinds of operations save no state
		case history.Save:
			values[sha256.Sum256(content(op.Agent, op.Value))] = op.Value
		case history.SaveAll:
			for _, agent := range op.Agents {
				values[sha256.Sum256(content(agent, op.Value))] = op.Value
			}
		}
	}
	chains := map[string]check.Chain{}
	for _, op := range ops {
		if op.Kind == history.Delete {
			chains[op.Agent] = nil // overwritten below if the agent was recreated
		}
	}
	agents, err := listInOrder(ctx, node, at)
	if err != nil {
		return nil, err
	}
	read := make([]check.Chain, len(agents))
	err = async.Each(len(agents), maxFinalReads, func(i int) (err error) {
		read[i], err = readChain(ctx, node, agents[i], at, values)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the versions of %d agents: %w", len(agents), err)
	}
	for i, a := range agents {
		chains[a.ID.Name] = read[i]
	}
	return chains, nil
}

// maxFinalReads is the number of agents that [Final] reads at once. One at a time, the hundreds of agents of
// a run would take longer than the run's deadline allows.
const maxFinalReads = 16

// listInOrder returns a node's agents at the revision at or later. It fails unless they are sorted by name.
func listInOrder(ctx context.Context, node *client.Client, at hawser.Revision) ([]hawser.Agent, error) {
	var agents []hawser.Agent
	last := ""
	for a, err := range node.Agents(ctx, "", client.MinRevision(at)) {
		if err != nil {
			return nil, err
		}
		if a.ID.Name <= last {
			return nil, fmt.Errorf("agent %s is listed after %s", a.ID.Name, last)
		}
		last = a.ID.Name
		agents = append(agents, a)
	}
	return agents, nil
}

// readChain returns the versions of a listed agent. values maps hashes to the values that clients saved.
//
// A save that was in flight at the end may commit after the revision at, and a client with several
// endpoints may send this read to another node than the listing. The read therefore waits for the
// listed version, and accepts later ones.
func readChain(ctx context.Context, node *client.Client, a hawser.Agent, at hawser.Revision, values map[hawser.Hash]string) (check.Chain, error) {
	if a.Version != nil {
		at = max(at, a.Version.Revision)
	}
	chain := make(check.Chain, a.Head)
	for v, err := range node.Agent(a.ID.Name).Versions(ctx, client.MinRevision(at)) {
		if err != nil {
			return nil, err
		}
		if v.Number == 0 || v.Number > a.Head && v.Revision <= at {
			return nil, fmt.Errorf("agent %s has %d versions, and one with the number %d", a.ID.Name, a.Head, v.Number)
		}
		made := check.Version{Value: values[v.SHA256], Revision: uint64(v.Revision), Epoch: v.Epoch, Txn: v.Txn, Parent: v.Parent}
		if made.Value == "" {
			made.Value = unknownContent(v.SHA256)
		}
		for uint64(len(chain)) < v.Number {
			chain = append(chain, check.Version{})
		}
		chain[v.Number-1] = made
	}
	return chain, nil
}

// unknownContent returns the placeholder value for a hash that matches no known save.
func unknownContent(hash hawser.Hash) string { return "content with the hash " + hash.String() }

// paceKey is the context key for the factor of [Slowed].
type paceKey struct{}

// Slowed returns a context in which clients pause factor times as long between their operations.
func Slowed(ctx context.Context, factor int) context.Context {
	return context.WithValue(ctx, paceKey{}, factor)
}

// pause sleeps for a random time below the duration most, multiplied by the factor that [Slowed]
// has stored in ctx.
func pause(ctx context.Context, rng *rand.Rand, most time.Duration) {
	if factor, ok := ctx.Value(paceKey{}).(int); ok {
		most *= time.Duration(factor)
	}
	async.Sleep(ctx, time.Duration(rng.Int64N(int64(most))))
}
