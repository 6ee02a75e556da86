// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/inbox"
	"github.com/hawserdb/hawser/fsm/table"
)

const recipientTags = "the tags of a message's recipient"

// checkSaveLevel calls requireLevel11 if a field of the save needs it.
func (s *Service) checkSaveLevel(ctx context.Context, command *history.Save) error {
	switch {
	case command.TagsRecipients():
		return s.requireLevel11(ctx, "save", command.Agent, recipientTags)
	case command.RestoresTags:
		return s.requireLevel11(ctx, "save", command.Agent, "restored tags")
	case len(command.Commits) > 0:
		return s.requireLevel11(ctx, "save", command.Agent, "restored step commits")
	case slices.ContainsFunc(command.Emit, func(e inbox.Emission) bool { return e.IsAboutQuestion() }):
		return s.requireLevel11(ctx, "save", command.Agent, "questions that a save sends")
	}
	return nil
}

// requireLevel11 returns an error that clients do not retry, unless the cluster is at feature level 11. Call it
// before forwarding a request, because a leader of 0.9.0 would ignore the fields that what describes.
func (s *Service) requireLevel11(ctx context.Context, op string, agent hawser.AgentID, what string) error {
	b, err := s.open()
	if err != nil || b.Machine.Info().Level >= table.Level11 {
		return err
	}
	// This node may not have applied the entry that raised the level.
	if err := b.Reads.Wait(ctx); err != nil || b.Machine.Info().Level >= table.Level11 {
		return err
	}
	return hawser.Errorf(hawser.CodeUnimplemented, op, agent.String(), "%s need feature level 11; "+
		`upgrade all nodes, and run "hawser cluster finish-upgrade" if the upgrade is on hold`, what).WithReason(hawser.ReasonFeatureLevel)
}
