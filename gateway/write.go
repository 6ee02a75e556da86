// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"context"
	"errors"
	"slices"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
)

const (
	// maxRaces limits the retries when other writers save between reading the head and writing.
	maxRaces = 32
	// repeatWindow is the number of an agent's newest versions among which a retry is recognized.
	repeatWindow = 64
)

// writing is embedded in requests that write to an agent, and holds their headers.
type writing struct {
	Match     *tags           `header:"If-Match" doc:"write only if the newest version is one of these, such as \"17\"; * matches any version"`
	NoneMatch *tags           `header:"If-None-Match" doc:"write only if the newest version is none of these; * writes only if the agent does not exist"`
	Key       *idempotencyKey `header:"Idempotency-Key" doc:"32 random hex digits or a UUID, the same for all attempts of one write; requires If-Match, If-None-Match or Hawser-Seen"`
	Seen      *seen           `header:"Hawser-Seen" doc:"the Hawser-Seen value of the latest response about the agent before the first attempt; the same for all attempts"`
	Attempt   uint64          `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry, so that an error describes the outcome of all attempts"`
	Fence     jsonview.Fence  `header:"Hawser-Fence" doc:"the fence of the claim under which the caller writes"`
}

// perform calls write under the request's preconditions. The cluster supports only one kind of
// condition, an expected head version. For other preconditions, perform reads the head and
// evaluates the preconditions against it. It then writes with that head as the expected version.
func (w *writing) perform(ctx context.Context, s *Server, kind hawser.RequestKind, a *client.Agent, write func([]client.WriteOption) error) error {
	return w.performExpecting(ctx, s, kind, a, func(options []client.WriteOption, _ *uint64) error { return write(options) })
}

// performExpecting is like perform, but also passes the expected head version, or nil, to write.
func (w *writing) performExpecting(ctx context.Context, s *Server, kind hawser.RequestKind, a *client.Agent, write func([]client.WriteOption, *uint64) error) error {
	on := func(expect *uint64) error {
		options, err := w.options(s, kind, a, expect)
		if err != nil {
			return err
		}
		return write(options, expect)
	}
	switch number, isOne := w.Match.one(); {
	case w.Match == nil && w.NoneMatch == nil:
		return on(nil)
	case w.NoneMatch != nil && w.NoneMatch.quotedStar: // "*" in quotes is no wildcard, so the write would overwrite an existing state
		return invalid("If-None-Match", "send * without quotes")
	case w.Match == nil && w.NoneMatch.any:
		return on(new(uint64))
	case isOne && w.NoneMatch.noneMatches(number):
		return on(&number)
	}
	for range maxRaces {
		number, err := w.resolve(ctx, s, kind, a)
		if err != nil {
			return err
		}
		if err := on(&number); hawser.CodeOf(err) != hawser.CodeConflict {
			return err
		}
	}
	return &hawser.Error{Code: hawser.CodeOverloaded, Op: kind.String(), Key: a.ID().String(), Msg: "every attempt conflicted with another writer; retry in a moment"}
}

// resolve reads the agent's head version, and checks the request's preconditions against it. It
// returns the version number that the write should expect, or 0 for none.
func (w *writing) resolve(ctx context.Context, s *Server, kind hawser.RequestKind, a *client.Agent) (uint64, error) {
	found, err := a.Show(ctx)
	if err != nil && !errors.Is(err, hawser.ErrNotFound) {
		return 0, err
	}
	var head hawser.Version
	if found.Version != nil {
		head = *found.Version
	}
	if w.Key != nil && (kind == hawser.RequestSave || kind == hawser.RequestRollback) {
		if number, isDone, err := w.earlier(ctx, s, kind, a.ID(), found.Head); isDone || err != nil {
			return number, err
		}
	}
	switch {
	case head.Number == 0 && (kind == hawser.RequestDelete || kind == hawser.RequestRollback): // a missing agent is "not found", regardless of the preconditions
		return 0, &hawser.Error{Code: hawser.CodeNotFound, Op: kind.String(), Key: a.ID().String(), Msg: "there is no such agent"}
	case !w.Match.matches(head.Number) || !w.NoneMatch.noneMatches(head.Number):
		return 0, unmet(a.ID(), head)
	}
	return head.Number, nil
}

