// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"context"
	"errors"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/transient"
	"github.com/hawserdb/hawser/internal/async"
)

// resolutionPoll is the interval at which an unknown effect is polled.
const resolutionPoll = time.Second

// errReclaim ends an ownership that must be released and claimed again.
var errReclaim = errors.New("the claim is released so that an effect can be resolved")

// awaitedEffect returns the unknown effect in err if Run waits for its resolution, and otherwise nil.
func (r *runner[S]) awaitedEffect(err error) *hawser.Effect {
	if unknown, ok := errors.AsType[*hawser.UnknownEffectError](err); ok && r.cfg.WaitForResolution && !unknown.Skipped {
		return &unknown.Effect
	}
	return nil
}

// awaitResolution waits until the effect is no longer open, or until ctx ends.
//
// The cluster refuses to resolve an effect while the claim that began it lasts. In that case
// awaitResolution sets r.reclaim and returns. It first lets the other effects finish, because a
// new claim would reject their results.
func (r *runner[S]) awaitResolution(ctx context.Context, claim *client.Claim, effect *hawser.Effect) {
	token := claim.Fence().Token
	_, epoch := hawser.SplitToken(token)
	journal := r.client.Agent(effect.Agent.Name)
	for {
		e, err := journal.ShowEffect(ctx, effect.ID)
		switch {
		case transient.Is(err):
		case err != nil || e.State != hawser.EffectOpen:
			return // the repeated step gets the outcome, or the error
		case journal.ID() == claim.Agent().ID() && e.Epoch == epoch && !e.Inherited && r.reclaimed != token && !r.vitals.hasEffects():
			r.reclaim, r.reclaimed = true, token // only once per claim: under "hawser agent run" the claim never changes
			return
		}
		if !async.Sleep(ctx, resolutionPoll) {
			return
		}
	}
}
