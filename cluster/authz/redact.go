// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package authz

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/quota"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/auth"
	"github.com/hawserdb/hawser/internal/rpc/wire"
	"github.com/hawserdb/hawser/snapshot"
	"github.com/hawserdb/hawser/txn"
)

// answer redacts a response or error for the caller.
func (p *policy) answer(c *caller, resp any, err error) (any, error) {
	if err != nil {
		return resp, p.redactError(c, err)
	}
	resp = p.redact(c, resp)
	if show, ok := resp.(*hawserv1.ShowTransactionResponse); ok && len(show.GetTransaction().GetParticipants()) == 0 {
		id, err := wire.TxnIDFromProto(show.GetTransaction().GetId())
		if err == nil {
			err = twophase.Unknown(id)
		}
		return nil, err
	}
	return resp, nil
}

// redactError removes from err the data that the caller may not see:
//   - It removes the names of unreadable agents from the version in a conflict error, and from a
//     transaction's abort reason.
//   - It removes other callers' usage from a quota error.
//   - It makes the error for a missing transaction identical to the error for a hidden transaction.
func (p *policy) redactError(c *caller, err error) error {
	if p.seesAll(c.Identity) {
		return err
	}
	if conflict, ok := errors.AsType[*hawser.ConflictError](err); ok {
		shown := *conflict
		p.redactSources(c.Identity, &shown.Head)
		return &shown
	}
	if refusal, ok := errors.AsType[*hawser.Error](err); ok {
		namespace, name, _ := strings.Cut(refusal.Key, "/")
		if refusal.Reason == hawser.ReasonUnknownTxn && refusal.Op != twophase.OpLookup {
			return twophase.Unknown(hawser.TxnID{Namespace: namespace, ID: name})
		}
		msg := p.withoutVote(c.Identity, namespace, refusal.Msg)
		if !p.reads(c.Identity, namespace, "") {
			msg = quota.WithoutCounts(msg)
		}
		if msg != refusal.Msg {
			shown := *refusal
			shown.Msg = msg
			return &shown
		}
	}
	return err
}

// redactSources removes the references to the agents from which v was derived, forked or rolled
// back, if the identity may not read those agents.
func (p *policy) redactSources(identity string, v *hawser.Version) {
	v.DerivedFrom = slices.DeleteFunc(slices.Clone(v.DerivedFrom), func(ref hawser.VersionRef) bool {
		return !p.reads(identity, ref.Agent.Namespace, ref.Agent.Name)
	})
	if o := v.Origin; !o.IsZero() && !p.reads(identity, o.Agent.Namespace, o.Agent.Name) {
		v.Origin = hawser.VersionRef{}
	}
}

// withoutVote returns a transaction's message without the name and the reason of the participant
// that voted no. If the identity may read that participant, the message is unchanged.
func (p *policy) withoutVote(identity, namespace, text string) string {
	before, after, _ := strings.Cut(text, `"`)
	name, _, ok := strings.Cut(after, txn.VotedNo)
	if !ok || p.reads(identity, namespace, name) {
		return text
	}
	return before + "another participant voted no"
}

// Exported returns an item of an archive without the names of agents that the caller may not read.
func (g *Guard) Exported(ctx context.Context, item snapshot.Item) snapshot.Item {
	c, p := callerOf(ctx), g.current.Load()
	v, ok := item.(*snapshot.Version)
	if !ok || c == nil || !p.enforced || p.seesAll(c.Identity) {
		return item
	}
	shown := *v
	p.redactSources(c.Identity, &shown.Version)
	return &shown
}

// Sees returns a function that reports whether the caller may see an agent. The zero agent ID means
// the whole cluster. Sees returns nil if the caller may read everything.
func (g *Guard) Sees(ctx context.Context) func(hawser.AgentID) bool {
	c, p := callerOf(ctx), g.current.Load()
	if c == nil || !p.enforced || p.seesAll(c.Identity) {
		return nil
	}
	return func(id hawser.AgentID) bool { return id.Namespace != "" && p.reads(c.Identity, id.Namespace, id.Name) }
}

