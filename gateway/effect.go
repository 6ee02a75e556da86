// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/rpc/jsonview"
)

// onUnknown is the policy for an effect whose outcome is unknown.
type onUnknown hawser.EffectPolicy

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *onUnknown) UnmarshalText(text []byte) error {
	for policy := hawser.OnUnknownAsk; policy.Valid(); policy++ {
		if policy.String() == string(text) {
			*p = onUnknown(policy)
			return nil
		}
	}
	return errors.New("must be ask, retry or skip")
}

type effectName struct {
	named
	ID    string         `query:"id" required:"true" doc:"names the effect within the agent"`
	Fence jsonview.Fence `header:"Hawser-Fence" doc:"the fence of the claim under which it runs"`
}

type beginRequest struct {
	effectName
	Policy      onUnknown      `query:"policy" enum:"ask,retry,skip" doc:"ask, retry or skip: what to do if nobody knows whether it has run; default: ask"`
	Description string         `query:"description" doc:"what it is, for people"`
	Key         idempotencyKey `header:"Idempotency-Key" doc:"32 random hex digits or a UUID, the same for all attempts: whoever repeats a request whose answer was lost is told to run the effect, if it was told so before"`
	Attempt     uint64         `header:"Hawser-Attempt" doc:"2 and more for a repetition; it changes nothing here"`
	Instance    string         `header:"Hawser-Instance" doc:"the process that runs it"`
	Input       []byte         `body:"bytes" doc:"what the call is made with: another input under the same id is refused"`
}

type beginAnswer struct {
	Run bool `json:"run" doc:"whether the caller runs it now; else the rest says what is known"`
	jsonview.Effect
}

func (s *Server) beginEffect(ctx context.Context, in *beginRequest) (*beginAnswer, error) {
	options := []client.EffectOption{client.WithFence(uint64(in.Fence)), client.EffectDescription(in.Description), client.EffectNonce(hawser.Nonce(in.Key))}
	if len(in.Input) > 0 {
		options = append(options, client.EffectInput(in.Input))
	}
	e, run, err := in.agent().BeginEffect(ctx, in.ID, hawser.EffectPolicy(cmp.Or(in.Policy, onUnknown(hawser.OnUnknownAsk))), options...)
	return &beginAnswer{run, jsonview.OfEffectWithResult(e)}, err
}

type finishRequest struct {
	effectName
	Failed string         `query:"failed" doc:"why it is certain that it did not happen; missing for one that has run"`
	Key    idempotencyKey `header:"Idempotency-Key" doc:"the key with which the caller began the effect: the end is then recorded after the claim has ended, unless the agent was claimed again"`
	Result []byte         `body:"bytes" doc:"what to record, up to 1,000,000 bytes"`
}

func (s *Server) finishEffect(ctx context.Context, in *finishRequest) (*jsonview.Effect, error) {
	a := in.agent()
	// Without a key, use a random nonce. A nonce that did not begin the effect has only one
	// purpose: it allows a long result.
	options := []client.EffectOption{client.WithFence(uint64(in.Fence)), client.EffectNonce(cmp.Or(hawser.Nonce(in.Key), hawser.NewNonce()))}
	var e hawser.Effect
	var err error
	if in.Failed != "" {
		e, err = a.FailEffect(ctx, in.ID, in.Failed, options...)
	} else {
		e, err = a.FinishEffect(ctx, in.ID, in.Result, options...)
	}
	return new(jsonview.OfEffectWithResult(e)), err
}

type effectsRequest struct {
	named
	paged
	reading
	ID    string    `query:"id" doc:"only this effect, with its result"`
	Since time.Time `query:"since" doc:"only effects that ended since then, such as 2026-01-31T08:00:00Z, and open ones"`
	Until time.Time `query:"until" doc:"only effects that were begun until then"`
}

// of returns the effects in items that fall within the request's time range.
func (in *effectsRequest) of(items iter.Seq2[hawser.Effect, error]) iter.Seq2[hawser.Effect, error] {
	return func(yield func(hawser.Effect, error) bool) {
		for e, err := range items {
			isOut := e.State.Finished() && e.FinishedAt.Before(in.Since) || !in.Until.IsZero() && e.BegunAt.After(in.Until)
			if (err != nil || !isOut) && !yield(e, err) {
				return
			}
		}
	}
}

type effectsAnswer struct {
	Effects []jsonview.Effect `json:"effects" doc:"by their ids, without results"`
	Next    string            `json:"next" doc:"the page to ask for next, empty after the last"`
}

func (s *Server) effects(ctx context.Context, in *effectsRequest) (*effectsAnswer, error) {
	a := in.agent()
	if in.ID != "" {
		e, err := a.ShowEffect(ctx, in.ID)
		return &effectsAnswer{Effects: []jsonview.Effect{jsonview.OfEffectWithResult(e)}}, err
	}
	next := in.Page
	found, err := collect(in.of(a.Effects(ctx, in.listOptions(in.paged, &next)...)), jsonview.OfEffect)
	return &effectsAnswer{found, next}, err
}

type resolveRequest struct {
	named
	Resolution struct {
		ID     string `json:"id" schema:"required"`
		State  string `json:"state" schema:"required" enum:"done,failed,retry" doc:"retry: it did not happen, and the next one that begins it runs it"`
		Reason string `json:"reason" schema:"required" doc:"how it was found out"`
		Force  bool   `json:"force,omitempty" doc:"also while the one that began it still owns the agent"`
		jsonview.Result
	} `body:"json"`
}

// resolveEffect records the outcome of an unknown effect.
func (s *Server) resolveEffect(ctx context.Context, in *resolveRequest) (*jsonview.Effect, error) {
	r := client.Resolution{Reason: in.Resolution.Reason, Force: in.Resolution.Force}
	switch in.Resolution.State {
	case "done":
		r.State, r.Result = hawser.EffectDone, in.Resolution.Data()
	case "failed":
		r.State = hawser.EffectFailed
	case "retry":
		r.State = hawser.EffectRetry
	default:
		return nil, invalid("state", "must be done, failed or retry")
	}
	e, err := in.agent().ResolveEffect(ctx, in.Resolution.ID, r)
	return new(jsonview.OfEffectWithResult(e)), err
}
