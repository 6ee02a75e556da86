// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/app/rewind"
	"github.com/hawserdb/hawser/internal/app/thread"
)

type rollbackRequest struct {
	named
	writing
	Instance string `header:"Hawser-Instance" doc:"name of the calling process"`
	To       struct {
		Version uint64 `json:"version" required:"true" doc:"the version to roll back to"`
		Force   bool   `json:"force,omitempty" doc:"roll back even if a process owns the agent; its claim ends, and the next owner resumes from the rollback"`
	} `body:"json"`
}

func (s *Server) rollback(ctx context.Context, in *rollbackRequest) (*madeAnswer, error) {
	a := in.agent()
	var v hawser.Version
	err := in.performExpecting(ctx, s, hawser.RequestRollback, a, func(options []client.WriteOption, expect *uint64) error {
		if in.To.Force {
			options = append(options, client.Force())
		}
		cond := thread.Condition{Expect: expect, Fence: uint64(in.Fence), Force: in.To.Force}
		if in.Key != nil {
			cond.Request = new(in.writing.id(s, hawser.RequestRollback, a.ID(), expect))
		}
		return thread.Rollback(ctx, in.client, in.Name, in.To.Version, cond, func() (err error) {
			v, err = a.Rollback(ctx, in.To.Version, options...)
			return err
		})
	})
	return made(a, v), err
}

// reportTimeout limits a report that accompanies a change, and the reads for each agent of a plan.
const reportTimeout = 3 * time.Second

func checker(c *client.Client) rewind.Checker {
	return rewind.Checker{Client: c, Timeout: reportTimeout}
}

type rollbackPlanRequest struct {
	space
	Of struct {
		Agents []jsonview.Ref `json:"agents" required:"true" doc:"up to 250 agents of one namespace, with the versions to which they would return"`
	} `body:"json"`
}

type rollbackPlanAnswer struct {
	Report rewind.Report `json:"report" doc:"what happens again, and what the rollbacks cannot undo"`
}

func (s *Server) rollbackPlan(ctx context.Context, in *rollbackPlanRequest) (*rollbackPlanAnswer, error) {
	if len(in.Of.Agents) > hawser.MaxCutAgents {
		return nil, invalid("agents", "more than 250 agents")
	}
	var versions []hawser.VersionRef
	for _, ref := range in.Of.Agents {
		id, err := hawser.NewAgentID(in.client.Namespace(), ref.Agent)
		if err != nil {
			return nil, err
		}
		if ref.Namespace != "" && ref.Namespace != id.Namespace {
			return nil, invalid("agents", "all agents must be in the namespace of the request")
		}
		versions = append(versions, hawser.VersionRef{Agent: id, Number: ref.Version})
	}
	report, err := checker(in.client).Rollbacks(ctx, versions)
	if err != nil {
		return nil, err
	}
	return &rollbackPlanAnswer{report}, nil
}

type forkRequest struct {
	named
	Match    *tags           `header:"If-Match" doc:"always fails, because the target of a fork must have no versions"`
	Key      *idempotencyKey `header:"Idempotency-Key" doc:"32 random hex digits or a UUID, the same for all attempts of one fork"`
	Seen     *seen           `header:"Hawser-Seen" doc:"the Hawser-Seen value of the latest response about the target agent, if any"`
	Attempt  uint64          `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry"`
	Fence    jsonview.Fence  `header:"Hawser-Fence" doc:"the fence of a claim on the target agent"`
	Instance string          `header:"Hawser-Instance" doc:"name of the calling process"`
	Fork     struct {
		From jsonview.Ref `json:"from" required:"true" doc:"the source agent, and a version number or 0 for the newest"`
	} `body:"json"`
}

// fork creates the agent that the path names, which must not exist.
func (s *Server) fork(ctx context.Context, in *forkRequest) (*madeAnswer, error) {
	source, err := in.openRef(s, in.Fork.From, in.Instance)
	if err != nil {
		return nil, err
	}
	if source.id.Namespace != in.id.Namespace {
		return nil, invalid("from", "a fork must be in the same namespace as its source")
	}
	if in.Match != nil {
		return nil, &hawser.Error{Code: hawser.CodeConflict, Op: "fork", Key: in.id.String(), Msg: "If-Match cannot succeed, because the target of a fork must have no versions"}
	}
	options := []client.ForkOption{client.AtVersion(in.Fork.From.Version), client.WithFence(uint64(in.Fence))}
	if in.Key != nil {
		w := writing{Key: in.Key, Seen: in.Seen, Attempt: in.Attempt}
		options = append(options, w.request(s, hawser.RequestFork, in.id, new(uint64)))
	}
	var v hawser.Version
	err = thread.Fork(ctx, source.client, source.Name, in.Fork.From.Version, in.id.Name, func() (err error) {
		v, err = source.agent().Fork(ctx, in.id.Name, options...)
		return err
	})
	if err != nil {
		return nil, err
	}
	return &madeAnswer{jsonview.OfVersion(v), etag(v.Number), seen{s.client.Generation(), v.Number}}, nil
}

type pinRequest struct {
	named
	Pin struct {
		Version uint64 `json:"version" required:"true"`
		Pinned  bool   `json:"pinned" required:"true" doc:"whether retention must keep the version"`
	} `body:"json"`
}

func (s *Server) pin(ctx context.Context, in *pinRequest) (*jsonview.Version, error) {
	a := in.agent()
	change := a.Unpin
	if in.Pin.Pinned {
		change = a.Pin
	}
	v, err := change(ctx, in.Pin.Version)
	return new(jsonview.OfVersion(v)), err
}

type removeVersionsRequest struct {
	named
	Remove struct {
		Versions []uint64 `json:"versions" required:"true" doc:"1 to 512 version numbers; the newest version, pinned versions and versions in a cut cannot be removed"`
	} `body:"json"`
}

func (s *Server) removeVersions(ctx context.Context, in *removeVersionsRequest) (*nothing, error) {
	return &nothing{}, in.agent().RemoveVersions(ctx, in.Remove.Versions...)
}
