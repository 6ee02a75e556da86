// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/async"
)

// followPause is the time between two looks for new entries.
const followPause = time.Second

// AuditEntry says who did what.
type AuditEntry struct {
	// Sequence orders the entries. Some may be gone.
	Sequence uint64
	Time     time.Time
	Revision hawser.Revision
	// Identity is a name that was proved, by Proof: "token" or "certificate". Both are empty
	// where access control is off.
	Identity, Proof string
	// Address is where the call came from, empty for what the cluster did by itself.
	// Instance is what the caller calls itself, and proves nothing.
	Address, Instance string
	// Node is the id of the node that noted it, where there was no command for it.
	Node string
	// Action says what was asked for: "delete agent".
	Action string
	// Agent is the agent or other name that it concerns; its Name is empty for a namespace,
	// and both are for the cluster.
	Agent hawser.AgentID
	// Versions are the versions of the agent that it concerns, Number is the one that it
	// has made, 0 for none.
	Versions []VersionRange
	Number   uint64
	Detail   string
	// Code is why it was refused, hawser.CodeOK if it was done.
	Code hawser.Code
	// Count is how many calls the entry stands for.
	Count uint64
}

// VersionRange is the versions First to Last.
type VersionRange struct{ First, Last uint64 }

// AuditQuery selects entries of the audit trail; the zero value selects all.
type AuditQuery struct {
	// After is the Sequence of the entry after which to begin.
	After uint64
	// Since and Before bound the time.
	Since, Before time.Time
	Identity      string
	// Namespace selects what concerns a namespace, Agent what concerns an agent or another
	// name in it; one that ends with a slash selects all below it. With an Agent alone the
	// namespace is the client's.
	Namespace, Agent string
	// Version selects what concerns a version of the agent.
	Version uint64
	// Refused selects calls that were refused.
	Refused bool
	// Follow waits for further entries until the context ends.
	Follow bool
}

// Audit lists who did what in the cluster, the oldest first, whichever nodes were called. An error
// ends it. Errors: hawser.ErrUnimplemented from nodes of 4d792ae.
func (c *Cluster) Audit(ctx context.Context, q AuditQuery) iter.Seq2[AuditEntry, error] {
	req := &hawserv1.AuditRequest{
		After: q.After, Identity: q.Identity, Namespace: q.Namespace, Name: q.Agent, Version: q.Version, Refused: q.Refused,
	}
	if q.Agent != "" && q.Namespace == "" {
		req.Namespace = c.client.cfg.Namespace
	}
	if !q.Since.IsZero() {
		req.Since = timestamppb.New(q.Since)
	}
	if !q.Before.IsZero() {
		req.Before = timestamppb.New(q.Before)
	}
	entries := list(readOptions{}, func(uint32, string) ([]AuditEntry, string, error) {
		resp, err := hawserv1.NewClusterClient(c.client.read("audit", q.Agent, readOptions{})).Audit(ctx, req)
		return convert(resp.GetEntries(), auditFromProto), advance(&req.After, resp.GetLast(), resp.GetMore()), err
	})
	if !q.Follow {
		return entries
	}
	return func(yield func(AuditEntry, error) bool) {
		for following := true; following; following = async.Sleep(ctx, followPause) {
			for entry, err := range entries {
				if !yield(entry, err) || err != nil {
					return
				}
			}
		}
		yield(AuditEntry{}, ctx.Err())
	}
}

func auditFromProto(m *hawserv1.AuditEntry) AuditEntry {
	return AuditEntry{
		Sequence: m.GetSequence(), Time: m.GetTime().AsTime(), Revision: hawser.Revision(m.GetRevision()),
		Identity: m.GetIdentity(), Proof: m.GetProof(), Address: m.GetAddress(), Instance: m.GetInstance(), Node: m.GetNode(),
		Action: m.GetAction(), Agent: hawser.AgentID{Namespace: m.GetNamespace(), Name: m.GetName()},
		Versions: convert(m.GetVersions(), func(r *hawserv1.VersionRange) VersionRange { return VersionRange{r.GetFirst(), r.GetLast()} }),
		Number:   m.GetNumber(), Detail: m.GetDetail(), Code: hawser.Code(m.GetCode()), Count: max(m.GetCount(), 1),
	}
}

// AuditSettings say what the audit trail keeps.
type AuditSettings struct {
	// MaxAge is the age at which entries go, an hour or more, and MaxBytes what they may
	// take, 1 MiB or more.
	MaxAge   time.Duration
	MaxBytes uint64
	// Reads has restores noted too, of each caller and agent together.
	Reads bool
}

// AuditSettings returns what the audit trail keeps.
func (c *Cluster) AuditSettings(ctx context.Context) (AuditSettings, error) {
	resp, err := hawserv1.NewClusterClient(c.client.read("audit settings", "", readOptions{})).Audit(ctx, &hawserv1.AuditRequest{Limit: 1})
	s := resp.GetSettings()
	return AuditSettings{MaxAge: s.GetMaxAge().AsDuration(), MaxBytes: s.GetMaxBytes(), Reads: s.GetReads()}, err
}

// SetAuditSettings changes what the audit trail keeps. Errors match hawser.ErrInvalid for
// settings that are too small.
func (c *Cluster) SetAuditSettings(ctx context.Context, s AuditSettings) error {
	_, err := hawserv1.NewClusterClient(c.client.change("set audit", "")).SetAudit(ctx, &hawserv1.SetAuditRequest{
		Settings: &hawserv1.AuditSettings{MaxAge: durationpb.New(s.MaxAge), MaxBytes: s.MaxBytes, Reads: s.Reads},
	})
	return err
}
