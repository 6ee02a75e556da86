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

// impactTime is the time that a loaded node needs for the largest Impact query.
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
	// Versions holds up to 1,000 of their numbers, in ascending order.
	Versions []uint64
	// Via is the version from which the first of them was computed.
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
