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

// auditPollInterval is the interval at which a following query polls for new entries.
const auditPollInterval = time.Second

// AuditEntry is an entry of the audit log. It records who did what.
type AuditEntry struct {
	// Sequence orders the entries. The sequence may have gaps.
	Sequence uint64
	Time     time.Time
	Revision hawser.Revision
	// Identity is the caller's authenticated name, and Proof is the method: "token" or
	// "certificate". Both are empty if access control is off.
	Identity, Proof string
	// Address is the caller's network address, or empty for an action of the cluster itself.
	// Instance is the name that the caller claimed; it is not verified.
	Address, Instance string
	// Node is the id of the node that recorded the entry. It is set if the call produced no
	// replicated command.
	Node string
	// Action is the requested operation, such as "delete agent".
	Action string
	// Agent is the affected agent or other named object. Its Name is empty if the entry concerns a
	// namespace, and it is zero if the entry concerns the cluster.
	Agent hawser.AgentID
	// Versions are the affected versions of the agent. Number is the version that the call created,
	// or 0.
	Versions []VersionRange
	Number   uint64
	Detail   string
	// Code is the reason for a rejection, or hawser.CodeOK if the call succeeded.
	Code hawser.Code
	// Count is the number of calls that this audit entry records. One entry may combine several
	// calls.
	Count uint64
}

// VersionRange is the range of versions from First to Last, inclusive.
type VersionRange struct{ First, Last uint64 }

// AuditQuery selects entries of the audit log. The zero value selects all entries.
type AuditQuery struct {
	// After selects entries with a higher Sequence.
	After uint64
	// Since and Before select the entries from that period of time.
	Since, Before time.Time
	Identity      string
	// Namespace selects the entries of a namespace. Agent selects those of an agent or other named
	// object or, if it ends with a slash, of all names under that prefix. If only Agent is set, the
	// client's namespace is used.
	Namespace, Agent string
	// Version selects the entries that affect this version of the agent.
	Version uint64
	// Refused selects rejected calls.
	Refused bool
	// Follow waits for further entries until the context ends.
	Follow bool
}

// Audit lists the audit log of the whole cluster, oldest first. The iteration stops at the first
// error.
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
		for following := true; following; following = async.Sleep(ctx, auditPollInterval) {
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

// AuditSettings specifies what the audit log retains.
type AuditSettings struct {
	// MaxAge is the age at which entries are removed, at least one hour. MaxBytes limits their
	// total size, and is at least 1 MiB.
	MaxAge   time.Duration
	MaxBytes uint64
	// Reads is true if the audit log also records restores, aggregated by caller and agent.
	Reads bool
}

// AuditSettings returns the settings of the audit log.
func (c *Cluster) AuditSettings(ctx context.Context) (AuditSettings, error) {
	resp, err := hawserv1.NewClusterClient(c.client.read("audit settings", "", readOptions{})).Audit(ctx, &hawserv1.AuditRequest{Limit: 1})
	s := resp.GetSettings()
	return AuditSettings{MaxAge: s.GetMaxAge().AsDuration(), MaxBytes: s.GetMaxBytes(), Reads: s.GetReads()}, err
}

// SetAuditSettings changes the settings of the audit log. The error matches hawser.ErrInvalid if a
// setting is below its minimum.
func (c *Cluster) SetAuditSettings(ctx context.Context, s AuditSettings) error {
	_, err := hawserv1.NewClusterClient(c.client.change("set audit", "")).SetAudit(ctx, &hawserv1.SetAuditRequest{
		Settings: &hawserv1.AuditSettings{MaxAge: durationpb.New(s.MaxAge), MaxBytes: s.MaxBytes, Reads: s.Reads},
	})
	return err
}
