// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package service

import (
	"context"
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
	"github.com/hawserdb/hawser/fsm/history"
	"github.com/hawserdb/hawser/internal/codec/delta"
	"github.com/hawserdb/hawser/internal/codec/record"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

const (
	// maxBallotState limits the state of a ballot that the leader must decompress or rebuild, because the other
	// votes of its session wait for that.
	maxBallotState = 8 << 20
	// maxPatchedBytes limits the size of [patchedStates].
	maxPatchedBytes = 32 << 20
)

// stateOnly returns the fields of a save that count in a vote in memory.
func stateOnly(s *history.Save) *history.Save {
	return &history.Save{
		Agent: s.Agent, Request: history.Request{Nonce: s.Request.Nonce}, Expect: s.Expect, Instance: s.Instance, ContentType: s.ContentType, Schema: s.Schema,
		SHA256: s.SHA256, Size: s.Size, Base: s.Base, Content: s.Content,
	}
}

// ballotState verifies the next state of a yes, at least as far as that of a save.
func (b *Backend) ballotState(ctx context.Context, agent hawser.AgentID, m *hawserv1.Ballot, instance string) (*history.Save, error) {
	payload := m.GetPayload()
	r := &hawserv1.SaveRequest{Payload: payload, StateSize: m.GetStateSize(), Instance: instance, ContentType: m.GetContentType(), Schema: m.GetSchema()}
	if err := wire.CheckSave(agent, r); err != nil {
		return nil, err
	}
	switch {
	case len(m.GetSha256()) != len(hawser.Hash{}):
		return nil, invalid(opVote, agent, "the SHA-256 of the state must have 32 bytes, got %d", len(m.GetSha256()))
	case payload.GetParts() != 0 || len(payload.GetData()) > record.MaxInline:
		return nil, invalid(opVote, agent, "a payload of more than %d bytes must be sent as a save", record.MaxInline)
	}
	save := &history.Save{
		Agent: agent, Request: history.Request{Nonce: hawser.NewNonce()}, Instance: instance, ContentType: m.GetContentType(), Schema: m.GetSchema(),
		SHA256: hawser.Hash(m.GetSha256()),
	}
	if base := payload.GetBase(); base != nil && len(base.GetSha256()) == 0 {
		return save, b.applyPatch(ctx, save, m.GetBase(), payload.GetData())
	}
	if err := setContentHeader(save, r); err != nil {
		return nil, err
	}
	save.Content.CRC32C, save.Content.Data = payload.GetCrc32C(), payload.GetData()
	switch {
	case save.Base != nil:
		return save, b.checkDelta(save)
	case save.Size > maxBallotState:
		return nil, invalid(opVote, agent, "a state of more than %d bytes must be sent as a save", maxBallotState)
	}
	return save, verifyKeyframe(save)
}

// patchedState is a version of an agent, which may not have committed.
type patchedState struct {
	number uint64
	sha    hawser.Hash
	chain  record.Chain
	state  []byte
}

// patchedStates holds the result of each agent's latest patch, on which its next vote may rest.
type patchedStates struct {
	mu     sync.Mutex
	states map[hawser.AgentID]patchedState // guarded by mu
	size   int                             // guarded by mu
}

func (p *patchedStates) get(agent hawser.AgentID) patchedState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.states[agent]
}

// put stores a state, and evicts arbitrary others to stay within maxPatchedBytes.
func (p *patchedStates) put(agent hawser.AgentID, s patchedState) {
	const overhead = 512
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.states == nil {
		p.states = map[hawser.AgentID]patchedState{}
	}
	if old, ok := p.states[agent]; ok {
		p.size -= overhead + cap(old.state)
	}
	p.states[agent] = s
	p.size += overhead + cap(s.state)
	for other, old := range p.states {
		if p.size <= maxPatchedBytes {
			break
		}
		if other != agent {
			p.size -= overhead + cap(old.state)
			delete(p.states, other)
		}
	}
}

// applyPatch sets the content of save to the state that a patch makes of the version with the given number.
func (b *Backend) applyPatch(ctx context.Context, save *history.Save, number uint64, patch []byte) error {
	base := b.patched.get(save.Agent)
	state, err := patchOf(base, patch, save.SHA256)
	if base.number != number || err != nil {
		if base, err = b.storedState(save.Agent, number); err != nil {
			return err
		}
		if state, err = patchOf(base, patch, save.SHA256); err != nil {
			return err
		}
	}
	save.Size = uint64(len(state))
	next := patchedState{number: number + 1, sha: save.SHA256, state: state}
	if short, ok := delta.Refine(base.state, patch, state); ok && delta.Produces(base.state, short, state) {
		patch = short
	}
	if !base.chain.NeedsKeyframe(int64(len(patch))) && len(patch) <= record.MaxInline {
		save.Base = &history.Base{Number: number, SHA256: base.sha}
		save.Content = record.Content{Kind: record.Delta, Encoding: record.Raw, Size: uint64(len(patch)), CRC32C: record.Checksum(patch), Data: patch}
		next.chain = base.chain.Add(int64(len(patch)))
	} else {
		save.Content = record.EncodeKeyframe(state)
		next.chain.Keyframe = int64(len(save.Content.Data))
	}
	b.patched.put(save.Agent, next)
	return b.stageIfLarge(ctx, save)
}

// patchOf applies a patch, and checks the hash of the result.
func patchOf(base patchedState, patch []byte, want hawser.Hash) ([]byte, error) {
	state, err := delta.Apply(base.state, patch, maxBallotState)
	if err == nil && hawser.Hash(sha256.Sum256(state)) != want {
		err = &hawser.Error{Code: hawser.CodeInvalid, Op: "patch", Msg: "the resulting state does not have the declared SHA-256"}
	}
	return state, err
}

// storedState rebuilds a version.
func (b *Backend) storedState(agent hawser.AgentID, number uint64) (patchedState, error) {
	view, err := b.Machine.View()
	if err != nil {
		return patchedState{}, err
	}
	defer closeView(view)
	v, path, err := view.Path(agent, number)
	if err != nil {
		return patchedState{}, err
	}
	if v.Size > maxBallotState {
		return patchedState{}, invalid(opVote, agent, "a state of more than %d bytes must be sent as a save", maxBallotState)
	}
	release, err := b.Gate.TryReserve(view, hawser.VersionRef{Agent: agent, Number: v.Number}, 0)
	if err != nil {
		return patchedState{}, err
	}
	defer release()
	_, state, err := view.Materialise(agent, v.Number)
	if cap(state) > maxBallotState { // the buffer held a larger state of the chain
		state = slices.Clone(state)
	}
	return patchedState{number: v.Number, sha: v.SHA256, chain: path.Chain, state: state}, err
}

// stageIfLarge moves a content that does not fit into a command to staged parts.
func (b *Backend) stageIfLarge(ctx context.Context, save *history.Save) error {
	content := &save.Content
	if len(content.Data) <= record.MaxInline {
		return nil
	}
	content.Upload = uploadID(save)
	st := newStager(ctx, b, content.Upload, false, 0)
	defer st.close()
	for part := range slices.Chunk(content.Data, record.PartSize) {
		if err := st.put(part); err != nil {
			return err
		}
		content.Parts++
	}
	content.Data = nil
	return st.wait()
}
