// Copyright 2026 The Hawser Authors
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hawserdb/hawser"
	"github.com/hawserdb/hawser/client"
	"github.com/hawserdb/hawser/client/internal/link"
	"github.com/hawserdb/hawser/client/internal/stepping"
	"github.com/hawserdb/hawser/client/internal/watchdog"
	"github.com/hawserdb/hawser/internal/async"
	"github.com/hawserdb/hawser/internal/config"
)

// upgradeInterval is the interval at which a worker with stored votes checks whether the cluster has been upgraded.
const upgradeInterval = 5 * time.Second

// vote votes for the service's idle agents until ctx ends, and then calls stop. It claims an agent only for a
// stored vote.
func (s *Service[S]) vote(ctx context.Context, c *client.Client, step Step[S], stop func()) error {
	if s.Config.Participant.storesVotes() {
		return s.serveTopic(ctx, c, hawser.TopicVotes, step, stop)
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	storing, endStoring := context.WithCancel(ctx)
	defer endStoring()
	voting, cancel := outlast(context.WithoutCancel(ctx), ctx, s.Config.Grace, func() {})
	defer cancel()
	v := &claimlessVoter[S]{Service: s, client: c, slots: make(chan struct{}, s.Concurrency), calls: make(chan struct{}, s.Concurrency+maxAsking)}
	defer v.running.Wait()
	defer stop()
	defer endStoring()
	var stored error
	storeVotes := sync.OnceFunc(func() {
		v.running.Go(func() {
			if stored = s.serveTopic(storing, c, hawser.TopicVotes, step, func() {}); stored != nil {
				fail(stored)
			}
		})
	})
	for {
		err := link.Of(c).VoteFor(voting, ctx.Done(), c, s.Prefix, v, endStoring)
		if errors.Is(err, stepping.ErrStoredVotes) {
			storeVotes()
		} else if ctx.Err() == nil {
			return err
		}
		if !async.Sleep(ctx, upgradeInterval) {
			v.running.Wait()
			return stored
		}
	}
}

// claimlessVoter implements stepping.MemoryVoter for the idle agents of a service.
type claimlessVoter[S any] struct {
	*Service[S]
	client *client.Client
	// slots is a semaphore for the votes that the leader awaits. calls also counts the callbacks that continue
	// although their ask has ended, so that a hung callback blocks neither its agent nor the others.
	slots, calls chan struct{}
	running      sync.WaitGroup
}

// Format implements stepping.MemoryVoter.
func (v *claimlessVoter[S]) Format() (schema, contentType string) {
	return v.Config.Schema, v.Config.Codec.ContentType()
}

// Prepare implements stepping.MemoryVoter.
func (v *claimlessVoter[S]) Prepare(ctx context.Context, ask stepping.Ask) (stepping.Prepared, error) {
	if !acquire(ctx, v.slots) {
		return stepping.Prepared{}, context.Cause(ctx)
	}
	defer func() { <-v.slots }()
	if !acquire(ctx, v.calls) {
		return stepping.Prepared{}, context.Cause(ctx)
	}
	var prepared stepping.Prepared
	done := make(chan error, 1)
	v.running.Go(func() {
		defer func() { <-v.calls }()
		var err error
		prepared, err = v.prepare(ctx, ask)
		done <- err
	})
	var overdue <-chan time.Time
	limit := cmp.Or(v.Config.StepLimit, watchdog.Long)
	if limit > 0 {
		overdue = time.After(limit)
	}
	select {
	case err := <-done:
		return prepared, err
	case <-overdue:
		return stepping.Prepared{}, fmt.Errorf("%s has not returned within %v", watchdog.InTxn("Prepare", ask.Request.ID.ID), limit)
	case <-ctx.Done():
		return stepping.Prepared{}, context.Cause(ctx)
	}
}

// acquire takes a place in a semaphore, and reports whether it has got one before ctx ended.
func acquire(ctx context.Context, semaphore chan struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// prepare applies a transaction to the agent's stored state.
func (v *claimlessVoter[S]) prepare(ctx context.Context, ask stepping.Ask) (stepping.Prepared, error) {
	req, cfg := client.TxnRequest(ask.Request), v.Config
	cfg.Name = req.Agent
	r := &runner[S]{cfg: &cfg, client: v.client, tracker: new(statusTracker), parts: newKeptState(v.client, req.Agent)}
	t := &ownership[S]{runner: r, startVersion: req.Head}
	head, data, err := ask.Load()
	began := time.Now()
	var before decoded[S]
	if err == nil {
		before, err = t.decodeForVote(ctx, head, data)
	}
	if err != nil {
		return stepping.Prepared{}, v.failToLoad(ctx, t.runner, ask, err)
	}
	changes, err := t.changeCopy(ctx, before, len(data), req)
	err = t.checkChange(ctx, req.ID, changes.encoded, err)
	if isUnreadable(cfg.Name, err) {
		err = v.failToLoad(ctx, t.runner, ask, err)
	}
	return stepping.Prepared{State: changes.encoded, Took: time.Since(began)}, err
}

// decodeForVote returns a copy of the state of a served agent's version.
func (t *ownership[S]) decodeForVote(ctx context.Context, v hawser.Version, data []byte) (decoded[S], error) {
	if !t.cfg.startsAnew(v, true) {
		return t.decode(ctx, client.Checkpoint{Version: v, State: bytes.Clone(data)}) // a codec may keep the bytes
	}
	data, err := t.encode(t.cfg.New(), nil) // as for an owner, Prepare gets the state as it would be stored
	if err != nil {
		return decoded[S]{}, err
	}
	return decodeState[S](t.cfg.Codec, nil, data)
}

// failToLoad reports that an agent's state is unusable, and returns the error for the transaction's initiator.
// It rolls a damaged agent back to its newest valid version, as a claim for a step would.
func (v *claimlessVoter[S]) failToLoad(ctx context.Context, r *runner[S], ask stepping.Ask, cause error) error {
	if ctx.Err() != nil {
		return cause
	}
	if isDamaged(cause) && ask.Ahead == nil {
		if err := r.repair(ctx); err != nil {
			cause = err
		} else {
			return cause
		}
	}
	if ask.Failures&(ask.Failures+1) == 0 {
		r.cfg.Logger.WarnContext(ctx, "serve: agent failed", "agent", r.cfg.Name, "error", config.RedactError(cause.Error()))
		if v.OnError != nil {
			v.OnError(r.cfg.Name, cause)
		}
	}
	return voteFailure(cause)
}

// repair restores the agent under a claim of its own. That claim ends the ask, so repair outlasts ctx.
func (r *runner[S]) repair(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTimeout)
	defer cancel()
	claim, err := r.client.Agent(r.cfg.Name).Claim(ctx, client.TTL(r.cfg.TTL), client.NoWait())
	if err != nil {
		return err
	}
	defer releaseClaim(ctx, claim)
	_, err = r.restore(ctx, claim)
	return err
}
