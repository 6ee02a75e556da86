// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"context"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// The runners and the HTTP gateway pass the values in this file to package client in the context. They
// are not public options, because a program's steps are managed by its runner.

// Step is the place of a transaction in an agent's step. [hawserv1.TransactionStep] describes its fields.
type Step struct {
	Agent      hawser.AgentID
	Fence      uint64
	After      uint64
	Scope      string
	Occurrence uint64
}

type stepKey struct{}

// WithStep returns a context whose transactions belong to s.
func WithStep(ctx context.Context, s Step) context.Context {
	return context.WithValue(ctx, stepKey{}, s)
}

// StepOf returns the step that was passed to [WithStep], without a deadline, or nil.
func StepOf(ctx context.Context) *hawserv1.TransactionStep {
	s, ok := ctx.Value(stepKey{}).(Step)
	if !ok {
		return nil
	}
	return &hawserv1.TransactionStep{Agent: AgentToProto(s.Agent), Fence: s.Fence, After: s.After, Scope: s.Scope, Occurrence: s.Occurrence}
}

// forgetting selects the commits that a save forgets.
type forgetting struct {
	isAll  bool
	scopes []string
}

type forgettingKey struct{}

// EndingStep returns a context whose saves forget all commits of their agent's step. Other saves keep them.
func EndingStep(ctx context.Context) context.Context {
	return context.WithValue(ctx, forgettingKey{}, forgetting{isAll: true})
}

// EndingScopes returns a context whose saves forget only the commits of the given scopes.
func EndingScopes(ctx context.Context, scopes []string) context.Context {
	return context.WithValue(ctx, forgettingKey{}, forgetting{scopes: scopes})
}

// SetForgetting sets the fields of r that select the commits to forget, as ctx specifies.
func SetForgetting(ctx context.Context, r *hawserv1.SaveRequest) {
	f, _ := ctx.Value(forgettingKey{}).(forgetting)
	r.KeepCommits = !f.isAll
	r.ForgetScopes = f.scopes
}

type reusingIDKey struct{}

// ReusingID returns a context in which a transaction's id and deadline together identify it, as in HTTP.
// The id can then commit again with another deadline.
func ReusingID(ctx context.Context) context.Context {
	return context.WithValue(ctx, reusingIDKey{}, true)
}

// ReusesID reports whether ctx comes from [ReusingID].
func ReusesID(ctx context.Context) bool { return ctx.Value(reusingIDKey{}) != nil }
