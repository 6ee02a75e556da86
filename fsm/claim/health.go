// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxHealthChanges limits the changes in one [SetHealth].
const maxHealthChanges = 400

// SetHealth records the health of agents' owners, as evaluated by the leader. Nothing else in the
// machine depends on it.
type SetHealth struct {
	// Term is the term of the evaluating leader. The command is rejected once a newer leader has
	// started, because that leader evaluates health again.
	Term    uint64
	Changes []HealthChange
}

// HealthChange sets the health of one owner. It changes nothing if the claim has ended,
// or the state is the same.
type HealthChange struct {
	Agent hawser.AgentID
	// Token is the claim's fencing token.
	Token  uint64
	State  hawser.HealthState
	Reason string
}

// Fields implements [table.Record].
func (s *SetHealth) Fields(f *table.Fields) {
	f.Uint(&s.Term)
	for i := range table.Items(f, minHealthChange, &s.Changes) {
		h := &s.Changes[i]
		f.Agent(&h.Agent)
		f.Uint(&h.Token)
		f.Byte((*byte)(&h.State))
		f.String(&h.Reason)
	}
}

// minHealthChange is the minimum encoded size of a [HealthChange], in bytes.
const minHealthChange = 5

// Apply records the changes. It checks the fields first, then the term.
func (s *SetHealth) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if len(s.Changes) > maxHealthChanges {
		return c.Refuse(table.Invalid("set health", fmt.Sprintf("%d changes, the limit is %d", len(s.Changes), maxHealthChanges)))
	}
	for i := range s.Changes {
		if h := &s.Changes[i]; !table.ValidAgent(h.Agent) || h.State > hawser.HealthHealthy || len(h.Reason) > MaxReason {
			return c.Refuse(table.Invalid("set health", "invalid agent name, health state or reason"))
		}
	}
	if s.Term != c.State.LeaderTerm {
		return c.Refuse(otherTerm("set health", fmt.Sprintf("%d agents", len(s.Changes)), s.Term, c.State.LeaderTerm))
	}
	changed := false
	for i := range s.Changes {
		set, err := c.setHealth(&s.Changes[i])
		if err != nil {
			return table.Result{}, err
		}
		changed = changed || set
	}
	if changed {
		c.Revise()
	}
	return c.Result(), nil
}

// setHealth applies one change, and reports whether the health changed.
func (c Claims) setHealth(h *HealthChange) (bool, error) {
	r, err := c.resource(Of(h.Agent))
	if err != nil {
		return false, err
	}
	live := r.Live()
	if live == nil || c.Token(live.Number) != h.Token || r.health == h.State {
		return false, nil
	}
	r.health, r.Changed = h.State, true
	c.Emit(hawser.Event{
		Kind: hawser.EventHealthChanged, Name: h.Agent, Number: uint64(h.State), Token: h.Token,
		Instance: live.Instance, Lease: live.Lease, Reason: h.Reason,
	})
	return true, nil
}
