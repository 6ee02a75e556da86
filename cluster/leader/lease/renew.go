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

// Renewed is the result of [Manager.Renew].
type Renewed struct {
	// Expired lists the leases that are not open.
	Expired []hawser.LeaseID
	// Ended lists the claims and locks that another caller has revoked, and whose holder has not
	// acknowledged that yet. All other claims and locks remain valid.
	Ended []claim.EndedHold
}

// Renew extends the deadlines of leases. It returns once it has confirmed that every lease not
// listed in Renewed.Expired was still open after the call began. If the leader is proposing to end
// one of the leases, Renew waits for the outcome.
//
// Renew fails with hawser.ErrNotLeader if the node does not lead, and with hawser.ErrUnavailable if
// no majority answered. If ctx is done, it returns the cause of ctx.
func (m *Manager) Renew(ctx context.Context, leases []hawser.LeaseID, followed []Followed) (Renewed, error) {
	t, err := m.receive(leases, followed)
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
	return m.confirm(ctx, t, leases)
}

var errNotLeader error = &hawser.Error{Code: hawser.CodeNotLeader, Op: "keep alive"}

// receive extends the deadlines of the leases, and records the newest version of each agent that a
// standby instance has seen.
func (m *Manager) receive(leases []hawser.LeaseID, followed []Followed) (*table, error) {
	term := m.cfg.ReadyTerm()
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.table
	if t == nil || t.term != term {
		return nil, errNotLeader
	}
	now := m.now()
	for _, id := range leases {
		t.renew(id, now)
	}
	for _, f := range followed {
		if t.leases[f.Lease] != nil {
			t.hints.set(f.Lease, f.Agent, f.Version)
		}
	}
	return t, nil
}

// confirm determines which leases are open. Call it after the read index round has confirmed the
// leadership.
func (m *Manager) confirm(ctx context.Context, t *table, leases []hawser.LeaseID) (Renewed, error) {
	for {
		r, outcome, err := m.status(t, leases)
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

// status returns the status of the leases. If the leader is proposing to end one of the leases,
// status instead returns a channel to wait on before retrying.
func (m *Manager) status(t *table, leases []hawser.LeaseID) (r Renewed, outcome <-chan struct{}, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.table != t {
		return Renewed{}, nil, errNotLeader
	}
	for _, id := range leases {
		l := t.leases[id]
		switch {
		case l == nil || l.state == remaining:
			r.Expired = append(r.Expired, id)
		case l.state == closing:
			if l.outcome == nil {
				l.outcome = make(chan struct{})
			}
			return Renewed{}, l.outcome, nil
		default:
			for _, e := range l.ended {
				r.Ended = append(r.Ended, claim.EndedHold{Resource: e.resource, Lease: id, Token: e.token, Reason: e.reason})
			}
		}
	}
	return r, nil, nil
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
