// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"iter"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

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
// reads all stored content, so it can be slow; only ctx limits its duration.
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
			if complete = err == nil && m.GetAgent() == nil; complete { // the final summary
				continue
			}
			if !yield(verificationFromProto(m), err) || err != nil {
				return
			}
		}
		if !complete {
			yield(Verification{}, &hawser.Error{Code: hawser.CodeUnavailable, Op: "verify", Key: prefix, Msg: "the node stopped before the end"})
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
