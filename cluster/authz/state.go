// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/auth"
)

// checkState runs the checks of a command that depend on state. They ensure that knowing the ID of
// another caller's lease, session or transaction grants no access to it.
func (g *Guard) checkState(p *policy, c *caller, command fsm.Command) error {
	return g.checkTraits(p, c, fsm.TraitsOf(command))
}

func (g *Guard) checkTraits(p *policy, c *caller, t table.Traits) (err error) {
	if t.Forces != nil {
		err = g.checkForce(p, c, *t.Forces)
	}
	if err == nil && t.Lease != nil {
		err = g.checkLease(c, *t.Lease)
	}
	if err == nil && t.Session != nil && (!t.AnySession || !p.administers(c.Identity)) {
		err = g.checkSession(c, t.Namespace, *t.Session)
	}
	if err == nil && t.Decides != nil {
		err = g.checkTransaction(p, c, *t.Decides)
	}
	if err == nil && t.Joins != nil {
		err = g.checkSeen(p, c, *t.Joins)
	}
	if err == nil && t.Cut != nil {
		err = g.checkCut(p, c, *t.Cut)
	}
	for i := 0; err == nil && i < len(t.Parts); i++ {
		err = g.checkTraits(p, c, t.Parts[i])
	}
	return err
}

// withView calls f with a current snapshot of the state machine.
func (g *Guard) withView(f func(*fsm.View) error) error {
	view, err := g.cfg.View()
	if err != nil {
		return err
	}
	defer func() { _ = view.Close() }() // closing a read-only view cannot lose data
	return f(view)
}

// isOwn reports whether the caller may use a lease or session that owner opened. Any caller may use
// a lease or session that was opened anonymously, because the program that opened it may have been
// given an identity since.
func (c *caller) isOwn(owner string) bool { return owner == "" || owner == c.Identity }

// checkForce requires the operate role if a forced write would end another identity's claim.
func (g *Guard) checkForce(p *policy, c *caller, agent hawser.AgentID) error {
	return g.withView(func(view *fsm.View) error {
		holding, _, err := view.Claims().Holding(hawser.Resource{Kind: hawser.ResourceClaim, Name: agent})
		if err != nil {
			return err
		}
		q := permissionCheck{rules: p.rules, identity: c.Identity, row: c.row}
		for _, holder := range holding.Holders {
			lease, _, err := view.Claims().Lease(holder.Lease)
			if err != nil {
				return err
			}
			if !holder.Ending && lease.Owner != c.Identity {
				q.need(auth.Operate, agent.Namespace, agent.Name)
			}
		}
		return q.err
	})
}

func (g *Guard) checkLease(c *caller, id hawser.LeaseID) error {
	return g.withView(func(view *fsm.View) error {
		lease, _, err := view.Claims().Lease(id)
		if err == nil && !c.isOwn(lease.Owner) {
			err = &hawser.Error{Code: hawser.CodeLeaseExpired, Op: "lease", Key: id.String(), Msg: "the lease is not open; open a new lease"}
		}
		return err
	})
}

func (g *Guard) checkSession(c *caller, namespace string, id hawser.SessionID) error {
	return g.withView(func(view *fsm.View) error {
		owner, err := view.Inboxes().OwnerOf(namespace, id)
		if err == nil && !c.isOwn(owner) {
			err = &hawser.Error{Code: hawser.CodeRequestExpired, Op: "session", Key: id.String(), Msg: "the session does not exist or has ended"}
		}
		return err
	})
}

// participants returns a transaction's participants, or nil if it does not exist. If the caller may
// read none of them, it returns the error for a missing transaction.
func (g *Guard) participants(p *policy, c *caller, id hawser.TxnID) (all []hawser.TxnParticipant, err error) {
	err = g.withView(func(view *fsm.View) error {
		t, err := view.Txns().Lookup(id)
		all = t.Participants
		return err
	})
	switch {
	case errors.Is(err, hawser.ErrNotFound):
		return nil, nil // the state machine reports the missing transaction
	case err == nil && !slices.ContainsFunc(all, func(x hawser.TxnParticipant) bool { return p.reads(c.Identity, x.Agent.Namespace, x.Agent.Name) }):
		return nil, twophase.Unknown(id)
	}
	return all, err
}

