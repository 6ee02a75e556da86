// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"crypto/sha256"

	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/fsm/step"
	"github.com/hawserdb/hawser/fsm/table"
	"github.com/hawserdb/hawser/fsm/twophase"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// maxScope limits the bytes of a step's scope.
const maxScope = 64 << 10

func hashScope(text string) table.StepScope {
	sum := sha256.Sum256([]byte(text))
	return table.StepScope(sum[:])
}

// setStep validates the step of a transaction, which may be nil, and copies it to command.
func setStep(command *twophase.BeginTxn, r *hawserv1.TransactionStep) error {
	if r == nil {
		return nil
	}
	agent, err := wire.AgentFromProto(r.GetAgent())
	if err != nil {
		return err
	}
	switch n := len(r.GetScope()); {
	case command.Once || command.Deduplicate:
		return invalid(opBeginTxn, command.ID, "a transaction is identified either by its step or by its id")
	case r.GetFence() == 0:
		return invalid(opBeginTxn, command.ID, "the step needs the fence of its claim")
	case n == 0 || n > maxScope:
		return invalid(opBeginTxn, command.ID, "the step's scope has %d bytes, expected 1 to %d", n, maxScope)
	}
	command.Step = &twophase.StepCall{Agent: agent, Fence: r.GetFence(), After: r.GetAfter(), Scope: hashScope(r.GetScope()), Occurrence: r.GetOccurrence()}
	return nil
}

// keptCommits returns the field Keep of a save's command. It is nil below [table.Level11], where no agent
// has commits, and for a save without a fence, which forgets none.
func keptCommits(r *hawserv1.SaveRequest, level uint32) *history.KeepCommits {
	if level < table.Level11 || r.GetFence() == 0 || !r.GetKeepCommits() {
		return nil
	}
	keep := &history.KeepCommits{}
	for _, scope := range r.GetForgetScopes() {
		keep.Except = append(keep.Except, hashScope(scope))
	}
	return keep
}

// checkScopes validates the scopes that a save forgets.
func checkScopes(command *history.Save, r *hawserv1.SaveRequest) error {
	if n := len(r.GetForgetScopes()); n > step.MaxScopes {
		return invalid("save", command.Agent, "the save forgets %d scopes, the limit is %d", n, step.MaxScopes)
	}
	return nil
}
