// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package lease

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/claim"
)

// Followed holds the number of the newest version of an agent that a standby instance of that agent
// has seen.
type Followed struct {
	Lease   hawser.LeaseID
	Agent   hawser.AgentID
	Version uint64
}

// Renewal is a request to renew leases.
type Renewal struct {
	Leases   []hawser.LeaseID
	Followed []Followed
	// IsOwn reports whether the caller may renew the leases that an identity has opened. All other
	// leases count as not open. It must return quickly.
	IsOwn func(owner string) bool
}

// Renewed is the result of [Manager.Renew].
type Renewed struct {
	// Expired lists the leases that cannot be renewed.
	Expired []hawser.LeaseID
	// Ended lists the claims and locks that another caller has revoked, and whose holder has not
	// acknowledged that yet. All other claims and locks remain valid.
	Ended []claim.EndedHold
}

// Renew extends the deadlines of leases. It returns once it has confirmed that every lease not
// listed in Renewed.Expired was still open after the call began. If no lease is open, and the leader
// is proposing to end one of them, Renew waits for the outcome.
//
// Renew fails with hawser.ErrNotLeader if the node does not lead, and with hawser.ErrUnavailable if
// no majority answered. If ctx is done, it returns the cause of ctx.
func (m *Manager) Renew(ctx context.Context, r Renewal) (Renewed, error) {
	t, err := m.receive(r)
	if err != nil {
		return Renewed{}, err
	}
	select {
	case <-t.loaded:
	case <-ctx.Done():
		return Renewed{}, context.Cause(ctx)
	}
	if err := m.cfg.Round(ctx); err != nil {
		return Renewed{}, err
	}
	return m.confirm(ctx, t, r)
}

var errNotLeader error = &hawser.Error{Code: hawser.CodeNotLeader, Op: "keep alive"}

// receive extends the deadlines of the leases, and records the newest version of each agent that a
// standby instance has seen.
func (m *Manager) receive(r Renewal) (*table, error) {
	term := m.cfg.ReadyTerm()
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.table
	if t == nil || t.term != term {
		return nil, errNotLeader
	}
	now := m.now()
	for _, id := range r.Leases {
		if l := t.find(id, r.IsOwn); l != nil {
			l.renew(now)
		}
	}
	for _, f := range r.Followed {
		if t.find(f.Lease, r.IsOwn) != nil {
			t.hints.set(f.Lease, f.Agent, f.Version)
		}
	}
	return t, nil
}

// confirm determines which leases are open. Call it after the read index round has confirmed the
// leadership.
func (m *Manager) confirm(ctx context.Context, t *table, renewal Renewal) (Renewed, error) {
	for {
		r, outcome, err := m.status(t, renewal)
		if err != nil || outcome == nil {
			return r, err
		}
		select {
		case <-outcome:
		case <-ctx.Done():
			return Renewed{}, context.Cause(ctx)
		}
	}
}

// status returns the status of the leases. If none is open, and the leader is proposing to end one of
// them, status instead returns a channel to wait on before retrying. Open leases never wait for that
// proposal, because they could expire meanwhile.
func (m *Manager) status(t *table, renewal Renewal) (r Renewed, outcome <-chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table != t {
		return Renewed{}, nil, errNotLeader
	}
	var ending *lease
	for _, id := range renewal.Leases {
		l := t.find(id, renewal.IsOwn)
		switch {
		case l == nil || l.state == remaining:
			r.Expired = append(r.Expired, id)
		case l.state == closing:
			r.Expired, ending = append(r.Expired, id), l
		default:
			for _, e := range l.ended {
				r.Ended = append(r.Ended, claim.EndedHold{Resource: e.resource, Lease: id, Token: e.token, Reason: e.reason})
			}
		}
	}
	if ending == nil || len(r.Expired) < len(renewal.Leases) {
		return r, nil, nil
	}
	if ending.outcome == nil {
		ending.outcome = make(chan struct{})
	}
	return Renewed{}, ending.outcome, nil
}

// Len returns the number of leases, or 0 unless the node leads.
func (m *Manager) Len() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table == nil {
		return 0
	}
	return len(m.table.leases)
}
