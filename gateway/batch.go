// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"bytes"
	"cmp"
	"context"
	"fmt"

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
	Size        int               `json:"size" required:"true" doc:"size in bytes of the state that follows this line"`
	Match       *uint64           `json:"if_match,omitempty" doc:"the expected newest version, or 0 for none; omit to save unconditionally"`
	Missing     []string          `json:"if_missing,omitempty" exact:"true" doc:"other agents that must have no version, at most 64 in all parts; needs feature level 8"`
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
	Agent  string            `json:"agent" required:"true" exact:"true"`
	Labels map[string]string `json:"labels,omitempty"`
	Create bool              `json:"create,omitempty" doc:"create a missing recipient with an empty first version; needs feature level 4"`
	jsonview.Payload
}

type effectPart struct {
	ID     string `json:"id" schema:"required"`
	Failed string `json:"failed,omitempty" doc:"the reason for the failure; set it only if the effect certainly did not happen"`
	jsonview.Result
}

type saveAllRequest struct {
	space
	claiming
	Key      *idempotencyKey `header:"Idempotency-Key" doc:"32 random hex digits or a UUID, the same for all attempts"`
	Attempt  uint64          `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry"`
	Instance string          `header:"Hawser-Instance" doc:"name of the saving process"`
	Parts    []byte          `body:"state" doc:"1 to 64 parts; each part is one line of JSON (savePart) followed by the state"`
}

type savedPart struct {
	version
	Seen seen `json:"seen" doc:"the Hawser-Seen value for the next write"`
}

type saveAllAnswer struct {
	Versions []savedPart `json:"versions" doc:"in the order of the parts"`
}

// saveAll saves all parts atomically at one revision. A single part may have the maximum size of a
// state.
func (s *Server) saveAll(ctx context.Context, in *saveAllRequest) (*saveAllAnswer, error) {
	var saves []client.Saving
	var agents []*client.Agent
	var missing []string
	for rest := in.Parts; len(rest) > 0; {
		var p savePart
		state, after, err := nextPart(rest, &p, &p.Size)
		if err != nil {
			return nil, fmt.Errorf("part %d: %w", len(saves)+1, err)
		}
		rest = after
		missing = append(missing, p.Missing...)
		a := in.client.Agent(p.Agent)
		options, err := p.options(s, in, a)
		if err != nil {
			return nil, fmt.Errorf("part %d: %w", len(saves)+1, err)
		}
		if agents = append(agents, a); len(agents) == 1 && len(rest) == 0 {
			v, err := a.Save(wire.WithIfMissing(in.applyTo(ctx), missing), state, options...)
			return &saveAllAnswer{[]savedPart{{jsonview.OfVersion(v), seenBy(a)}}}, err
		}
		saves = append(saves, client.SaveOf(a, state, options...))
	}
	if in.claiming != (claiming{}) {
		return nil, invalid("parts", "Hawser-End-Lease and Hawser-If-Unowned need a body with exactly one part")
	}
	versions, err := in.client.SaveAll(wire.WithIfMissing(ctx, missing), saves...)
	out := &saveAllAnswer{Versions: make([]savedPart, len(versions))}
	for i, v := range versions {
		out.Versions[i] = savedPart{jsonview.OfVersion(v), seenBy(agents[i])}
	}
	return out, err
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
		options = append(options, client.Emit(m.Agent, m.Data(), messageOptions(m.Labels, m.Create)...))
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