// earlier looks for an earlier, successful attempt with the same idempotency key, and returns the
// head version that the earlier attempt expected. A retry must expect the same version, because
// otherwise the cluster reports a mismatch and does not recognize the retry.
func (w *writing) earlier(ctx context.Context, s *Server, kind hawser.RequestKind, agent hawser.AgentID, newest uint64) (number uint64, isDone bool, err error) {
	id := w.id(s, kind, agent, nil)
	if w.Match != nil && len(w.Match.strong) > 0 {
		id.Seen = max(id.Seen, slices.Min(w.Match.strong))
	}
	for back := range uint64(repeatWindow + 2) {
		if number = newest - min(back, newest); back > repeatWindow {
			number = 0 // finally, check whether the earlier attempt created the agent
		}
		id.Expect = &number
		var outcome client.Outcome
		if outcome, err = s.client.Outcome(ctx, id); errors.Is(err, hawser.ErrRequestMismatch) {
			continue
		}
		if outcome.State == client.OutcomeExpired && w.Attempt > 1 {
			err = &hawser.Error{Code: hawser.CodeRequestExpired, Op: kind.String(), Key: agent.String(), Msg: "too many versions were saved since the first attempt; restore the newest version, then decide what to save"}
		}
		return number, outcome.State == client.OutcomeDone, err
	}
	return 0, false, err
}

// options returns the options for a write to the agent. expect is the expected head version, or
// nil. The request ID is derived only from the request, so every node derives the same ID for a
// retry.
func (w *writing) options(s *Server, kind hawser.RequestKind, a *client.Agent, expect *uint64) ([]client.WriteOption, error) {
	var options []client.WriteOption
	if w.Fence != 0 {
		options = append(options, client.WithFence(uint64(w.Fence)))
	}
	if w.Key == nil {
		if expect != nil {
			return append(options, client.ExpectVersion(*expect)), nil
		}
		return append(options, client.Overwrite()), nil
	}
	if w.Seen == nil && expect == nil {
		return nil, invalid("Idempotency-Key", "requires If-Match, If-None-Match or Hawser-Seen, with the same value in all attempts; without such a header, a retry at another node would be executed twice")
	}
	return append(options, w.request(s, kind, a.ID(), expect)), nil
}

// id returns the request ID of a write that has an idempotency key.
func (w *writing) id(s *Server, kind hawser.RequestKind, agent hawser.AgentID, expect *uint64) hawser.RequestID {
	id := hawser.RequestID{Nonce: hawser.Nonce(*w.Key), Kind: kind, Agent: agent, Generation: s.client.Generation(), Expect: expect}
	// The creation of an agent depends on no earlier version, so it remains valid after the cluster
	// is restored. A fence, however, belongs to one generation.
	outlivesGeneration := expect != nil && *expect == 0 && w.Fence == 0
	if w.Seen != nil && (!outlivesGeneration || w.Seen.generation >= id.Generation) {
		id.Generation, id.Seen = w.Seen.generation, w.Seen.number
	}
	if expect != nil {
		id.Seen = max(id.Seen, *expect)
	}
	if kind == hawser.RequestDelete { // the request ID of a delete stores the expected version in its Seen field
		id.Seen, id.Expect = *expect, nil
	}
	return id
}

// request returns the option that sets a write's request ID.
func (w *writing) request(s *Server, kind hawser.RequestKind, agent hawser.AgentID, expect *uint64) client.RequestOption {
	if w.Attempt > 1 {
		return client.WithRequestID(w.id(s, kind, agent, expect))
	}
	return client.WithNewRequestID(w.id(s, kind, agent, expect))
}

// withWrites returns the save options followed by the write options, as one list.
func withWrites(writes []client.WriteOption, options ...client.SaveOption) []client.SaveOption {
	for _, o := range writes {
		options = append(options, o)
	}
	return options
}

// seenBy returns the value of the Hawser-Seen response header for an agent handle.
func seenBy(a *client.Agent) seen {
	generation, number := a.Seen()
	return seen{generation, number}
}
