// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

type cutName struct {
	space
	Name string `path:"name" doc:"the cut's name; percent-encode each segment, but not the slashes between segments"`
}

type cutRequest struct {
	cutName
	Of struct {
		Agents []string `json:"agents,omitempty" exact:"true" doc:"up to 250 agent names"`
		Prefix *string  `json:"prefix,omitempty" exact:"true" doc:"include all agents under this prefix; use instead of agents"`
		Label  string   `json:"label,omitempty"`
	} `body:"json"`
}

// makeCut records the current head versions as a cut. An existing cut is left unchanged.
func (s *Server) makeCut(ctx context.Context, in *cutRequest) (*jsonview.Cut, error) {
	options := []client.CutOption{client.CutAgents(in.Of.Agents...), client.CutLabel(in.Of.Label)}
	if in.Of.Prefix != nil {
		options = append(options, client.CutPrefix(*in.Of.Prefix))
	}
	made, err := in.client.Cut(ctx, in.Name, options...)
	return new(jsonview.OfCut(made)), err
}

func (s *Server) showCut(ctx context.Context, in *cutName) (*jsonview.Cut, error) {
	found, err := in.client.ShowCut(ctx, in.Name)
	return new(jsonview.OfCut(found)), err
}

func (s *Server) deleteCut(ctx context.Context, in *cutName) (*nothing, error) {
	return nil, in.client.DeleteCut(ctx, in.Name)
}

type listRequest struct {
	space
	paged
	reading
}

type cutsAnswer struct {
	Cuts []jsonview.Cut `json:"cuts"`
	Next string         `json:"next" doc:"token for the next page; empty on the last page"`
}

func (s *Server) cuts(ctx context.Context, in *listRequest) (*cutsAnswer, error) {
	next := in.Page
	found, err := collect(in.client.Cuts(ctx, in.listOptions(in.paged, &next)...), jsonview.OfCut)
	return &cutsAnswer{found, next}, err
}

type rollbackToRequest struct {
	cutName
	Instance string `header:"Hawser-Instance" doc:"name of the calling process"`
	How      struct {
		DryRun   bool   `json:"dry_run,omitempty" doc:"only report what would happen"`
		LeaveOut bool   `json:"leave_out,omitempty" doc:"skip agents that cannot be rolled back, and roll back the rest"`
		Reason   string `json:"reason,omitempty"`
	} `body:"options"`
}

func (s *Server) rollbackTo(ctx context.Context, in *rollbackToRequest) (*jsonview.RollbackReport, error) {
	options := []client.RollbackOption{client.BecauseOf(in.How.Reason)}
	if in.How.DryRun {
		options = append(options, client.DryRun())
	}
	if in.How.LeaveOut {
		options = append(options, client.LeaveOut())
	}
	r, err := in.client.RollbackTo(ctx, in.Name, options...)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	view := jsonview.OfRollbackReport(r)
	view.Report = checker(in.client).Cut(ctx, r)
	return &view, nil
}
