// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package cluster

import (
	"context"
	"sync"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/cluster/audit"
	"github.com/hawserdb/hawser/cluster/consensus"
	"github.com/hawserdb/hawser/cluster/membership"
	"github.com/hawserdb/hawser/cluster/propose"
	"github.com/hawserdb/hawser/internal/halt"
)

// replica wraps the node's Raft instance, which may be stopped and restarted. A restart happens
// when the node promises to take part in a different bootstrap, and when it installs a checkpoint.
// replica adapts package consensus to the interfaces of packages membership and propose.
type replica struct {
	open func() (*consensus.Replica, error)
	// halt is called if Raft cannot be restarted.
	halt halt.Func
	// proposer is paused during a leadership transfer.
	proposer *propose.Proposer
	// probeVoters is [Node.probeVoters].
	probeVoters func(context.Context) (working, stalled []string)
	// history records the changes of the configuration.
	history *audit.MemberRecorder
	// electionChanged has capacity 1, and signals that the term, the leader or the role may have changed.
	electionChanged chan struct{}

	// startMu is held while Raft is being started. It is taken before mu.
	startMu sync.Mutex
	mu      sync.RWMutex
	// raft is nil while Raft is stopped. During that time, HasState returns hadState, the value
	// saved when Raft stopped.
	raft     *consensus.Replica
	hadState bool
	// shutDown is true once Raft must not be restarted.
	shutDown bool
}

var (
	_ membership.Raft    = (*replica)(nil)
	_ membership.Replica = (*replica)(nil)
	_ propose.Raft       = (*replica)(nil)
)

var errQuiesced = &hawser.Error{Code: hawser.CodeUnavailable, Msg: "raft is stopped while this node switches to another bootstrap attempt"}

// current returns the Raft instance, or nil while Raft is stopped.
func (r *replica) current() *consensus.Replica {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.raft
}

// fromRaft calls f on the Raft instance. It returns the zero value while Raft is stopped.
func fromRaft[T any](r *replica, f func(*consensus.Replica) T) (v T) {
	if raft := r.current(); raft != nil {
		v = f(raft)
	}
	return v
}

func (r *replica) IsLeader() bool      { return fromRaft(r, (*consensus.Replica).IsLeader) }
func (r *replica) Leader() string      { return fromRaft(r, (*consensus.Replica).Leader) }
func (r *replica) Term() uint64        { return fromRaft(r, (*consensus.Replica).Term) }
func (r *replica) CommitIndex() uint64 { return fromRaft(r, (*consensus.Replica).CommitIndex) }
func (r *replica) LastIndex() uint64   { return fromRaft(r, (*consensus.Replica).LastIndex) }

// announce makes the followers apply a committed entry without delay.
func (r *replica) announce(index, term uint64) {
	if raft := r.current(); raft != nil {
		raft.Announce(index, term)
	}
}

// retainLog keeps the log entries starting at index for a member that is fetching a checkpoint.
func (r *replica) retainLog(member string, index uint64) {
	if raft := r.current(); raft != nil {
		raft.Hold(member, index)
	}
}

// lastEntry returns the term and index of the last log entry, which elections compare. It returns
// zeros while Raft is stopped.
func (r *replica) lastEntry() (term, index uint64) {
	if raft := r.current(); raft != nil {
		return raft.LastEntry()
	}
	return 0, 0
}

// campaign makes this node start an election against the leader of term.
func (r *replica) campaign(ctx context.Context, term uint64) error {
	raft := r.current()
	if raft == nil {
		return errQuiesced
	}
	return raft.Campaign(ctx, term)
}

// logRange returns the first and last index of the log, or zeros while Raft is stopped.
func (r *replica) logRange() (first, last uint64) {
	if raft := r.current(); raft != nil {
		return raft.LogRange()
	}
	return 0, 0
}

// Configuration returns the latest configuration.
func (r *replica) Configuration() membership.Configuration {
	c := fromRaft(r, (*consensus.Replica).Configuration)
	out := membership.Configuration{Index: c.Index, Servers: make([]membership.Server, len(c.Servers))}
	for i, s := range c.Servers {
		out.Servers[i] = membership.Server(s)
	}
	return out
}

// voters returns the IDs of the voters in the latest configuration.
func (r *replica) voters() []string { return fromRaft(r, (*consensus.Replica).Voters) }

// Propose submits one entry to Raft.
func (r *replica) Propose(data []byte) error {
	return r.withRaft(func(raft *consensus.Replica) error { return raft.Propose(data) })
}

func (r *replica) withRaft(f func(*consensus.Replica) error) error {
	raft := r.current()
	if raft == nil {
		return errQuiesced
	}
	return f(raft)
}

// change runs a change of the configuration, and records it in the cluster's history.
func (r *replica) change(ctx context.Context, f func(*consensus.Replica) error) error {
	if !r.IsLeader() {
		return &hawser.Error{Code: hawser.CodeNotLeader, Op: "change of members"}
	}
	return r.history.Change(ctx, func() error { return r.withRaft(f) })
}

