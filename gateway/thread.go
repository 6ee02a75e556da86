// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser/internal/thread"
)

type threadAnswer struct {
	Agents []threadAgent `json:"agents" doc:"the agents of the conversation, with its root first; empty if the agent belongs to none"`
}

type threadAgent struct {
	Agent      string `json:"agent"`
	Deleted    bool   `json:"deleted" doc:"whether the agent is deleted, and can be undeleted"`
	RolledBack bool   `json:"rolled_back_together" doc:"whether a rollback of the agent in the path includes this agent"`
}

func (s *Server) showThread(ctx context.Context, in *named) (*threadAnswer, error) {
	members, err := thread.Members(ctx, in.client, in.id.Name)
	out := &threadAnswer{Agents: []threadAgent{}}
	for _, m := range members {
		out.Agents = append(out.Agents, threadAgent{m.Name, m.Live == nil, m.IsRolledBackWith(in.id.Name)})
	}
	return out, err
}
