// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
)

// cut is a cut as JSON.
type cut struct {
	Namespace  string     `json:"namespace"`
	Cut        string     `json:"cut" doc:"its name"`
	Label      string     `json:"label,omitempty"`
	Prefix     *string    `json:"prefix" doc:"null for one of agents by name"`
	CreatedAt  time.Time  `json:"created_at"`
	Revision   uint64     `json:"revision" doc:"at which all its versions were the newest"`
	Size       int        `json:"size" doc:"how many agents it has"`
	Agents     []cutAgent `json:"agents,omitempty" doc:"missing in a list"`
	RolledBack uint64     `json:"rolled_back" doc:"how often agents were rolled back to it"`
}

type cutAgent struct {
	Agent   string `json:"agent"`
	Version uint64 `json:"version"`
	Problem string `json:"problem,omitempty" doc:"why it cannot be restored any more"`
}

func viewCut(c hawser.Cut) cut {
	view := cut{
		Namespace: c.Name.Namespace, Cut: c.Name.Name, Label: c.Label, CreatedAt: c.CreatedAt.UTC(), Revision: uint64(c.Revision),
		Size: c.Size, RolledBack: c.RolledBack,
		Agents: convert(c.Agents, func(a hawser.CutAgent) cutAgent { return cutAgent{a.Agent.Name, a.Number, a.Problem} }),
	}
	if c.ByPrefix {
		view.Prefix = &c.Prefix
	}
	return view
}

type cutRequest struct {
	named
	Of struct {
		Agents []string `json:"agents,omitempty" exact:"true" doc:"up to 250"`
		Prefix *string  `json:"prefix,omitempty" exact:"true" doc:"in their place: all agents below it"`
		Label  string   `json:"label,omitempty"`
	} `body:"json"`
}

// makeCut notes which versions are the newest now. A cut that is there stays as it is.
func (s *Server) makeCut(ctx context.Context, in *cutRequest) (*cut, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	options := []client.CutOption{client.CutAgents(in.Of.Agents...), client.CutLabel(in.Of.Label)}
	if in.Of.Prefix != nil {
		options = append(options, client.CutPrefix(*in.Of.Prefix))
	}
	made, err := c.Cut(ctx, in.Name, options...)
	view := viewCut(made)
	return &view, err
}

func (s *Server) showCut(ctx context.Context, in *named) (*cut, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	found, err := c.ShowCut(ctx, in.Name)
	view := viewCut(found)
	return &view, err
}

func (s *Server) deleteCut(ctx context.Context, in *named) (*nothing, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	return nil, c.DeleteCut(ctx, in.Name)
}

type listRequest struct {
	space
	paged
	reading
}

type cutsAnswer struct {
	Cuts []cut  `json:"cuts"`
	Next string `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) cuts(ctx context.Context, in *listRequest) (*cutsAnswer, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	next := in.Page
	found, err := collect(c.Cuts(ctx, in.listOptions(in.paged, &next)...), viewCut)
	return &cutsAnswer{found, next}, err
}

type rollbackToRequest struct {
	named
	Instance string `header:"Hawser-Instance" doc:"who does it"`
	How      struct {
		DryRun   bool   `json:"dry_run,omitempty" doc:"only say what would happen"`
		LeaveOut bool   `json:"leave_out,omitempty" doc:"roll back the others if some agents cannot be"`
		Reason   string `json:"reason,omitempty"`
	} `body:"options"`
}

type rollbackReport struct {
	DryRun   bool            `json:"dry_run"`
	Revision uint64          `json:"revision"`
	Problem  string          `json:"problem,omitempty" doc:"why all would be refused"`
	Agents   []agentRollback `json:"agents"`
}

type agentRollback struct {
	Agent   string   `json:"agent"`
	Head    uint64   `json:"head" doc:"the newest version before"`
	Version uint64   `json:"version" doc:"that in the cut"`
	Made    uint64   `json:"made,omitempty" doc:"the version that was made"`
	Owner   string   `json:"owner,omitempty" doc:"whose claim is ended"`
	Txns    []string `json:"txns" doc:"transactions that are aborted"`
	Problem string   `json:"problem,omitempty" doc:"why it cannot be rolled back"`
}

func (s *Server) rollbackTo(ctx context.Context, in *rollbackToRequest) (*rollbackReport, error) {
	c, err := s.client.As(in.Namespace, in.Instance)
	if err != nil {
		return nil, err
	}
	options := []client.RollbackOption{client.BecauseOf(in.How.Reason)}
	if in.How.DryRun {
		options = append(options, client.DryRun())
	}
	if in.How.LeaveOut {
		options = append(options, client.LeaveOut())
	}
	r, err := c.RollbackTo(ctx, in.Name, options...)
	return &rollbackReport{r.DryRun, uint64(r.Revision), r.Problem, convert(r.Agents, func(a hawser.AgentRollback) agentRollback {
		return agentRollback{a.Agent.Name, a.Head, a.Number, a.Made, a.Owner, append([]string{}, a.Txns...), a.Problem}
	})}, err
}
