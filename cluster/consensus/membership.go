// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package consensus

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	hawser "github.com/hawserdb/hawser"
)

// changeTimeout limits the duration of a configuration change.
const changeTimeout = 10 * time.Second

// Bootstrap writes the initial configuration to this replica's log. Exactly one replica calls it,
// once, with all initial voters including itself. The error matches hawser.ErrRefused if this
// replica already has state.
func (r *Replica) Bootstrap(voters []string) error {
	var conf raft.Configuration
	for _, id := range voters {
		conf.Servers = append(conf.Servers, raft.Server{Suffrage: raft.Voter, ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	if !slices.Contains(voters, r.cfg.ID) {
		return r.refuse("bootstrap", r.cfg.ID, "the initial members do not include this node")
	}
	ctx, cancel := context.WithTimeout(context.Background(), changeTimeout)
	defer cancel()
	err := await(ctx, r.closing, func() raft.Future { return r.raft.Load().BootstrapCluster(conf) })
	if errors.Is(err, raft.ErrCantBootstrap) {
		return r.refuse("bootstrap", r.cfg.ID, "this node already has raft state")
	}
	if err == nil {
		// No other node can campaign yet, so skip raft's wait for a leader. If this fails, raft
		// campaigns after its timeout.
		_ = r.Campaign(ctx, r.ElectionState().Term)
	}
	return r.changeError("bootstrap", r.cfg.ID, err)
}

// AddStandby adds a non-voting member. It returns nil if id is already a member. Errors match
// hawser.ErrNotLeader, ErrUnavailable (nothing was changed) or ErrOutcomeUnknown.
func (r *Replica) AddStandby(ctx context.Context, id string) error {
	if _, ok := r.member(id); ok {
		return nil
	}
	return r.change(ctx, "add standby", id, func(i *raft.Raft, wait time.Duration) raft.Future {
		return i.AddNonvoter(raft.ServerID(id), raft.ServerAddress(id), 0, wait)
	})
}

// Promote makes a standby a voter. If prevIndex is not 0, it must equal the index of the latest
// configuration. In addition to the errors of AddStandby, Promote returns hawser.ErrNotFound if id
// is not a member, and ErrRefused.
func (r *Replica) Promote(ctx context.Context, id string, prevIndex uint64) error {
	s, ok := r.member(id)
	switch {
	case !r.isLeading():
		return &hawser.Error{Code: hawser.CodeNotLeader, Op: "promote", Key: id}
	case !ok:
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "promote", Key: id, Msg: "not a member"}
	}
	if s.Voter {
		return nil
	}
	return r.change(ctx, "promote", id, func(i *raft.Raft, wait time.Duration) raft.Future {
		return i.AddVoter(raft.ServerID(id), raft.ServerAddress(id), prevIndex, wait)
	})
}

// Remove removes a member. prevIndex and errors are as for Promote. A leader
// does not remove itself: transfer leadership first.
func (r *Replica) Remove(ctx context.Context, id string, prevIndex uint64) error {
	s, ok := r.member(id)
	switch {
	case !r.isLeading(): // only the leader knows the newest members
		return &hawser.Error{Code: hawser.CodeNotLeader, Op: "remove", Key: id}
	case !ok:
		return &hawser.Error{Code: hawser.CodeNotFound, Op: "remove", Key: id, Msg: "not a member"}
	case id == r.cfg.ID:
		return r.refuse("remove", id, "the node is the leader: transfer leadership, then remove the node through the new leader")
	case s.Voter && len(r.Configuration().Voters()) == 1:
		return r.refuse("remove", id, "the node is the last voter")
	}
	return r.change(ctx, "remove", id, func(i *raft.Raft, wait time.Duration) raft.Future {
		return i.RemoveServer(raft.ServerID(id), prevIndex, wait)
	})
}

// Demote makes a voter a standby. prevIndex and errors are as for Remove.
func (r *Replica) Demote(ctx context.Context, id string, prevIndex uint64) error {
	s, ok := r.member(id)
	if !ok || !s.Voter || !r.isLeading() || id == r.cfg.ID {
		return r.refuse("demote", id, "the node must be a voter other than the leader")
	}
	return r.change(ctx, "demote", id, func(i *raft.Raft, wait time.Duration) raft.Future {
		return i.DemoteVoter(raft.ServerID(id), prevIndex, wait)
	})
}

func (r *Replica) member(id string) (Server, bool) {
	servers := r.Configuration().Servers
	i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
	if i < 0 {
		return Server{}, false
	}
	return servers[i], true
}

// change runs one configuration change and waits up to changeTimeout for it.
func (r *Replica) change(ctx context.Context, op, id string, do func(*raft.Raft, time.Duration) raft.Future) error {
	if !r.isLeading() {
		return &hawser.Error{Code: hawser.CodeNotLeader, Op: op, Key: id}
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	deadline, _ := ctx.Deadline()
	wait := max(time.Until(deadline)/2, time.Millisecond) // raft's enqueue timeout
	instance := r.raft.Load()
	return r.changeError(op, id, await(ctx, r.closing, func() raft.Future { return do(instance, wait) }))
}

// changeError converts an error from raft to a *hawser.Error.
func (r *Replica) changeError(op, id string, err error) error {
	code := hawser.CodeRefused
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		code = hawser.CodeNotLeader
	case errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrNotVoter):
		code = hawser.CodeUnavailable
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown), errors.Is(err, errClosing),
		errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		code = hawser.CodeOutcomeUnknown
	}
	return &hawser.Error{Code: code, Op: op, Key: id, Err: err}
}