// Parts returns the prefixes within prefix whose agents the caller may read. The prefixes do not
// overlap.
func (g *Guard) Parts(ctx context.Context, namespace, prefix string) []string {
	c, p := callerOf(ctx), g.current.Load()
	if c == nil || !p.enforced {
		return []string{prefix}
	}
	return p.rules.Parts(c.Identity, auth.Read, namespace, prefix)
}

// redact returns a response without the data that the caller may not see. It does not modify m,
// because handlers compare responses with earlier ones.
func (p *policy) redact(c *caller, m any) any {
	message, ok := m.(proto.Message)
	if !ok || p.seesAll(c.Identity) {
		return m
	}
	e := redactor{policy: p, identity: c.Identity}
	if e.walk(message); !e.found {
		return m
	}
	message = proto.Clone(message)
	e.erase = true
	e.walk(message)
	return message
}

// redactor finds the data that an identity may not see, and removes it if erase is set.
type redactor struct {
	policy       *policy
	identity     string
	erase, found bool
}

func (e *redactor) walk(m proto.Message) {
	switch m := m.(type) {
	case *hawserv1.StatusResponse:
		e.status(m)
	case *hawserv1.NamespacesResponse:
		e.namespaces(m)
	case *hawserv1.RetentionResponse:
		m.Policies = strip(e, m.GetPolicies(), func(x *hawserv1.RetentionPolicy) bool { return e.reads(x.GetNamespace(), x.GetPrefix()) })
	case *hawserv1.ShowCutResponse:
		e.cut(m.GetCut())
	case *hawserv1.ListCutsResponse:
		for _, c := range m.GetCuts() {
			if len(c.GetAgents()) > 0 { // the service includes the agents only so that the redactor can count the visible agents
				if e.cut(c); e.erase {
					c.Agents = nil
				}
				e.found = true
			}
		}
	case *hawserv1.ListDecisionsResponse:
		e.transactions(m.GetTransactions()...)
	case *hawserv1.ListTransactionsResponse:
		e.transactions(m.GetTransactions()...)
	case *hawserv1.PlanRollbackResponse:
		m.Agents = strip(e, m.GetAgents(), func(a *hawserv1.AgentRollback) bool { return e.readsAgent(a.GetAgent()) })
		m.Newer = strip(e, m.GetNewer(), e.readsAgent)
	case *hawserv1.RollbackToResponse:
		m.Newer = strip(e, m.GetNewer(), e.readsAgent)
	case interface{ GetTransaction() *hawserv1.Transaction }:
		e.transactions(m.GetTransaction())
	case *hawserv1.ParticipateResponse:
		e.transactions(append(slices.Clip(m.GetOpen()), m.GetTurn())...)
		e.versions(m.GetHead())
	case *hawserv1.WatchResponse:
		for _, event := range m.GetEvents() {
			if event.GetTxn() != "" {
				e.text(event.GetName().GetNamespace(), &event.Reason)
			}
		}
	case *hawserv1.ClaimAnyResponse:
		for _, claimed := range m.GetClaims() {
			e.versions(claimed.GetHead())
		}
	case *hawserv1.ClaimDueResponse:
		for _, claimed := range m.GetClaims() {
			e.versions(claimed.GetHead())
		}
	case interface{ GetAgents() []*hawserv1.AgentInfo }:
		for _, a := range m.GetAgents() {
			e.versions(a.GetVersion())
		}
	case *hawserv1.VersionsResponse:
		e.versions(m.GetVersions()...)
	case *hawserv1.ShowResponse:
		e.versions(m.GetAgent().GetVersion(), m.GetVersion())
	case *hawserv1.SaveAllResponse:
		for _, save := range m.GetSaves() {
			e.versions(save.GetVersion())
		}
	case interface{ GetVersion() *hawserv1.Version }:
		e.versions(m.GetVersion())
	case interface{ GetHead() *hawserv1.Version }:
		e.versions(m.GetHead())
	case *hawserv1.ObserveResponse:
		e.versions(m.GetHold().GetHead())
	}
}

func (e *redactor) reads(namespace, prefix string) bool {
	return e.policy.reads(e.identity, namespace, prefix)
}

func (e *redactor) readsAgent(a *hawserv1.Agent) bool { return e.reads(a.GetNamespace(), a.GetName()) }

