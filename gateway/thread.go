// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/hawserdb/hawser/client"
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

// remaining holds the response headers that report the agents of a conversation that a purge has not
// reached. Such a purge does not fail, because a program may purge the agents one by one.
type remaining struct {
	Count  string `json:"-" header:"Hawser-Remaining" doc:"after a purge of a part of a conversation: the number of its other agents, or unknown if only the command line can list them"`
	Agents string `json:"-" header:"Hawser-Remaining-Agents" doc:"the first of those agents, percent-encoded and separated by commas"`
}

// maxRemainingBytes limits the header Hawser-Remaining-Agents. Any one name fits.
const maxRemainingBytes = 2048

// remainingAfter returns the headers for a purge of an agent. Call it before the purge.
func remainingAfter(ctx context.Context, c *client.Client, name string) remaining {
	rest, err := thread.RestOf(ctx, c, name)
	if err != nil || len(rest) == 0 && hasUnlistedParts(ctx, c, name) {
		return remaining{Count: "unknown"}
	}
	if len(rest) == 0 {
		return remaining{}
	}
	var names []string
	size := 0
	for _, m := range rest {
		encoded := strings.ReplaceAll(url.PathEscape(m.Name), "%2F", "/")
		if size += len(encoded) + len(","); size > maxRemainingBytes {
			break
		}
		names = append(names, encoded)
	}
	return remaining{Count: strconv.Itoa(len(rest)), Agents: strings.Join(names, ",")}
}

// hasUnlistedParts reports whether an agent may have parts that only a scan of a prefix finds. Such a scan
// can take longer than a request may.
func hasUnlistedParts(ctx context.Context, c *client.Client, name string) bool {
	if isRun, err := thread.IsWorkflowRun(ctx, c, name); err != nil || isRun {
		return true
	}
	shared, err := thread.SharedPrefixes(ctx, c, []string{name})
	return err != nil || len(shared) > 0
}
