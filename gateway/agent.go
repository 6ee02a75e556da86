// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"strings"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/view"
)

// space names a namespace.
type space struct {
	Namespace string `query:"namespace" doc:"the agents' namespace; default: default"`
}

// named names an agent.
type named struct {
	space
	Name string `path:"name" doc:"the agent's name; its segments are percent-encoded, the slashes between them are not"`
}

// handle returns a new handle for the agent, which saves under an instance.
func (n named) handle(s *Server, instance string) (*client.Agent, error) {
	c, err := s.client.As(n.Namespace, instance)
	if err != nil {
		return nil, err
	}
	if _, err := hawser.NewAgentID(c.Namespace(), n.Name); err != nil {
		return nil, err
	}
	return c.Agent(n.Name), nil
}

// reading is how fresh an answer is.
type reading struct {
	Consistency consistency `header:"Hawser-Consistency" doc:"stale: what this node has; revision=N: at least as new as that; default: the newest of all"`
}

// paged is one page of a list.
type paged struct {
	Limit uint64 `query:"limit" doc:"the most items of a page, up to 1000; default: 100"`
	Page  string `query:"page" doc:"the next of the page before"`
}

func (p paged) size() int {
	if p.Limit == 0 {
		return hawser.DefaultPage
	}
	return int(min(p.Limit, hawser.MaxPage))
}

// collect returns one page of a list and where the next begins, "" for nowhere.
func collect[T, V any](items func(yield func(T, error) bool), view func(T) V) ([]V, error) {
	views := []V{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		views = append(views, view(item))
	}
	return views, nil
}

type agentsRequest struct {
	space
	paged
	reading
	Prefix   string `query:"prefix" doc:"the first segments of the names"`
	Contains string `query:"contains" doc:"only names with this text, whatever the case; a page may then be short, or empty, although another one follows"`
	Detail   bool   `query:"detail" doc:"true tells inbox and sizes too; a page then has up to 100 agents"`
}

type agentsAnswer struct {
	Agents []listedAgent `json:"agents"`
	Next   string        `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) agents(ctx context.Context, in *agentsRequest) (*agentsAnswer, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	if in.Detail {
		in.Limit = min(uint64(in.size()), hawser.DefaultPage)
	}
	out := &agentsAnswer{Agents: []listedAgent{}, Next: in.Page}
	together := in.size()
	if in.Contains != "" {
		together = hawser.MaxPage // most names do not have the text
	}
	for looked := 0; looked < mostLooked; looked += together {
		before, found := out.Next, []listedAgent{}
		for a, err := range c.Agents(ctx, in.Prefix, in.listOptions(paged{Limit: uint64(together)}, &out.Next)...) {
			if err != nil {
				return nil, err
			}
			if strings.Contains(strings.ToLower(a.ID.Name), strings.ToLower(in.Contains)) {
				found = append(found, listedAgent{agent: view.OfAgent(a)})
			}
		}
		if len(out.Agents)+len(found) > in.size() { // the next page begins with these
			if out.Next = before; len(out.Agents) > 0 {
				break
			}
			together = max(together/4, 1)
			continue
		}
		if len(found) == 0 {
			together = min(4*together, hawser.MaxPage)
		}
		out.Agents = append(out.Agents, found...)
		if out.Next == "" || in.Contains == "" || len(out.Agents) == in.size() {
			break
		}
	}
	if in.Detail {
		err = s.detail(ctx, c, out.Agents)
	}
	return out, err
}

func (r reading) listOptions(p paged, next *string) []client.ListOption {
	options := []client.ListOption{client.Limit(p.size()), client.From(next)}
	for _, o := range r.Consistency.options() {
		options = append(options, o)
	}
	return options
}

type versionsRequest struct {
	named
	paged
	reading
	Labels wanted `query:"label" doc:"key=value: only versions with this label"`
	Before uint64 `query:"before" doc:"only versions with lower numbers"`
}

type versionsAnswer struct {
	Versions []view.Version `json:"versions"`
	Next     string         `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) versions(ctx context.Context, in *versionsRequest) (*versionsAnswer, error) {
	a, err := in.handle(s, "")
	if err != nil {
		return nil, err
	}
	out := &versionsAnswer{Versions: []view.Version{}, Next: in.Page}
	options := append(in.listOptions(in.paged, &out.Next), in.Labels.options()...)
	options = append(options, client.Before(in.Before))
	out.Versions, err = collect(a.Versions(ctx, options...), view.OfVersion)
	return out, err
}

type showRequest struct {
	named
	reading
}

type showAnswer struct {
	agent
	Seen seen `json:"-" header:"Hawser-Seen"`
}

func (s *Server) show(ctx context.Context, in *showRequest) (*showAnswer, error) {
	a, err := in.handle(s, "")
	if err != nil {
		return nil, err
	}
	found, err := a.Show(ctx, in.Consistency.options()...)
	if err != nil {
		return nil, err
	}
	return &showAnswer{view.OfAgent(found), seen{s.client.Generation(), found.Head}}, nil
}

type removeRequest struct {
	named
	writing
	Purge bool `query:"purge" doc:"delete it for good: nobody can bring it back"`
}

type removeAnswer struct {
	Seen seen `json:"-" header:"Hawser-Seen"`
}

func (s *Server) remove(ctx context.Context, in *removeRequest) (*removeAnswer, error) {
	a, err := in.handle(s, "")
	if err != nil {
		return nil, err
	}
	if _, isOne := in.Match.one(); in.Key != nil && !isOne {
		return nil, invalid("Idempotency-Key", "a delete with a key needs If-Match with one version: otherwise a retry could delete an agent that was created in between")
	}
	err = in.perform(ctx, s, hawser.RequestDelete, a, func(options []client.WriteOption) error {
		deletes := make([]client.DeleteOption, len(options))
		for i, o := range options {
			deletes[i] = o
		}
		if in.Purge {
			deletes = append(deletes, client.Purge())
		}
		return a.Delete(ctx, deletes...)
	})
	if err != nil {
		return nil, err
	}
	return &removeAnswer{seenBy(a)}, nil
}

func (s *Server) undelete(ctx context.Context, in *named) (*view.Version, error) {
	a, err := in.handle(s, "")
	if err != nil {
		return nil, err
	}
	v, err := a.Undelete(ctx)
	if err != nil {
		return nil, err
	}
	return new(view.OfVersion(v)), nil
}

func invalid(what, why string) error {
	return &hawser.Error{Code: hawser.CodeInvalid, Op: what, Msg: why}
}
