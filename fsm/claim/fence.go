// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package claim

import (
	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/table"
)

// Authority authorizes a write to an agent that is or was claimed.
type Authority struct {
	// Fence is the fencing token of the writer's claim, or 0 if the writer has no claim.
	Fence uint64
	// Force, used instead of Fence, ends any existing claim.
	Force bool
	// IfUnowned, used instead of Fence, allows the write if no lease holds the agent or waits for it.
	IfUnowned bool
}

// Authorise checks a write, and returns the epoch under which it is made (0 for none) or a refusal.
// Once claimed, an agent accepts no write without a fence until it is unclaimed. A fence is valid
// while its claim is live and its lease is open.
func (c Claims) Authorise(op string, a *table.Agent, by Authority) (epoch uint64, refusal, err error) {
	if by.IfUnowned {
		if a.Busy {
			refusal = &hawser.Error{Code: hawser.CodeBusy, Op: op, Key: a.ID.String(), Msg: "the agent has an owner; wait for its claim to end, or claim the agent"}
		}
		return 0, refusal, nil
	}
	if by.Fence == 0 && (by.Force || !a.Fenced) {
		return 0, nil, nil
	}
	r := &resource{}
	if a.Busy {
		if r, err = c.resource(Of(a.ID)); err != nil {
			return 0, nil, err
		}
	}
	live := r.Live()
	if by.Fence == 0 {
		return 0, fencedError(a, live), nil
	}
	generation, number := hawser.SplitToken(by.Fence)
	if uint64(generation) != c.State.Generation {
		return 0, table.WrongGeneration(op, a.ID, uint64(generation), c.State.Generation), nil
	}
	if live == nil || live.Number != number {
		return 0, fencedError(a, live), nil
	}
	l, err := c.lease(live.Lease)
	if err != nil {
		return 0, nil, err
	}
	if !l.IsOpen() {
		return 0, fencedError(a, nil), nil
	}
	return number, nil, nil
}

func fencedError(a *table.Agent, live *Holder) error {
	e := &hawser.FencedError{Agent: a.ID, Epoch: a.Epoch}
	if live != nil {
		e.Owner = live.Instance
	}
	return e
}

// Revoke revokes the claim on an agent, if there is one. The current command must advance the
// revision.
func (c Claims) Revoke(a *table.Agent, reason string) error {
	if !a.Busy {
		return nil
	}
	r, err := c.resource(Of(a.ID))
	if err != nil || r.Live() == nil {
		return err
	}
	return c.end(r, 0, reason)
}

// Owner returns the live claim on an agent, or nil if it has no owner.
func (c Claims) Owner(a *table.Agent) (*Holder, error) {
	if !a.Busy {
		return nil, nil //nolint:nilnil // nil means no owner, as documented
	}
	r, err := c.resource(Of(a.ID))
	if err != nil {
		return nil, err
	}
	return r.Live(), nil
}

// Identity returns the identity whose lease holds an agent's claim, even if that claim is ending.
// The result is empty if the agent is not claimed, or if the lease was opened without an identity.
func (c Claims) Identity(a *table.Agent) (string, error) {
	r, err := c.resource(Of(a.ID))
	if err != nil || len(r.Holders) == 0 {
		return "", err
	}
	l, err := c.lease(r.Holders[0].Lease)
	if err != nil {
		return "", err
	}
	return l.Owner, nil
}
