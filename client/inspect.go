// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// impactTime is the extra time that an Impact query gets. A busy node needs this long for the
// largest query.
const impactTime = 5 * time.Second

// Impact lists the agents that have versions derived from a given version.
type Impact struct {
	Affected []Affected
	// Truncated is set if more agents are affected.
	Truncated bool
}

// Affected is an agent that has versions derived from a given version.
type Affected struct {
	Agent hawser.AgentID
	// Versions holds the numbers of up to 1,000 derived versions, in ascending order.
	Versions []uint64
	// Via is the version from which the earliest of these versions was derived.
	Via hawser.VersionRef
}

// Impact returns the versions that were derived from ref, directly or indirectly: through
// [DerivedFrom], messages that ref sent, forks, rollbacks, or later saves of the same agent.
// Messages count only once all nodes run a release that tracks them. [Limit] sets the maximum
// number of agents, 1,000 by default and 10,000 at most. ref may be a removed version.
//
// The error matches hawser.ErrNotFound if the agent does not exist, or if the agent never had the
// version and no save has referred to it.
func (c *Client) Impact(ctx context.Context, ref hawser.VersionRef, opts ...ListOption) (Impact, error) {
	if err := checkNumber("impact", ref.Agent, ref.Number); err != nil {
		return Impact{}, err
	}
	o := listOptions(opts)
	req := &hawserv1.ImpactRequest{
		Agent: wire.AgentToProto(ref.Agent), Version: ref.Number, Limit: uint32(max(o.limit, 0)), Read: o.proto(),
	}
	cl := c.read("impact", ref.String(), o)
	cl.workTime = impactTime
	resp, err := hawserv1.NewStateClient(cl).Impact(ctx, req)
	if err != nil {
		return Impact{}, err
	}
	return Impact{Affected: convert(resp.GetAffected(), affectedFromProto), Truncated: resp.GetTruncated()}, nil
}

func affectedFromProto(m *hawserv1.Affected) Affected {
	return Affected{
		Agent:    hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()},
		Versions: m.GetVersions(),
		Via: hawser.VersionRef{
			Agent:  hawser.AgentID{Namespace: m.GetVia().GetAgent().GetNamespace(), Name: m.GetVia().GetAgent().GetName()},
			Number: m.GetVia().GetNumber(),
		},
	}
}

// Verification is the result of [Client.Verify] for one agent.
type Verification struct {
	Agent hawser.AgentID
	// Versions is the number of versions that were rebuilt and checked against their SHA-256. Bytes
	// is their total size.
	Versions uint64
	Bytes    int64
	// Bad lists the versions that failed the check.
	Bad []BadVersion
}

// BadVersion is a version that cannot be restored.
type BadVersion struct {
	Number uint64
	Reason string
}

// Verify makes one node rebuild every version of the agents that [Client.Agents] would list, and
// check it against its SHA-256. It yields one item per agent, and stops at the first error. It
// reads all stored content, so it can be slow; only ctx limits its duration. If the node lacks the
// memory to rebuild some versions, an error that matches hawser.ErrTooLarge follows the last agent.
func (c *Client) Verify(ctx context.Context, prefix string, opts ...ReadOption) iter.Seq2[Verification, error] {
	prefix, err := hawser.NewPrefix(prefix)
	if err != nil {
		return errorSeq[Verification](err)
	}
	o := showOptions(opts)
	return func(yield func(Verification, error) bool) {
		req := &hawserv1.VerifyRequest{Namespace: c.cfg.Namespace, Prefix: prefix, Read: o.proto()}
		cl, complete := c.readAnywhere("verify", prefix), false
		for m, err := range follow(ctx, cl, hawserv1.NewStateClient(cl).Verify, req) {
			if complete = err == nil && m.GetAgent() == nil; complete { // a message without an agent is the final summary
				continue
			}
			if !yield(verificationFromProto(m), err) || err != nil {
				return
			}
		}
		if !complete {
			yield(Verification{}, &hawser.Error{Code: hawser.CodeUnavailable, Op: "verify", Key: prefix, Msg: "the node ended the stream before verification was complete"})
		}
	}
}

func verificationFromProto(m *hawserv1.VerifyResponse) Verification {
	return Verification{
		Agent:    hawser.AgentID{Namespace: m.GetAgent().GetNamespace(), Name: m.GetAgent().GetName()},
		Versions: m.GetVersions(), Bytes: int64(m.GetBytes()),
		Bad: convert(m.GetBad(), func(b *hawserv1.BadVersion) BadVersion {
			return BadVersion{Number: b.GetNumber(), Reason: b.GetReason()}
		}),
	}
}
