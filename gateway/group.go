// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	// maxScanned is the max number of agents that one request scans. maxGroups is the max number of
	// agent groups in a response.
	maxScanned = 20_000
	maxGroups  = 1_000
	// largestAgents is the number of largest agents that are listed with the groups.
	largestAgents = 50
	// sizesShown is the number of recent versions whose sizes are listed, to show an agent's
	// growth.
	sizesShown = 24
)

// group summarizes the agents whose names start with the same segments.
type group struct {
	Name       string    `json:"name" doc:"the name prefix that the group's agents share"`
	IsAgent    bool      `json:"is_agent" doc:"whether an agent has exactly this name"`
	Agents     int       `json:"agents" doc:"number of agents in the group"`
	Owned      int       `json:"owned" doc:"number of agents that have an owner"`
	StoredSize int64     `json:"stored_size"`
	SavedAt    time.Time `json:"saved_at,omitzero" doc:"time of the most recent save in the group"`
}

func (g *group) add(a hawser.Agent) {
	g.Agents++
	g.StoredSize += a.StoredSize
	g.IsAgent = g.IsAgent || a.ID.Name == g.Name
	if a.Owner != "" {
		g.Owned++
	}
	if a.Version != nil && a.Version.CreatedAt.After(g.SavedAt) {
		g.SavedAt = a.Version.CreatedAt.UTC()
	}
}

type groupsRequest struct {
	space
	reading
	Prefix string `query:"prefix" doc:"name prefix, in whole path segments"`
	Page   string `query:"page" doc:"page token: the next field of the previous page"`
}

type groupsAnswer struct {
	Groups  []group          `json:"groups" doc:"groups for up to 20000 agents; a group may continue on the next page with more agents"`
	Largest []jsonview.Agent `json:"largest" doc:"the 50 agents of this page that use the most storage"`
	Next    string           `json:"next" doc:"token for the next page; empty on the last page"`
}

// groups summarizes agents by the name segment that follows the prefix.
func (s *Server) groups(ctx context.Context, in *groupsRequest) (*groupsAnswer, error) {
	out := &groupsAnswer{Groups: []group{}, Next: in.Page}
	places, largest := map[string]int{}, []hawser.Agent{}
	for scanned := 0; scanned < maxScanned && len(out.Groups) < maxGroups; {
		for a, err := range in.client.Agents(ctx, in.Prefix, in.listOptions(paged{Limit: hawser.MaxPage}, &out.Next)...) {
			if err != nil {
				return nil, err
			}
			name := groupOf(a.ID.Name, strings.TrimSuffix(in.Prefix, "/"))
			place, known := places[name]
			if !known {
				place = len(out.Groups)
				places[name], out.Groups = place, append(out.Groups, group{Name: name})
			}
			out.Groups[place].add(a)
			largest = append(largest, a)
			scanned++
		}
		slices.SortStableFunc(largest, func(a, b hawser.Agent) int { return cmp.Compare(b.StoredSize, a.StoredSize) })
		largest = largest[:min(len(largest), largestAgents)]
		if out.Next == "" {
			break
		}
	}
	out.Largest = jsonview.All(largest, jsonview.OfAgent)
	return out, nil
}

// groupOf returns the name of an agent's group: the agent's name up to and including the first
// segment after prefix.
func groupOf(name, prefix string) string {
	skip := 0
	if prefix != "" {
		skip = min(len(prefix)+1, len(name))
	}
	if next := strings.IndexByte(name[skip:], '/'); next >= 0 {
		return name[:skip+next]
	}
	return name
}

// listedAgent is an agent in a list, with optional details.
type listedAgent struct {
	agent
	Inbox  *uint64 `json:"inbox,omitempty" doc:"number of messages in the agent's inbox"`
	Sizes  []int64 `json:"sizes,omitempty" doc:"sizes of the agent's newest states, up to 24, oldest first"`
	Status string  `json:"status,omitempty" doc:"the status of the agent's conversation or run, as in /v1/activity; omitted for other agents, and with Hawser-Consistency"`

	found hawser.Agent
}

// detail adds the sizes and inbox length to each agent. It uses stale reads, so the values may lag
// slightly.
func (s *Server) detail(ctx context.Context, c *client.Client, agents []listedAgent) error {
	for i := range agents {
		a := &agents[i]
		if a.Version == nil { // the agent was deleted
			continue
		}
		for v, err := range c.Agent(a.Agent).Versions(ctx, client.Limit(sizesShown), client.Stale()) {
			if hawser.CodeOf(err) == hawser.CodeNotFound {
				break
			}
			if err != nil {
				return err
			}
			a.Sizes = append(a.Sizes, v.Size)
		}
		slices.Reverse(a.Sizes)
		count, err := s.inboxLength(ctx, c.Agent(a.Agent).ID())
		if err != nil {
			return err
		}
		a.Inbox = &count
	}
	return nil
}

type namespacesRequest struct {
	paged
	reading
	Sizes bool `query:"sizes" doc:"include sizes, and namespaces that have only deleted agents"`
}

type namespacesAnswer struct {
	Namespaces []string                 `json:"namespaces"`
	Sizes      []jsonview.NamespaceSize `json:"sizes,omitempty" doc:"sizes of the namespaces that the caller may read in full"`
	Next       string                   `json:"next" doc:"token for the next page; empty on the last page"`
}

func (s *Server) namespaces(ctx context.Context, in *namespacesRequest) (*namespacesAnswer, error) {
	out := &namespacesAnswer{Next: in.Page}
	options := in.listOptions(in.paged, &out.Next)
	var err error
	if !in.Sizes {
		out.Namespaces, err = collect(s.client.Namespaces(ctx, options...), func(name string) string { return name })
		return out, err
	}
	out.Namespaces, err = collect(s.client.NamespaceSizes(ctx, options...), func(size client.NamespaceSize) string {
		if !size.CountedAt.IsZero() {
			out.Sizes = append(out.Sizes, jsonview.NamespaceSize(size))
		}
		return size.Namespace
	})
	return out, err
}
