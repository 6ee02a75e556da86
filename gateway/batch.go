// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
	"github.com/hawserdb/hawser/internal/config/strictjson"
	"github.com/hawserdb/hawser/internal/rpc/wire"
)

// partsType is the media type of a body with several states. Each part is a line of JSON followed
// by the number of state bytes given in the line's size field. The format is easy to parse in every
// language and needs no base64.

const partsType = "application/vnd.hawser.parts"

// savePart describes one agent's save in a batch, with the messages and effects that commit with
// it.
type savePart struct {
	Agent       string            `json:"agent" required:"true" exact:"true"`
	Size        int               `json:"size" required:"true" doc:"size in bytes of the state or delta that follows this line"`
	Delta       bool              `json:"delta,omitempty" doc:"true: a delta against the version in if_match follows (internal/codec/delta/FORMAT.md). It requires sha256. Nodes before 0.9.0 refuse both fields as invalid"`
	SHA256      string            `json:"sha256,omitempty" doc:"the SHA-256 of the whole state, in hex; the node rejects a state that does not match"`
	Match       *uint64           `json:"if_match,omitempty" doc:"the expected newest version, or 0 for none; omit to save unconditionally"`
	Missing     []string          `json:"if_missing,omitempty" exact:"true" doc:"other agents that must have no version, at most 64 in all parts"`
	Seen        *seen             `json:"seen,omitzero" doc:"same as the Hawser-Seen header; an Idempotency-Key requires either seen or if_match"`
	Fence       jsonview.Fence    `json:"fence,omitzero"`
	Labels      map[string]string `json:"labels,omitempty"`
	Tags        []string          `json:"tags,omitzero" doc:"replaces the agent's tags and order; an empty list removes them; omit to keep them"`
	Order       *uint64           `json:"order,omitempty" doc:"same as the Hawser-Order header"`
	ContentType string            `json:"content_type,omitempty"`
	Schema      string            `json:"schema,omitempty"`
	DerivedFrom []jsonview.Ref    `json:"derived_from,omitempty" doc:"the versions that the state was computed from"`
	Consume     []uint64          `json:"consume,omitempty" doc:"numbers of the messages to remove from the agent's inbox"`
	Send        []sendPart        `json:"send,omitempty" doc:"messages to send atomically with the save"`
	Effects     []effectPart      `json:"effects,omitempty" doc:"effect outcomes to record atomically with the save"`
}

type sendPart struct {
	Agent    string            `json:"agent" required:"true" exact:"true"`
	Labels   map[string]string `json:"labels,omitempty"`
	Create   bool              `json:"create,omitempty" doc:"create a missing recipient with an empty first version"`
	Tags     []string          `json:"tags,omitempty" doc:"with create: the tags of the new agent. An existing agent keeps its tags. Needs feature level 11"`
	Question string            `json:"question,omitempty" doc:"makes the message a question with this id, 32 random lower-case hex digits. The answer is an ordinary message with the id in the label hawser.in-reply-to. Needs feature level 11"`
	Withdraw string            `json:"withdraw,omitempty" doc:"send nothing, but withdraw the question with this id from agent; allows no other field. Needs feature level 11"`
	jsonview.Payload
}

func (m *sendPart) option() (client.SaveOption, error) {
	message, err := messageOptions(m.Labels, m.Create, m.Tags)
	switch {
	case err != nil:
		return nil, err
	case m.Withdraw != "" && (m.Question != "" || len(m.Labels) > 0 || m.Create || len(m.Data()) > 0):
		return nil, invalid("withdraw", "a withdrawal has no other field than agent")
	case m.Withdraw != "":
		return client.WithdrawQuestion(m.Agent, m.Withdraw), nil
	case m.Question != "":
		return client.EmitQuestion(m.Agent, m.Question, m.Data(), message...), nil
	}
	return client.Emit(m.Agent, m.Data(), message...), nil
}

type effectPart struct {
	ID     string `json:"id" schema:"required"`
	Failed string `json:"failed,omitempty" doc:"the reason for the failure; set it only if the effect certainly did not happen"`
	jsonview.Result
}

