// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

// EffectToProto returns e as a message.
func EffectToProto(e hawser.Effect) *hawserv1.Effect {
	m := &hawserv1.Effect{
		Agent: AgentToProto(e.Agent), Id: e.ID, State: hawserv1.EffectState(e.State), Policy: hawserv1.EffectPolicy(e.Policy), Key: e.Key,
		Description: e.Description, Attempts: e.Attempts, Instance: e.Instance, Epoch: e.Epoch, Head: e.Head, BegunAt: timestamppb.New(e.BegunAt),
		Version: e.Version, Reason: e.Reason, Resolved: e.Resolved, Result: e.Result, ResultSize: uint64(e.ResultSize), Revision: uint64(e.Revision),
		Inherited: e.Inherited, ResultGone: e.ResultGone,
	}
	if e.ResultGone { // send a non-zero size for a dropped result, so that no caller takes it for an empty one
		m.ResultSize = uint64(len(hawser.EffectResultNotKept))
	}
	if e.Input != (hawser.Hash{}) {
		m.Input = e.Input[:]
	}
	if !e.FinishedAt.IsZero() {
		m.FinishedAt = timestamppb.New(e.FinishedAt)
	}
	return m
}

// EffectWithResultToProto is like [EffectToProto], for a response that promises the result. If e has
// only a piece of it, the message says so.
func EffectWithResultToProto(e hawser.Effect) *hawserv1.Effect {
	m := EffectToProto(e)
	if int64(len(e.Result)) < e.ResultSize {
		m.ResultInPieces = true
		m.ResultGone = true
	}
	return m
}

// EffectFromProto converts an effect in a response.
func EffectFromProto(m *hawserv1.Effect) hawser.Effect {
	e := hawser.Effect{
		Agent: agentFromNode(m.GetAgent()), ID: m.GetId(), State: hawser.EffectState(m.GetState()), Policy: hawser.EffectPolicy(m.GetPolicy()), Key: m.GetKey(),
		Description: m.GetDescription(), Attempts: m.GetAttempts(), Instance: m.GetInstance(), Epoch: m.GetEpoch(), Head: m.GetHead(),
		BegunAt: timeFromProto(m.GetBegunAt()), Version: m.GetVersion(), Reason: m.GetReason(), Resolved: m.GetResolved(), Result: m.GetResult(),
		ResultSize: int64(m.GetResultSize()), Revision: hawser.Revision(m.GetRevision()), Inherited: m.GetInherited(),
	}
	isGone := m.GetResultGone() || string(e.Result) == hawser.EffectResultNotKept // releases before 0.2.0 stored this placeholder
	if isGone && !m.GetResultInPieces() {
		e.Result, e.ResultSize, e.ResultGone = nil, 0, true
	}
	if len(m.GetInput()) == len(e.Input) {
		e.Input = hawser.Hash(m.GetInput())
	}
	if m.GetFinishedAt() != nil {
		e.FinishedAt = timeFromProto(m.GetFinishedAt())
	}
	return e
}
