// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package gateway

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"iter"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/internal/app/jsonview"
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
	ID    string         `query:"id" required:"true" doc:"the effect's id, unique within the agent"`
	Fence jsonview.Fence `header:"Hawser-Fence" doc:"the fence of the claim under which the effect runs"`
}

type beginRequest struct {
	effectName
	Policy      onUnknown      `query:"policy" enum:"ask,retry,skip" doc:"what to do if the outcome of an earlier run is unknown: ask, retry or skip; default: ask"`
	Description string         `query:"description" doc:"human-readable description of the effect"`
	Key         idempotencyKey `header:"Idempotency-Key" doc:"32 random hex digits or a UUID, the same for all attempts; if a lost response told the caller to run the effect, the retry does too"`
	Attempt     uint64         `header:"Hawser-Attempt" doc:"attempt number; 2 or higher for a retry. This route ignores it"`
	Instance    string         `header:"Hawser-Instance" doc:"name of the process that runs the effect"`
	Input       []byte         `body:"bytes" doc:"the input of the call; a different input with the same id is rejected"`
}

type beginAnswer struct {
	Run bool `json:"run" doc:"whether the caller must run the effect now; if false, the other fields describe the recorded outcome"`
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
	Failed string         `query:"failed" doc:"the reason for the failure; set it only if the effect certainly did not happen, and omit it on success"`
	Key    idempotencyKey `header:"Idempotency-Key" doc:"the key that began the effect; with it, the outcome is recorded even after the claim has ended, unless the agent was claimed again"`
	Result []byte         `body:"result" doc:"the result to record, up to 16 MiB; the response omits a result above 1 MiB"`
}

func (s *Server) finishEffect(ctx context.Context, in *finishRequest) (*jsonview.Effect, error) {
	a := in.agent()
	// Only a request with a nonce can record a large result, so use a random nonce if the caller
	// sent no idempotency key.
	options := []client.EffectOption{client.WithFence(uint64(in.Fence)), client.EffectNonce(cmp.Or(hawser.Nonce(in.Key), hawser.NewNonce()))}
	var e hawser.Effect
	var err error
	if in.Failed != "" {
		e, err = a.FailEffect(ctx, in.ID, in.Failed, options...)
	} else {
		e, err = a.FinishEffect(ctx, in.ID, in.Result, options...)
	}
	if len(e.Result) > maxJSON {
		return new(jsonview.OfEffect(e)), err
	}
	return new(jsonview.OfEffectWithResult(e)), err
}

type effectsRequest struct {
	named
	paged
	reading
	ID    string    `query:"id" doc:"only this effect, with its result"`
	Since time.Time `query:"since" doc:"only open effects and effects that finished since this time, such as 2026-01-31T08:00:00Z"`
	Until time.Time `query:"until" doc:"only effects that began up to this time"`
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
	Effects []jsonview.Effect `json:"effects" doc:"sorted by id, without results"`
	Next    string            `json:"next" doc:"token for the next page; empty on the last page"`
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
	IfAttempt  int32  `header:"If-Attempt" doc:"the effect's attempt whose outcome was determined; default: the current attempt. Another attempt refuses the request"`
	Key        string `header:"Idempotency-Key" doc:"a random text, the same for all retries; with it and If-Attempt, a retry succeeds even if the first request has let the next attempt begin"`
	Attempt    uint64 `header:"Hawser-Attempt" doc:"attempt number of the request; 2 or higher for a retry. This route ignores it"`
	Resolution struct {
		ID     string `json:"id" schema:"required"`
		State  string `json:"state" schema:"required" enum:"done,failed,retry" doc:"retry means that the effect did not happen, so the next caller that begins it runs it"`
		Reason string `json:"reason" schema:"required" doc:"how the outcome was determined"`
		Force  bool   `json:"force,omitempty" doc:"resolve even if the instance that began the effect still owns the agent"`
		jsonview.Result
	} `body:"json"`
}

// resolveEffect records the outcome of an unknown effect.
func (s *Server) resolveEffect(ctx context.Context, in *resolveRequest) (*jsonview.Effect, error) {
	if in.IfAttempt < 0 {
		return nil, invalid("If-Attempt", "must not be negative")
	}
	r := client.Resolution{Reason: in.Resolution.Reason, Force: in.Resolution.Force, Attempt: uint32(in.IfAttempt)}
	if in.Key != "" {
		digest := sha256.Sum256([]byte(in.Key)) // a key can be any text
		copy(r.Nonce[:], digest[:])
	}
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
