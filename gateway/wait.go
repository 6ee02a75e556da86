// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

// maxWaitState is the size of the largest state in the response of a wait.
const maxWaitState = 64 << 10

type waitRequest struct {
	named
	encodedFilter
	Version uint64 `query:"version" doc:"wait while this version is the newest"`
	Labels  wanted `query:"label" doc:"key=value: wait while the newest version has these labels"`
	Wait    millis `query:"wait_ms" doc:"how long to wait, up to 60000"`
}

type waitAnswer struct {
	agent
	State []byte `json:"state_base64,omitzero" doc:"the state of the newest version, if the agent is finished and the state has at most 64 KiB"`
}

// isPending reports whether the wait should continue, given the agent's current metadata in found.
func (in *waitRequest) isPending(found *hawser.Agent) bool {
	if found.Version == nil {
		return false
	}
	for key, value := range in.Labels {
		if got, ok := found.Version.Labels[key]; !ok || got != value {
			return found.Version.Number == in.Version
		}
	}
	return len(in.Labels) > 0 || found.Version.Number == in.Version
}

// wait shows an agent once it has changed, or when the wait ends. It notices an owner's saves only when
// the claim ends or the watch sends a heartbeat, so the steps of an agent cause no work here.
func (s *Server) wait(ctx context.Context, in *waitRequest) (*waitAnswer, error) {
	var err error
	if in.Labels, err = in.with(in.Labels); err != nil {
		return nil, err
	}
	found, err := poll(ctx, s, in.Wait, func(waiting context.Context) (hawser.Agent, error) { return s.awaitChange(ctx, waiting, in) })
	if err != nil {
		return nil, err
	}
	out := &waitAnswer{agent: jsonview.OfAgent(found)}
	if v := found.Version; v != nil && v.Labels["hawser.finished"] != "" && v.Size <= maxWaitState {
		cp, err := in.agent().Restore(ctx, client.AtVersion(v.Number), client.Stale(), client.WithoutMessages())
		if err == nil && cp.Version.SHA256 == v.SHA256 { // otherwise omit the state, and let the caller read it separately
			out.State = cp.State
		}
	}
	return out, nil
}

// awaitChange returns the agent when it is no longer pending, or when the context waiting ends.
func (s *Server) awaitChange(ctx, waiting context.Context, in *waitRequest) (hawser.Agent, error) {
	a := in.agent()
	if waiting.Err() != nil {
		return a.Show(ctx)
	}
	watching, cancel := context.WithCancel(ctx) // omit the wait's deadline, because the node would report reaching it as an error
	defer cancel()
	defer context.AfterFunc(waiting, cancel)()
	events, err := hawserv1.NewWatchClient(s.node).Watch(watching, &hawserv1.WatchRequest{
		Namespace: in.id.Namespace, Name: in.id.Name, SkipClaimedSaves: true,
		Kinds: []hawserv1.EventKind{
			hawserv1.EventKind(hawser.EventVersionSaved), hawserv1.EventKind(hawser.EventClaimEnded), hawserv1.EventKind(hawser.EventAgentDeleted),
		},
	})
	for err == nil {
		if _, err = events.Recv(); err != nil { // the first message arrives at once, when the watch has begun
			break
		}
		if found, err := a.Show(ctx); err != nil || !in.isPending(&found) {
			return found, err
		}
	}
	if waiting.Err() != nil {
		return a.Show(ctx)
	}
	return hawser.Agent{}, err
}