type saveAllRequest struct {
	space
	claiming
	carrying
	InboxWait *bool           `header:"Inbox-Wait" doc:"false: fail at once if the inbox of a recipient is full, instead of retrying until the request times out. Nodes before 0.9.0 ignore it"`
	Key       *idempotencyKey `header:"Idempotency-Key" doc:"32 random hex digits or a UUID, the same for all attempts"`
	Attempt   uint64          `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry"`
	Instance  string          `header:"Hawser-Instance" doc:"name of the saving process"`
	Parts     []byte          `body:"state" doc:"1 to 64 parts; each part is one line of JSON (savePart) followed by the state or delta"`
}

type savedPart struct {
	version
	Seen seen `json:"seen" doc:"the Hawser-Seen value for the next write"`
}

type saveAllAnswer struct {
	Versions []savedPart `json:"versions" doc:"in the order of the parts"`
}

// preparedPart is a part with its whole state.
type preparedPart struct {
	agent   *client.Agent
	state   []byte
	options []client.SaveOption
	missing []string
	// hash is the announced hash of state, or zero.
	hash hawser.Hash
	// patched holds state if the part is a delta, and is otherwise nil.
	patched *client.Patched
}

// saveAll saves all parts atomically at one revision. A single part may have the maximum size of a
// state.
func (s *Server) saveAll(ctx context.Context, in *saveAllRequest) (*saveAllAnswer, error) {
	var parts []*preparedPart
	maxSize := int64(hawser.MaxStateSize) // deltas must not expand to more than a body of whole states can hold
	for rest := in.Parts; len(rest) > 0; {
		if len(parts) == hawser.MaxSaves {
			return nil, invalid("parts", "the body must have 1 to 64 parts")
		}
		part, after, err := s.preparePart(countedBy(ctx, parts), in, rest, maxSize)
		if err != nil {
			return nil, fmt.Errorf("part %d: %w", len(parts)+1, err)
		}
		if part.patched != nil {
			defer part.patched.Release()
		}
		maxSize -= int64(len(part.state))
		parts = append(parts, part)
		rest = after
	}
	versions, err := in.save(ctx, parts)
	if hawser.CodeOf(err) == hawser.CodeInvalid {
		return nil, cmp.Or(checkHashes(parts), err)
	}
	if err != nil {
		return nil, err
	}
	out := &saveAllAnswer{Versions: make([]savedPart, len(versions))}
	for i, v := range versions {
		out.Versions[i] = savedPart{jsonview.OfVersion(v), seenBy(parts[i].agent)}
	}
	return out, nil
}

// preparePart splits the first part off a body, and applies its delta. The delta may yield up to maxSize
// bytes.
func (s *Server) preparePart(ctx context.Context, in *saveAllRequest, body []byte, maxSize int64) (part *preparedPart, rest []byte, err error) {
	var p savePart
	content, rest, err := nextPart(body, &p, &p.Size)
	if err != nil {
		return nil, nil, err
	}
	part = &preparedPart{agent: in.client.Agent(p.Agent), state: content, missing: p.Missing}
	if part.hash, err = p.hash(); err != nil {
		return nil, nil, err
	}
	if part.options, err = p.options(s, in, part.agent); err != nil {
		return nil, nil, err
	}
	part.options = append(part.options, client.ExpectSHA256(part.hash))
	if !p.Delta {
		return part, rest, nil
	}
	if p.Match == nil || *p.Match == 0 || p.SHA256 == "" {
		return nil, nil, invalid("delta", "requires the base version in if_match, and the sha256 of the resulting state")
	}
	if part.patched, err = in.patch(ctx, part.agent, *p.Match, content, maxSize); err != nil {
		return nil, nil, err
	}
	part.state = part.patched.State
	part.options = append(part.options, part.patched)
	return part, rest, nil
}

// hash returns the announced hash of the part's state, or zero.
func (p *savePart) hash() (hawser.Hash, error) {
	if p.SHA256 == "" {
		return hawser.Hash{}, nil
	}
	sum, err := hex.DecodeString(p.SHA256)
	if err != nil || len(sum) != sha256.Size || hawser.Hash(sum) == (hawser.Hash{}) {
		return hawser.Hash{}, invalid("sha256", "must be the SHA-256 of the state, as 64 hex digits")
	}
	return hawser.Hash(sum), nil
}

