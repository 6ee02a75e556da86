// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// Moment is something that happened by itself to nodes or agents. Its Kind decides which fields are
// set.
type Moment struct {
	// Sequence orders the moments. Some may be gone.
	Sequence uint64
	// Time is the cluster's clock, Revision the state after it.
	Time     time.Time
	Revision hawser.Revision
	Kind     hawser.MomentKind
	// Text tells people what happened, with the evidence.
	Text string
	// Node is the id of the node, and Agent the agent, that it is about.
	Node  string
	Agent hawser.AgentID
	// Instance owns the agent, has lost it, or was refused. Other is who came before or after it, or
	// owns the agent instead; of a leader it is the one before.
	Instance, Other string
	// Name is that of a condition, or the version of a node's program.
	Name string
	// Number is a term, a feature level or a version.
	Number uint64
	// Since is when it began, zero if it has no length.
	Since  time.Time
	Reason string
	// Count is how many times it happened, until the time Until if that is more than once.
	Count uint64
	Until time.Time
}

// HistoryQuery selects moments; the zero value selects all.
type HistoryQuery struct {
	// After is the Sequence of the moment after which to begin.
	After uint64
	// Since and Before bound the time.
	Since, Before time.Time
	// Namespace selects what concerns agents of a namespace, Agent what concerns an agent, or all below
	// a name that ends with a slash. With an Agent alone the namespace is the client's.
	Namespace, Agent string
}

// History lists what happened in the cluster by itself, the oldest first: elections, nodes that came and
// went, agents that lost their owners, writes that were refused. [Cluster.Audit] lists what people and
// programs asked for. An error ends it. Errors: hawser.ErrUnimplemented from nodes of 4d792ae.
func (c *Cluster) History(ctx context.Context, q HistoryQuery) iter.Seq2[Moment, error] {
	req := &hawserv1.HistoryRequest{After: q.After, Namespace: q.Namespace, Name: q.Agent}
	if q.Agent != "" && q.Namespace == "" {
		req.Namespace = c.client.cfg.Namespace
	}
	if !q.Since.IsZero() {
		req.Since = timestamppb.New(q.Since)
	}
	if !q.Before.IsZero() {
		req.Before = timestamppb.New(q.Before)
	}
	return list(readOptions{}, func(uint32, string) ([]Moment, string, error) {
		resp, err := hawserv1.NewClusterClient(c.client.read("history", q.Agent, readOptions{})).History(ctx, req)
		return convert(resp.GetMoments(), momentFromProto), advance(&req.After, resp.GetLast(), resp.GetMore()), err
	})
}

func momentFromProto(m *hawserv1.Moment) Moment {
	out := Moment{
		Sequence: m.GetSequence(), Time: m.GetTime().AsTime(), Revision: hawser.Revision(m.GetRevision()),
		Kind: hawser.MomentKind(min(m.GetKind(), 255)), Text: m.GetText(), Node: m.GetNode(),
		Agent:    hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()},
		Instance: m.GetInstance(), Other: m.GetOther(), Name: m.GetName(), Number: m.GetNumber(), Reason: m.GetReason(), Count: max(m.GetCount(), 1),
	}
	if m.GetSince() != nil {
		out.Since = m.GetSince().AsTime()
	}
	if m.GetUntil() != nil {
		out.Until = m.GetUntil().AsTime()
	}
	return out
}