// strip returns the items that the caller may see. If e.erase is not set, strip returns all items,
// and only sets e.found if an item is hidden from the caller.
func strip[T any](e *redactor, items []T, visible func(T) bool) []T {
	if !e.erase {
		e.found = e.found || slices.ContainsFunc(items, func(x T) bool { return !visible(x) })
		return items
	}
	return slices.DeleteFunc(items, func(x T) bool { return !visible(x) })
}

// versions removes the references to the agents from which the versions were derived, forked or
// rolled back, if the identity may not read those agents.
func (e *redactor) versions(versions ...*hawserv1.Version) {
	for _, v := range versions {
		if v == nil {
			continue
		}
		v.DerivedFrom = strip(e, v.GetDerivedFrom(), func(ref *hawserv1.VersionRef) bool { return e.readsAgent(ref.GetAgent()) })
		if v.GetOrigin() != nil && !e.readsAgent(v.GetOrigin().GetAgent()) {
			if e.found = true; e.erase {
				v.Origin = nil
			}
		}
	}
}

// cut removes the agents that the caller may not read from cut c, and from the counts of agents in
// c.
func (e *redactor) cut(c *hawserv1.Cut) {
	if c.GetByPrefix() && !e.reads(c.GetName().GetNamespace(), c.GetPrefix()) {
		if e.found = true; e.erase { // make the cut look as if it had been created from a list of agents, not from a prefix
			c.ByPrefix, c.Prefix = false, ""
		}
	}
	if agents := strip(e, c.GetAgents(), func(a *hawserv1.CutAgent) bool { return e.readsAgent(a.GetAgent()) }); e.erase {
		c.Agents, c.Size = agents, uint32(len(agents))
		for _, back := range c.GetRollbacks() {
			back.Size, back.LeftOut = min(back.GetSize(), c.GetSize()), min(back.GetLeftOut(), c.GetSize())
		}
	}
}

// text edits a transaction's message. It removes the participant that voted no, if the caller may
// not read that participant.
func (e *redactor) text(namespace string, text *string) {
	if shown := e.policy.withoutVote(e.identity, namespace, *text); shown != *text {
		if e.found = true; e.erase {
			*text = shown
		}
	}
}

// transactions removes from the transactions the participants that the caller may not read.
func (e *redactor) transactions(transactions ...*hawserv1.Transaction) {
	for _, t := range transactions {
		if t != nil {
			e.text(t.GetId().GetNamespace(), &t.Reason)
			t.Participants = strip(e, t.GetParticipants(), func(x *hawserv1.TransactionParticipant) bool { return e.readsAgent(x.GetAgent()) })
		}
	}
}

// status reduces a status response to the fields that a client needs to find the leader. It keeps
// the list of members only if a rule exists for the identity.
func (e *redactor) status(m *hawserv1.StatusResponse) {
	if e.found = true; !e.erase {
		return
	}
	m.Agents, m.Notes, m.Conditions = 0, nil, nil
	if len(e.policy.rules.Of(e.identity)) == 0 {
		m.Members, m.BackupEvery, m.BackupKeep, m.BackupIncrementalEvery, m.BackupLag = nil, nil, nil, nil, nil
		m.BackupAge, m.Responsive = nil, nil
		m.Self = &hawserv1.Member{Id: m.GetSelf().GetId(), Name: m.GetSelf().GetName()}
	}
}

// namespaces rewrites the list in m as a single page that has only the namespaces named in the
// caller's access rules.
func (e *redactor) namespaces(m *hawserv1.NamespacesResponse) {
	if e.found = true; !e.erase {
		return
	}
	sizes := map[string]*hawserv1.NamespaceSize{} // the service has already limited these sizes to the agents that the caller may read
	for _, info := range m.GetNamespaces() {
		sizes[info.GetName()] = info.GetSize()
	}
	m.Namespaces, m.NextPageToken = nil, ""
	var names []string
	for _, rule := range e.policy.rules.Of(e.identity) {
		if rule.Role >= auth.Read {
			names = append(names, rule.Namespace)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		m.Namespaces = append(m.Namespaces, &hawserv1.NamespaceInfo{Name: name, Size: sizes[name]})
	}
}