// countedBy returns the context for a request's next call. If one of parts is a delta, the read of its base
// has already counted the request toward its limit.
func countedBy(ctx context.Context, parts []*preparedPart) context.Context {
	if slices.ContainsFunc(parts, func(p *preparedPart) bool { return p.patched != nil }) {
		return wire.AlreadyCounted(ctx)
	}
	return ctx
}

// save saves the parts under the request's headers.
func (in *saveAllRequest) save(ctx context.Context, parts []*preparedPart) ([]hawser.Version, error) {
	var saves []client.Saving
	var missing []string
	for _, p := range parts {
		saves = append(saves, client.SaveOf(p.agent, p.state, p.options...))
		missing = append(missing, p.missing...)
	}
	ctx = wire.WithIfMissing(countedBy(ctx, parts), missing)
	if in.InboxWait != nil && !*in.InboxWait {
		ctx = wire.WithoutInboxWait(ctx)
	}
	if len(parts) == 1 {
		v, err := parts[0].agent.Save(in.applyTo(ctx), parts[0].state, parts[0].options...)
		return []hawser.Version{v}, err
	}
	if in.EndLease != nil || in.IfUnowned {
		return nil, invalid("parts", "Hawser-End-Lease and Hawser-If-Unowned need a body with exactly one part")
	}
	return in.client.SaveAll(ctx, saves...)
}

// checkHashes returns an error for the first part whose state lacks its announced hash. The client has
// already compared the hashes, so this only finds the cause of its error.
func checkHashes(parts []*preparedPart) error {
	for i, p := range parts {
		if p.hash == (hawser.Hash{}) || p.hash == sha256.Sum256(p.state) {
			continue
		}
		if p.patched != nil {
			return needsWhole(p.agent, "the state that results from the delta does not match sha256")
		}
		return fmt.Errorf("part %d: %w", i+1, invalid("sha256", "does not match the state; nothing was saved"))
	}
	return nil
}

// nextPart splits the first part off a body. It decodes the part's JSON line into head, and size must
// point to the field of head that holds the size of the state.
func nextPart(body []byte, head any, size *int) (state, rest []byte, err error) {
	line, rest, ok := bytes.Cut(body, []byte("\n"))
	if !ok {
		return nil, nil, invalid("parts", "a JSON line has no terminating newline")
	}
	if bytes.IndexByte(line, 0) >= 0 { // a zero byte indicates UTF-16 or UTF-32, whose multi-byte newline would corrupt the state
		return nil, nil, invalid("parts", "the line before a state is not UTF-8; write it as UTF-8")
	}
	if _, err := strictjson.Decode(line, head, strictjson.RefuseUnknown); err != nil {
		return nil, nil, invalid("parts", "invalid JSON line before a state: "+err.Error())
	}
	if *size < 0 || *size > len(rest) {
		return nil, nil, invalid("parts", fmt.Sprintf("the declared state size is %d bytes, but only %d bytes follow", *size, len(rest)))
	}
	return rest[:*size:*size], rest[*size:], nil
}

func (p *savePart) options(s *Server, in *saveAllRequest, a *client.Agent) ([]client.SaveOption, error) {
	w := writing{Key: in.Key, Seen: p.Seen, Attempt: in.Attempt, Fence: p.Fence}
	writes, err := w.options(s, hawser.RequestSave, a, p.Match)
	if err != nil {
		return nil, err
	}
	options := withWrites(writes, client.Labels(p.Labels), client.ContentType(p.ContentType), client.Schema(p.Schema), client.ReadBase(), client.Consume(p.Consume...))
	options = tagging{Tags: p.Tags, Order: p.Order}.withTags(options)
	for _, from := range p.DerivedFrom {
		id, err := hawser.NewAgentID(cmp.Or(from.Namespace, in.Namespace), from.Agent)
		if err != nil {
			return nil, err
		}
		options = append(options, client.DerivedFrom(hawser.VersionRef{Agent: id, Number: from.Version}))
	}
	for _, m := range p.Send {
		message, err := m.option()
		if err != nil {
			return nil, err
		}
		options = append(options, message)
	}
	for _, e := range p.Effects {
		if e.Failed != "" {
			options = append(options, client.EffectFailed(e.ID, e.Failed))
		} else {
			options = append(options, client.EffectDone(e.ID, e.Data()))
		}
	}
	return options, nil
}
