// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/agent"
)

var topics = []string{"fraud", "cover", "price"}

// task is a claim's question to an expert.
type task struct{ Topic, Text string }

// expertOf names an expert. Each claim has its own experts, so a slow one delays no other claim.
func expertOf(claim, topic string) string { return "expert/" + claim + "/" + topic }

func (s *service) serveExperts(ctx context.Context) error {
	return agent.Serve(ctx, s.client, agent.Service[struct{}]{Prefix: "expert"}, s.expertStep)
}

// expertStep answers one question with the model's opinion.
func (s *service) expertStep(ctx context.Context, t *agent.Turn[struct{}]) error {
	m, err := t.Message(ctx)
	if err != nil {
		return err
	}
	if m.Withdrawn() != "" {
		return agent.Done // the claim no longer waits for this opinion
	}
	job, err := client.DecodeJSON[task](m.Payload)
	if err != nil {
		return err
	}
	opinion, err := client.EffectJSON(ctx, t, "opinion", hawser.OnUnknownRetry, func(ctx context.Context, _ string) (string, error) {
		return s.consult(ctx, job)
	})
	if err != nil {
		return err
	}
	t.Answer(m, []byte(opinion))
	return agent.Done
}