// AddStandby implements membership.Raft.
func (r *replica) AddStandby(ctx context.Context, id string) error {
	return r.change(ctx, func(raft *consensus.Replica) error { return raft.AddStandby(ctx, id) })
}

// Promote implements membership.Raft.
func (r *replica) Promote(ctx context.Context, id string, prevIndex uint64) error {
	return r.change(ctx, func(raft *consensus.Replica) error { return raft.Promote(ctx, id, prevIndex) })
}

// Remove implements membership.Raft.
func (r *replica) Remove(ctx context.Context, id string, prevIndex uint64) error {
	return r.change(ctx, func(raft *consensus.Replica) error { return raft.Remove(ctx, id, prevIndex) })
}

// Demote implements membership.Raft.
func (r *replica) Demote(ctx context.Context, id string, prevIndex uint64) error {
	return r.change(ctx, func(raft *consensus.Replica) error { return raft.Demote(ctx, id, prevIndex) })
}

// awaitApplied waits until this leader has applied all entries of earlier terms.
func (r *replica) awaitApplied(ctx context.Context) error {
	return r.withRaft(func(raft *consensus.Replica) error { return raft.AwaitApplied(ctx) })
}

// Transfer implements membership.Raft. Once a voter can take over, Transfer pauses the proposer:
// new commands are redirected, and commands in flight finish first. The transfer therefore leaves
// no command with an unknown outcome.
func (r *replica) Transfer(ctx context.Context, id string) error {
	return r.withRaft(func(raft *consensus.Replica) error {
		_, stalled := r.probeVoters(ctx)
		to, err := raft.Successor(ctx, id, stalled)
		if err != nil {
			return err
		}
		defer r.proposer.Resume()
		if err := r.proposer.Pause(ctx); err != nil {
			return err
		}
		return raft.Transfer(ctx, to)
	})
}

// HasState implements membership.Replica.
func (r *replica) HasState() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.raft == nil {
		return r.hadState
	}
	return r.raft.HasState()
}

// Bootstrap implements membership.Replica.
func (r *replica) Bootstrap(voters []string) error {
	return r.withRaft(func(raft *consensus.Replica) error { return raft.Bootstrap(voters) })
}

// start opens Raft, unless shutdown was called.
func (r *replica) start() error {
	r.startMu.Lock()
	defer r.startMu.Unlock()
	r.mu.RLock()
	ended := r.shutDown
	r.mu.RUnlock()
	if ended {
		return nil
	}
	raft, err := r.open()
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.raft = raft
	return nil
}

// shutdown stops Raft permanently, even if a caller of Quiesce is about to resume it.
func (r *replica) shutdown(ctx context.Context) error {
	r.startMu.Lock()
	r.mu.Lock()
	r.shutDown = true
	r.mu.Unlock()
	r.startMu.Unlock()
	return r.close(ctx)
}

// close stops Raft and saves the result that HasState returns while Raft is stopped.
func (r *replica) close(ctx context.Context) error {
	r.mu.Lock()
	raft := r.raft
	r.raft = nil
	r.mu.Unlock()
	if raft == nil {
		return nil
	}
	err := raft.Close(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.hadState = raft.HasState()
	return err
}

// Quiesce implements membership.Replica.
func (r *replica) Quiesce(ctx context.Context) (resume func(), err error) {
	if err := r.close(ctx); err != nil {
		return nil, err
	}
	return func() {
		if err := r.start(); err != nil {
			r.halt(err)
		}
	}, nil
}

func (n *Node) openRaft() (*consensus.Replica, error) {
	cfg := n.raftConfig()
	cfg.Streams = consensus.StreamsOf(checkedDialer{n.port.Raft(), n.discovery})
	return consensus.Open(cfg)
}

func (n *Node) raftConfig() consensus.Config {
	return consensus.Config{
		ID: n.id, Dir: n.dir.Path(), FS: n.dir.FS(), LogStore: n.cfg.LogStore, Machine: timedMachine{n.machine, n.writes, n.cfg.Tuning.OnApply}, Keys: n.keys,
		Logger: n.componentLog("raft"), Halt: n.halt, Timeouts: n.cfg.Tuning.Raft, Retention: n.retention(),
		OnApplied:       n.onApplied,
		OnAppend:        n.writes.appended,
		OnSwapped:       n.onStateReplaced,
		OnLeadership:    func(l consensus.Leadership) { n.proposer.OnLeadership(propose.Leadership(l)) },
		OnConfiguration: n.onConfiguration,
		OnOffer:         n.catchUp.OnOffer,
		SpareBytes:      n.spareBytes,
		CheckHealthy:    n.checkStateHealthy,
		CheckReplayed:   n.checkHold,
		OnElectionChange: func() {
			select {
			case n.replica.electionChanged <- struct{}{}:
			default:
			}
		},
	}
}