func (r *Replica) refuse(op, id, why string) error {
	return &hawser.Error{Code: hawser.CodeRefused, Op: op, Key: id, Msg: why}
}

// Configuration lists the members of the cluster.
type Configuration struct {
	// Index is the log index of the configuration, or 0 if there is none yet.
	Index   uint64
	Servers []Server
}

// Server is a member of the cluster.
type Server struct {
	ID string
	// Voter is false for a standby.
	Voter bool
}

// Voters returns the IDs of the voting members, in configuration order.
func (c Configuration) Voters() []string {
	var ids []string
	for _, s := range c.Servers {
		if s.Voter {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// configEntry is a configuration and its log index.
type configEntry struct {
	index uint64
	conf  raft.Configuration
}

func (m configEntry) export() Configuration {
	c := Configuration{Index: m.index}
	for _, s := range m.conf.Servers {
		c.Servers = append(c.Servers, Server{ID: string(s.ID), Voter: s.Suffrage == raft.Voter})
	}
	return c
}

// configHistory holds the state machine's configuration followed by the later ones in the log,
// oldest first. A conditional membership change needs the index of the latest configuration, which
// raft does not expose.
type configHistory []configEntry

// add appends l if it is a configuration entry.
func (c *configHistory) add(l *raft.Log) {
	if l.Type != raft.LogConfiguration {
		return
	}
	conf, err := decodeConfiguration(l.Data)
	if err != nil {
		return // ignore the entry: raft cannot decode it either, and reports the error
	}
	*c = append(*c, configEntry{l.Index, conf})
}

// truncate drops the configurations at and after index.
func (c *configHistory) truncate(index uint64) {
	*c = slices.DeleteFunc(*c, func(m configEntry) bool { return m.index >= index })
}

// committed drops the configurations that precede the one at index.
func (c *configHistory) committed(index uint64) {
	i := slices.IndexFunc(*c, func(m configEntry) bool { return m.index == index })
	if i > 0 {
		*c = slices.Delete(*c, 0, i)
	}
}

func (c configHistory) latest() configEntry {
	if len(c) == 0 {
		return configEntry{}
	}
	return c[len(c)-1]
}

// decodeConfiguration is like raft.DecodeConfiguration, but returns an error instead of panicking.
func decodeConfiguration(data []byte) (conf raft.Configuration, err error) {
	defer func() {
		if p := recover(); p != nil {
			conf, err = raft.Configuration{}, fmt.Errorf("decode configuration of %d bytes: %v", len(data), p)
		}
	}()
	if len(data) == 0 {
		return raft.Configuration{}, nil
	}
	return raft.DecodeConfiguration(data), nil
}
