// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// impactTime is the time in which a node under load reads all that one Impact may read.
const impactTime = 5 * time.Second

// Impact lists the agents whose versions rest on a given one.
type Impact struct {
	Affected []Affected
	// Truncated says that there are more agents.
	Truncated bool
}

// Affected is an agent with versions that rest on a given one.
type Affected struct {
	Agent hawser.AgentID
	// Versions are their numbers, ascending; at most 1,000.
	Versions []uint64
	// Via is the version from which the first of them was computed.
	Via hawser.VersionRef
}

// Impact returns what was computed from a version, directly or not: by
// [DerivedFrom], by messages that it sent, by a fork or rollback, or by saving on after it.
// Messages count once all nodes run a version that knows of that. [Limit] bounds
// the agents, 1,000 by default and 10,000 at most. A version that was removed can still be asked about.
// The error matches hawser.ErrNotFound if the agent does not exist. It also does if the agent never had
// the version, unless a save has named that version.
func (c *Client) Impact(ctx context.Context, ref hawser.VersionRef, opts ...ListOption) (Impact, error) {
	if err := checkNumber("impact", ref.Agent, ref.Number); err != nil {
		return Impact{}, err
	}
	o := listOptions(opts)
	req := &hawserv1.ImpactRequest{
		Agent: wire.AgentToProto(ref.Agent), Version: ref.Number, Limit: uint32(max(o.limit, 0)), Read: o.proto(),
	}
	cl := c.read("impact", ref.String(), o)
	cl.slow = impactTime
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
