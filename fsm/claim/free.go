// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"fmt"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// maxClaimed limits the agents in one [ClaimFree], because each emits an event.
const maxClaimed = 256

// ClaimFree claims each listed agent that is free, under one lease. An agent is free if it has a
// version, no owner and no waiter. The command skips agents that are not free, and skips all
// remaining agents once the lease reaches its limit. An agent that the lease already holds yields
// the same grant again. Result.Claims lists the requested agents that the lease holds afterwards.
type ClaimFree struct { //nolint:revive // the compatibility recordings of releases use this name
	Lease      hawser.LeaseID
	Namespace  string
	Names      []string
	Generation uint64
}

// Fields implements [table.Record].
func (q *ClaimFree) Fields(f *table.Fields) {
	f.Raw(q.Lease[:])
	f.String(&q.Namespace)
	for i := range table.Items(f, 1, &q.Names) {
		f.String(&q.Names[i])
	}
	f.Uint(&q.Generation)
}

// Traits implements fsm.Treated.
func (q *ClaimFree) Traits() table.Traits { return table.Traits{Lease: &q.Lease} }

func (q *ClaimFree) check() error {
	if len(q.Names) > maxClaimed {
		return table.Invalid("claim free", fmt.Sprintf("%d agents, the limit is %d", len(q.Names), maxClaimed))
	}
	for _, name := range q.Names {
		if !table.ValidAgent(hawser.AgentID{Namespace: q.Namespace, Name: name}) {
			return table.Invalid("claim free", "invalid agent name")
		}
	}
	return nil
}

// Apply claims the free agents. It checks, in this order: fields, generation, lease.
func (q *ClaimFree) Apply(tx *table.Tx) (table.Result, error) {
	c := Claims{tx}
	if err := q.check(); err != nil {
		return c.Refuse(err)
	}
	if g := q.Generation; g != 0 && g != c.State.Generation {
		return c.Refuse(table.OtherGeneration("claim free", q.Namespace, g, c.State.Generation))
	}
	l, err := c.lease(q.Lease)
	if err != nil {
		return table.Result{}, err
	}
	if !l.IsOpen() {
		return c.Refuse(leaseExpired("claim free", q.Lease))
	}
	var claims []table.Claimed
	for _, name := range q.Names {
		id := hawser.AgentID{Namespace: q.Namespace, Name: name}
		grant, err := c.claimFree(id, l)
		if err != nil {
			return table.Result{}, err
		}
		if grant != nil {
			claims = append(claims, table.Claimed{Agent: id, Grant: *grant})
		}
	}
	res := c.Result()
	res.Claims = claims
	return res, nil
}

// claimFree claims an agent if it is free. It returns the lease's grant, or nil if the lease does
// not hold the agent.
func (c Claims) claimFree(id hawser.AgentID, l *lease) (*table.Grant, error) {
	a, err := c.Agent(id)
	if err != nil {
		return nil, err
	}
	r := &resource{}
	if a.Busy || a.Live != 0 {
		if r, err = c.resource(Of(id)); err != nil {
			return nil, err
		}
	}
	live := r.Live()
	switch {
	case live != nil && live.Lease == l.id:
	case a.Live == 0 || a.Busy || l.Held >= maxHolds:
		return nil, nil //nolint:nilnil // nil means not held, as documented
	default:
		c.Revise()
		r.Capacity = 1
		if err := c.grant(r, l); err != nil {
			return nil, err
		}
		if err := c.finishChange(r); err != nil {
			return nil, err
		}
	}
	res, err := c.grantResult(r, l, nil)
	return res.Grant, err
}

// Free lists the first limit agents under prefix that are free, as defined by [ClaimFree], and
// counts all agents under prefix that have a version. It reads each of their records.
func (c Claims) Free(namespace, prefix string, limit int) (free []string, agents int, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return nil, 0, err
	}
	if namespace == "" {
		return nil, 0, table.Invalid("free", "no namespace specified")
	}
	key := func(name string) []byte {
		return table.AgentKey(nil, table.PrefixAgent, hawser.AgentID{Namespace: namespace, Name: name})
	}
	err = s.Each("", key, func(lower, upper []byte) error {
		return c.Scan(lower, upper, func(key, value []byte) (bool, error) {
			id, ok := table.SplitAgentKey(key)
			rec, err := table.Parse[table.AgentRecord](value)
			if !ok || err != nil {
				return false, table.DamagedKey("agent", id, 0)
			}
			if agents++; !rec.Busy && len(free) < limit {
				free = append(free, id.Name)
			}
			return true, nil
		})
	})
	return free, agents, err
}

// ClaimsOf lists up to limit agents under prefix that a lease holds. The result held is a count
// that includes two more groups: agents that the lease waits for, and revoked claims that the lease
// has not acknowledged. The listing skips the first skip agents among all that this count includes.
func (c Claims) ClaimsOf(lease hawser.LeaseID, namespace, prefix string, skip, limit int) (claims []table.Claimed, held int, err error) {
	s, err := table.Select(namespace, prefix)
	if err != nil {
		return nil, 0, err
	}
	key := func(name string) []byte {
		return heldKey(lease, Of(hawser.AgentID{Namespace: namespace, Name: name}))
	}
	err = s.Each("", key, func(lower, upper []byte) error {
		return c.Scan(lower, upper, func(key, _ []byte) (bool, error) {
			name, ok := SplitHeldKey(key)
			if !ok {
				return false, table.Damaged("hold of lease "+lease.String(), table.ErrMalformed)
			}
			held++
			if held <= skip || len(claims) >= limit {
				return true, nil
			}
			hold, err := c.Hold(name, lease)
			if hold.State == HoldGranted {
				grant := table.Grant{Granted: true, Token: hold.Token, Head: hold.Head, Seen: hold.Seen, BaseEpoch: hold.BaseEpoch}
				claims = append(claims, table.Claimed{Agent: name.Name, Grant: grant})
			}
			return true, err
		})
	})
	return claims, held, err
}
