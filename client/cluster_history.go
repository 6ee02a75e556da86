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

// Moment is an entry in the cluster's history: an event of a node or an agent that no caller
// requested. Kind determines which fields are set.
type Moment struct {
	// Sequence is the entry's position in the cluster's history. The sequence numbers may have
	// gaps.
	Sequence uint64
	// Time is the cluster time of the event, and Revision is the revision after it.
	Time     time.Time
	Revision hawser.Revision
	Kind     hawser.MomentKind
	// Text is a human-readable description, including the evidence.
	Text string
	// Node and Agent identify the affected node and agent.
	Node  string
	Agent hawser.AgentID
	// Instance is the instance that owns the agent, lost the agent, or had a write rejected.
	// Depending on Kind, Other is the previous owner, the next owner or the actual owner. For an
	// election, Other is the previous leader.
	Instance, Other string
	// Name is the name of a condition, or a node's software version.
	Name string
	// Number is a Raft term, a feature level or a version number, depending on Kind.
	Number uint64
	// Since is the start of an event that has a duration, and otherwise zero.
	Since  time.Time
	Reason string
	// Count is the number of occurrences. If it is greater than 1, Until is the time of the last
	// one.
	Count uint64
	Until time.Time
}

// HistoryQuery selects entries of the cluster's history. The zero value selects all entries.
type HistoryQuery struct {
	// After selects the entries whose Sequence is higher than this value.
	After uint64
	// Since and Before select the entries from that period of time.
	Since, Before time.Time
	// Namespace selects the entries about the agents in a namespace. Agent selects the entries
	// about one agent or, if it ends with a slash, about all agents under that prefix. If only
	// Agent is set, the client's namespace is used.
	Namespace, Agent string
}

// History lists the cluster's own events, oldest first, such as elections, nodes that joined or
// left, agents that lost their owners, and rejected writes. For the actions of users and programs,
// see [Cluster.Audit]. The iteration stops at the first error.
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
