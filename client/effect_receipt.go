// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	hawserv1 "github.com/hawserdb/hawser/api/hawser/v1"
)

const (
	// recordTimeout limits how long [Agent.Effect] tries to record an outcome while the cluster is
	// unavailable.
	recordTimeout = 5 * time.Minute
	// maxReceipts and maxReceiptBytes limit the number and total size of the receipts that a client
	// keeps. A receipt holds what the client knows about an effect but the cluster's journal does
	// not.
	maxReceipts     = 10_000
	maxReceiptBytes = 64 << 20
)

// receiptStage describes what the client knows about an effect that the cluster's journal does not.
// The stages are ordered: the higher the stage, the more harm is done if the client forgets it.
type receiptStage uint8

const (
	// nothingKnown means that the client knows nothing about the effect that the cluster's journal
	// lacks.
	nothingKnown receiptStage = iota
	// notCalled means that the journal may show the effect as begun, although the effect's function
	// has not run.
	notCalled
	// notRecorded means that the effect's function has run, but the cluster's journal may lack its
	// outcome.
	notRecorded
)

// receipt holds what the client knows about an effect beyond the cluster's journal, such as an
// unrecorded outcome. Only the call that has entered the [effectGate] for the effect may use the
// receipt.
type receipt struct {
	stage receiptStage
	// nonce is the nonce of the request that began the effect. end is the effect's outcome, or nil
	// if the effect's function has not run yet.
	nonce hawser.Nonce
	end   *hawserv1.EffectEnd
	// age is a sequence number that orders a client's records of effects, oldest first.
	age uint64
}

// begin begins an effect. It first records any outcome that an earlier call failed to record.
func (r *receipt) begin(ctx context.Context, a *Agent, id string, policy hawser.EffectPolicy, o effectOptions) (hawser.Effect, bool, error) {
	if r.stage == notRecorded {
		if err := r.finish(ctx, a, o); r.stage == notRecorded {
			return hawser.Effect{}, false, err
		}
	}
	if o.nonce == (hawser.Nonce{}) {
		if o.nonce = r.nonce; r.stage != notCalled { // if an earlier request may have begun the effect without running it, reuse its nonce so that the cluster sees a retry
			o.nonce = hawser.NewNonce()
		}
	}
	e, may, err := a.beginEffect(ctx, id, policy, o)
	switch {
	case err == nil:
		*r = receipt{nonce: o.nonce}
	case r.stage == nothingKnown && !errors.Is(err, hawser.ErrEffectResultGone):
		*r = receipt{stage: notCalled, nonce: o.nonce} // the cluster may have begun the effect despite the error
	}
	return e, may, err
}

// record records an outcome, and retries while the cluster is unavailable.
func (r *receipt) record(ctx context.Context, a *Agent, end *hawserv1.EffectEnd, o effectOptions) (err error) {
	r.stage, r.end = notRecorded, end
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	_ = retry(ctx, isRetryable, func() error { // the last attempt's error is more informative than the timeout
		err = r.finish(ctx, a, o)
		return err
	})
	return err
}

// finish sends the effect's outcome to the cluster's journal. If the result is too long, finish
// records hawser.EffectResultNotKept instead, and returns the error that later calls get.
func (r *receipt) finish(ctx context.Context, a *Agent, o effectOptions) error {
	o.nonce = r.nonce
	id := r.end.GetId()
	_, err := a.finishEffect(ctx, r.end, o)
	if refusal := err; errors.Is(refusal, hawser.ErrTooLarge) {
		if _, err = a.finishEffect(ctx, &hawserv1.EffectEnd{Id: id, Result: []byte(hawser.EffectResultNotKept)}, o); err == nil {
			*r = receipt{}
			return fmt.Errorf("%w; the cause: %w", hawser.EffectResultGoneError(a.id, id), refusal)
		}
	}
	if err == nil || errors.Is(err, hawser.ErrRequestMismatch) || errors.Is(err, hawser.ErrNotFound) || errors.Is(err, hawser.ErrInvalid) {
		*r = receipt{} // drop the receipt, because the cluster's journal either has an outcome for the effect or will never accept this one
	}
	return err
}

// receipts stores what a client knows about effects but the cluster's journal does not, keyed by
// agent and effect.
type receipts struct {
	mu    sync.Mutex
	kept  map[string]*receipt // guarded by mu
	bytes int                 // total size of the results in kept; guarded by mu
	age   uint64              // sequence number of the newest receipt; guarded by mu
}

// take removes the client's record of an effect and returns it. It returns an empty record if there
// is none.
func (s *receipts) take(effect string) *receipt {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.takeLocked(effect)
}

func (s *receipts) takeLocked(effect string) *receipt {
	r := s.kept[effect]
	if r == nil {
		return &receipt{}
	}
	delete(s.kept, effect)
	s.bytes -= len(r.end.GetResult())
	return r
}

// put stores the receipt r unless it is empty. If a size limit is exceeded, put evicts the oldest
// of the receipts whose loss does the least harm (see [receiptStage]). The next call for an evicted
// effect follows the effect's policy for unknown outcomes, as after a crash.
func (s *receipts) put(effect string, r *receipt) {
	if r.stage == nothingKnown {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kept == nil {
		s.kept = make(map[string]*receipt)
	}
	s.age++
	s.kept[effect], s.bytes, r.age = r, s.bytes+len(r.end.GetResult()), s.age
	for len(s.kept) > maxReceipts || s.bytes > maxReceiptBytes && len(s.kept) > 1 {
		cheapest := effect
		for name, other := range s.kept {
			if c := s.kept[cheapest]; other.stage < c.stage || other.stage == c.stage && other.age < c.age {
				cheapest = name
			}
		}
		s.takeLocked(cheapest)
	}
}

// effectGate serializes the calls for each effect.
type effectGate struct {
	mu sync.Mutex
	// running maps each effect to a channel that is closed when its current call ends.
	running map[string]chan struct{} // guarded by mu
}

// enter waits until no other call for the effect is running. The caller must call leave afterward.
func (g *effectGate) enter(ctx context.Context, effect string) (leave func(), err error) {
	for {
		g.mu.Lock()
		other, busy := g.running[effect]
		if !busy {
			if g.running == nil {
				g.running = make(map[string]chan struct{})
			}
			ended := make(chan struct{})
			g.running[effect] = ended
			g.mu.Unlock()
			return func() {
				g.mu.Lock()
				delete(g.running, effect)
				g.mu.Unlock()
				close(ended)
			}, nil
		}
		g.mu.Unlock()
		select {
		case <-other:
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}
