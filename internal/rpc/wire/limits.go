// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// OpLimitSaves is the Op of the hawser.ErrOverloaded returned when a save exceeds its agent's rate
// limit. That error does not indicate that the node is overloaded.
const OpLimitSaves = "limit saves of"

// LimitsToProto returns l as a message.
func LimitsToProto(l hawser.Limits) *hawserv1.LimitValues {
	return &hawserv1.LimitValues{
		Bytes: l.Bytes, Agents: l.Agents, Versions: l.Versions, Requests: l.Requests, Traffic: l.Traffic, Streams: l.Streams, Saves: l.Saves,
	}
}

// LimitsFromProto returns the limits in m. A nil m gives no limits.
func LimitsFromProto(m *hawserv1.LimitValues) hawser.Limits {
	return hawser.Limits{
		Bytes: m.GetBytes(), Agents: m.GetAgents(), Versions: m.GetVersions(),
		Requests: m.GetRequests(), Traffic: m.GetTraffic(), Streams: m.GetStreams(), Saves: m.GetSaves(),
	}
}
