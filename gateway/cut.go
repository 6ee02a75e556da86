// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/view"
)

type cutRequest struct {
	named
	Of struct {
		Agents []string `json:"agents,omitempty" exact:"true" doc:"up to 250"`
		Prefix *string  `json:"prefix,omitempty" exact:"true" doc:"in their place: all agents below it"`
		Label  string   `json:"label,omitempty"`
	} `body:"json"`
}

// makeCut notes which versions are the newest now. A cut that is there stays as it is.
func (s *Server) makeCut(ctx context.Context, in *cutRequest) (*view.Cut, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	options := []client.CutOption{client.CutAgents(in.Of.Agents...), client.CutLabel(in.Of.Label)}
	if in.Of.Prefix != nil {
		options = append(options, client.CutPrefix(*in.Of.Prefix))
	}
	made, err := c.Cut(ctx, in.Name, options...)
	return new(view.OfCut(made)), err
}

func (s *Server) showCut(ctx context.Context, in *named) (*view.Cut, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	found, err := c.ShowCut(ctx, in.Name)
	return new(view.OfCut(found)), err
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
	Cuts []view.Cut `json:"cuts"`
	Next string     `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) cuts(ctx context.Context, in *listRequest) (*cutsAnswer, error) {
	c, err := s.client.As(in.Namespace, "")
	if err != nil {
		return nil, err
	}
	next := in.Page
	found, err := collect(c.Cuts(ctx, in.listOptions(in.paged, &next)...), view.OfCut)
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

func (s *Server) rollbackTo(ctx context.Context, in *rollbackToRequest) (*view.RollbackReport, error) {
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
	return new(view.OfRollbackReport(r)), err
}