// checkSeen returns the error for a missing transaction if the caller may read none of the
// transaction's participants. The caller therefore cannot learn that the transaction exists.
func (g *Guard) checkSeen(p *policy, c *caller, id hawser.TxnID) error {
	if p.reads(c.Identity, id.Namespace, "") {
		return nil
	}
	_, err := g.participants(p, c, id)
	return err
}

// checkTransaction requires the call's role for each participant. A denial names only a participant
// that the caller may read.
func (g *Guard) checkTransaction(p *policy, c *caller, id hawser.TxnID) error {
	all, err := g.participants(p, c, id)
	q := permissionCheck{rules: p.rules, identity: c.Identity, row: c.row, err: err}
	for _, x := range all {
		if !p.reads(c.Identity, x.Agent.Namespace, x.Agent.Name) {
			return hawser.Errorf(hawser.CodePermissionDenied, c.row.Action, id.String(),
				`the transaction has participants for which %s lacks the role %s; "hawser txn show" lists them for an administrator`, c.Identity, c.row.Role)
		}
		q.need(c.row.Role, x.Agent.Namespace, x.Agent.Name)
	}
	return q.err
}

// checkCut requires the call's role for each agent of a cut.
func (g *Guard) checkCut(p *policy, c *caller, name hawser.AgentID) error {
	return g.withView(func(view *fsm.View) error {
		found, err := view.Cuts().Info(name)
		if errors.Is(err, hawser.ErrNotFound) {
			return nil // the state machine will report that the cut does not exist
		}
		q := permissionCheck{rules: p.rules, identity: c.Identity, row: c.row, err: err}
		for _, a := range found.Agents {
			q.need(c.row.Role, a.Agent.Namespace, a.Agent.Name)
		}
		if q.err != nil && err == nil { // omit the agent's name, which the caller may not see
			return hawser.Errorf(hawser.CodePermissionDenied, c.row.Action, name.String(),
				`the cut has agents for which %s lacks the role %s; "hawser cut show" lists them for an administrator`, c.Identity, c.row.Role)
		}
		return q.err
	})
}

func (p *policy) administers(identity string) bool {
	_, ok := p.rules.Decide(identity, auth.Admin, "", "")
	return ok
}

func (p *policy) reads(identity, namespace, name string) bool {
	_, ok := p.rules.Decide(identity, auth.Read, namespace, name)
	return ok
}

// Owner returns the identity that owns a lease or session opened by the call, or "" if there is
// none.
func Owner(ctx context.Context) string { return auth.From(ctx).Identity }

// IsOwn returns a function that reports whether the caller may use the leases that an identity has opened.
func (g *Guard) IsOwn(ctx context.Context) func(owner string) bool {
	if c := callerOf(ctx); c != nil && g.Enforced() {
		return c.isOwn
	}
	return func(string) bool { return true }
}

// CheckWrite returns an error unless the latest rules let the caller write an agent, and those under its name.
// A call that serves several agents uses it to reject only one of them.
func (g *Guard) CheckWrite(ctx context.Context, id hawser.AgentID) error {
	c, p := callerOf(ctx), g.current.Load()
	if c == nil || c.row == nil || !p.enforced {
		return nil
	}
	q := permissionCheck{rules: p.rules, identity: c.Identity, row: c.row}
	q.need(auth.Write, id.Namespace, id.Name)
	return q.err
}

// Changes returns a number that rises after each change of the rules or the tokens.
func (g *Guard) Changes() uint64 { return g.changes.Load() }
