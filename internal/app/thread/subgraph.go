// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package thread

import (
	"context"
	"errors"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/layout"
)

// ContentType is the content type of the versions of a thread or a subgraph.
const ContentType = layout.CheckpointType

const (
	// emptiedLabel marks a version that hides all earlier checkpoints of a subgraph.
	emptiedLabel = "emptied"
	// emptyState is the state of a version that has the label emptiedLabel. The LangGraph
	// checkpoint savers of all releases read it as a subgraph without checkpoints.
	emptyState = `{"format":1,"thread":"","ns":"","id":"","parent":"","labels":{},"newest":"","last":"","parts":[]}` + "\n"
)

// Subgraphs returns the newest version of each subgraph of a thread.
func Subgraphs(ctx context.Context, c *client.Client, thread string) (heads []hawser.Version, err error) {
	for a, err := range c.Agents(ctx, layout.SubgraphPrefix(thread)) {
		if err != nil {
			return nil, err
		}
		if isThread(a) && layout.IsSubgraph(thread, a.ID.Name) {
			heads = append(heads, *a.Version)
		}
	}
	return heads, nil
}

// Empty saves a version without checkpoints after head, the newest version of a subgraph. Unlike a
// delete, this keeps the history in which a later rollback finds the subgraph's checkpoints.
func Empty(ctx context.Context, c *client.Client, head hawser.Version) (hawser.Version, error) {
	return EmptyOver(ctx, c, head, false)
}

// EmptyOver is like [Empty]. With overwrite, it also succeeds if the subgraph has an owner or a later version.
func EmptyOver(ctx context.Context, c *client.Client, head hawser.Version, overwrite bool) (hawser.Version, error) {
	options := []client.SaveOption{client.ContentType(ContentType), client.Label(emptiedLabel, "true")}
	for _, option := range subgraphCondition(head, overwrite) {
		options = append(options, option)
	}
	return c.Agent(head.Agent.Name).Save(ctx, []byte(emptyState), options...)
}

// subgraphCondition returns the options of a write that replaces head, the newest version of a subgraph.
func subgraphCondition(head hawser.Version, overwrite bool) []client.WriteOption {
	if overwrite {
		return []client.WriteOption{client.Overwrite(), client.Force()}
	}
	return []client.WriteOption{client.ExpectVersion(head.Number)}
}

// IsEmpty reports whether v is a version that [Empty] has saved.
func IsEmpty(v hawser.Version) bool { return v.Labels[emptiedLabel] != "" }

func isThread(a hawser.Agent) bool { return a.Version != nil && a.Version.ContentType == ContentType }

// show describes an agent. It returns the zero value for an agent that does not exist or that the
// caller may not read, so that the operation itself reports the error.
func show(ctx context.Context, a *client.Agent) (hawser.Agent, error) {
	info, err := a.Show(ctx)
	if isHidden(err) {
		return hawser.Agent{}, nil
	}
	return info, err
}

// isHidden reports whether a read has failed because the caller can see no agent with the name.
func isHidden(err error) bool {
	return errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrPermissionDenied) || errors.Is(err, hawser.ErrInvalid)
}

// Condition holds the preconditions of an operation on the agent that stores a LangGraph thread, so
// that they can be checked before the thread's subgraphs are changed. The subgraphs are left
// unchanged if that operation is certain to fail, or is a retry of one that has succeeded.
type Condition struct {
	// Expect is the required number of the newest version, or nil.
	Expect *uint64
	// Fence is the fencing token of the caller's claim, or 0.
	Fence uint64
	// Force is set if the operation ends another process's claim.
	Force bool
	// Request is the ID of a rollback, or nil. It identifies a retry if Expect is nil.
	Request *hawser.RequestID
}

func (cond Condition) isMetBy(a hawser.Agent) bool {
	if cond.Expect != nil && *cond.Expect != a.Version.Number {
		return false
	}
	if cond.Fence == 0 {
		return cond.Force || !a.Fenced
	}
	_, epoch := hawser.SplitToken(cond.Fence)
	return a.Owner != "" && epoch == a.Epoch
}
