// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

// Package workload makes clients use a cluster, and records what they see.
package workload

import (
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

// Workload is a way to use a cluster. Its methods are safe for concurrent use.
type Workload interface {
	// Name is also what the names of its agents begin with.
	Name() string
	// Prepare makes what the clients need. There are no faults yet.
	Prepare(ctx context.Context, conn *client.Client) error
	// Run makes a client work until ctx ends. The connection is its own.
	Run(ctx context.Context, id int, conn *client.Client, rng *rand.Rand)
	// Check says what the history shows; ops and final are the workload's own.
	Check(ops []history.Op, final check.Final) []check.Verdict
}

// Reader is a workload with clients that only read, one for each node, of which it
// knows no other.
type Reader interface {
	Workload

	Read(ctx context.Context, id int, conn *client.Client, rng *rand.Rand)
}

// Together is a workload whose clients share what they know: none of them is a
// process of its own.
type Together interface {
	Workload

	Together()
}

// Finisher is a workload that also records what there is in the end, when all
// faults are healed and nothing writes any more.
type Finisher interface {
	Finish(ctx context.Context, conn *client.Client) error
}

// Site is what clients know of a cluster, whichever nodes they use.
type Site struct {
	// Resource is the socket of the resource that locks guard.
	Resource string `json:"resource,omitempty"`
	// Files are by which clients prove to be administrators; none are for a cluster that is open to all.
	Files client.Files `json:"files"`
	// AuthorityKey is the file with the key of the authority Files.CA, "" for none.
	AuthorityKey string `json:"authority_key,omitempty"`
	// Nodes are the addresses of all nodes.
	Nodes []string `json:"nodes,omitempty"`
	// Cluster is the id of theirs.
	Cluster string `json:"cluster,omitempty"`
	// Connect opens the connections of the client id; nil uses the machine's network.
	Connect func(ctx context.Context, id int, address string) (net.Conn, error) `json:"-"`
}

// All returns every workload.
func All(r *history.Recorder, site Site) []Workload {
	toResource := func(ctx context.Context) (net.Conn, error) { return site.connect(ctx, Harness, "unix", site.Resource) }
	return []Workload{
		&Register{recorder: r}, &Claims{recorder: r}, &Bank{recorder: r, site: site}, &Locks{recorder: r, resource: fencedresource.Dial(toResource)},
		&Leases{recorder: r}, &Messages{recorder: r}, &Effects{recorder: r}, &Cuts{recorder: r}, &Archives{recorder: r},
		&Semaphores{recorder: r}, &Pools{recorder: r}, &Identities{recorder: r, site: site},
	}
}

// callTime bounds one operation: what takes longer has an unknown outcome.
const callTime = 3 * time.Second

// save sends a state that stands for a value of its own, and records what came of
// it. Op.Value is what the value begins with.
func save(
	ctx context.Context, r *history.Recorder, op history.Op, send func(context.Context, []byte) (hawser.Version, error),
) history.Op {
	op.Kind, op.Value = history.Save, fmt.Sprintf("%sc%d-%d", op.Value, op.Client, r.Next())
	return write(ctx, r, op, func(ctx context.Context) (hawser.Version, error) { return send(ctx, content(op.Agent, op.Value)) })
}

// Save saves a new state of an agent, whatever it has, and records what came of it.
func Save(ctx context.Context, r *history.Recorder, id int, a *client.Agent) history.Op {
	return overwrite(ctx, r, history.Op{Client: id, Agent: a.ID().Name}, a)
}

// overwrite saves a new state without a condition, and records what came of it.
func overwrite(ctx context.Context, r *history.Recorder, op history.Op, by worker, opts ...client.SaveOption) history.Op {
	return save(ctx, r, op, func(ctx context.Context, state []byte) (hawser.Version, error) {
		return by.Save(ctx, state, append(opts, client.Overwrite())...)
	})
}

// create saves the first states of n agents of a workload, and has the cluster keep all their versions.
// It returns their names.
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

// record records an operation that do carries out within callTime. do fills in what it has seen,
// and its error gives the outcome.
func record(ctx context.Context, r *history.Recorder, of history.Op, do func(context.Context, *history.Op) error) history.Op {
	op := r.Begin(of)
	defer r.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	op.Outcome, op.Error = outcome(do(ctx, op))
	return *op
}

// fork makes a new agent of a workload from source, and records what came of it.
func fork(ctx context.Context, r *history.Recorder, w Workload, id int, source *client.Agent) history.Op {
	of := history.Op{Client: id, Kind: history.Fork, Agent: fmt.Sprintf("%s/fork-%d", w.Name(), r.Next()), Agents: []string{source.ID().Name}}
	return record(ctx, r, of, func(ctx context.Context, op *history.Op) error {
		made, err := source.Fork(ctx, op.Agent)
		op.Version, op.Revision = made.Number, uint64(made.Revision)
		return err
	})
}

// write sends what changes an agent, and records what came of it.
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

// keepAll has the cluster remove no version of the agents below a prefix, whatever
// becomes of its clock.
func keepAll(ctx context.Context, conn *client.Client, prefix string) error {
	_, err := conn.SetRetention(ctx, prefix, hawser.Retention{})
	return err
}

// restore reads a version, the head for 0, and records what was read.
func restore(ctx context.Context, r *history.Recorder, id int, a *client.Agent, number uint64) history.Op {
	return read(ctx, r, history.Op{Client: id, Number: number}, a, client.AtVersion(number))
}

// read reads what options say of an agent, and records what was read.
func read(ctx context.Context, r *history.Recorder, of history.Op, a *client.Agent, opts ...client.RestoreOption) history.Op {
	of.Agent = a.ID().Name
	return readBy(ctx, r, of, func(ctx context.Context) (history.Op, []byte, error) {
		got, err := a.Restore(ctx, opts...)
		return history.Op{Version: got.Version.Number, Revision: uint64(got.Revision)}, got.State, err
	})
}

// readBy records what get has read: the state, its version and the revision.
func readBy(ctx context.Context, r *history.Recorder, of history.Op, get func(context.Context) (history.Op, []byte, error)) history.Op {
	of.Kind = history.Restore
	op := r.Begin(of)
	defer r.End(op)
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	got, state, err := get(ctx)
	op.Led = got.Led
	if errors.Is(err, hawser.ErrNotFound) || of.Number != 0 && errors.Is(err, hawser.ErrVersionGone) {
		op.Outcome = history.OK // there is none
		return *op
	}
	op.Code = hawser.CodeOf(err)
	if op.Outcome, op.Error = outcome(err); err == nil {
		op.Version, op.Revision, op.Value = got.Version, got.Revision, valueOf(of.Agent, state)
	}
	return *op
}

// outcome is what an error says of what became of a write.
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

// Final returns what a node has of all agents, at a revision or later.
func Final(ctx context.Context, node *client.Client, at hawser.Revision, ops []history.Op) (map[string]check.Chain, error) {
	values := map[hawser.Hash]string{}
	for _, op := range ops {
		switch op.Kind { //nolint:exhaustive // the others save nothing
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
			chains[op.Agent] = nil // unless it is there again
		}
	}
	last := ""
	for a, err := range node.Agents(ctx, "", client.MinRevision(at)) {
		if err != nil {
			return nil, err
		}
		if a.ID.Name <= last {
			return nil, fmt.Errorf("agent %s is listed after %s", a.ID.Name, last)
		}
		last = a.ID.Name
		chain := make(check.Chain, a.Head)
		for v, err := range node.Agent(a.ID.Name).Versions(ctx, client.MinRevision(at)) {
			if err != nil {
				return nil, err
			}
			made := check.Version{Value: values[v.SHA256], Revision: uint64(v.Revision), Epoch: v.Epoch, Txn: v.Txn}
			if made.Value == "" {
				made.Value = unknownContent(v.SHA256)
			}
			if v.Number == 0 || v.Number > uint64(len(chain)) {
				return nil, fmt.Errorf("agent %s has %d versions, and one with the number %d", a.ID.Name, len(chain), v.Number)
			}
			made.Parent = v.Parent
			chain[v.Number-1] = made
		}
		chains[a.ID.Name] = chain
	}
	return chains, nil
}

// unknownContent stands for a state with a hash that nobody has saved, as far as is known.
func unknownContent(hash hawser.Hash) string { return "content with the hash " + hash.String() }

// paceKey is where a context has the factor of [Slowed].
type paceKey struct{}

// Slowed returns a context in which clients pause factor times as long between their operations.
func Slowed(ctx context.Context, factor int) context.Context {
	return context.WithValue(ctx, paceKey{}, factor)
}

// pause waits for up to so long.
func pause(ctx context.Context, rng *rand.Rand, most time.Duration) {
	if factor, ok := ctx.Value(paceKey{}).(int); ok {
		most *= time.Duration(factor)
	}
	async.Sleep(ctx, time.Duration(rng.Int64N(int64(most))))
}
